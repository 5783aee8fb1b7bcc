package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"epoxy.example/epoxy"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// The waiters first arrive at random times within this period, and then keep their order. If they
// came at once, they would queue by region, and most hand-overs would stay within one.
const arrivalPeriod = time.Second

// A waiter is a client of its own, as if in a process of its own.
type waiter struct {
	lock  func(context.Context) (unlock func(context.Context) error, err error)
	close func()
}

func connectWaiter(store, endpoint, name string) (waiter, error) {
	if store == "epoxy" {
		client, err := epoxy.New(epoxy.Config{Endpoints: []string{endpoint}})
		return waiter{func(ctx context.Context) (func(context.Context) error, error) {
			lock, err := client.Lock(ctx, name, epoxy.Ordered())
			if err != nil {
				return nil, err
			}
			return lock.Unlock, nil
		}, func() { client.Close() }}, err
	}
	client, err := connectEtcd(endpoint)
	if err != nil {
		return waiter{}, err
	}
	session, err := concurrency.NewSession(client)
	if err != nil {
		client.Close()
		return waiter{}, err
	}
	mutex := concurrency.NewMutex(session, name)
	return waiter{func(ctx context.Context) (func(context.Context) error, error) {
		return mutex.Unlock, mutex.Lock(ctx)
	}, func() { session.Close(); client.Close() }}, nil
}

// runContention lets all clients take one ordered lock in a loop.
func (g *generator) runContention(l load) (loadResult, error) {
	t := newTally(min(l.Clients, len(l.Endpoints)))
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var released atomic.Pointer[time.Time]
	var acquisitions atomic.Int64
	loop := func(w waiter, endpoint int) error {
		for l.Count == 0 || acquisitions.Load() < int64(l.Count) {
			wait, cancel := context.WithTimeout(ctx, hangTimeout)
			unlock, err := w.lock(wait)
			cancel()
			if err != nil {
				return err
			}
			acquisitions.Add(1)
			if previous := released.Load(); previous != nil {
				t.record(endpoint, time.Since(*previous), nil)
			}
			time.Sleep(time.Duration(l.HoldMs) * time.Millisecond)
			now := time.Now()
			released.Store(&now)
			if err := unlock(ctx); err != nil {
				return err
			}
		}
		return nil
	}

	var connected, finished sync.WaitGroup
	connected.Add(l.Clients)
	for i := range l.Clients {
		finished.Go(func() {
			endpoint := i % len(l.Endpoints)
			w, err := connectWaiter(l.Store, l.Endpoints[endpoint], fmt.Sprintf("contended%04x", g.runs))
			time.Sleep(rand.N(arrivalPeriod))
			connected.Done()
			if err == nil {
				defer w.close()
				err = loop(w, endpoint)
			}
			if err != nil && ctx.Err() == nil {
				t.abort(err)
				stop()
			}
		})
	}
	if l.Count > 0 {
		t.begin()
		finished.Wait()
		t.end()
		return t.result()
	}
	connected.Wait()
	t.measure(l)
	stop()
	finished.Wait()
	return t.result()
}
