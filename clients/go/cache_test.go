package epoxy

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// putAll writes one value to n keys in a transaction. Its last command is outside the prefix if the
// value is odd.
func putAll(c *Client, prefix string, n, value int) {
	var ops []Op
	for i := range n {
		ops = append(ops, OpPut(fmt.Sprint(prefix, i), fmt.Sprint(value)))
	}
	if value%2 == 1 {
		ops = append(ops, OpPut("outside/"+prefix, ""))
	}
	must(c.Txn(context.Background(), nil, ops))
}

// untilAll waits until n keys have the value, and fails if they ever differ.
func untilAll(t *testing.T, cache *Cache, prefix string, n, value int) {
	t.Helper()
	for keys := range cache.Follow(t.Context()) {
		for i := range n {
			equal(t, keys[fmt.Sprint(prefix, i)].Value, keys[prefix+"0"].Value)
		}
		if keys[prefix+"0"].Value == fmt.Sprint(value) {
			return
		}
	}
	t.Fatal("the cache was closed")
}

// editing passes each event of a watch through a function.
type editing struct {
	http.ResponseWriter
	edit func(event string) string
	rest []byte
}

func (e *editing) Unwrap() http.ResponseWriter { return e.ResponseWriter }

func (e *editing) Write(data []byte) (int, error) {
	for e.rest = append(e.rest, data...); bytes.Contains(e.rest, []byte("\n\n")); {
		event, rest, _ := bytes.Cut(e.rest, []byte("\n\n"))
		e.rest = rest
		io.WriteString(e.ResponseWriter, e.edit(string(event)+"\n\n"))
		e.ResponseWriter.(http.Flusher).Flush()
	}
	return len(data), nil
}

func editWatch(edit func(event string) string) hook {
	return func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		if r.URL.Path == "/v1/watch" {
			w = &editing{ResponseWriter: w, edit: edit}
		}
		forward(w, r)
	}
}

// afterTrimming makes the server treat the watch's position as unknown.
func afterTrimming(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
	r.Header.Set("Last-Event-ID", gapFirst)
	forward(w, r)
}

func TestCacheLoadsAndFollows(t *testing.T) {
	ctx, c, prefix := setUp(t)
	lease, key := must(c.Grant(ctx, time.Hour)), prefix+"\xff"
	must(c.Put(ctx, key, "\xfe", WithLease(lease)))
	loading, cancel := context.WithCancel(ctx)
	cache := must(c.Cache(loading, prefix))
	cancel()
	equal(t, cache.Entries(), map[string]Entry{key: must(c.Get(ctx, key))})
	must(0, lease.Revoke(ctx))
	until(func() bool { return cache.Get(key) == Entry{Key: key} })
}

func TestCacheNeverShowsPartOfATransaction(t *testing.T) {
	ctx, c, prefix := setUp(t)
	cache := must(c.Cache(ctx, prefix))
	wait := spawn(1, func(int) {
		for value := range 42 {
			putAll(c, prefix, 20, value)
		}
	})
	untilAll(t, cache, prefix, 20, 41)
	wait()
}

func TestCacheHoldsBackATransactionThatALostConnectionSplits(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	p := newProxy(t)
	var cache atomic.Pointer[Cache]
	var puts, seen atomic.Int64
	p.set(editWatch(func(event string) string {
		if strings.Contains(event, "event: put") {
			switch puts.Add(1) {
			case 2:
				panic(http.ErrAbortHandler)
			case 3: // on the next connection, so the client has handled the first put
				seen.Store(int64(len(cache.Load().Entries())))
			}
		}
		return event
	}))
	cache.Store(must(connect(t, patient, p.URL).Cache(ctx, prefix)))
	putAll(direct, prefix, 3, 1)
	untilAll(t, cache.Load(), prefix, 3, 1)
	equal(t, seen.Load(), int64(0))
}

func TestCacheHidesPagesThatATransactionSplits(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	putAll(direct, prefix, 2, 0)
	p := newProxy(t)
	p.script("/v1/kv", func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		time.Sleep(2 * time.Second) // lets progress events precede the transaction
		r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "limit=1000", "limit=1", 1)
		page := httptest.NewRecorder()
		forward(page, r)
		putAll(direct, prefix, 2, 1)
		page.Body.WriteTo(w)
	})
	// The delay gives a cache that is published too early the time to show it.
	list := p.hook
	slow := editWatch(func(event string) string {
		if strings.Contains(event, "event: put") {
			time.Sleep(500 * time.Millisecond)
		}
		return event
	})
	p.set(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		list(w, r, func(w http.ResponseWriter, r *http.Request) { slow(w, r, forward) })
	})
	keys := must(connect(t, patient, p.URL).Cache(ctx, prefix)).Entries()
	equal(t, []string{keys[prefix+"0"].Value, keys[prefix+"1"].Value}, []string{"1", "1"})
}

