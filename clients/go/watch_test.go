package epoxy

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"testing"
	"time"
)

// open returns the events of a watch once its stream is open.
func open(t *testing.T, c *Client, key string, opts ...Option) (next func() Event, stop func()) {
	pull, stop := iter.Pull2(c.Watch(t.Context(), key, append(opts, WithGapFirst())...))
	t.Cleanup(stop)
	next = func() Event {
		event, err, _ := pull()
		return must(event, err)
	}
	equal(t, next().Type, Gap)
	return next, stop
}

// watchError returns the error that ends a watch.
func watchError(ctx context.Context, c *Client, key string, opts ...Option) (last error) {
	for _, err := range c.Watch(ctx, key, opts...) {
		last = err
	}
	return last
}

func TestWatchResumes(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	p, other := newProxy(t), newProxy(t)
	next, _ := open(t, connect(t, patient, p.URL, other.URL), prefix, WithPrefix())
	must(direct.Put(ctx, prefix+"/a", "1"))
	first := next()
	equal(t, first, Event{Put, first.ID, must(direct.Get(ctx, prefix+"/a"))})

	p.script("/v1/watch", func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "event: newer\ndata: ?\n\nevent: put\nid: incomplete\ndata: {}\n")
	})
	p.CloseClientConnections()
	deleted := Entry{Key: prefix + "/a", Version: must(direct.Delete(ctx, prefix+"/a"))}
	second := next()
	equal(t, second, Event{Delete, second.ID, deleted})
	equal(t, len(other.requests("/v1/watch")), 0)

	for event, err := range direct.Watch(ctx, prefix+"/a", WithAfter(first.ID), WithGapFirst()) {
		equal(t, must(event, err), second)
		break
	}
}

func TestWatchLeavesAPartitionedDatacenter(t *testing.T) {
	ctx, _, key := setUp(t)
	near, unready, far := newProxy(t), newProxy(t), newProxy(t)
	unready.set(respond(503, `"code":"noQuorum"`))
	near.set(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
		w.Header().Set("Content-Type", "text/event-stream")
		for event := "gap"; r.URL.Path == "/v1/watch" && r.Context().Err() == nil; event = "position" {
			fmt.Fprintf(w, "event: %s\nid: 0123456789ab:0-1\ndata: {}\n\n", event)
			w.(http.Flusher).Flush()
			time.Sleep(100 * time.Millisecond)
		}
		w.WriteHeader(503)
	})
	c := connect(t, patient, near.URL, unready.URL, far.URL)
	next, _ := open(t, c, key)
	equal(t, next().Type, Gap)
	equal(t, len(unready.requests("/v1/watch")), 0)
	must(c.Put(ctx, key, "v"))
	equal(t, len(near.requests("/v1/proposals")), 0)
	equal(t, next().Value, "v")
}

func TestSlowCallerKeepsItsStream(t *testing.T) {
	ctx, direct, key := setUp(t)
	p, other := newProxy(t), newProxy(t)
	next, _ := open(t, connect(t, patient, p.URL, other.URL), key)
	time.Sleep(stallTimeout + time.Second)
	must(direct.Put(ctx, key, "v"))
	equal(t, next().Type, Put)
	equal(t, len(other.requests("")), 0)
}

func TestWatchErrors(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	fails(t, watchError(withCancelAfter(ctx, p, "", 1), c, key), "aborted", context.Canceled)
	p = newProxy(t)
	c = connect(t, patient, p.URL)
	p.script("", respond(200, ""), refuse)
	fails(t, watchError(ctx, c, key), "forbidden", ErrNothingHappened)
	p.set(respond(503, ""))
	err := watchError(ctx, connect(t, Config{Timeout: time.Millisecond}, p.URL), key)
	fails(t, err, "", ErrNothingHappened)
	equal(t, strings.Contains(err.Error(), p.URL), true)
}

func TestWatchesDoNotBlockRenewals(t *testing.T) {
	ctx, c, key := setUp(t)
	lease := must(c.Grant(ctx, time.Hour))
	var watches []func() Event
	for range 120 {
		next, _ := open(t, c, key)
		watches = append(watches, next)
	}
	must(lease.renew(ctx))
	must(c.Put(ctx, key, "v", WithLease(lease)))
	for _, next := range watches {
		equal(t, next().Lease, lease.ID())
	}
}

func TestWatchWithAPositionStays(t *testing.T) {
	ctx, direct, key := setUp(t)
	next, _ := open(t, direct, key)
	must(direct.Put(ctx, key, "1"))
	must(direct.Put(ctx, key, "2"))
	p, other := newProxy(t), newProxy(t)
	p.script("/v1/watch", respond(502, ""))
	for event, err := range connect(t, patient, p.URL, other.URL).Watch(ctx, key, WithAfter(next().ID)) {
		equal(t, must(event, err).Value, "2")
		break
	}
	equal(t, len(other.requests("")), 0)
}

func TestWatchEndsAfterARestore(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	restored := func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
		w.Header().Set("Retry-After", "5") // uses up the time for which the watch stays
		respond(421, `"code":"otherCluster"`)(w, r, nil)
	}
	var last error
	for _, last = range connect(t, patient, p.URL).Watch(ctx, key, WithGapFirst()) {
		p.script("/v1/watch", restored, restored, refuse)
		p.CloseClientConnections()
	}
	fails(t, last, "otherCluster", ErrNothingHappened)
}
