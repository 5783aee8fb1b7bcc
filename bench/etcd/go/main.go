// The parts of `npm run bench -- etcd` that need Go: the load generators, the relay, the
// emulated disk, the measurement of a command and the administration of etcd.
//
// Each runs as a process of its own, so that its CPU time can be reported apart. It reads one JSON
// request a line from standard input, and writes any number of {"event":…} lines and then one
// {"result":…} or {"error":…}. It ends when standard input closes.
//
// There are two exceptions. `on-disk SOCKET PROGRAM ARGUMENTS…` becomes that program, on the emulated
// disk, and `import ENDPOINT FILE` writes the keys of an export to etcd.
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
	if len(os.Args) == 4 && os.Args[1] == "import" {
		if err := importIntoEtcd(os.Args[2], os.Args[3]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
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
	case "command":
		serve(runCommand)
	case "admin":
		serve(administer)
	default:
		fmt.Fprintln(os.Stderr, "give one of load, loss, relay, disk, on-disk, command, import and admin")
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
