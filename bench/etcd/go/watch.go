package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"epoxy.example/epoxy"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// A watcher notes when the event of each key arrives.
type watcher struct {
	mutex   sync.Mutex
	isOpen  bool
	arrived map[string]time.Time
	failure error
}

// startWatcher returns once the watch is open. It ends with the context.
func startWatcher(ctx context.Context, store, endpoint, prefix string) (*watcher, error) {
	w := &watcher{arrived: map[string]time.Time{}}
	watch := w.watchEpoxy
	if store == "etcd" {
		watch = w.watchEtcd
	}
	go func() {
		err := watch(ctx, endpoint, prefix)
		w.update(func() { w.failure = fmt.Errorf("the watch at %s has ended: %w", endpoint, err) })
	}()
	return w, w.waitFor(0)
}

func (w *watcher) watchEpoxy(ctx context.Context, endpoint, prefix string) error {
	client, err := epoxy.New(epoxy.Config{Endpoints: []string{endpoint}})
	if err != nil {
		return err
	}
	defer client.Close()
	for event, err := range client.Watch(ctx, prefix, epoxy.WithPrefix(), epoxy.WithGapFirst()) {
		switch {
		case err != nil:
			return err
		case event.Type != epoxy.Gap:
			w.note(event.Key)
		case w.isOpen:
			return errors.New("it has a gap")
		default:
			w.update(func() { w.isOpen = true })
		}
	}
	return ctx.Err()
}

func (w *watcher) watchEtcd(ctx context.Context, endpoint, prefix string) error {
	client, err := connectEtcd(endpoint)
	if err != nil {
		return err
	}
	defer client.Close()
	for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
		if err := response.Err(); err != nil {
			return err
		}
		w.update(func() { w.isOpen = true })
		for _, event := range response.Events {
			w.note(string(event.Kv.Key))
		}
	}
	return ctx.Err()
}

func (w *watcher) note(key string) { w.update(func() { w.arrived[key] = time.Now() }) }

func (w *watcher) update(change func()) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	change()
}

// waitFor returns once the watch is open and has had the events of this many keys.
func (w *watcher) waitFor(keys int) error {
	for began := time.Now(); time.Since(began) < hangTimeout; time.Sleep(time.Millisecond) {
		w.mutex.Lock()
		isDone, failure := w.isOpen && len(w.arrived) >= keys, w.failure
		w.mutex.Unlock()
		if isDone || failure != nil {
			return failure
		}
	}
	return fmt.Errorf("a watch lacks some of its %d events after %v", keys, hangTimeout)
}

// runEvents measures the time from the response of each write to its event.
func (g *generator) runEvents(l load) (loadResult, error) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	w, err := startWatcher(ctx, l.Store, l.Endpoints[0], keyPrefix(g.runs))
	if err != nil {
		return loadResult{}, err
	}
	writer, err := connect(l.Store, l.Endpoints[0])
	if err != nil {
		return loadResult{}, err
	}
	defer writer.close()
	t, newKey, responded := newTally(1), keySequence(g.runs, 0), map[string]time.Time{}
	t.begin()
	for next := time.Now(); len(responded) < l.Count; time.Sleep(time.Until(next)) {
		key := newKey()
		if !t.untilSuccess(unmeasured, func(ctx context.Context) error { return writer.write(ctx, key) }) {
			return t.result()
		}
		responded[key] = time.Now()
		next = next.Add(time.Duration(l.IntervalMs) * time.Millisecond)
	}
	if err := w.waitFor(l.Count); err != nil {
		return loadResult{}, err
	}
	w.update(func() {
		for key, at := range responded {
			t.record(0, w.arrived[key].Sub(at), nil)
		}
	})
	t.end()
	return t.result()
}

// runWatched runs a load with a watcher of its keys at each endpoint.
func (g *generator) runWatched(l load) (_ loadResult, err error) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	watchers := make([]*watcher, len(l.Endpoints))
	for i, endpoint := range l.Endpoints {
		if watchers[i], err = startWatcher(ctx, l.Store, endpoint, keyPrefix(g.runs)); err != nil {
			return loadResult{}, err
		}
	}
	l.Operation = "write"
	result, err := g.runRequests(l)
	for _, w := range watchers {
		err = errors.Join(err, w.waitFor(result.Requests))
	}
	return result, err
}
