package epoxy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

var patient = Config{Timeout: time.Minute}

func TestOutcomes(t *testing.T) {
	ctx, _, key := setUp(t)
	for name, row := range map[string]struct {
		first   hook
		code    string // forbidden if the call was retried
		outcome error
	}{
		"noQuorum":         {respond(503, `"code":"noQuorum"`), "forbidden", ErrNothingHappened},
		"storageFull":      {respond(507, `"code":"storageFull"`), "forbidden", ErrNothingHappened},
		"otherCluster":     {respond(421, `"code":"otherCluster"`), "forbidden", ErrNothingHappened},
		"requestTimeout":   {respond(408, `"code":"requestTimeout"`), "forbidden", ErrNothingHappened},
		"proxy's 404":      {respond(404, ""), "forbidden", ErrNothingHappened},
		"proxy's 429":      {respond(429, ""), "forbidden", ErrNothingHappened},
		"redirect":         {respond(307, ""), "http307", ErrNothingHappened},
		"outcomeUnknown":   {respond(504, `"code":"outcomeUnknown"`), "forbidden", ErrOutcomeUnknown},
		"proxy's 503":      {respond(503, ""), "forbidden", ErrOutcomeUnknown},
		"proxy's code":     {respond(503, `"code":"noBackend"`), "forbidden", ErrOutcomeUnknown},
		"proxy's 408":      {respond(408, ""), "forbidden", ErrOutcomeUnknown},
		"proxy's 499":      {respond(499, ""), "forbidden", ErrOutcomeUnknown},
		"login page":       {respond(200, ""), "forbidden", ErrOutcomeUnknown},
		"foreign JSON":     {respond(200, `"a":1`), "forbidden", ErrOutcomeUnknown},
		"202":              {respond(202, ""), "forbidden", ErrOutcomeUnknown},
		"lost response":    {loseResponse, "forbidden", ErrOutcomeUnknown},
		"truncated":        {truncate, "forbidden", ErrOutcomeUnknown},
		"injected 504":     {respond(504, `"code":"x","shouldRetry":false`), "x", ErrOutcomeUnknown},
		"long lease limit": {respond(429, `"code":"x","reason":"longLeaseLimit"`), "x", ErrNothingHappened},
	} {
		t.Run(name, func(t *testing.T) {
			p := newProxy(t)
			c := connect(t, patient, p.URL)
			p.script("", row.first, refuse)
			fails(t, errOf(c.Put(ctx, key, "v")), row.code, row.outcome)
			p.script("", row.first, refuse)
			fails(t, errOf(c.Get(ctx, key)), row.code, ErrNothingHappened)
		})
	}
}

func TestRetriesApplyOnce(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	p.script("", loseResponse, truncate, pass, loseResponse, refuse)
	equal(t, must(c.Add(ctx, key, 1, WithMax(9))).Value, "1")
	fails(t, errOf(c.Add(ctx, key, 1, WithIdempotencyKey(key))), "forbidden", ErrOutcomeUnknown)
	must(c.Add(ctx, key, 1, WithIdempotencyKey(key)))
	equal(t, must(c.Get(ctx, key)).Value, "2")
	fails(t, errOf(c.Add(ctx, key, 2, WithIdempotencyKey(key))), "idempotencyKeyReused")
}

// net/http would resend the write, because it has an Idempotency-Key and its connection is reused.
func TestNoSilentResend(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	must(c.Get(ctx, key))
	p.script("", loseResponse, refuse)
	fails(t, errOf(c.Put(ctx, key, "v")), "forbidden", ErrOutcomeUnknown)
}

func TestInterruptions(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	cancelled, cancel := context.WithCancel(ctx)
	p.set(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) { cancel(); freeze(w, r, nil) })
	fails(t, errOf(c.Put(cancelled, key, "v")), "aborted", context.Canceled, ErrOutcomeUnknown)
	fails(t, errOf(c.Put(cancelled, key, "v")), "aborted", context.Canceled, ErrNothingHappened)

	brief := Config{Timeout: 200 * time.Millisecond}
	fails(t, errOf(connect(t, brief, p.URL).Get(ctx, key)), "", context.DeadlineExceeded, ErrNothingHappened)

	p.set(func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) { go c.Close(); freeze(w, r, nil) })
	fails(t, errOf(c.Put(ctx, key, "v")), "closed", ErrClosed, ErrOutcomeUnknown)
	fails(t, errOf(c.Put(ctx, key, "v")), "closed", ErrClosed, ErrNothingHappened)

	// A handshake fails with this server, whose certificate the client does not trust.
	untrusted := httptest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Config.ErrorLog = quiet
	untrusted.StartTLS()
	defer untrusted.Close()
	fails(t, errOf(connect(t, brief, untrusted.URL).Put(ctx, key, "v")), "", ErrNothingHappened)
	fails(t, errOf(connect(t, Config{Timeout: 2 * time.Second}, untrusted.URL).Lock(ctx, key)), "unreachable")
}

