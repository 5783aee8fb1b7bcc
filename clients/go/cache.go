package epoxy

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"
)

// Cache is a live copy of all keys with a prefix. Its methods send no request, are safe for
// concurrent use, and never show part of a transaction. During a failure it keeps its keys, and
// [Cache.Age] grows.
type Cache struct {
	ctx context.Context
	end context.CancelFunc

	mu       sync.RWMutex
	keys     map[string]Entry // nil until the first load
	progress progress
	changed  chan struct{} // closed and replaced at each change of keys
	err      error
}

// Cache loads all keys with a prefix, and follows their changes until the cache or the client is
// closed. It returns once the cache has every write that was acknowledged before the call, which
// takes about a second. The context and [Config.Timeout] bound only that load.
func (c *Client) Cache(ctx context.Context, prefix string) (*Cache, error) {
	ctx, end, err := c.beginWithTimeout(ctx)
	if err != nil {
		return nil, err
	}
	defer end()

	cache := &Cache{changed: make(chan struct{})}
	cache.ctx, cache.end = context.WithCancel(c.ctx)
	f := &follower{cache: cache, prefix: prefix}
	f.watcher = watcher{client: c, path: watchPath + "prefix=" + escape(prefix), after: gapFirst,
		isCache: true, yield: f.handle}
	loaded, stopped := cache.changed, make(chan struct{})
	c.spawn(func() { defer close(stopped); f.follow() })
	select {
	case <-loaded:
		return cache, nil
	case <-stopped:
		if ctx.Err() == nil && c.ctx.Err() == nil {
			return nil, cache.Err()
		}
		<-ctx.Done()
	case <-ctx.Done():
	}
	cache.end()
	<-stopped
	if f.last == nil {
		f.last = &Error{Code: "aborted", Message: fmt.Sprintf(
			"the cache of %q was not complete: check that the cluster has a quorum, or allow more time", prefix)}
		if ctx.Err() == context.DeadlineExceeded {
			f.last.Code = "timeout"
		}
	}
	return nil, withOutcome(interrupted(ctx, f.last), false)
}

// Get returns a key. To read several keys as of one instant, use [Cache.Entries].
func (c *Cache) Get(key string) Entry {
	c.mu.RLock()
	defer c.mu.RUnlock()
	entry := c.keys[key]
	entry.Key = key
	return entry
}

// Entries returns a copy of all keys as of one instant.
func (c *Cache) Entries() map[string]Entry {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return maps.Clone(c.keys)
}

// Follow yields [Cache.Entries] at once and after each change, until the context ends or the cache
// is closed. A slow loop skips to the latest state.
func (c *Cache) Follow(ctx context.Context) iter.Seq[map[string]Entry] {
	return func(yield func(map[string]Entry) bool) {
		for ctx.Err() == nil && c.ctx.Err() == nil {
			c.mu.RLock()
			keys, changed := maps.Clone(c.keys), c.changed
			c.mu.RUnlock()
			if !yield(keys) {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
			case <-c.ctx.Done():
			}
		}
	}
}

// Age bounds the staleness: the cache has every write that any datacenter acknowledged more than
// this long ago.
func (c *Cache) Age() time.Duration {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.progress.age()
}

// Err returns why the cache is stale, if a server refuses it or none has responded for a minute.
// The cache keeps trying, and the error is nil once it is up to date again.
func (c *Cache) Err() error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.err
}

// Close stops the updates. The cache keeps its keys.
func (c *Cache) Close() { c.end() }

// follower is the goroutine that writes a cache.
type follower struct {
	watcher
	cache  *Cache
	prefix string

	staged   map[string]Entry // from a gap until they replace the cache's keys
	listedAt time.Time
	pending  []Entry // the events of a transaction that is not complete yet
	position string  // of the last event, without its index in a transaction
}

// follow runs until the cache is closed, or its first load is refused.
func (f *follower) follow() {
	cache := f.cache
	defer cache.end()
	for {
		failure := f.run(cache.ctx)
		if cache.ctx.Err() != nil {
			return
		}
		if failure == nil { // the list has failed
			failure = f.last
		}
		if cache.keys == nil && !failure.retry {
			cache.setErr(withOutcome(failure, false))
			return
		}
		if cache.keys != nil && cache.setErr(withOutcome(failure, false)) == nil {
			slog.Warn("epoxy: a cache is stale, and keeps trying", "prefix", f.prefix, "error", cache.Err())
		}
		sleep(cache.ctx, time.Second/2+backoff(5))
	}
}

func (c *Cache) setErr(err error) (previous error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous, c.err = c.err, err
	return previous
}

func (f *follower) handle(event Event, _ error) bool {
	position, _, isInside := strings.Cut(event.ID, "/")
	isComplete := !isInside && position != f.position
	f.position = position
	switch event.Type {
	case Gap:
		return f.list()
	case Put, Delete:
		f.pending = append(f.pending, event.Entry)
	}

	cache := f.cache
	cache.mu.Lock()
	defer cache.mu.Unlock()
	hasChanged := false
	if isComplete {
		keys := f.staged
		if keys == nil {
			keys, hasChanged = cache.keys, len(f.pending) > 0
		}
		for _, entry := range f.pending {
			if keys[entry.Key] = entry; !entry.Exists {
				delete(keys, entry.Key)
			}
		}
		f.pending = nil
	}
	// The pages of a list are no snapshot. They become one when the watch has repeated every change
	// up to the last page.
	if event.Type == progressEvent && (f.staged == nil || f.progress.age() <= time.Since(f.listedAt)) {
		if f.staged != nil {
			hasChanged = cache.keys == nil || !maps.Equal(cache.keys, f.staged)
			cache.keys, f.staged = f.staged, nil
		}
		cache.progress, cache.err = f.progress, nil
	}
	if hasChanged {
		close(cache.changed)
		cache.changed = make(chan struct{})
	}
	return true
}

// list stages the keys after a gap. The watch will not deliver the changes before the gap, so each
// page must be newer than that, whichever datacenter serves it.
func (f *follower) list() bool {
	f.staged, f.pending = map[string]Entry{}, nil
	for entry, err := range f.client.list(f.cache.ctx, f.prefix, &options{pageSize: 1000}, time.Now()) {
		if err != nil {
			if f.cache.ctx.Err() == nil {
				f.last = asError(err)
			}
			f.after = gapFirst
			return false
		}
		f.staged[entry.Key] = entry
	}
	f.listedAt = time.Now()
	return true
}
