package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

const (
	requestTimeout = 15 * time.Second
	failureBackoff = 10 * time.Millisecond
	// Keys have 16 bytes.
	contendedKey = "contended-key-00"
	readKey      = "read-only-key-00"
)

// load and loadResult are Load and Measured of ../load.ts, which explains their fields.
type load struct {
	Store          string
	Endpoints      []string
	Clients        int
	Operation      string
	KeysPerRequest int
	ConflictShare  float64
	ReadMode       string
	IntervalMs     int
	WritersEach    int
	Count          int
	RampSeconds    float64
	Seconds        float64
}

type loadResult struct {
	latencies
	Seconds    float64     `json:"seconds"`
	Failed     int         `json:"failed"`
	FirstError string      `json:"firstError"`
	LocalShare *float64    `json:"localShare,omitempty"`
	Endpoints  []latencies `json:"endpoints"`
}

// A generator numbers its runs, so that each run writes new keys.
type generator struct{ runs int }

type operation func(ctx context.Context, c client, newKey func() string) error

func operationOf(l load, t *tally) (operation, error) {
	switch l.Operation {
	case "write":
		return func(ctx context.Context, c client, newKey func() string) error {
			if rand.Float64() < l.ConflictShare {
				return c.write(ctx, contendedKey)
			}
			return c.write(ctx, newKey())
		}, nil
	case "read":
		// run writes this key beforehand.
		return func(ctx context.Context, c client, _ func() string) error {
			isLocal, err := c.read(ctx, readKey, l.ReadMode)
			if err == nil && l.ReadMode == "bounded" {
				t.countBounded(isLocal)
			}
			return err
		}, nil
	case "batch":
		return func(ctx context.Context, c client, newKey func() string) error {
			keys := make([]string, l.KeysPerRequest)
			for i := range keys {
				keys[i] = newKey()
			}
			return c.batch(ctx, keys)
		}, nil
	}
	return nil, fmt.Errorf("there is no operation %q", l.Operation)
}

func (g *generator) run(l load) (loadResult, error) {
	g.runs++
	if l.Count > 0 {
		l.IntervalMs, l.WritersEach = 0, 0
	}
	t := newTally(min(l.Clients, len(l.Endpoints)))
	operate, err := operationOf(l, t)
	if err != nil {
		return loadResult{}, err
	}
	clients := make([]client, l.Clients+l.WritersEach*len(l.Endpoints))
	for i := range clients {
		if clients[i], err = connect(l.Store, l.Endpoints[i%len(l.Endpoints)]); err != nil {
			return loadResult{}, err
		}
		defer clients[i].close()
	}
	if l.Operation == "read" {
		t.untilSuccess(0, func(ctx context.Context) error { return clients[0].write(ctx, readKey) })
		// A linearizable read waits until the member has the key, which a local read could otherwise miss.
		for _, c := range clients[:min(l.Clients, len(l.Endpoints))] {
			t.untilSuccess(unmeasured, func(ctx context.Context) error {
				_, err := c.read(ctx, readKey, "")
				return err
			})
		}
	}

	// The requests that may still begin. A timed run sets it to 0 at its end.
	var remaining atomic.Int64
	var connected, finished sync.WaitGroup
	if l.Count > 0 {
		remaining.Store(int64(l.Count))
		t.begin()
	} else {
		remaining.Store(1 << 62)
	}
	connected.Add(len(clients))
	for i, c := range clients {
		finished.Go(func() {
			isConnected := sync.OnceFunc(connected.Done)
			defer isConnected()
			newKey := keySequence(g.runs, i)
			request := func(ctx context.Context) error { return operate(ctx, c, newKey) }
			endpoint, interval := i%len(l.Endpoints), time.Duration(l.IntervalMs)*time.Millisecond
			if i >= l.Clients {
				endpoint, interval = unmeasured, 0
				request = func(ctx context.Context) error { return c.write(ctx, newKey()) }
			}
			// The clients are spread evenly over the interval.
			time.Sleep(interval * time.Duration(i) / time.Duration(l.Clients))
			for next := time.Now(); remaining.Add(-1) >= 0 && t.untilSuccess(endpoint, request); {
				isConnected()
				if interval > 0 {
					next = next.Add(interval)
					time.Sleep(time.Until(next))
				}
			}
		})
	}
	if l.Count > 0 {
		finished.Wait()
		t.end()
		return t.result()
	}
	connected.Wait()
	time.Sleep(durationOf(l.RampSeconds))
	t.begin()
	time.Sleep(durationOf(l.Seconds))
	t.waitForEachEndpoint()
	t.end()
	remaining.Store(0)
	finished.Wait()
	return t.result()
}

func keySequence(run, client int) func() string {
	written := 0
	return func() string {
		written++
		return fmt.Sprintf("%04x%04x%08x", run, client, written)
	}
}

func durationOf(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }
