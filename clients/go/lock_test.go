package epoxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// With this TTL nothing expires during a test, so a lease that is gone was revoked.
var long = WithTTL(time.Hour)

func endsWith(t *testing.T, lease *Lease, targets ...error) {
	t.Helper()
	<-lease.Done()
	equal(t, context.Cause(lease.Context()), lease.Err())
	for _, target := range targets {
		if !errors.Is(lease.Err(), target) {
			t.Fatalf("got %v, want %v", lease.Err(), target)
		}
	}
}

// age makes a lease older, as a suspension of the machine would.
func age(lease *Lease, by time.Duration) {
	earlier := lease.renewedAt.Load().Add(-by)
	lease.renewedAt.Store(&earlier)
}

func TestLeaseRenewsUntilRevoked(t *testing.T) {
	ctx, direct, key := setUp(t)
	p := newProxy(t)
	p.script("/renew", loseResponse, refuse)
	granting, cancel := context.WithCancel(ctx)
	lease := must(connect(t, patient, p.URL).Grant(granting, time.Hour))
	cancel()
	must(direct.Put(ctx, key, "v", WithLeaseID(lease.ID())))
	age(lease, 21*time.Minute)
	until(func() bool { return lease.untilLoss() > 50*time.Minute })
	equal(t, len(p.requests("/renew")), 3)
	equal(t, lease.Err(), nil)

	must(0, lease.Revoke(ctx))
	endsWith(t, lease, ErrReleased)
	equal(t, must(direct.Get(ctx, key)).Exists, false)
	fails(t, errOf(direct.Put(ctx, key, "v", WithLease(lease))), "leaseNotFound", ErrLeaseNotFound)
}

func TestLeaseLoss(t *testing.T) {
	ctx, c, _ := setUp(t)
	revoked := must(c.Grant(ctx, time.Hour))
	must(c.call(ctx, leaseRequest(revoked.ID(), "revoke")))
	age(revoked, 21*time.Minute)
	endsWith(t, revoked, ErrLost, ErrLeaseNotFound)

	suspended := must(c.Grant(ctx, time.Hour))
	age(suspended, 53*time.Minute)
	equal(t, errors.Is(suspended.Err(), ErrLost), true)
	equal(t, strings.Contains(suspended.Err().Error(), "the system clock jumped forward"), true)
	age(suspended, -53*time.Minute) // a late renewal
	equal(t, errors.Is(suspended.Err(), ErrLost), true)

	p := newProxy(t)
	cutOff := must(connect(t, patient, p.URL).Grant(ctx, time.Hour))
	p.set(freeze)
	age(cutOff, cutOff.untilLoss()-2*time.Second)
	endsWith(t, cutOff, ErrLost)
}

func TestLateGrantIsRenewedFirst(t *testing.T) {
	ctx, _, key := setUp(t)
	p := newProxy(t)
	p.script("/v1/locks", func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		time.Sleep(2 * time.Second)
		loseResponse(w, r, forward)
	})
	must(connect(t, patient, p.URL).Lock(ctx, key, WithTTL(6*time.Second)))
	equal(t, len(p.requests("/renew")) > 0, true)
}

func TestLockExcludes(t *testing.T) {
	ctx, _, name := setUp(t)
	kinds := [][]Option{{long}, {long, Ordered()}}
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	var holders, lastToken atomic.Int64
	spawn(6, func(i int) {
		for range 3 {
			lock := must(c.Lock(ctx, name, kinds[i%2]...))
			if holders.Add(1) != 1 || lastToken.Swap(lock.Token) >= lock.Token {
				t.Error("two holders, or a token that did not grow")
			}
			must(c.Get(ctx, name))
			holders.Add(-1)
			must(0, lock.Unlock(ctx))
		}
	})()
	c.Close()
	equal(t, p.liveLeases(), 0)
}

