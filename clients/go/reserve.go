package epoxy

import (
	"context"
	"fmt"
)

// Reservation is the result of [Client.Reserve].
type Reservation struct {
	Owner   string // the key's value
	IsMine  bool   // Owner is the offered value, which this or an earlier call wrote
	Version int64  // only for the owner, who releases the key on condition of it
	Token   int64  // the fencing token, only for an owner that has used WithLease
}

// Reserve gives a key to exactly one of the clients that offer a value, and tells all of them the
// owner. Each client must offer a different value. A taken key is read locally, so a partitioned
// datacenter may still name an owner that has released it. After [ErrOutcomeUnknown], repeat the
// call. It takes [WithLease]. A call without a lease that finds its own value on a lease fails with
// the code preconditionFailed, because the key will expire.
func (c *Client) Reserve(ctx context.Context, key, value string, opts ...Option) (Reservation, error) {
	o, err := parseOptions("Reserve", opts, "WithLease", "WithLeaseID")
	if err != nil {
		return Reservation{}, err
	}
	if markerLimit(value) > 0 {
		return Reservation{}, invalid("the value %q is reserved for semaphores: use another one", value)
	}
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()

	// Step 16. A leased key may have expired elsewhere, and our own may have been taken, so only a
	// write can decide those. It also does if a read fails. The optimistic read is there because a
	// removed datacenter refuses it, whereas it would serve local reads for ever.
	isTaken := func(e Entry) bool {
		return e.Exists && e.Lease == "" && e.Value != value && markerLimit(e.Value) == 0
	}
	found, _ := c.read(ctx, key, &options{read: Local}, true)
	if isTaken(found) {
		if found, _ = c.read(ctx, key, &options{read: Optimistic}, true); isTaken(found) {
			return Reservation{Owner: found.Value}, nil
		}
	}

	expect := IsAbsent()
	if o.lease != "" {
		expect = Expect{object{"expectOneOf": []any{nil, wireBytes(value)}}}
	}
	result, err := c.put(ctx, key, expect, value, o)
	if limit := markerLimit(result.Value); limit > 0 {
		var isGone bool
		if isGone, err = c.clearMarker(ctx, key, limit); isGone {
			result, err = c.put(ctx, key, expect, value, o)
		}
	}
	switch {
	case err != nil:
		return Reservation{}, err
	case result.Exists && result.Value != value:
		return Reservation{Owner: result.Value}, nil
	case !result.OK && o.lease != "":
		// The condition allows this state, so the lease predates a restore (spec/LEASES.md 15a).
		return Reservation{}, wireResult{Error: "leaseNotFound"}.err()
	}
	if !result.OK {
		// Nothing was written, so the key may be on an earlier lease. Only a read shows that
		// (spec/LEASES.md 16a).
		if found.Version != result.Version {
			if found, err = c.Get(ctx, key); err != nil {
				return Reservation{}, err
			}
		}
		if !found.Exists || found.Value != value {
			return c.Reserve(ctx, key, value)
		}
		if found.Lease != "" {
			return Reservation{}, &Error{Code: "preconditionFailed", Message: fmt.Sprintf(
				"%q has this value, but expires with the lease %s: to keep it, call CompareAndSwap with HasVersion(%d)",
				key, found.Lease, found.Version)}
		}
		result.Version = found.Version
	}
	mine := Reservation{Owner: value, IsMine: true, Version: result.Version}
	if o.has("WithLease") {
		mine.Token = o.tokenBase + result.Version
	}
	return mine, nil
}
