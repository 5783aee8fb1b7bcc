package epoxy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

const (
	pollTime = 2250 * time.Millisecond // below the idle timeout of proxies
	// A server may respond at once, as it does while it shuts down.
	pollIntervalMin = 50 * time.Millisecond
)

// waiter is a call that waits in the server's queue for a lock (steps 12 to 14).
type waiter struct {
	*options
	client *Client
	name   string
	wake   chan struct{}

	grant  *request // kept while its outcome is unknown, or a new one could wait for its lock
	lease  *Lease
	ticket int64
	sent   time.Time // when the last request that waits at the server was sent
}

// join grants a lease, which takes the lock or a place in the queue.
func (w *waiter) join(ctx context.Context) (*response, error) {
	if w.grant == nil || !w.grant.unknown {
		w.grant = grantRequest(w.ttl, nil)
		w.grant.path = "/v1/locks"
		w.grant.isValid = func(res *response) bool { return res.ID != "" && res.TTLMs > 0 && res.OK != nil }
	}
	res, err := w.send(ctx, w.grant, time.Millisecond)
	if err != nil {
		return nil, err
	}
	sent := w.grant.firstSent
	w.grant = nil
	if w.lease, err = w.client.keep(ctx, res, sent); err != nil {
		return nil, withOutcome(err, *res.OK) // the key stays until the revocation
	}
	return res, nil
}

// ask returns when the lease holds the lock or is lost, or the server has waited long enough.
func (w *waiter) ask(ctx context.Context) (*response, error) {
	if w.lease == nil {
		return w.join(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	lease := w.lease
	defer context.AfterFunc(lease.ctx, func() { cancel(lease.Err()) })()

	// Only the client's first calls can be next, so the others keep no connection open.
	r, wait := leaseRequest(lease.id, "acquire"), time.Millisecond
	if w.ticket != 0 {
		r.body["ticket"] = w.ticket
	}
	r.isValid = func(res *response) bool { return res.OK != nil }
	if !w.isNext() {
		select {
		case <-w.wake:
		case <-time.After(2 * pollTime):
		case <-ctx.Done():
		}
	}
	if r.isUrgent = w.isNext(); r.isUrgent {
		sleep(ctx, pollIntervalMin-time.Since(w.sent))
		wait, w.sent = pollTime, time.Now()
	}
	res, err := w.send(ctx, r, wait)
	switch {
	case errors.Is(lease.Err(), ErrLost):
		return nil, wireResult{Error: "leaseNotFound"}.err()
	case err != nil:
		return nil, withOutcome(err, false) // the revocation undoes whatever the request has done
	}
	return res, nil
}

func (w *waiter) send(ctx context.Context, r *request, wait time.Duration) (*response, error) {
	if w.has("WithoutWaiting") {
		wait = 0
	}
	r.body["key"], r.body["value"], r.body["limit"] = wireBytes(w.name), wireBytes(w.owner), w.limit
	r.body["ordered"], r.body["handOver"], r.body["waitMs"] = w.has("Ordered"), w.handOver, wait.Milliseconds()
	if deadline, ok := ctx.Deadline(); ok {
		r.refresh = func() { r.body["giveUpMs"] = time.Until(deadline).Milliseconds() }
	}
	return w.client.do(ctx, r)
}

// leave revokes the call's lease, if it may have one. That ends its place, or releases the lock.
func (w *waiter) leave() {
	w.place(0)
	if w.grant != nil {
		w.client.abandon(w.grant)
	}
	if w.lease != nil {
		w.lease.end(ErrReleased)
		w.client.revokeLater(w.lease.id)
	}
	w.grant, w.lease = nil, nil
}

// place sorts the call among its client's waiters as the server does, or removes it for ticket 0.
func (w *waiter) place(ticket int64) {
	c := w.client
	c.mu.Lock()
	defer c.mu.Unlock()
	if ticket == w.ticket {
		return
	}
	all := slices.DeleteFunc(c.waiters[w.name], func(other *waiter) bool { return other == w })
	if w.ticket = ticket; ticket != 0 {
		i, _ := slices.BinarySearchFunc(all, w, func(a, b *waiter) int {
			return cmp.Or(cmp.Compare(a.ticket, b.ticket), cmp.Compare(a.lease.id, b.lease.id))
		})
		all = slices.Insert(all, i, w)
	}
	if c.waiters[w.name] = all; len(all) == 0 {
		delete(c.waiters, w.name)
	}
	for i, other := range all {
		if i < other.limit && len(other.wake) == 0 {
			other.wake <- struct{}{}
		}
	}
}

func (w *waiter) isNext() bool {
	w.client.mu.Lock()
	defer w.client.mu.Unlock()
	return slices.Index(w.client.waiters[w.name], w) < w.limit
}