func TestCloseLetsTheHolderStop(t *testing.T) {
	ctx, direct, name := setUp(t)
	for _, unlocks := range []bool{true, false} {
		p := newProxy(t)
		c := connect(t, patient, p.URL)
		lock := must(c.Lock(ctx, name, long))
		var stopped atomic.Bool
		began := time.Now()
		p.script("/revoke", func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
			if !stopped.Load() && time.Since(began) < 5*time.Second {
				t.Error("the lock was released while its holder worked")
			}
			forward(w, r)
		})
		closed := spawn(1, func(int) { c.Close() })
		endsWith(t, lock.Lease, ErrClosed)
		if unlocks {
			time.Sleep(time.Second) // the holder finishes its step
			stopped.Store(true)
			lock.Unlock(ctx)
			equal(t, lock.inUse.Err(), context.Canceled)
		}
		closed()
		equal(t, must(direct.Get(ctx, name)).Exists, false)
	}
}

func TestElection(t *testing.T) {
	ctx, direct, name := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	equal(t, must(direct.Leader(ctx, name)).Exists, false)
	campaign, cancel := context.WithCancel(ctx)
	leader := must(c.Elect(campaign, name, "paris", long))
	cancel()
	equal(t, []int{len(p.requests("/v1/locks")), len(p.requests("/acquire"))}, []int{1, 0})
	equal(t, must(direct.Leader(ctx, name)).Value, "paris")
	fails(t, errOf(c.Lock(ctx, name, long, WithoutWaiting())), "held", ErrHeld, ErrNothingHappened)
	equal(t, leader.Err(), nil)

	plain := must(c.Grant(ctx, time.Hour))
	c.Close()
	endsWith(t, leader.Lease, ErrClosed)
	endsWith(t, plain, ErrClosed)
	equal(t, p.liveLeases(), 1) // the plain lease is left to expire
	lock := must(direct.Lock(ctx, name, long, WithOwner("tokyo"), WithoutWaiting()))
	equal(t, must(direct.Leader(ctx, name)).Value, "tokyo")

	lock.Unlock(campaign) // a cancelled context does not keep the lock held
	until(func() bool { return !must(direct.Leader(ctx, name)).Exists })
}

func TestForeignWriteEndsLock(t *testing.T) {
	ctx, c, name := setUp(t)
	deleted, overwritten := must(c.Lock(ctx, name, long)), must(c.Lock(ctx, name+"/2", long))
	must(c.Delete(ctx, name))
	must(c.Put(ctx, name+"/2", "locked"))
	endsWith(t, deleted.Lease, ErrLost)
	endsWith(t, overwritten.Lease, ErrLost)
}

func TestUnlockReportsALossAndFreesTheKey(t *testing.T) {
	ctx, c, name := setUp(t)
	lock := must(c.Lock(ctx, name, long))
	age(lock.Lease, time.Hour)
	equal(t, errors.Is(lock.Unlock(ctx), ErrLost), true)
	equal(t, must(c.Get(ctx, name)).Exists, false)
}

func TestUnlockReportsAnUnnoticedRevocation(t *testing.T) {
	ctx, c, name := setUp(t)
	lock := must(c.Lock(ctx, name, long))
	must(c.call(ctx, leaseRequest(lock.ID(), "revoke")))
	equal(t, errors.Is(lock.Unlock(ctx), ErrLost), true)
}

func TestUnlockThatEndsItsOwnLeaseIsNoLoss(t *testing.T) {
	ctx, direct, name := setUp(t)
	p := newProxy(t)
	c := connect(t, patient, p.URL)
	var lock *Lock
	for _, fault := range []hook{
		loseResponse,
		func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
			lock.Unlock(ctx) // a second call overtakes the first
			forward(w, r)
		},
		func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
			age(lock.Lease, time.Hour) // the lease expires while the request is in flight
			must(direct.call(ctx, leaseRequest(lock.ID(), "revoke")))
			forward(w, r)
		},
	} {
		lock = must(c.Lock(ctx, name, long))
		p.script("/revoke", fault)
		equal(t, lock.Unlock(ctx), nil)
	}
}

