package epoxy

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// queued returns the leases that wait in the queue of a lock.
func queued(c *Client, name string) (leases []string) {
	for entry, err := range c.List(context.Background(), name+"/.lock/queue/") {
		leases = append(leases, must(entry, err).Lease)
	}
	return leases
}

// enqueue returns once a call has its place. The function waits for the call's result.
func enqueue(ctx context.Context, c *Client, direct *Client, name string, opts ...Option) func() (*Lock, error) {
	var lock *Lock
	var err error
	before := len(queued(direct, name))
	wait := spawn(1, func(int) { lock, err = c.Lock(ctx, name, append(opts, long)...) })
	until(func() bool { return len(queued(direct, name)) > before })
	return func() (*Lock, error) { wait(); return lock, err }
}

// onAcquire applies a hook to the requests for the queue, and passes all others.
func onAcquire(h hook) hook {
	return func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		if strings.HasSuffix(r.URL.Path, "/acquire") {
			h(w, r, forward)
		} else {
			forward(w, r)
		}
	}
}

// briefly makes the server end its wait early, so that a test sees many requests.
func briefly(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
	data := strings.Replace(string(must(io.ReadAll(r.Body))), `"waitMs":2250`, `"waitMs":20`, 1)
	r.Body, r.ContentLength = io.NopCloser(strings.NewReader(data)), int64(len(data))
	forward(w, r)
}

// untilMore waits until the proxy has had n further requests for the queue.
func untilMore(p *proxy, n int) {
	n += len(p.requests("/acquire"))
	until(func() bool { return len(p.requests("/acquire")) >= n })
}

func TestOrderedWaitersAreServedInOrder(t *testing.T) {
	ctx, direct, name := setUp(t)
	holder := must(direct.Lock(ctx, name, long, Ordered(), WithOwner("first")))
	err := errOf(direct.Lock(ctx, name, long, Ordered(), WithoutWaiting()))
	fails(t, err, "held", ErrHeld, ErrNothingHappened)
	equal(t, strings.Contains(err.Error(), `held by "first"`), true)

	p := newProxy(t)
	p.script("/acquire", loseResponse)
	c := connect(t, patient, p.URL)
	var results []func() (*Lock, error)
	for i := range 12 {
		results = append(results, enqueue(ctx, []*Client{c, c, direct}[i%3], direct, name, Ordered()))
	}
	for _, result := range results {
		must(0, holder.Unlock(ctx))
		next := must(result())
		equal(t, next.Token > holder.Token, true)
		equal(t, must(direct.Get(ctx, name)).Lease, next.ID())
		holder = next
	}
	must(direct.Delete(ctx, name))
	endsWith(t, holder.Lease, ErrLost)
}

func TestReleasingLoopCannotOvertakeAWaiter(t *testing.T) {
	ctx, c, name := setUp(t)
	holder := must(c.Lock(ctx, name, long))
	result := enqueue(ctx, connect(t, patient, serverURL), c, name)
	must(0, holder.Unlock(ctx))
	fails(t, errOf(c.Lock(ctx, name, long, WithoutWaiting())), "held")
	must(result())
}

func TestOnlyTheFirstCallsKeepARequestOpen(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	for _, limit := range []int{1, 6} {
		name := fmt.Sprint(prefix, limit)
		holder := must(direct.Lock(ctx, name, long))
		p := newProxy(t)
		c := connect(t, patient, p.URL)
		var results []func() (*Lock, error)
		for range 10 {
			results = append(results, enqueue(ctx, c, direct, name, WithLimit(limit), Ordered()))
			until(func() bool { return waiting(c, name) == len(results) })
		}
		// The others only ask now and then.
		asking := func(waitMs string) int {
			leases := map[string]bool{}
			for _, r := range p.requests("/acquire") {
				if strings.HasSuffix(r.body, `"waitMs":`+waitMs+"}") {
					leases[r.path] = true
				}
			}
			return len(leases)
		}
		until(func() bool { return asking("1") >= 10-limit })
		equal(t, asking("2250"), limit)

		must(0, holder.Unlock(ctx))
		for _, result := range results {
			must(0, must(result()).Unlock(ctx))
		}
		equal(t, len(c.waiters), 0)
	}
}

func waiting(c *Client, name string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.waiters[name])
}

func TestLeavingCallWakesTheNextOne(t *testing.T) {
	_, c, name := setUp(t)
	var all []*waiter
	for _, ticket := range []int64{3, 1, 2} {
		w := &waiter{options: &options{limit: 1}, client: c, name: name, lease: &Lease{}, wake: make(chan struct{}, 1)}
		w.place(ticket)
		all = append(all, w)
	}
	<-all[0].wake // it was alone at first
	all[1].place(0)
	equal(t, []int{len(all[0].wake), len(all[2].wake)}, []int{0, 1})
}

