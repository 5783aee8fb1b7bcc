// A program that was right with 0.7.0. Its argument is the URL of an empty server. No statement
// may be changed to make the next release pass.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"os"
	"reflect"
	"strconv"
	"sync"
	"time"

	"epoxy.example/epoxy"
)

// Programs describe the client with interfaces of their own, so no signature may change.
type store interface {
	Get(context.Context, string, ...epoxy.Option) (epoxy.Entry, error)
	List(context.Context, string, ...epoxy.Option) iter.Seq2[epoxy.Entry, error]
	Watch(context.Context, string, ...epoxy.Option) iter.Seq2[epoxy.Event, error]
	Put(context.Context, string, string, ...epoxy.Option) (int64, error)
	Delete(context.Context, string, ...epoxy.Option) (int64, error)
	CompareAndSwap(context.Context, string, epoxy.Expect, string, ...epoxy.Option) (epoxy.Result, error)
	Add(context.Context, string, int64, ...epoxy.Option) (epoxy.Result, error)
	Txn(context.Context, []epoxy.Check, []epoxy.Op, ...epoxy.Option) (epoxy.TxnResult, error)
	Reserve(context.Context, string, string, ...epoxy.Option) (epoxy.Reservation, error)
	Grant(context.Context, time.Duration) (*epoxy.Lease, error)
	Lock(context.Context, string, ...epoxy.Option) (*epoxy.Lock, error)
	Elect(context.Context, string, string, ...epoxy.Option) (*epoxy.Lock, error)
	Leader(context.Context, string, ...epoxy.Option) (epoxy.Entry, error)
	Close() error
}

// Programs may list the fields of a struct without their names, so none of these may gain one.
var (
	_ = epoxy.Config{nil, 0, "", func(context.Context) (string, error) { return "", nil }, &tls.Config{}, false}
	_ = epoxy.Event{epoxy.Delete, "", epoxy.Entry{"", "", false, 0, ""}}
	_ = epoxy.Result{false, epoxy.Entry{}}
	_ = epoxy.TxnResult{false, nil, 0, epoxy.Entry{}}
	_ = epoxy.Lock{nil, 0}
	_ = epoxy.Error{Code: "", Reason: "", Message: "", Status: 0, Endpoint: ""}
)

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal(got, want any) {
	if !reflect.DeepEqual(got, want) {
		panic(fmt.Sprintf("got %v, want %v", got, want))
	}
}

func connect() store {
	return must(epoxy.New(epoxy.Config{Endpoints: os.Args[1:], Timeout: time.Minute}))
}

func main() {
	db := connect()
	defer db.Close()
	keys(db)
	watches(db)
	leases(db)
	locks(db)
	closing(db)
	fmt.Println("done")
}

func keys(db store) {
	version := must(db.Put(ctx, "k/a", "1", epoxy.WithTTL(time.Hour)))
	equal(must(db.CompareAndSwap(ctx, "k/a", epoxy.HasVersion(version), "2")).OK, true)
	equal(must(db.CompareAndSwap(ctx, "k/a", epoxy.IsAbsent(), "3")).Value, "2")
	for range 2 {
		must(db.Add(ctx, "k/a", 1, epoxy.WithMin(0), epoxy.WithMax(9), epoxy.WithIdempotencyKey("once")))
	}
	txn := must(db.Txn(ctx, []epoxy.Check{{"k/a", epoxy.HasValue("3")}},
		[]epoxy.Op{epoxy.OpGet("k/a"), epoxy.OpPut("k/b", "x"), epoxy.OpAdd("k/c", 2), epoxy.OpDelete("k/d")}))
	equal(txn.Results[0].Value, "3")
	for _, mode := range []epoxy.ReadMode{epoxy.Linearizable, epoxy.Local, epoxy.Optimistic} {
		equal(must(db.Get(ctx, "k/c", epoxy.WithRead(mode))).Value, "2")
	}
	var found []string
	for entry, err := range db.List(ctx, "k/", epoxy.WithPageSize(2), epoxy.WithMaxAge(0)) {
		found = append(found, must(entry, err).Key)
	}
	equal(found, []string{"k/a", "k/b", "k/c"})

	_, err := db.Add(ctx, "k/b", 1)
	var failure *epoxy.Error
	equal(errors.As(err, &failure) && failure.Code == "notACounter", true)
	equal(errors.Is(err, epoxy.ErrNothingHappened) && !errors.Is(err, epoxy.ErrOutcomeUnknown), true)
}

func watches(db store) {
	var position string
	for event, err := range db.Watch(ctx, "w/", epoxy.WithPrefix(), epoxy.WithGapFirst()) {
		if must(event, err).Type == epoxy.Put {
			position = event.ID
			break
		}
		equal(event.Type, epoxy.Gap)
		must(db.Put(ctx, "w/a", "1"))
	}
	must(db.Delete(ctx, "w/a"))
	for event, err := range db.Watch(ctx, "w/a", epoxy.WithAfter(position)) {
		equal(must(event, err).Type, epoxy.EventType("delete"))
		break
	}
}

func leases(db store) {
	lease := must(db.Grant(ctx, time.Hour))
	equal(must(db.Reserve(ctx, "shard", "a", epoxy.WithLease(lease))).IsMine, true)
	equal(must(db.Reserve(ctx, "shard", "b")), epoxy.Reservation{"a", false, 0, 0})
	equal(lease.Revoke(ctx), nil)
	equal(context.Cause(lease.Context()), epoxy.ErrReleased)
	_, err := db.Put(ctx, "shard", "a", epoxy.WithLeaseID(lease.ID()))
	equal(errors.Is(err, epoxy.ErrLeaseNotFound), true)
}

func locks(db store) {
	var workers sync.WaitGroup
	for range 10 {
		workers.Add(1)
		go func() {
			defer workers.Done()
			defer must(db.Lock(ctx, "counter", epoxy.Ordered(), epoxy.WithTTL(time.Hour))).Unlock(ctx)
			n, _ := strconv.Atoi(must(db.Get(ctx, "count")).Value)
			must(db.Put(ctx, "count", strconv.Itoa(n+1)))
		}()
	}
	workers.Wait()
	equal(must(db.Get(ctx, "count")).Value, "10")

	broken := must(db.Lock(ctx, "job", epoxy.WithOwner("a"), epoxy.WithTTL(time.Hour)))
	_, err := db.Lock(ctx, "job", epoxy.WithoutWaiting())
	equal(errors.Is(err, epoxy.ErrHeld) && errors.Is(err, epoxy.ErrNothingHappened), true)
	must(db.Delete(ctx, "job"))
	<-broken.Done()
	equal(errors.Is(broken.Err(), epoxy.ErrLost), true)
	equal(must(db.Lock(ctx, "job")).Token > broken.Token, true)
}

// closing relies on Close to release a leadership that nobody unlocks.
func closing(db store) {
	other := connect()
	term := must(other.Elect(ctx, "leader", "paris", epoxy.WithTTL(time.Hour)))
	equal(must(db.Leader(ctx, "leader")).Value, "paris")
	equal(other.Close(), nil)
	equal(term.Err(), epoxy.ErrClosed)
	equal(must(db.Leader(ctx, "leader")).Exists, false)
}
