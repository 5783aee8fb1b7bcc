package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// writesInFlightMax bounds an open loop. It is about ten seconds of writes.
	writesInFlightMax = 256
	// shortAttemptsMax is how many attempts have TimeoutMs. Later ones have requestTimeout, so that a
	// run also ends on a slow machine.
	shortAttemptsMax = 8
)

// lossLoad, survivor and outage are LossLoad, Survivor and Outage of ../loss.ts, which explains
// their fields.
type lossLoad struct {
	Store               string
	Endpoints           []string
	Lost                int
	IntervalMs          int
	ContendedIntervalMs int
	TimeoutMs           int
	BucketMs            int
	RampMs              int
	BeforeMs            int
	AfterMs             int
}

type survivor struct {
	Member    int    `json:"member"`
	Fresh     outage `json:"fresh"`
	Contended outage `json:"contended"`
}

type outage struct {
	PauseMs    int64   `json:"pauseMs"`
	SlowestMs  int64   `json:"slowestMs"`
	MedianMs   int64   `json:"medianMs"`
	Retries    int     `json:"retries"`
	TimelineMs []int64 `json:"timelineMs"`
}

// A write has succeeded, after any retries. Its times are relative to the loss.
type write struct {
	began, ended time.Duration
	retries      int
}

// An openLoop begins a write at each interval, whether or not the earlier ones have had a response.
type openLoop struct {
	client     client
	key        func() string
	member     int
	intervalMs int
	mutex      sync.Mutex
	writes     []write
	fatal      error
}

// runLoss emits the event "begin" after the ramp, and "loss" at the moment when its caller must
// inject the fault.
func (g *generator) runLoss(l lossLoad) ([]survivor, error) {
	g.runs++
	contended := func() string { return contendedKey }
	// Two loops for each survivor, and then the one of the lost region.
	var loops []*openLoop
	for member := range l.Endpoints {
		if member != l.Lost {
			// No closed loop has this client number. Those run in another process, which numbers its runs
			// separately.
			fresh := keySequence(g.runs, 0xffff-member)
			loops = append(loops,
				&openLoop{member: member, key: fresh, intervalMs: l.IntervalMs},
				&openLoop{member: member, key: contended, intervalMs: l.ContendedIntervalMs})
		}
	}
	loops = append(loops, &openLoop{member: l.Lost, key: contended, intervalMs: l.IntervalMs})
	for _, loop := range loops {
		var err error
		if loop.client, err = connect(l.Store, l.Endpoints[loop.member]); err != nil {
			return nil, err
		}
		defer loop.client.close()
		// This opens the connection, and waits until a member that was lost before has caught up on the
		// contended key.
		if _, err := writeUntilSuccess(loop.client, loop.key(), requestTimeout); err != nil {
			return nil, err
		}
	}

	loss := time.Now().Add(milliseconds(l.RampMs + l.BeforeMs))
	var finished sync.WaitGroup
	for i, loop := range loops {
		finished.Go(func() {
			// The loops are spread evenly over the interval, as independent clients would be.
			time.Sleep(milliseconds(l.IntervalMs*i) / time.Duration(len(loops)))
			loop.run(l, loss)
		})
	}
	time.Sleep(milliseconds(l.RampMs))
	emit("event", "begin")
	time.Sleep(time.Until(loss))
	emit("event", "loss")
	finished.Wait()
	var survivors []survivor
	for pair := range slices.Chunk(loops[:len(loops)-1], 2) {
		if err := errors.Join(pair[0].fatal, pair[1].fatal); err != nil {
			return nil, err
		}
		survivors = append(survivors, survivor{pair[0].member, outageOf(pair[0].writes, l), outageOf(pair[1].writes, l)})
	}
	return survivors, nil
}

// run goes on beyond AfterMs until a write that began after the loss has succeeded, so that a long
// pause is not cut short.
func (o *openLoop) run(l lossLoad, loss time.Time) {
	var inFlight atomic.Int64
	var mayEnd atomic.Bool
	// The writes of the lost region are neither retried nor measured.
	isLost := o.member == l.Lost
	mayEnd.Store(isLost)
	var finished sync.WaitGroup
	ticker := time.NewTicker(milliseconds(o.intervalMs))
	defer ticker.Stop()
	for ; time.Since(loss) < milliseconds(l.AfterMs) || !mayEnd.Load(); <-ticker.C {
		if inFlight.Load() >= writesInFlightMax {
			continue
		}
		inFlight.Add(1)
		key, began := o.key(), time.Since(loss)
		finished.Go(func() {
			defer inFlight.Add(-1)
			if isLost {
				writeOnce(o.client, key, milliseconds(l.TimeoutMs))
				return
			}
			retries, err := writeUntilSuccess(o.client, key, milliseconds(l.TimeoutMs))
			o.mutex.Lock()
			defer o.mutex.Unlock()
			o.writes = append(o.writes, write{began, time.Since(loss), retries})
			if err != nil {
				o.fatal = err
			}
			// A write that began just after the event may have reached the lost member before the fault did.
			if err != nil || began > milliseconds(l.AfterMs)/2 {
				mayEnd.Store(true)
			}
		})
	}
	finished.Wait()
}

func writeUntilSuccess(c client, key string, timeout time.Duration) (retries int, err error) {
	for began := time.Now(); ; retries++ {
		if retries == shortAttemptsMax {
			timeout = requestTimeout
		}
		if err = writeOnce(c, key, timeout); err == nil {
			return retries, nil
		}
		if time.Since(began) > hangTimeout {
			return retries, fmt.Errorf("a request has failed for %v: %w", hangTimeout, err)
		}
		time.Sleep(failureBackoff)
	}
}

func writeOnce(c client, key string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return c.write(ctx, key)
}

// outageOf takes the writes in the order of their responses.
func outageOf(writes []write, l lossLoad) outage {
	result := outage{TimelineMs: make([]int64, (l.BeforeMs+l.AfterMs+l.BucketMs-1)/l.BucketMs)}
	var previous time.Duration
	var duringFault []time.Duration
	for _, each := range writes {
		latencyMs := (each.ended - each.began).Milliseconds()
		if each.ended > 0 {
			result.PauseMs = max(result.PauseMs, (each.ended - previous).Milliseconds())
			result.SlowestMs = max(result.SlowestMs, latencyMs)
			result.Retries += each.retries
		}
		if each.began >= 0 && each.began < milliseconds(l.AfterMs) {
			duringFault = append(duringFault, each.ended-each.began)
		}
		previous = each.ended
		sinceRamp := each.began + milliseconds(l.BeforeMs)
		if bucket := int(sinceRamp / milliseconds(l.BucketMs)); sinceRamp >= 0 && bucket < len(result.TimelineMs) {
			result.TimelineMs[bucket] = max(result.TimelineMs[bucket], latencyMs)
		}
	}
	result.MedianMs = int64(summarize(duringFault).P50Ms)
	return result
}

func milliseconds(count int) time.Duration { return time.Duration(count) * time.Millisecond }