func TestPassedWaiterReturnsToItsPlace(t *testing.T) {
	ctx, direct, name := setUp(t)
	holder := must(direct.Lock(ctx, name, long))
	p := newProxy(t)
	p.set(onAcquire(respond(503, `"code":"noQuorum"`)))
	slow := enqueue(ctx, connect(t, patient, p.URL), direct, name)
	tickets := func() (all []int64) {
		for entry, err := range direct.List(ctx, name+"/.lock/queue/") {
			var place struct{ Ticket int64 }
			must(0, json.Unmarshal([]byte(must(entry, err).Value), &place))
			all = append(all, place.Ticket)
		}
		return all
	}
	before := tickets()
	passing := enqueue(ctx, direct, direct, name)
	must(0, holder.Unlock(ctx))
	holder = must(passing())
	equal(t, len(tickets()), 0)

	p.set(pass)
	until(func() bool { return len(tickets()) > 0 })
	equal(t, tickets(), before)
	must(0, holder.Unlock(ctx))
	must(slow())
}

func TestEachRequestSaysWhenItsCallerGivesUp(t *testing.T) {
	ctx, direct, name := setUp(t)
	must(direct.Lock(ctx, name, long))
	p := newProxy(t)
	p.script("/v1/locks", func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		time.Sleep(10 * time.Millisecond)
		loseResponse(w, r, forward)
	})
	limited, cancel := context.WithTimeout(withCancelAfter(ctx, p, "/acquire", 1), time.Hour)
	defer cancel()
	fails(t, errOf(connect(t, patient, p.URL).Lock(limited, name, long)), "held")
	var left []int64
	for _, r := range append(p.requests("/v1/locks"), p.requests("/acquire")...) {
		var body struct{ GiveUpMs int64 }
		must(0, json.Unmarshal([]byte(r.body), &body))
		left = append(left, body.GiveUpMs)
	}
	equal(t, 3600_000 >= left[0] && left[0] > left[1] && left[1] >= left[2] && left[2] > 3000_000, true)
}

func TestDeadlineOfAWaiterMatchesErrHeld(t *testing.T) {
	ctx, c, name := setUp(t)
	must(c.Lock(ctx, name, long))
	limited, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	fails(t, errOf(c.Lock(limited, name, long)), "held", ErrHeld, context.DeadlineExceeded, ErrNothingHappened)
	until(func() bool { return len(queued(c, name)) == 0 })
}

// asOlderServer responds as 0.7.0 does.
func asOlderServer(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
	switch {
	case r.URL.Path == "/v1/locks":
		respond(404, `"code":"notFound","path":"/v1/locks"`)(w, r, nil)
	case strings.HasSuffix(r.URL.Path, "/acquire"):
		respond(400, `"code":"badRequest","unknownField":"limit"`)(w, r, nil)
	default:
		forward(w, r)
	}
}

func TestOlderServersAreRefusedAtOnce(t *testing.T) {
	ctx, _, name := setUp(t)
	near, far := newProxy(t), newProxy(t)
	near.set(asOlderServer)
	far.set(asOlderServer)
	err := errOf(connect(t, patient, near.URL, far.URL).Lock(ctx, name))
	fails(t, err, "notFound", ErrNothingHappened)
	equal(t, strings.Contains(err.Error(), "newer than 0.7.0"), true)
	equal(t, []int{len(near.requests("")), len(far.requests(""))}, []int{1, 1})
}

func TestWaiterSkipsAnOlderServer(t *testing.T) {
	ctx, direct, name := setUp(t)
	holder := must(direct.Lock(ctx, name, long))
	older := newProxy(t)
	older.set(asOlderServer)
	result := enqueue(ctx, connect(t, patient, older.URL, serverURL), direct, name)
	must(0, holder.Unlock(ctx))
	must(result())
}

func TestOrderedElectionIsNotHandedOver(t *testing.T) {
	ctx, direct, name := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	holder := must(c.Lock(ctx, name, long, Ordered()))
	equal(t, strings.Contains(p.requests("/v1/locks")[0].body, `"handOver":true`), true)
	next, _ := open(t, direct, name)
	elected := spawn(1, func(int) { must(c.Elect(ctx, name, "paris", long, Ordered())) })
	until(func() bool { return len(queued(direct, name)) == 1 })
	must(0, holder.Unlock(ctx))
	elected()
	equal(t, []any{next().Type, next().Value}, []any{Delete, "paris"})
}