func TestCacheReloadsAfterAGap(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	putAll(direct, prefix, 3, 0)
	p := newProxy(t)
	cache := must(connect(t, patient, p.URL).Cache(ctx, prefix))
	p.set(respond(503, ""))
	p.CloseClientConnections()
	putAll(direct, prefix, 2, 1)
	must(direct.Delete(ctx, prefix+"2"))
	equal(t, len(cache.Entries()), 3)
	p.script("/v1/watch", afterTrimming)
	untilAll(t, cache, prefix, 2, 1)
	equal(t, len(cache.Entries()), 2)
}

func TestCacheLeavesAPartitionedDatacenter(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	near, far := newProxy(t), newProxy(t)
	far.script("/v1/watch", afterTrimming)
	var isCutOff atomic.Bool
	near.set(editWatch(func(event string) string {
		if isCutOff.Load() {
			return ": still here\n\n"
		}
		return event
	}))
	cache := must(connect(t, patient, near.URL, far.URL).Cache(ctx, prefix))
	isCutOff.Store(true)
	putAll(direct, prefix, 2, 1)
	untilAll(t, cache, prefix, 2, 1)
}

func TestCacheAgeIncludesTheTimeInTransit(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	p := newProxy(t)
	var delay atomic.Int64
	p.set(editWatch(func(event string) string {
		time.Sleep(time.Duration(delay.Load()))
		return event
	}))
	cache := must(connect(t, patient, p.URL).Cache(ctx, prefix))
	delay.Store(int64(2 * time.Second))
	time.Sleep(3 * time.Second) // progress events pile up before the write
	must(direct.Put(ctx, prefix, "v"))
	acknowledged := time.Now()
	until(func() bool {
		since, age := time.Since(acknowledged), cache.Age()
		hasKey := cache.Get(prefix).Exists
		equal(t, hasKey || age >= since, true)
		return hasKey
	})
	delay.Store(0)
	until(func() bool { return cache.Age() < time.Since(acknowledged) })
}

func TestRefusedCacheKeepsItsKeysAndRecovers(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	p := newProxy(t)
	cache := must(connect(t, patient, p.URL).Cache(ctx, prefix))
	for i, code := range []string{"forbidden", "otherCluster"} { // the second follows a restore
		before := cache.Entries()
		p.set(respond([]int{403, 421}[i], `"code":"`+code+`"`))
		p.CloseClientConnections()
		putAll(direct, prefix, 2, i)
		until(func() bool { return cache.Err() != nil })
		fails(t, cache.Err(), code, ErrNothingHappened)
		equal(t, cache.Entries(), before)
		p.set(pass)
		untilAll(t, cache, prefix, 2, i)
		until(func() bool { return cache.Err() == nil })
	}
}

func TestCacheReturnsTheErrorOfItsLoad(t *testing.T) {
	ctx, _, prefix := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	for _, path := range []string{"/v1/watch", "/v1/kv"} {
		p.script(path, refuse)
		fails(t, errOf(c.Cache(ctx, prefix)), "forbidden", ErrNothingHappened)
	}
	p.set(freeze)
	_, err := connect(t, Config{Timeout: 100 * time.Millisecond}, p.URL).Cache(ctx, prefix)
	fails(t, err, "timeout", context.DeadlineExceeded, ErrNothingHappened)
}

func TestLearnerServesACache(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	putAll(direct, prefix, 2, 0)
	p := newProxy(t)
	p.set(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		w.Header().Set("Epoxy-Role", "learner")
		forward(w, r)
	})
	equal(t, len(must(connect(t, patient, p.URL).Cache(ctx, prefix)).Entries()), 2)
}

func TestClosingEndsACache(t *testing.T) {
	ctx, _, prefix := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	first, second := must(c.Cache(ctx, prefix)), must(c.Cache(ctx, prefix))
	for range first.Follow(ctx) {
		first.Close()
	}
	for range second.Follow(ctx) {
		c.Close()
	}
	until(func() bool { return p.connections.Load() == 0 })
}
