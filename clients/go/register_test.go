package epoxy

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

var short = WithTTL(4 * time.Second)

// untilRounds waits until a registration has begun n further rounds.
func untilRounds(p *proxy, n int) {
	n += len(p.requests("/renew"))
	until(func() bool { return len(p.requests("/renew")) >= n })
}

func TestRegistrationReturnsAfterALoss(t *testing.T) {
	ctx, c, key := setUp(t)
	first, cancel := context.WithCancel(ctx)
	must(c.Register(first, key, "paris", short))
	cancel()
	isBack := func() bool { return must(c.Get(ctx, key)).Value == "paris" }
	must(c.call(ctx, leaseRequest(must(c.Get(ctx, key)).Lease, "revoke")))
	until(isBack)
	must(c.Delete(ctx, key))
	until(isBack)
}

func TestRegistrationOutlastsItsTTLWithoutAccess(t *testing.T) {
	ctx, direct, key := setUp(t)
	p := newProxy(t)
	r := must(connect(t, patient, p.URL).Register(ctx, key, "paris", short))
	p.set(refuse)
	until(func() bool { return !must(direct.Get(ctx, key)).Exists })
	fails(t, r.Err(), "forbidden")
	p.set(pass)
	until(func() bool { return r.Err() == nil })
	equal(t, must(direct.Get(ctx, key)).Value, "paris")
}

func TestRegistrationKeepsItsLeaseWhileTheClusterDoes(t *testing.T) {
	ctx, direct, key := setUp(t)
	p := newProxy(t)
	r := must(connect(t, patient, p.URL).Register(ctx, key, "paris", WithTTL(6*time.Second)))
	before := must(direct.Get(ctx, key))
	p.set(loseResponse)
	time.Sleep(7 * time.Second)
	until(func() bool { return r.Err() != nil })
	p.set(pass)
	until(func() bool { return r.Err() == nil })
	equal(t, must(direct.Get(ctx, key)), before)
}

func TestRegistrationLeavesALaterWrite(t *testing.T) {
	ctx, direct, key := setUp(t)
	p := newProxy(t)
	must(direct.Put(ctx, key, "earlier"))
	r := must(connect(t, patient, p.URL).Register(ctx, key, "paris", short))
	equal(t, must(direct.Get(ctx, key)).Value, "paris")
	must(direct.Put(ctx, key, "later"))
	untilRounds(p, 2)
	must(0, r.Close(ctx))
	equal(t, must(direct.Get(ctx, key)).Value, "later")
}

func TestClosingRemovesARegistration(t *testing.T) {
	ctx, direct, key := setUp(t)
	c := connect(t, patient, serverURL)
	r := must(c.Register(ctx, key+"/1", "paris", long))
	must(c.Register(ctx, key+"/2", "paris", long))
	equal(t, errors.Join(r.Close(ctx), r.Close(ctx)), nil)
	equal(t, must(collect(direct.List(ctx, key))), []string{key + "/2"})
	c.Close()
	equal(t, must(collect(direct.List(ctx, key))), []string(nil))
}

func TestRegistrationReportsAFailedClose(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	r := must(connect(t, patient, p.URL).Register(ctx, key, "paris", long))
	p.set(refuse)
	fails(t, r.Close(ctx), "forbidden")
}

func TestFailedRegisterLeavesNothing(t *testing.T) {
	ctx, direct, key := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	p.script("/v1/proposals", refuse, func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		forward(httptest.NewRecorder(), r)
		go c.Close()
		freeze(w, r, nil)
	})
	fails(t, errOf(c.Register(ctx, key, "paris", long)), "forbidden", ErrNothingHappened)
	fails(t, errOf(c.Register(ctx, key, "paris", long)), "closed", ErrClosed)
	c.Close()
	equal(t, must(direct.Get(ctx, key)).Exists, false)
	equal(t, p.liveLeases(), 0)
}