func TestSecondUnlockIsNoLoss(t *testing.T) {
	ctx, c, name := setUp(t)
	lock := must(c.Lock(ctx, name, long))
	must(0, lock.Unlock(ctx))
	age(lock.Lease, time.Hour)
	equal(t, lock.Unlock(ctx), nil)
}

func TestLockWaitsForSemaphore(t *testing.T) {
	ctx, direct, name := setUp(t)
	slot := must(direct.Grant(ctx, time.Hour))
	must(direct.Put(ctx, name, "epoxy-semaphore:500"))
	must(direct.Put(ctx, name+"/.lock/slot/499", "holder", WithLease(slot)))
	equal(t, must(direct.Leader(ctx, name)).Exists, false)
	fails(t, errOf(direct.Lock(ctx, name, WithoutWaiting())), "held")
	equal(t, must(direct.Reserve(ctx, name, "v")), Reservation{Owner: "epoxy-semaphore:500"})

	p := newProxy(t)
	go func() {
		until(func() bool { return len(p.requests("/acquire")) > 0 })
		must(0, slot.Revoke(context.Background()))
	}()
	lock := must(connect(t, patient, p.URL).Lock(ctx, name, long))
	equal(t, slot.Err(), ErrReleased)
	must(0, lock.Unlock(ctx))

	must(direct.Put(ctx, name, "epoxy-semaphore:2"))
	must(direct.Lock(ctx, name, long, WithoutWaiting()))
}

func TestLockSettlesUnknownGrant(t *testing.T) {
	ctx, _, name := setUp(t)
	p := newProxy(t)
	// The second response ends the call, so that the waiter itself must repeat the grant.
	p.script("/v1/locks", loseResponse, respond(504, `"code":"outcomeUnknown","shouldRetry":false`))
	must(connect(t, patient, p.URL).Lock(ctx, name, long))
	equal(t, p.liveLeases(), 1)
}

func TestCancelledAcquisitionHoldsNothing(t *testing.T) {
	ctx, direct, name := setUp(t)
	for _, isExecuted := range []bool{true, false} {
		p := newProxy(t)
		c := connect(t, patient, p.URL)
		acquiring, cancel := context.WithCancel(ctx)
		late := make(chan func(), 1)
		p.script("/v1/locks", func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
			detached := r.Clone(ctx)
			deliver := func() { forward(httptest.NewRecorder(), detached) }
			if isExecuted {
				deliver()
				deliver = func() {}
			}
			late <- deliver
			cancel()
			freeze(w, r, nil)
		})
		fails(t, errOf(c.Lock(acquiring, name, long)), "aborted", context.Canceled, ErrOutcomeUnknown)
		c.Close()
		(<-late)()
		equal(t, must(direct.Get(ctx, name)).Exists, false)
		equal(t, p.liveLeases(), 0)
	}
}

func TestWaiterOutlastsOutage(t *testing.T) {
	ctx, direct, name := setUp(t)
	holder := must(direct.Lock(ctx, name, long))
	p := newProxy(t)
	p.set(respond(503, `"code":"noQuorum"`))
	go func() {
		// A new idempotency key shows that a whole call has timed out.
		until(func() bool {
			sent := p.requests("/v1/locks")
			const key = "Idempotency-Key"
			return len(sent) > 1 && sent[0].header.Get(key) != sent[len(sent)-1].header.Get(key)
		})
		p.set(pass)
		until(func() bool { return len(p.requests("/acquire")) > 0 })
		must(0, holder.Unlock(context.Background()))
	}()
	lock := must(connect(t, Config{Timeout: 3 * time.Second}, p.URL).Lock(ctx, name, long))
	equal(t, lock.Token > holder.Token, true)
}

