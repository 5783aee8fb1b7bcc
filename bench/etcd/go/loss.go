package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// writesInFlightMax bounds an open loop. It is about ten seconds of writes.
	writesInFlightMax = 256
	// shortAttemptsMax is how many attempts have TimeoutMs. Later ones have requestTimeout, so that a run also ends on a slow machine.
	shortAttemptsMax = 8
)

// lossLoad, survivor and outage are LossLoad, Survivor and Outage of ../loss.ts, which explains their fields.
type lossLoad struct {
	Store      string
	Endpoints  []string
	Lost       int
	IntervalMs int
	TimeoutMs  int
	BucketMs   int
	RampMs     int
	BeforeMs   int
	AfterMs    int
}

type survivor struct {
	Member    int    `json:"member"`
	Fresh     outage `json:"fresh"`
	Contended outage `json:"contended"`
}

type outage struct {
	PauseMs    int64   `json:"pauseMs"`
	SlowestMs  int64   `json:"slowestMs"`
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
	client client
	key    func() string
	// isLost is true in the lost region, whose writes are neither retried nor measured.
	isLost bool
	mutex  sync.Mutex
	writes []write
	fatal  error
}

// runLoss emits the event "loss" at the moment when its caller must inject the fault.
func (g *generator) runLoss(l lossLoad) ([]survivor, error) {
	g.runs++
	// Three loops for each survivor: its fresh keys, its contended key, and the lost region's writes to that key.
	var loops []*openLoop
	var survivors []survivor
	for member := range l.Endpoints {
		if member == l.Lost {
			continue
		}
		key := fmt.Sprintf("contended-key-%02d", len(survivors))
		contended := func() string { return key }
		// A client number that no closed loop has, since these run in another process and count their runs apart.
		fresh := keySequence(g.runs, 0xffff-member)
		for _, loop := range []*openLoop{{key: fresh}, {key: contended}, {key: contended, isLost: true}} {
			endpoint := l.Endpoints[member]
			if loop.isLost {
				endpoint = l.Endpoints[l.Lost]
			}
			var err error
			if loop.client, err = connect(l.Store, endpoint); err != nil {
				return nil, err
			}
			defer loop.client.close()
			// This opens the connection, and waits until a member that was lost before has caught up on the key.
			if _, err := writeUntilSuccess(loop.client, loop.key(), requestTimeout); err != nil {
				return nil, err
			}
			loops = append(loops, loop)
		}
		survivors = append(survivors, survivor{Member: member})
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
	time.Sleep(time.Until(loss))
	emit("event", "loss")
	finished.Wait()
	for i := range survivors {
		fresh, contended := loops[3*i], loops[3*i+1]
		if err := errors.Join(fresh.fatal, contended.fatal); err != nil {
			return nil, err
		}
		survivors[i].Fresh, survivors[i].Contended = outageOf(fresh.writes, l), outageOf(contended.writes, l)
	}
	return survivors, nil
}

// run goes on beyond AfterMs until a write that began after the loss has succeeded, so that a long pause is not cut short.
func (o *openLoop) run(l lossLoad, loss time.Time) {
	var inFlight atomic.Int64
	var mayEnd atomic.Bool
	mayEnd.Store(o.isLost)
	var finished sync.WaitGroup
	ticker := time.NewTicker(milliseconds(l.IntervalMs))
	defer ticker.Stop()
	for ; time.Since(loss) < milliseconds(l.AfterMs) || !mayEnd.Load(); <-ticker.C {
		if inFlight.Load() >= writesInFlightMax {
			continue
		}
		inFlight.Add(1)
		key, began := o.key(), time.Since(loss)
		finished.Go(func() {
			defer inFlight.Add(-1)
			if o.isLost {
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
	for _, each := range writes {
		latencyMs := (each.ended - each.began).Milliseconds()
		if each.ended > 0 {
			result.PauseMs = max(result.PauseMs, (each.ended - previous).Milliseconds())
			result.SlowestMs = max(result.SlowestMs, latencyMs)
			result.Retries += each.retries
		}
		previous = each.ended
		sinceRamp := each.began + milliseconds(l.BeforeMs)
		if bucket := int(sinceRamp / milliseconds(l.BucketMs)); sinceRamp >= 0 && bucket < len(result.TimelineMs) {
			result.TimelineMs[bucket] = max(result.TimelineMs[bucket], latencyMs)
		}
	}
	return result
}

func milliseconds(count int) time.Duration { return time.Duration(count) * time.Millisecond }