func TestRetryAfter(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	p.script("", func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
		w.Header().Set("Retry-After", "1")
		respond(429, `"code":"overloaded"`)(w, r, nil)
	})
	start := time.Now()
	must(connect(t, patient, p.URL).Put(ctx, key, "v"))
	equal(t, time.Since(start) >= time.Second, true)
}

func TestFailoverAndFailBack(t *testing.T) {
	ctx, _, key := setUp(t)
	near, far := newProxy(t), newProxy(t)
	c := connect(t, Config{}, near.URL, far.URL)
	near.set(freeze)
	must(c.Put(ctx, key, "v"))
	equal(t, near.requests("/v1/proposals")[0].header["Idempotency-Key"],
		far.requests("/v1/proposals")[0].header["Idempotency-Key"])

	near.set(respond(503, ""))
	until(func() bool { return len(near.requests("/readyz")) >= 2 })
	equal(t, c.next(nil, false).url, far.URL)
	near.set(pass)
	until(func() bool { must(c.Get(ctx, key)); return len(near.requests("/v1/reads")) > 0 })
}

func TestShortDeadlineDemotesOnlyAnUnreadyEndpoint(t *testing.T) {
	ctx, _, key := setUp(t)
	near, far := newProxy(t), newProxy(t)
	c := connect(t, patient, near.URL, far.URL)
	// hurry lets a read time out until that has caused a probe, and waits for the probe's result.
	hurry := func(probe hook) {
		near.set(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
			if r.URL.Path == "/readyz" {
				probe(w, r, forward)
			} else {
				freeze(w, r, nil)
			}
		})
		for probes := len(near.requests("/readyz")); len(near.requests("/readyz")) == probes; {
			brief, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			fails(t, errOf(c.Get(brief, key)), "", context.DeadlineExceeded)
			cancel()
			until(func() bool { return !c.endpoints[0].isSuspected.Load() })
		}
	}
	hurry(respond(200, ""))
	equal(t, c.next(nil, false).url, near.URL)
	hurry(respond(503, ""))
	equal(t, c.next(nil, false).url, far.URL)
}

func TestSingleEndpointGetsTheWholeTimeout(t *testing.T) {
	ctx, _, key := setUp(t)
	timeOut := func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
		time.Sleep(serverTimeout(r.Header))
		respond(504, `"code":"outcomeUnknown"`)(w, r, nil)
	}
	const timeout = 15 * time.Second
	for name, row := range map[string]struct {
		first  hook
		r      *request
		isLong bool
	}{
		"the client's timeout": {freeze, grantRequest(time.Hour, nil), true},
		"the server's timeout": {timeOut, grantRequest(time.Hour, nil), true},
		"a refusal":            {respond(503, ""), grantRequest(time.Hour, nil), false},
		"a renewal":            {freeze, leaseRequest(key, "renew"), false},
		"a revocation":         {freeze, leaseRequest(key, "revoke"), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProxy(t)
			p.script("", row.first, refuse)
			fails(t, errOf(connect(t, Config{Timeout: timeout}, p.URL).call(ctx, row.r)), "forbidden")
			equal(t, serverTimeout(p.requests("")[1].header) > timeout/3, row.isLong)
		})
	}
}

func serverTimeout(header http.Header) time.Duration {
	return must(time.ParseDuration(header.Get("Epoxy-Timeout-Ms") + "ms"))
}

// This test is not parallel, because its load would slow the others.
func TestThousandsOfCallsLeaveRoomForLocks(t *testing.T) {
	ctx, key := t.Context(), fmt.Sprint("go/burst/", time.Now().UnixNano())
	p, direct := newProxy(t), connect(t, patient, serverURL)
	c := connect(t, Config{Timeout: time.Hour}, p.URL)
	renewed, broken := must(c.Lock(ctx, key, long)), must(c.Lock(ctx, key+"/broken", long))
	resume := make(chan struct{})
	p.set(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		if r.URL.Path == "/v1/proposals" {
			<-resume
		}
		forward(w, r)
	})
	wait := spawn(3000, func(int) { must(c.Add(ctx, key+"/count", 1)) })
	until(func() bool { return len(p.requests("/v1/proposals")) >= attemptsMax })

	age(renewed.Lease, 21*time.Minute)
	until(func() bool { return renewed.untilLoss() > 50*time.Minute })
	must(0, renewed.Unlock(ctx))
	must(direct.Delete(ctx, key+"/broken"))
	endsWith(t, broken.Lease, ErrLost)
	brief, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	fails(t, errOf(c.Put(brief, key, "v")), "timeout", ErrNothingHappened)
	equal(t, len(p.requests("/v1/proposals")), attemptsMax)

	close(resume)
	wait()
	equal(t, must(c.Get(ctx, key+"/count")).Value, "3000")
}

func asLearner(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
	w.Header().Set("Epoxy-Role", "learner")
	if r.URL.Path == "/v1/reads" {
		forward(w, r)
		return
	}
	ready := must(http.Get(serverURL + "/readyz"))
	ready.Body.Close()
	w.Header().Set("Epoxy-Cluster", ready.Header.Get("Epoxy-Cluster"))
	w.Header().Set("Epoxy-Serves", "reads")
	respond(503, `"code":"notReady"`)(w, r, nil)
}

