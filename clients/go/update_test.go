package epoxy

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"
)

func increment(current Entry) (string, error) {
	n, _ := strconv.Atoi(current.Value)
	return strconv.Itoa(n + 1), nil
}

// afterRival runs a rival's write between the first read and the first write of an update.
func afterRival(rival func(), change func(Entry) (string, error)) func(Entry) (string, error) {
	return func(current Entry) (string, error) {
		rival()
		rival = func() {}
		return change(current)
	}
}

func TestConcurrentUpdatesAllApply(t *testing.T) {
	ctx, c, key := setUp(t)
	spawn(8, func(int) {
		for range 3 {
			must(c.Update(ctx, key, increment))
		}
	})()
	last := must(c.Update(ctx, key, increment))
	equal(t, last.Value, "25")
	equal(t, last, must(c.Get(ctx, key)))
}

func TestUpdateDeletes(t *testing.T) {
	ctx, c, key := setUp(t)
	version := must(c.Put(ctx, key, ""))
	for range 2 { // the second call finds nothing to delete
		deleted := must(c.Update(ctx, key, func(Entry) (string, error) { return "", DeleteKey }))
		equal(t, deleted, Entry{Key: key, Version: version + 1})
	}
}

func TestUpdateWritesNoUnchangedValue(t *testing.T) {
	ctx, c, key := setUp(t)
	empty := func(Entry) (string, error) { return "", nil }
	created := must(c.Update(ctx, key, empty))
	equal(t, created.Exists, true)
	equal(t, must(c.Update(ctx, key, empty)), created)
}

func TestUpdateReturnsTheErrorOfItsFunction(t *testing.T) {
	ctx, c, key := setUp(t)
	soldOut := errors.New("sold out")
	equal(t, errOf(c.Update(ctx, key, func(Entry) (string, error) { return "v", soldOut })), soldOut)
	equal(t, must(c.Get(ctx, key)).Exists, false)
}

func TestUpdateKeepsTheLeaseOfARival(t *testing.T) {
	ctx, c, key := setUp(t)
	lease := must(c.Grant(ctx, time.Hour))
	must(c.Update(ctx, key, afterRival(func() { must(c.Put(ctx, key, "7", WithLease(lease))) }, increment)))
	found := must(c.Get(ctx, key))
	equal(t, []string{found.Value, found.Lease}, []string{"8", lease.ID()})
}

func TestUpdateDoesNotMakeAnExpiredKeyPermanent(t *testing.T) {
	ctx, c, key := setUp(t)
	lease := must(c.Grant(ctx, time.Hour))
	must(c.Update(ctx, key, increment, WithLease(lease)))
	_, err := c.Update(ctx, key, afterRival(func() { must(0, lease.Revoke(ctx)) }, increment))
	fails(t, err, "leaseNotFound", ErrNothingHappened)
	equal(t, must(c.Get(ctx, key)).Exists, false)
}

func TestUpdateConfirmsALocalReadBeforeItRefuses(t *testing.T) {
	ctx, direct, key := setUp(t)
	p := newProxy(t)
	p.script("/v1/reads", pass, func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		must(direct.Put(ctx, key, "stale"))
		stale := httptest.NewRecorder()
		forward(stale, r)
		must(direct.Put(ctx, key, "7"))
		stale.Body.WriteTo(w)
	})
	change := afterRival(func() { must(direct.Put(ctx, key, "1")) }, func(current Entry) (string, error) {
		if current.Value == "stale" {
			return "", errors.New("not a number")
		}
		return increment(current)
	})
	equal(t, must(connect(t, patient, p.URL).Update(ctx, key, change)).Value, "8")
}

func TestUpdateAppliesOnceAfterALostResponse(t *testing.T) {
	ctx, direct, key := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	p.script("/v1/proposals", loseResponse)
	equal(t, must(c.Update(ctx, key, increment)).Value, "1")
	p.script("/v1/proposals", loseResponse, refuse)
	fails(t, errOf(c.Update(ctx, key, increment)), "forbidden", ErrOutcomeUnknown)
	equal(t, must(direct.Get(ctx, key)).Value, "2")
}

// endingSoon has a deadline that ends nothing, so a slow machine cannot change the outcome.
type endingSoon struct {
	context.Context
	at time.Time
}

func (c endingSoon) Deadline() (time.Time, bool) { return c.at, true }

func TestUpdateStopsBeforeTheDeadlineCutsOffAWrite(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	p.set(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		r.Header.Del("Epoxy-Timeout-Ms")
		forward(w, r)
	})
	c := connect(t, patient, p.URL)
	deadline := time.Now().Add(6 * time.Second)
	rival := func() {
		must(c.Put(ctx, key, "7"))
		time.Sleep(time.Until(deadline) - 590*time.Millisecond)
	}
	_, err := c.Update(endingSoon{ctx, deadline}, key, afterRival(rival, increment))
	fails(t, err, "preconditionFailed", ErrNothingHappened)
}

func TestLoopOfUpdatesPauses(t *testing.T) {
	var p pace
	pauses := func(isConflict bool) (n int) {
		for range 24 {
			if p.record("k", time.Hour, isConflict); p.pause("k") > 0 {
				n++
			}
		}
		return n
	}
	equal(t, []int{pauses(false), pauses(true)}, []int{2, 24})
	equal(t, p.pause("other"), time.Duration(0))
}