func TestWaiterThatGivesUpLeavesTheQueue(t *testing.T) {
	ctx, direct, name := setUp(t)
	holder := must(direct.Lock(ctx, name, long))
	for _, opts := range [][]Option{{long}, {long, Ordered()}} {
		p := newProxy(t)
		c := connect(t, patient, p.URL)
		fails(t, errOf(c.Lock(withCancelAfter(ctx, p, "/acquire", 1), name, opts...)),
			"held", ErrHeld, context.Canceled, ErrNothingHappened)
		p.set(onAcquire(refuse))
		fails(t, errOf(c.Lock(ctx, name, opts...)), "forbidden", ErrNothingHappened)
		until(func() bool { return p.liveLeases() == 0 })

		p.set(pass)
		closed := enqueue(ctx, c, direct, name, opts...)
		until(func() bool { return waiting(c, name) == 1 })
		c.Close()
		fails(t, errOf(closed()), "closed", ErrClosed)
		equal(t, p.liveLeases(), 0)
	}
	must(0, holder.Unlock(ctx))
	equal(t, must(collect(direct.List(ctx, name))), []string(nil))
}

func TestWaiterThatGivesUpAtItsTurnHoldsNothing(t *testing.T) {
	ctx, direct, name := setUp(t)
	holder := must(direct.Lock(ctx, name, long))
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	acquiring, cancel := context.WithCancel(ctx)
	p.script("/acquire", func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		must(0, holder.Unlock(ctx))
		forward(httptest.NewRecorder(), r)
		cancel()
		freeze(w, r, nil)
	})
	fails(t, errOf(c.Lock(acquiring, name, long)), "held", context.Canceled)
	c.Close()
	equal(t, must(collect(direct.List(ctx, name))), []string(nil))
}

func TestWaiterStartsAgainAfterARevocation(t *testing.T) {
	ctx, direct, name := setUp(t)
	holder := must(direct.Lock(ctx, name, long))
	p := newProxy(t)
	p.set(onAcquire(briefly))
	result := enqueue(ctx, connect(t, patient, p.URL), direct, name)
	must(direct.call(ctx, leaseRequest(queued(direct, name)[0], "revoke")))
	until(func() bool { return len(queued(direct, name)) == 1 })
	must(0, holder.Unlock(ctx))
	must(result())
}

func TestWaiterStartsAgainIfItsLeaseIsLostAtItsTurn(t *testing.T) {
	ctx, direct, name := setUp(t)
	holder := must(direct.Lock(ctx, name, long))
	p := newProxy(t)
	var lost atomic.Value
	p.set(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		id, action, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v1/leases/"), "/")
		if action == "acquire" && lost.CompareAndSwap(nil, id) {
			must(0, holder.Unlock(ctx))
			forward(httptest.NewRecorder(), r)
		}
		if id == lost.Load() && action != "revoke" {
			freeze(w, r, nil)
		}
		forward(w, r)
	})
	lock := must(connect(t, Config{Timeout: time.Hour}, p.URL).Lock(ctx, name, WithTTL(5*time.Second)))
	equal(t, lock.ID() != lost.Load(), true)
}

func TestWaiterKeepsItsPlace(t *testing.T) {
	ctx, direct, name := setUp(t)
	holder := must(direct.Lock(ctx, name, long))
	learner, near, far := newProxy(t), newProxy(t), newProxy(t)
	learner.set(asLearner)
	near.set(onAcquire(briefly))
	far.set(onAcquire(briefly))
	var token atomic.Value
	token.Store("first")
	c := connect(t, Config{Timeout: time.Minute, TokenFunc: func(context.Context) (string, error) {
		return token.Load().(string), nil
	}}, learner.URL, near.URL, far.URL)
	result := enqueue(ctx, c, direct, name)
	place := queued(direct, name)

	near.set(onAcquire(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		if token.Store("second"); r.Header.Get("Authorization") == "Bearer first" {
			respond(401, `"code":"unauthenticated"`)(w, r, nil)
		} else {
			briefly(w, r, forward)
		}
	}))
	untilMore(near, 3)
	near.set(onAcquire(respond(429, `"code":"overloaded"`)))
	untilMore(far, 2)
	near.set(respond(503, `"code":"noQuorum"`))
	untilMore(far, 2)
	equal(t, len(learner.requests("/acquire")), 0)

	must(0, holder.Unlock(ctx))
	equal(t, []string{must(result()).ID()}, place)
}