func TestLearners(t *testing.T) {
	ctx, _, key := setUp(t)
	learner, voter := newProxy(t), newProxy(t)
	learner.set(asLearner)
	counts := func(path string) []int { return []int{len(learner.requests(path)), len(voter.requests(path))} }
	c := connect(t, patient, learner.URL, voter.URL)
	must(c.Put(ctx, key, "a"))
	must(c.Put(ctx, key, "b"))
	equal(t, counts("/v1/proposals"), []int{1, 2})
	must(c.Get(ctx, key))
	must(c.Get(ctx, key, WithRead(Local)))
	must(c.Get(ctx, key, WithRead(Optimistic)))
	equal(t, counts("/v1/reads"), []int{2, 1})

	// A new client does not know the role yet, and discards the learner's result.
	must(connect(t, patient, learner.URL, voter.URL).Get(ctx, key, WithMaxAge(time.Second)))
	equal(t, counts("/v1/reads"), []int{3, 2})
	edge := connect(t, Config{Timeout: time.Minute, ReadFromLearners: true}, learner.URL, voter.URL)
	must(edge.Get(ctx, key, WithMaxAge(time.Second)))
	equal(t, counts("/v1/reads"), []int{4, 2})

	c.demote(c.endpoints[0])
	until(func() bool { return c.next(nil, false).url == learner.URL })
}

func TestIdempotencyKeysNameTheServersHour(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	must(c.Put(ctx, key, "a"))
	c.serverTime = time.Unix(7*3600, 0) // as after a long suspension
	must(c.Put(ctx, key, "b"))
	sent := p.requests("/v1/proposals")
	for i, pattern := range []string{`^[0-9a-f]{32}$`, `^7\t[0-9a-f]{20}$`, `^\d{6}\t[0-9a-f]{20}$`} {
		equal(t, regexp.MustCompile(pattern).MatchString(sent[i].header.Get("Idempotency-Key")), true)
	}
	p.script("", loseResponse, respond(409, `"code":"idempotencyKeyExpired"`))
	fails(t, errOf(c.Put(ctx, key, "c")), "idempotencyKeyExpired", ErrOutcomeUnknown)
}

func TestClusterIdentity(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	p.script("", func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
		w.Header().Set("Epoxy-Cluster", strings.Repeat("0", 32))
		refuse(w, r, nil)
	})
	fails(t, errOf(c.Get(ctx, key)), "forbidden")
	fails(t, errOf(c.read(ctx, key, &options{}, true)), "otherCluster")
}

// withCancelAfter returns a context that ends when the proxy has had n requests for the path.
func withCancelAfter(ctx context.Context, p *proxy, path string, n int) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		until(func() bool { return ctx.Err() != nil || len(p.requests(path)) >= n })
	}()
	return ctx
}

func TestTokenRotation(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	var calls atomic.Int64
	c := connect(t, Config{Timeout: time.Minute, TokenFunc: func(context.Context) (string, error) {
		if n := calls.Add(1); n > 1 {
			return fmt.Sprintln(min(n, 3)), nil
		}
		return "", errors.New("the file is being replaced")
	}}, p.URL)
	unknown := respond(401, `"code":"unauthenticated"`)
	p.script("", unknown, pass, unknown)
	must(c.Put(ctx, key, "v"))
	fails(t, errOf(c.Put(ctx, key, "v")), "unauthenticated", ErrNothingHappened)
	var tokens []string
	for _, sent := range p.requests("") {
		tokens = append(tokens, sent.header.Get("Authorization"))
	}
	equal(t, tokens, []string{"Bearer 2", "Bearer 3", "Bearer 3"})
}

// This test is not parallel, so that it counts only its own goroutines.
func TestNoLeaks(t *testing.T) {
	ctx, key := t.Context(), fmt.Sprint("go/leaks/", time.Now().UnixNano())
	down, p := newProxy(t), newProxy(t)
	down.set(respond(503, ""))
	before := runtime.NumGoroutine()

	c := connect(t, patient, p.URL)
	must(c.Get(ctx, key))
	lock := must(c.Lock(ctx, key, WithTTL(time.Hour)))
	fails(t, errOf(c.Lock(withCancelAfter(ctx, p, "/acquire", 1), key)), "held", context.Canceled)
	_, stop := open(t, c, key)
	stop()
	must(0, lock.Unlock(ctx))
	until(func() bool {
		c.endpoints[0].transport.CloseIdleConnections()
		return p.connections.Load() == 0 && runtime.NumGoroutine() <= before
	})

	c = connect(t, patient, down.URL, p.URL)
	must(c.Grant(ctx, time.Hour))
	must(c.Lock(ctx, key, WithTTL(time.Hour)))
	for _, err := range c.Watch(ctx, key, WithGapFirst()) {
		if c.Close(); err != nil {
			fails(t, err, "closed", ErrClosed)
		}
	}
	until(func() bool {
		return down.connections.Load()+p.connections.Load() == 0 && runtime.NumGoroutine() <= before
	})
}