// passes says whether a transaction with a holder's check applies.
func passes(c *Client, lock *Lock) bool {
	return must(c.Txn(context.Background(), []Check{lock.Check()}, []Op{OpGet("any")})).OK
}

func TestCheckPassesOnlyForThePresentHolder(t *testing.T) {
	ctx, c, name := setUp(t)
	first := must(c.Lock(ctx, name, long))
	equal(t, passes(c, first), true)
	must(0, first.Unlock(ctx))
	equal(t, passes(c, first), false)
	second := must(c.Lock(ctx, name, long))
	equal(t, []bool{passes(c, first), passes(c, second)}, []bool{false, true})
}

func TestCheckPassesAfterARestore(t *testing.T) {
	ctx, _, name := setUp(t)
	p := newProxy(t)
	p.script("/v1/locks", func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		recorded := httptest.NewRecorder()
		forward(recorded, r)
		io.WriteString(w, strings.Replace(recorded.Body.String(), `"tokenBase":0`, `"tokenBase":5000`, 1))
	})
	c := connect(t, patient, p.URL)
	lock := must(c.Lock(ctx, name, long))
	equal(t, []bool{lock.Token > 5000, passes(c, lock)}, []bool{true, true})
}

func TestCheckOfASlotIgnoresTheOtherSlots(t *testing.T) {
	ctx, c, name := setUp(t)
	staying, leaving := must(c.Lock(ctx, name, long, WithLimit(2))), must(c.Lock(ctx, name, long, WithLimit(2)))
	must(0, leaving.Unlock(ctx))
	successor := must(c.Lock(ctx, name, long, WithLimit(2)))
	equal(t, successor.Slot(), leaving.Slot())
	equal(t, []bool{passes(c, staying), passes(c, leaving), passes(c, successor)}, []bool{true, false, true})
}

func TestSemaphoreGivesEachSlotToOneHolder(t *testing.T) {
	ctx, c, name := setUp(t)
	var holders [3]atomic.Int64
	spawn(9, func(i int) {
		for range 3 {
			lock := must(c.Lock(ctx, name, [][]Option{{long, WithLimit(3)}, {long, WithLimit(3), Ordered()}}[i%2]...))
			if holders[lock.Slot()].Add(1) != 1 || !passes(c, lock) {
				t.Error("a slot has two holders")
			}
			holders[lock.Slot()].Add(-1)
			must(0, lock.Unlock(ctx))
		}
	})()
	equal(t, must(collect(c.List(ctx, name+"/"))), []string(nil))
}

func TestFullSemaphoreRefuses(t *testing.T) {
	ctx, c, name := setUp(t)
	for range 2 {
		must(c.Lock(ctx, name, long, WithLimit(2), WithoutWaiting()))
	}
	fails(t, errOf(c.Lock(ctx, name, long, WithLimit(2), WithoutWaiting())), "held", ErrHeld, ErrNothingHappened)
	fails(t, errOf(c.Lock(ctx, name, long, WithLimit(3))), "limitMismatch", ErrNothingHappened)
}

func TestLostMarkerEndsTheHoldersOfASemaphore(t *testing.T) {
	ctx, c, name := setUp(t)
	holder := must(c.Lock(ctx, name, long, WithLimit(2)))
	must(c.Delete(ctx, name))
	must(c.Lock(ctx, name, long, WithoutWaiting()))
	endsWith(t, holder.Lease, ErrLost)
}

func TestDeletedSlotEndsOnlyItsHolder(t *testing.T) {
	ctx, c, name := setUp(t)
	kept, deleted := must(c.Lock(ctx, name, long, WithLimit(2))), must(c.Lock(ctx, name, long, WithLimit(2)))
	must(c.Delete(ctx, slotKey(name, deleted.Slot())))
	endsWith(t, deleted.Lease, ErrLost)
	equal(t, kept.Unlock(ctx), nil)
}
