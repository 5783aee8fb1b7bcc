package epoxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

// DeleteKey is returned by the function of [Client.Update] to delete the key. No call returns it.
var DeleteKey = errors.New("epoxy: delete the key")

// Update atomically replaces the value of a key with one that change computes from it, and returns
// the key's new state. It calls change again after each conflict, so change must have no side
// effects. An error of change is returned as it is, and nothing is written. The key keeps its lease
// or TTL, unless [WithLease] gives it another.
//
// If other clients win every attempt until the timeout, the code is preconditionFailed. After
// [ErrOutcomeUnknown], repeating the call can apply the change twice.
func (c *Client) Update(
	ctx context.Context, key string, change func(current Entry) (string, error), opts ...Option,
) (Entry, error) {
	o, err := parseOptions("Update", opts, "WithLease", "WithLeaseID")
	if err != nil {
		return Entry{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	margin := time.Until(deadline) / 10
	pace := c.paces.of(key)
	sleep(ctx, min(pace.pause(key), margin))

	found, err := c.Get(ctx, key)
	isGuess, keptLease := false, ""
	for attempts := 0; err == nil; {
		// The key may be absent because its lease has ended. Without that lease, it would become
		// permanent.
		expect := IsAbsent()
		if found.Exists {
			expect, keptLease = HasVersion(found.Version), found.Lease
		}
		value, refusal := change(found)
		op := putOp(key, Expect{}, value, cmp.Or(o.lease, keptLease))
		if errors.Is(refusal, DeleteKey) {
			op, refusal = OpDelete(key), nil
		}
		unchanged := op.written
		unchanged.Version = found.Version
		switch needsWrite := refusal == nil && unchanged != found; {
		case !needsWrite && isGuess: // no condition will check the guess, so a read must
			found, err = c.Get(ctx, key)
			isGuess = false
			continue
		case refusal != nil:
			return Entry{}, refusal
		case !needsWrite:
			return found, nil
		}

		sent := time.Now()
		var result TxnResult
		if result, err = c.Txn(ctx, []Check{{key, expect}}, []Op{op}); err != nil {
			break
		}
		latency := time.Since(sent)
		pace.record(key, latency, !result.OK)
		if result.OK {
			return result.Results[0], nil
		}
		// With less time left, the timeout could cut off the next write and leave its outcome unknown.
		if attempts++; time.Until(deadline) <= margin {
			return Entry{}, &Error{Code: "preconditionFailed", Message: fmt.Sprintf(
				"other clients changed %q during each of %d attempts: try again", key, attempts)}
		}
		// A call that backs off loses to every new call, so it only does after every fourth conflict.
		if attempts%4 == 0 {
			sleep(ctx, rand.N(1+min(latency<<min(attempts/2, 16), time.Second, time.Until(deadline).Abs()/10)))
		}
		found, isGuess, err = c.afterConflict(ctx, result.Current)
	}
	return Entry{}, err
}

// afterConflict finds the lease, which a failed condition does not return. It reads locally, because
// a linearizable read would give the rivals another round trip in which to change the key.
func (c *Client) afterConflict(ctx context.Context, conflict Entry) (_ Entry, isGuess bool, _ error) {
	if !conflict.Exists {
		return conflict, false, nil
	}
	local, err := c.Get(ctx, conflict.Key, WithRead(Local))
	switch {
	case err == nil && local.Version == conflict.Version:
		conflict.Lease = local.Lease
		return conflict, false, nil
	case err == nil && local.Version > conflict.Version && local.Exists:
		return local, true, nil
	}
	found, err := c.Get(ctx, conflict.Key)
	return found, false, err
}
