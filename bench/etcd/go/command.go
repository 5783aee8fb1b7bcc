package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// besideInterval is the pause between two writes beside a command.
const besideInterval = 5 * time.Millisecond

// command and commandResult are Command and CommandUse of ../width-rows.ts, which explains their
// fields.
type command struct {
	Argv   []string
	Env    []string
	Output string
	Beside *struct{ Store, Endpoint string }
}

type commandResult struct {
	CpuMs          float64 `json:"cpuMs"`
	ElapsedMs      float64 `json:"elapsedMs"`
	PeakMiB        float64 `json:"peakMiB"`
	WriteP50Ms     float64 `json:"writeP50Ms"`
	LongestWriteMs float64 `json:"longestWriteMs"`
}

// runCommand is in Go because Node.js does not report the resources that a child has used.
func runCommand(c command) (commandResult, error) {
	output, err := os.Create(c.Output)
	if err != nil {
		return commandResult{}, err
	}
	defer output.Close()
	var messages strings.Builder
	ctx, stop := context.WithTimeout(context.Background(), time.Hour)
	defer stop()
	child := exec.CommandContext(ctx, c.Argv[0], c.Argv[1:]...)
	child.Env, child.Stdout, child.Stderr = c.Env, output, &messages
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	writes := newTally(1)
	writes.isMeasuring = true
	var writer sync.WaitGroup
	if c.Beside != nil {
		other, err := connect(c.Beside.Store, c.Beside.Endpoint)
		if err != nil {
			return commandResult{}, err
		}
		defer other.close()
		write := func(ctx context.Context) error { return other.write(ctx, contendedKey) }
		// Opens the connection.
		writes.untilSuccess(unmeasured, write)
		writer.Go(func() {
			for writes.untilSuccess(0, write) && ctx.Err() == nil {
				time.Sleep(besideInterval)
			}
		})
	}
	began := time.Now()
	err = child.Run()
	elapsed := time.Since(began)
	stop()
	writer.Wait()
	if err != nil {
		return commandResult{}, fmt.Errorf("%s: %w: %s", strings.Join(c.Argv, " "), err, &messages)
	}
	state := child.ProcessState
	return commandResult{
		CpuMs:          1000 * (state.UserTime() + state.SystemTime()).Seconds(),
		ElapsedMs:      1000 * elapsed.Seconds(),
		PeakMiB:        float64(state.SysUsage().(*syscall.Rusage).Maxrss) / 1024,
		WriteP50Ms:     summarize(writes.byEndpoint[0]).P50Ms,
		LongestWriteMs: 1000 * slices.Max(append(writes.byEndpoint[0], 0)).Seconds(),
	}, writes.fatal
}

// importIntoEtcd stands for the import that etcdctl lacks. It writes the keys of an export of Epoxy,
// one transaction at a time.
func importIntoEtcd(endpoint, path string) error {
	// batchKeys of ../workloads.ts, which is the members' limit.
	const batchKeys = 500
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	etcd, err := connect("etcd", endpoint)
	if err != nil {
		return err
	}
	defer etcd.close()
	var keys []string
	for lines := json.NewDecoder(file); lines.More(); {
		var line struct{ Key string }
		if err := lines.Decode(&line); err != nil {
			return err
		}
		// The header and the trailer have no key.
		if line.Key != "" {
			keys = append(keys, line.Key)
		}
		if len(keys) == batchKeys || !lines.More() {
			if err := etcd.batch(context.Background(), keys); err != nil {
				return err
			}
			keys = nil
		}
	}
	return nil
}
