package epoxy

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// Several calls wait at the server, so that the next one has its place before its turn comes.
	orderedWaitersMax = 8
	// A server may respond at once, as it does while it shuts down.
	acquireIntervalMin = 50 * time.Millisecond
)

// acquireInOrder waits in the server's queue until a lease holds the lock (step 14a).
func (c *Client) acquireInOrder(ctx context.Context, name, owner string, o *options) (*Lock, error) {
	var last *Error
	mayWait := !o.has("WithoutWaiting")
	if mayWait && ctx.Err() == nil {
		defer c.takeTurn(ctx, name, orderedWaitersMax)()
		if ctx.Err() != nil {
			last = &Error{Code: "held", Message: fmt.Sprintf("earlier calls still wait for %q", name)}
		}
	}

	var lease *Lease
	leaveQueue := func() {
		if lease != nil {
			lease.end(ErrReleased)
			c.revokeLater(lease.id)
			lease = nil
		}
	}
	defer leaveQueue()
	mayHold := false // a lease in the queue can get the lock until its revocation arrives
	for failures := 0; ctx.Err() == nil; {
		var res *response
		var err error
		body := object{"key": wireBytes(name), "value": wireBytes(owner), "handOver": o.handOver}
		if !mayWait {
			body["waitMs"] = 0
		} else if last == nil {
			body["waitMs"] = 1 // takes a place, and names the holder for the error of a short wait
		}
		if lease == nil {
			lease, err = c.Grant(ctx, o.ttl)
		}
		began := time.Now()
		if err == nil {
			res, err = c.askQueue(ctx, lease, body)
			mayHold = mayHold || mayWait && err == nil || errors.Is(err, ErrOutcomeUnknown)
		}

		switch e := asError(err); {
		case lease != nil && lease.Err() != nil && lease.Err() != ErrClosed:
			leaveQueue()
			if !mayWait {
				return nil, withOutcome(wireResult{Error: "leaseNotFound"}.err(), true)
			}
		case e == nil && *res.OK:
			lock := c.guard(lease, name, res.Version)
			lease = nil
			return lock, nil
		case e == nil:
			last, failures = heldError(name, wireEntry{Value: res.Current}.entry().Value), 0
			if !mayWait {
				return nil, withOutcome(last, mayHold)
			}
			if body["waitMs"] == nil {
				sleep(ctx, acquireIntervalMin-time.Since(began))
			}
		case ctx.Err() != nil && last != nil:
		case ctx.Err() != nil, !mayWait, !c.isOutage(e):
			return nil, withOutcome(e, mayHold)
		default:
			if last = e; e.Code == "leaseNotFound" {
				leaveQueue()
			}
			sleep(ctx, backoff(failures))
			failures++
		}
	}
	return nil, withOutcome(interrupted(ctx, last), mayHold)
}

// askQueue returns when the lease holds the lock or is lost, or the server has waited long enough.
func (c *Client) askQueue(ctx context.Context, lease *Lease, body object) (*response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(lease.ctx, func() { cancel(lease.Err()) })()

	r := leaseRequest(lease.id, "acquire")
	r.body = body
	r.isValid = func(res *response) bool { return res.OK != nil }
	return c.do(ctx, r)
}
