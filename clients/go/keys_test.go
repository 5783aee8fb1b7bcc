package epoxy

import (
	"context"
	"fmt"
	"iter"
	"math"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

func collect(entries iter.Seq2[Entry, error]) (keys []string, _ error) {
	for entry, err := range entries {
		if err != nil {
			return nil, err
		}
		keys = append(keys, entry.Key)
	}
	return keys, nil
}

func TestPutGetDelete(t *testing.T) {
	ctx, c, key := setUp(t)
	equal(t, must(c.Get(ctx, key)), Entry{Key: key})
	version := must(c.Put(ctx, key, ""))
	for _, mode := range []Option{
		WithRead(Linearizable), WithRead(Local), WithRead(Optimistic), WithMaxAge(0),
	} {
		equal(t, must(c.Get(ctx, key, mode)), Entry{Key: key, Exists: true, Version: version})
	}
	equal(t, must(c.Delete(ctx, key)), version+1)
	equal(t, must(c.Get(ctx, key)), Entry{Key: key, Version: version + 1})
}

func TestAnyBytes(t *testing.T) {
	ctx, c, prefix := setUp(t)
	keys := []string{".", "..", "\ufeff" + prefix}
	for _, odd := range []string{"/a/../b", "\u2028\r\n", "\xff\x00\xfe", " +%2F&?#", "\ufffd"} {
		keys = append(keys, prefix+odd)
	}
	for _, key := range keys {
		events, stop := open(t, c, key)
		want := Entry{Key: key, Value: key, Exists: true, Version: must(c.Put(ctx, key, key))}
		equal(t, must(c.Get(ctx, key)), want)
		equal(t, events().Entry, want)
		equal(t, must(collect(c.List(ctx, key, WithPageSize(1))))[0], key)
		stop()
	}
	events, _ := open(t, c, prefix)
	for _, unit := range []string{"\x01", "\xff", "\u2028x"} {
		value := strings.Repeat(unit, 1<<20/len(unit))
		must(c.Put(ctx, prefix, value))
		equal(t, events().Value, value)
		equal(t, must(c.Get(ctx, prefix)).Value, value)
	}
}

func TestCompareAndSwap(t *testing.T) {
	ctx, c, key := setUp(t)
	first := must(c.CompareAndSwap(ctx, key, IsAbsent(), "a"))
	equal(t, first, Result{true, must(c.Get(ctx, key))})
	for _, wrong := range []Expect{IsAbsent(), HasValue(""), HasVersion(first.Version + 1)} {
		equal(t, must(c.CompareAndSwap(ctx, key, wrong, "b")), Result{false, first.Entry})
	}
	equal(t, must(c.CompareAndSwap(ctx, key, HasVersion(first.Version), "\xff")).OK, true)
	equal(t, must(c.CompareAndSwap(ctx, key, HasValue("\xff"), "c")).OK, true)
}

func TestAdd(t *testing.T) {
	ctx, c, key := setUp(t)
	var adders sync.WaitGroup
	for range 50 {
		adders.Add(1)
		go func() { defer adders.Done(); must(c.Add(ctx, key, 1)) }()
	}
	adders.Wait()
	sum := must(c.Add(ctx, key, math.MaxInt64-51, WithMax(math.MaxInt64-1)))
	equal(t, sum, Result{true, must(c.Get(ctx, key))})
	equal(t, sum.Value, "9223372036854775806")
	equal(t, must(c.Add(ctx, key, 1, WithMax(math.MaxInt64-1))), Result{false, sum.Entry})
	equal(t, must(c.Add(ctx, key, math.MinInt64, WithMin(0))).OK, false)
	must(c.Put(ctx, key, "text"))
	fails(t, errOf(c.Add(ctx, key, 1)), "notACounter", ErrNothingHappened)
}

func TestTxn(t *testing.T) {
	ctx, c, key := setUp(t)
	lease := must(c.Grant(ctx, time.Hour))
	checks := []Check{{key + "/other", IsAbsent()}, {key, IsAbsent()}}
	ops := []Op{OpPut(key, "a", WithLease(lease)), OpAdd(key+"/n", 2, WithMax(3)), OpGet(key)}
	done := must(c.Txn(ctx, checks, ops))
	stored, counter := must(c.Get(ctx, key)), must(c.Get(ctx, key+"/n"))
	equal(t, done, TxnResult{OK: true, Results: []Entry{stored, counter, stored}})

	stored.Lease, counter.Key = "", ""
	equal(t, must(c.Txn(ctx, checks, ops)), TxnResult{Failed: 1, Current: stored})
	equal(t, must(c.Txn(ctx, nil, ops)), TxnResult{Failed: -1, Current: counter})
	equal(t, must(c.Txn(ctx, checks[:1], nil)).OK, true)
	equal(t, must(c.Txn(ctx, nil, []Op{OpDelete(key), OpGet(key)})).Results[1].Exists, false)
	must(0, lease.Revoke(ctx))
	fails(t, errOf(c.Txn(ctx, nil, ops[:1])), "leaseNotFound", ErrLeaseNotFound, ErrNothingHappened)
}

func TestList(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	var keys []string
	for i := range 5 {
		keys = append(keys, fmt.Sprint(prefix, "\xff", i))
		must(direct.Put(ctx, keys[i], "v"))
	}
	for _, mode := range []Option{WithRead(Local), WithRead(Linearizable), WithMaxAge(time.Second)} {
		equal(t, must(collect(direct.List(ctx, prefix, mode, WithPageSize(2)))), keys)
	}
	p := newProxy(t)
	for range connect(t, Config{Timeout: time.Minute}, p.URL).List(ctx, prefix, WithPageSize(2)) {
		break
	}
	equal(t, len(p.requests("/v1/kv")), 1)
}

func TestPutWithTTL(t *testing.T) {
	ctx, direct, key := setUp(t)
	must(direct.Put(ctx, key, "brief", WithTTL(2*time.Second)))
	until(func() bool { return !must(direct.Get(ctx, key)).Exists })

	p := newProxy(t)
	c := connect(t, Config{Timeout: time.Minute}, p.URL)
	ttl := WithTTL(2 * time.Hour)
	must(c.Put(ctx, key, "a", ttl))
	equal(t, len(p.requests("/v1/proposals")), 0)
	first := must(c.Get(ctx, key)).Lease

	p.script("/v1/leases", respond(429, `"code":"overloaded","reason":"longLeaseLimit"`))
	replaced := must(c.CompareAndSwap(ctx, key, HasValue("a"), "b", ttl))
	equal(t, replaced, Result{true, must(c.Get(ctx, key))})
	equal(t, strings.Contains(p.requests("/v1/leases")[2].body, `"replaces":"`+first), true)
	equal(t, must(c.CompareAndSwap(ctx, key, IsAbsent(), "c", ttl)).Value, "b")
	c.Close()
	equal(t, p.liveLeases(), 1) // the first was released, and the third revoked
}

func TestReserveWithoutLeaseRefusesOwnLeasedKey(t *testing.T) {
	ctx, c, key := setUp(t)
	lease := must(c.Grant(ctx, time.Hour))
	must(c.Reserve(ctx, key, "paris", WithLease(lease)))
	fails(t, errOf(c.Reserve(ctx, key, "paris")), "preconditionFailed", ErrNothingHappened)
	equal(t, must(c.Get(ctx, key)).Lease, lease.ID())
}

var forbid = respond(403, `"code":"forbidden"`)

func TestReserveFailsIfOwnKeyCannotBeRead(t *testing.T) {
	ctx, direct, key := setUp(t)
	must(direct.Reserve(ctx, key, "paris"))
	p := newProxy(t)
	p.script("/v1/reads", forbid, forbid)
	fails(t, errOf(connect(t, patient, p.URL).Reserve(ctx, key, "paris")), "forbidden", ErrNothingHappened)
}

func TestReserveFollowsAChangeAfterItsWrite(t *testing.T) {
	ctx, direct, prefix := setUp(t)
	for _, isConfirmed := range []bool{true, false} {
		key := fmt.Sprint(prefix, isConfirmed)
		lease := must(direct.Grant(ctx, time.Hour))
		must(direct.Reserve(ctx, key, "paris", WithLease(lease)))
		p := newProxy(t)
		p.script("/v1/reads", forbid, func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
			if isConfirmed {
				must(direct.Put(ctx, key, "paris"))
			}
			must(0, lease.Revoke(ctx))
			forward(w, r)
		})
		held := must(connect(t, patient, p.URL).Reserve(ctx, key, "paris"))
		equal(t, held, Reservation{"paris", true, must(direct.Get(ctx, key)).Version, 0})
	}
}

