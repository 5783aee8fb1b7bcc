package epoxy

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"strings"
	"time"
)

// EventType says what an [Event] reports.
type EventType string

const (
	// Put reports a write.
	Put EventType = "put"
	// Delete reports a deletion, also by the end of a lease.
	Delete EventType = "delete"
	// Gap reports that changes may be missing. Catch up with a linearizable read or list.
	Gap EventType = "gap"

	progressEvent EventType = "progress"
)

// Event is an event of a watch. The entry is the key's new state, and is empty for a [Gap].
type Event struct {
	Type EventType
	ID   string // the position for WithAfter, which is valid in only one datacenter
	Entry
}

const (
	stallTimeout = 5 * time.Second // step 9
	lineBytesMax = 16 << 20
	gapFirst     = "0:0-0" // no datacenter has this position
	watchPath    = "/v1/watch?progress=true&"
	// The allowance for clock drift grows while a stream is open, so a cache reopens its own.
	reopenAfter = 30 * time.Second
)

// progress is a progress event. The server sent it OpenMs after it had opened the stream, and so no
// sooner than that after the request.
type progress struct {
	AgeMs, OpenMs int64
	requested     time.Time
}

// age returns the event's age at present, with its time in transit and a clock drift of 2 %.
func (p progress) age() time.Duration {
	const ms = time.Millisecond
	return (elapsed(p.requested)+time.Duration(p.AgeMs)*ms)/100*102 - time.Duration(p.OpenMs)*ms
}

// Watch iterates over the changes of a key. Its stream opens when the loop starts, and closes when
// the loop ends. It resumes after a lost connection, and yields a [Gap] after a failover.
// It takes [WithPrefix], [WithAfter] and [WithGapFirst].
//
// It ends only with an error: when the context ends, the client is closed, a server refuses it, or
// no endpoint has responded for a minute (without a position yet, for [Config.Timeout]).
func (c *Client) Watch(ctx context.Context, key string, opts ...Option) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		o, err := parseOptions("Watch", opts, "WithPrefix", "WithAfter", "WithGapFirst")
		if err != nil {
			yield(Event{}, err)
			return
		}
		w := watcher{client: c, path: watchPath + "key=", after: o.after,
			yield: yield}
		if o.has("WithPrefix") {
			w.path = watchPath + "prefix="
		}
		w.path += escape(key)
		if w.after == "" && o.has("WithGapFirst") {
			w.after = gapFirst
		}
		ctx, unbind := c.bind(ctx)
		defer unbind()
		if failure := w.run(ctx); failure != nil {
			yield(Event{}, withOutcome(failure, false))
		}
	}
}

type watcher struct {
	client      *Client
	path, after string
	isCache     bool // it also gets progress events and new positions
	yield       func(Event, error) bool

	progress     progress // the last one
	last         *Error   // why the last stream failed, until an event arrives
	failures     int
	advancedAt   time.Time // of the last progress event or new id
	failingSince time.Time // zero while events arrive, including heartbeats
}

// reopen is why a healthy stream ends.
var reopen = new(Error)

// run reconnects and fails over (step 9). It returns nil if the caller has left the loop.
func (w *watcher) run(ctx context.Context) *Error {
	c := w.client
	w.failingSince, w.advancedAt = time.Now(), time.Now()
	var tried []*endpoint
	for at := c.next(nil, false); ctx.Err() == nil; w.failures++ {
		if !w.hasPosition() {
			w.advancedAt = time.Now()
		}
		failure := w.stream(ctx, at)
		if ctx.Err() == nil && failure != nil && failure != reopen {
			w.last = failure
		}
		if w.failingSince.IsZero() {
			w.failingSince = time.Now()
		}
		switch {
		case failure == nil:
			return nil
		case ctx.Err() != nil, failure == reopen:
			continue
		case !failure.retry, w.hasPosition() && time.Since(w.failingSince) > time.Minute:
			return failure
		case !w.hasPosition():
			if failure.demote {
				c.demote(at)
			}
			tried = append(tried, at)
			if at = c.next(tried, false); at != nil {
				continue
			}
			if time.Since(w.failingSince) > c.config.Timeout {
				return failure
			}
			at, tried = c.next(nil, false), nil
		}
		pause := max(backoff(w.failures), failure.retryAfter)
		sleep(ctx, min(pause, stallTimeout-time.Since(w.advancedAt)))
		if w.hasPosition() && time.Since(w.advancedAt) >= stallTimeout {
			to := w.leave(ctx, at)
			if to == at && failure.Code == "otherCluster" {
				return failure
			}
			at, w.advancedAt = to, time.Now()
		}
	}
	return interrupted(ctx, nil)
}

