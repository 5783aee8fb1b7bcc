package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
)

// hangTimeout only guards against a hang: a client gives up after this long without a success.
const hangTimeout = 3 * time.Minute

// unmeasured stands for the endpoint of a request of which only the failures count.
const unmeasured = -1

type latencies struct {
	Requests int     `json:"requests"`
	P50Ms    float64 `json:"p50Ms"`
	P99Ms    float64 `json:"p99Ms"`
}

// A tally has the latency of each request that succeeds in the measured period, and counts the
// failures of the whole run.
type tally struct {
	mutex       sync.Mutex
	isMeasuring bool
	began       time.Time
	took        time.Duration
	byEndpoint  [][]time.Duration
	bounded     int
	local       int
	failed      int
	firstError  string
	fatal       error
}

func newTally(endpoints int) *tally { return &tally{byEndpoint: make([][]time.Duration, endpoints)} }

// untilSuccess retries a request, and returns false if it gives up. The latency includes the failed
// attempts.
func (t *tally) untilSuccess(endpoint int, request func(context.Context) error) bool {
	for began := time.Now(); ; time.Sleep(failureBackoff) {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		err := request(ctx)
		latency := time.Since(began)
		cancel()
		if isFatal := t.record(endpoint, latency, err); isFatal || err == nil {
			return !isFatal
		}
	}
}

func (t *tally) record(endpoint int, latency time.Duration, err error) (isFatal bool) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if err != nil {
		if t.failed++; t.failed == 1 {
			t.firstError = err.Error()
		}
		if latency > hangTimeout {
			t.fatal = fmt.Errorf("a request has failed for %v: %w", hangTimeout, err)
		}
	} else if t.isMeasuring && endpoint != unmeasured {
		t.byEndpoint[endpoint] = append(t.byEndpoint[endpoint], latency)
	}
	return t.fatal != nil
}

func (t *tally) countBounded(isLocal bool) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if t.isMeasuring {
		t.bounded++
		if isLocal {
			t.local++
		}
	}
}

func (t *tally) begin() {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.isMeasuring, t.began = true, time.Now()
	emit("event", "begin")
}

func (t *tally) end() {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.isMeasuring, t.took = false, time.Since(t.began)
	emit("event", "end")
}

// abort ends the run with this error.
func (t *tally) abort(err error) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.fatal = err
}

// measure returns after the ramp and the measured period of a timed run.
func (t *tally) measure(l load) {
	time.Sleep(durationOf(l.RampSeconds))
	t.begin()
	time.Sleep(durationOf(l.Seconds))
	t.waitForEachEndpoint()
	t.end()
}

// waitForEachEndpoint extends a short period until it has a latency for each endpoint.
func (t *tally) waitForEachEndpoint() {
	for ; ; time.Sleep(time.Millisecond) {
		t.mutex.Lock()
		isDone := t.fatal != nil || !slices.ContainsFunc(t.byEndpoint, func(each []time.Duration) bool { return len(each) == 0 })
		t.mutex.Unlock()
		if isDone {
			return
		}
	}
}

func (t *tally) result() (loadResult, error) {
	result := loadResult{latencies: summarize(slices.Concat(t.byEndpoint...)), Seconds: t.took.Seconds(), Failed: t.failed, FirstError: t.firstError}
	for _, each := range t.byEndpoint {
		result.Endpoints = append(result.Endpoints, summarize(each))
	}
	if t.bounded > 0 {
		share := float64(t.local) / float64(t.bounded)
		result.LocalShare = &share
	}
	return result, t.fatal
}

// summarize takes percentiles by the nearest rank.
func summarize(all []time.Duration) latencies {
	if len(all) == 0 {
		return latencies{}
	}
	slices.Sort(all)
	at := func(share float64) float64 {
		return float64(all[int(math.Ceil(share*float64(len(all))))-1].Microseconds()) / 1000
	}
	return latencies{Requests: len(all), P50Ms: at(0.5), P99Ms: at(0.99)}
}