func TestReserve(t *testing.T) {
	ctx, direct, key := setUp(t)
	mine := must(direct.Reserve(ctx, key, "paris"))
	equal(t, mine, Reservation{Owner: "paris", IsMine: true, Version: must(direct.Get(ctx, key)).Version})
	equal(t, must(direct.Reserve(ctx, key, "paris")), mine)

	p := newProxy(t)
	c := connect(t, Config{Timeout: time.Minute}, p.URL)
	equal(t, must(c.Reserve(ctx, key, "tokyo")), Reservation{Owner: "paris"})
	equal(t, len(p.requests("/v1/proposals")), 0)

	must(c.Put(ctx, key, "epoxy-semaphore:3"))
	old, restarted := must(c.Grant(ctx, time.Hour)), must(c.Grant(ctx, time.Hour))
	before := must(c.Reserve(ctx, key, "tokyo", WithLease(old)))
	after := must(c.Reserve(ctx, key, "tokyo", WithLease(restarted)))
	equal(t, before.IsMine && after.IsMine && 0 < before.Token && before.Token < after.Token, true)
	must(0, old.Revoke(ctx))
	equal(t, must(c.Reserve(ctx, key, "paris")), Reservation{Owner: "tokyo"})
	fails(t, errOf(c.Reserve(ctx, key+"/2", "x", WithLease(old))), "leaseNotFound", ErrNothingHappened)
}