func (w *watcher) hasPosition() bool { return w.after != "" && w.after != gapFirst }

// leave returns another endpoint if one is ready, and otherwise the same one.
func (w *watcher) leave(ctx context.Context, from *endpoint) *endpoint {
	for tried := []*endpoint{from}; ; {
		to := w.client.next(tried, false)
		if to == nil {
			return from
		}
		if w.client.isReady(ctx, to) {
			w.client.demote(from)
			return to
		}
		tried = append(tried, to)
	}
}

// stream yields the events of one connection (step 8). It returns nil if the caller has left the
// loop, and otherwise why the stream ended.
func (w *watcher) stream(outer context.Context, at *endpoint) *Error {
	ctx, cancel := context.WithCancelCause(outer)
	defer cancel(nil)
	stall := time.AfterFunc(stallTimeout-time.Since(w.advancedAt), func() {
		cancel(errors.New("the watch made no progress"))
	})
	defer stall.Stop()
	advance := func() {
		w.advancedAt = time.Now()
		stall.Reset(stallTimeout)
	}

	path := w.path
	if w.after != "" {
		path += "&after=" + escape(w.after)
	}
	requested := time.Now()
	res, failure := w.client.open(ctx, at, path, http.Header{"Accept": {"text/event-stream"}}, nil)
	if failure != nil {
		return failure
	}
	defer res.Body.Close()
	if !strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
		return foreignAnswer(at, res.StatusCode)
	}

	lines, fields := bufio.NewReader(res.Body), map[string]string{}
	for ctx.Err() == nil {
		line, err := readLine(lines, advance)
		if err != nil {
			return networkError(ctx, at, err, true)
		}
		if line != "" {
			name, value, _ := strings.Cut(line, ":")
			fields[name] = strings.TrimPrefix(value, " ")
			continue
		}
		event, data := Event{Type: EventType(fields["event"]), ID: fields["id"]}, fields["data"]
		clear(fields)
		if event.ID == "" {
			continue
		}
		if event.Type == Put || event.Type == Delete {
			var changed wireEntry
			if json.Unmarshal([]byte(data), &changed) != nil {
				return foreignAnswer(at, res.StatusCode)
			}
			event.Entry = changed.entry()
		}
		if event.Type == progressEvent {
			if w.progress = (progress{requested: requested}); json.Unmarshal([]byte(data), &w.progress) != nil {
				return foreignAnswer(at, res.StatusCode)
			}
		}
		w.last, w.failingSince = nil, time.Time{}
		isForCaller := event.Type == Put || event.Type == Delete || event.Type == Gap
		if isForCaller || event.Type == progressEvent || event.ID != w.after {
			stall.Stop() // a slow caller is no reason to fail over
			if (isForCaller || w.isCache) && !w.yield(event, nil) {
				return nil
			}
			w.after, w.failures = event.ID, 0
			advance()
		}
		if w.isCache && event.Type == progressEvent && elapsed(requested) > reopenAfter {
			return reopen
		}
	}
	return networkError(ctx, at, context.Cause(ctx), true)
}

// readLine reports each part of a long line, which on a slow link can outlast the stall timeout.
func readLine(lines *bufio.Reader, onPart func()) (string, error) {
	var line []byte
	for len(line) < lineBytesMax {
		part, err := lines.ReadSlice('\n')
		line = append(line, part...)
		if err != bufio.ErrBufferFull {
			return strings.TrimRight(string(line), "\r\n"), err
		}
		onPart()
	}
	return "", bufio.ErrTooLong
}
