package epoxy

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

// Registration keeps a key for as long as the process runs. It excludes nobody: for exclusive
// ownership, use [Client.Lock] or [Client.Reserve].
type Registration struct {
	client     *Client
	key, value string
	ttl        time.Duration
	lease      string
	stop       context.CancelFunc
	revoked    chan error // has the result of the revocation for the first Close

	mu       sync.Mutex
	err      error
	isClosed bool
}

// Register writes a key that stays until the registration or the client is closed, and expires if
// the process dies. If the key is lost, as after a long outage, it is written again. A value that
// another client writes over it stays. The context bounds only the first write, whose error Register
// returns. It takes [WithTTL] (15 s by default).
func (c *Client) Register(ctx context.Context, key, value string, opts ...Option) (*Registration, error) {
	o, err := parseOptions("Register", opts, "WithTTL")
	if err != nil {
		return nil, err
	}
	ctx, end, err := c.beginWithTimeout(ctx)
	if err != nil {
		return nil, err
	}
	defer end()

	// Step 17. The key is not written with the grant, so a late write can only name a known lease.
	began := time.Now()
	r := &Registration{client: c, key: key, value: value, ttl: o.ttl, revoked: make(chan error, 1)}
	if err := r.grant(ctx); err != nil {
		return nil, withOutcome(err, false) // a lease without a key just expires
	}
	if err := r.write(ctx, Expect{}); err != nil {
		c.spawn(r.revoke)
		return nil, err
	}
	keeping, stop := context.WithCancel(c.ctx)
	r.stop = stop
	c.spawn(func() {
		r.keep(keeping, began)
		r.revoke()
	})
	return r, nil
}

// Err returns the error of the latest attempt to keep the key, or nil if that has succeeded. The
// registration keeps trying after any error.
func (r *Registration) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// Close deletes the key, unless another write has replaced it. If that fails, the key expires. As
// for [Lease.Revoke], the context bounds only the wait. A second call does nothing.
func (r *Registration) Close(ctx context.Context) error {
	r.mu.Lock()
	wasClosed := r.isClosed
	r.isClosed = true
	r.mu.Unlock()
	if r.stop(); wasClosed {
		return nil
	}
	select {
	case err := <-r.revoked:
		return err
	case <-ctx.Done():
		return withOutcome(interrupted(ctx, nil), true)
	}
}

// keep runs the rounds of step 18.
func (r *Registration) keep(ctx context.Context, began time.Time) {
	period := min(r.ttl, time.Minute)
	for pause := period/3 - time.Since(began); sleep(ctx, pause); {
		began = time.Now()
		err := r.round(func(request func(context.Context) error) error {
			ctx, cancel := context.WithTimeout(ctx, period/4)
			defer cancel()
			return request(ctx)
		})
		if ctx.Err() != nil {
			return
		}
		if pause = period/3 - time.Since(began); err != nil {
			pause = period/20 + rand.N(period/20)
		}
		r.mu.Lock()
		r.err = err
		r.mu.Unlock()
	}
}

func (r *Registration) round(run func(func(context.Context) error) error) error {
	err := run(r.renew)
	if errors.Is(err, ErrLeaseNotFound) {
		err = run(r.grant)
	}
	if err != nil {
		return err
	}
	var found Entry
	err = run(func(ctx context.Context) (err error) {
		found, err = r.client.read(ctx, r.key, &options{isUrgent: true}, false)
		return err
	})
	if err != nil || found.Exists {
		return err
	}
	return run(func(ctx context.Context) error { return r.write(ctx, IsAbsent()) })
}

func (r *Registration) grant(ctx context.Context) error {
	request := grantRequest(r.ttl, nil)
	request.isUrgent = r.lease != ""
	granted, err := r.client.do(ctx, request)
	if err == nil {
		r.lease = granted.ID
	}
	return err
}

func (r *Registration) renew(ctx context.Context) error {
	_, err := r.client.do(ctx, leaseRequest(r.lease, "renew"))
	return err
}

func (r *Registration) write(ctx context.Context, expect Expect) error {
	_, err := r.client.put(ctx, r.key, expect, r.value, &options{lease: r.lease, isUrgent: expect.fields != nil})
	return err
}

// revoke also runs after the client's Close, which waits for it (step 19).
func (r *Registration) revoke() {
	request := leaseRequest(r.lease, "revoke")
	request.timeout = min(r.client.config.Timeout, 5*time.Second)
	_, err := r.client.do(context.Background(), request)
	r.revoked <- err
}
