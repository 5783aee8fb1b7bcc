// The parts of `npm run bench -- etcd` that need Go: the load generators, the relay, the
// emulated disk and the administration of etcd.
//
// Each runs as a process of its own, so that its CPU time can be reported apart. It reads one JSON
// request a line from standard input, and writes any number of {"event":…} lines and then one
// {"result":…} or {"error":…}. It ends when standard input closes.
//
// `on-disk SOCKET PROGRAM ARGUMENTS…` is the exception: it becomes that program, on the emulated disk.
package main

import (
	"encoding/json"
	"fmt"
	"os"
)

func main() {
	if len(os.Args) > 3 && os.Args[1] == "on-disk" {
		fmt.Fprintln(os.Stderr, execOnDisk(os.Args[2], os.Args[3:]))
		os.Exit(1)
	}
	role := ""
	if len(os.Args) == 2 {
		role = os.Args[1]
	}
	switch role {
	case "load":
		serve(new(generator).run)
	case "loss":
		serve(new(generator).runLoss)
	case "relay":
		serve(new(relay).handle)
	case "disk":
		serve(new(disk).handle)
	case "admin":
		serve(administer)
	default:
		fmt.Fprintln(os.Stderr, "give one of load, loss, relay, disk, on-disk and admin")
		os.Exit(2)
	}
}

func serve[Request, Result any](handle func(Request) (Result, error)) {
	requests := make(chan Request)
	// Reads concurrently, so that the process also ends with its parent in the middle of a request.
	go func() {
		input := json.NewDecoder(os.Stdin)
		input.DisallowUnknownFields()
		for input.More() {
			var request Request
			if err := input.Decode(&request); err != nil {
				fmt.Fprintln(os.Stderr, "invalid request:", err)
				os.Exit(2)
			}
			requests <- request
		}
		os.Exit(0)
	}()
	for request := range requests {
		if result, err := handle(request); err != nil {
			emit("error", err.Error())
		} else {
			emit("result", result)
		}
	}
}

func emit(kind string, content any) {
	if err := json.NewEncoder(os.Stdout).Encode(map[string]any{kind: content}); err != nil {
		fmt.Fprintln(os.Stderr, "cannot write the response:", err)
		os.Exit(1)
	}
}
