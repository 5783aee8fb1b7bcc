package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"
)

// runLocks measures etcd's recipe for locks, as ../service-locks.ts measures Epoxy's. Each client
// keeps one session for the whole run, so that no lock waits for the grant of a lease.
func (g *generator) runLocks(l load) (loadResult, error) {
	if l.Store != "etcd" {
		return loadResult{}, fmt.Errorf("this generator has no locks for %q", l.Store)
	}
	members := len(l.Endpoints)
	sessions := make([]*concurrency.Session, members)
	for i, endpoint := range l.Endpoints {
		etcd, err := connectEtcd(endpoint)
		if err != nil {
			return loadResult{}, err
		}
		defer etcd.Close()
		if sessions[i], err = concurrency.NewSession(etcd); err != nil {
			return loadResult{}, err
		}
		defer sessions[i].Close()
	}
	hold := time.Duration(l.HoldMs) * time.Millisecond
	t := newTally(min(l.Clients, members))
	failures := make([]error, l.Clients)
	var begun atomic.Int64
	var finished sync.WaitGroup
	t.begin()
	deadline := time.Now().Add(durationOf(l.Seconds))
	for i := range l.Clients {
		finished.Go(func() {
			name := fmt.Sprintf("lock%04x%08x", g.runs, i)
			own := concurrency.NewMutex(sessions[i%members], name)
			previous := concurrency.NewMutex(sessions[(i+members-1)%members], name)
			for isFirst := true; begun.Add(1) <= int64(l.Count) || time.Now().Before(deadline) || isFirst; isFirst = false {
				ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
				var latency time.Duration
				if l.Operation == "lock" {
					latency, failures[i] = cycle(ctx, own)
				} else {
					latency, failures[i] = handOver(ctx, previous, own, hold+rand.N(hold/4+1))
				}
				cancel()
				if failures[i] != nil {
					return
				}
				t.record(i%members, latency, nil)
			}
		})
	}
	finished.Wait()
	t.end()
	if err := errors.Join(failures...); err != nil {
		return loadResult{}, err
	}
	return t.result()
}

func cycle(ctx context.Context, mutex *concurrency.Mutex) (time.Duration, error) {
	began := time.Now()
	if err := mutex.Lock(ctx); err != nil {
		return 0, err
	}
	err := mutex.Unlock(ctx)
	return time.Since(began), err
}

// handOver returns the time from the holder's call to Unlock until the waiter has the lock.
func handOver(ctx context.Context, holder, waiter *concurrency.Mutex, hold time.Duration) (time.Duration, error) {
	if err := holder.Lock(ctx); err != nil {
		return 0, err
	}
	var acquired time.Time
	waited := make(chan error, 1)
	go func() {
		err := waiter.Lock(ctx)
		acquired = time.Now()
		waited <- err
	}()
	time.Sleep(hold)
	released := time.Now()
	if err := errors.Join(holder.Unlock(ctx), <-waited); err != nil {
		return 0, err
	}
	return acquired.Sub(released), waiter.Unlock(ctx)
}