func TestBadInput(t *testing.T) {
	ctx, c, key := setUp(t)
	local := []string{serverURL}
	ttl, once := WithTTL(time.Minute), WithIdempotencyKey("k")
	for i, err := range []error{
		errOf(New(Config{})),
		errOf(New(Config{Endpoints: []string{"127.0.0.1:1"}})),
		errOf(New(Config{Endpoints: []string{"http://me:secret@127.0.0.1:1"}})),
		errOf(New(Config{Endpoints: []string{"http://127.0.0.1:1?token=secret"}})),
		errOf(New(Config{Endpoints: local, Timeout: -1})),
		errOf(New(Config{Endpoints: local, Token: "secret\nsecret"})),
		errOf(New(Config{Endpoints: local, Token: "secret",
			TokenFunc: func(context.Context) (string, error) { return "", nil }})),
		errOf(c.Get(ctx, "")),
		errOf(c.Get(ctx, key, ttl)),
		errOf(c.Get(ctx, key, Option{})),
		errOf(c.Get(ctx, key, WithRead("fast"))),
		errOf(c.Get(ctx, key, WithMaxAge(-1))),
		errOf(c.Get(ctx, key, WithRead(Local), WithMaxAge(0))),
		errOf(collect(c.List(ctx, key, WithRead(Optimistic)))),
		errOf(collect(c.List(ctx, key, WithPageSize(0)))),
		errOf(c.Put(ctx, key, "", ttl, once)),
		errOf(c.Put(ctx, key, "", WithTTL(0))),
		errOf(c.Put(ctx, key, "", WithLease(nil))),
		errOf(c.Put(ctx, key, "", WithIdempotencyKey(""))),
		errOf(c.Put(ctx, key, "", WithIdempotencyKey("1\tx"))),
		errOf(c.CompareAndSwap(ctx, key, Expect{}, "")),
		errOf(c.Txn(ctx, []Check{{Key: key}}, nil)),
		errOf(c.Txn(ctx, nil, []Op{{}})),
		errOf(c.Txn(ctx, nil, []Op{OpPut(key, "", ttl)})),
		errOf(c.Reserve(ctx, key, "x", once)),
		errOf(c.Grant(ctx, time.Second)),
		errOf(c.Lock(ctx, "")),
		errOf(c.Lock(ctx, key, WithLimit(0))),
		errOf(c.Lock(ctx, key, WithLimit(501))),
		errOf(c.Elect(ctx, key, "x", WithLimit(2))),
		errOf(c.Register(ctx, "", "x")),
		errOf(c.Register(ctx, key, "x", WithTTL(time.Second))),
		errOf(c.Update(ctx, key, increment, ttl)),
		errOf(c.Elect(ctx, key, "epoxy-semaphore:2")),
		watchError(ctx, c, ""),
		watchError(ctx, c, key, ttl),
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			fails(t, err, "badRequest", ErrNothingHappened)
			equal(t, strings.Contains(err.Error(), "secret"), false)
		})
	}
	for _, size := range []int{1<<20 + 1, 5 << 20} {
		fails(t, errOf(c.Put(ctx, key, strings.Repeat("x", size))), "tooLarge", ErrNothingHappened)
	}
	equal(t, must(c.Get(ctx, key)), Entry{Key: key})
}
