package epoxy

import (
	"context"
	"maps"
)

// Expect is a condition on the state of a key.
type Expect struct{ fields object }

// IsAbsent expects that the key does not exist.
func IsAbsent() Expect { return Expect{object{"expectOneOf": []any{nil}}} }

// HasValue expects that the key has this value.
func HasValue(value string) Expect { return Expect{object{"expectOneOf": []any{wireBytes(value)}}} }

// HasVersion expects that the key has this version. That of a deleted key is its deletion's.
func HasVersion(version int64) Expect { return Expect{object{"expectVersion": version}} }

// on returns the key with its condition, and with further fields.
func (e Expect) on(key string, fields object) object {
	fields["key"] = wireBytes(key)
	maps.Copy(fields, e.fields)
	return fields
}

// Result is the result of a conditional write. The entry is the key's new state if OK is true.
// Otherwise it is the state that did not meet the condition, without its lease.
type Result struct {
	OK bool
	Entry
}

var putOptions = []string{"WithTTL", "WithLease", "WithLeaseID", "WithIdempotencyKey"}

// Put writes a key, and returns its new version. The key loses any earlier lease or TTL.
// It takes either [WithTTL], or [WithLease] and [WithIdempotencyKey].
func (c *Client) Put(ctx context.Context, key, value string, opts ...Option) (int64, error) {
	o, err := parseOptions("Put", opts, putOptions...)
	if err != nil {
		return 0, err
	}
	result, err := c.put(ctx, key, Expect{}, value, o)
	return result.Version, err
}

// CompareAndSwap writes a key if it meets a condition. It takes the options of [Client.Put].
func (c *Client) CompareAndSwap(
	ctx context.Context, key string, expect Expect, value string, opts ...Option,
) (Result, error) {
	o, err := parseOptions("CompareAndSwap", opts, putOptions...)
	if err != nil {
		return Result{}, err
	}
	if expect.fields == nil {
		return Result{}, invalid("CompareAndSwap needs a condition: use IsAbsent, HasValue or HasVersion")
	}
	return c.put(ctx, key, expect, value, o)
}

// Delete deletes a key, and returns the version of the deletion. An absent key is no error.
// It takes [WithIdempotencyKey]. For a conditional delete, use [Client.Txn].
func (c *Client) Delete(ctx context.Context, key string, opts ...Option) (int64, error) {
	o, err := parseOptions("Delete", opts, "WithIdempotencyKey")
	if err != nil {
		return 0, err
	}
	result, err := c.execute(ctx, OpDelete(key), o)
	return result.Version, err
}

// Add adds to a counter, which is a 64-bit integer in decimal text, or 0 if the key is absent.
// It takes [WithMin], [WithMax] and [WithIdempotencyKey]. Without a limit, additions do not
// conflict with each other, and the result has neither the sum nor a version.
func (c *Client) Add(ctx context.Context, key string, delta int64, opts ...Option) (Result, error) {
	o, err := parseOptions("Add", opts, "WithMin", "WithMax", "WithIdempotencyKey")
	if err != nil {
		return Result{}, err
	}
	return c.execute(ctx, addOp(key, delta, o), o)
}

func (c *Client) put(
	ctx context.Context, key string, expect Expect, value string, o *options,
) (Result, error) {
	if o.has("WithTTL") {
		return c.putWithTTL(ctx, key, expect, value, o)
	}
	return c.execute(ctx, putOp(key, expect, value, o.lease), o)
}

func (c *Client) execute(ctx context.Context, op Op, o *options) (Result, error) {
	result, err := c.propose(ctx, op.command, o)
	if err != nil {
		return Result{}, err
	}
	return op.result(result), nil
}

// propose returns a result that is a success or a failed condition.
func (c *Client) propose(ctx context.Context, command object, o *options) (wireResult, error) {
	ops, _ := command["commands"].([]object)
	res, err := c.call(ctx, &request{
		path: "/v1/proposals", body: object{"commands": []object{command}},
		isWrite: true, needsKey: true, idempotencyKey: o.idempotencyKey, isUrgent: o.isUrgent,
		isValid: func(res *response) bool {
			return len(res.Results) == 1 &&
				(res.Results[0].Error != "" || res.Results[0].OK && len(res.Results[0].Results) == len(ops))
		},
	})
	if err != nil {
		return wireResult{}, err
	}
	return res.Results[0], res.Results[0].err()
}

func (w wireResult) err() error {
	message := "the command was not applied"
	switch w.Error {
	case "", "expectedValueDoesNotMatch", "checkFailed":
		return nil
	case "notACounter":
		message = "the key's value is not a 64-bit integer in decimal text: overwrite or delete it"
	case "leaseNotFound":
		message = "the lease has expired or was revoked: grant another one"
	}
	return &Error{Code: w.Error, Message: message}
}

// putWithTTL writes a key with the grant of a lease that is never renewed (step 11).
func (c *Client) putWithTTL(
	ctx context.Context, key string, expect Expect, value string, o *options,
) (Result, error) {
	ctx, end, err := c.beginWithTimeout(ctx)
	if err != nil {
		return Result{}, err
	}
	defer end()

	// Without its release, the previous lease would count against the limit until it expires.
	var previous string
	isRead := make(chan struct{})
	c.spawn(func() {
		defer close(isRead)
		found, _ := c.read(c.ctx, key, &options{read: Local}, true)
		if len(found.Lease) == 32 && found.Lease[8:14] == "ffffff" { // spec/LEASES.md step 2
			previous = found.Lease
		}
	})

	r := grantRequest(o.ttl, expect.on(key, object{"value": wireBytes(value)}))
	r.body["forKey"], r.stopAtLimit = true, true
	granted, err := c.do(ctx, r)
	if e := asError(err); e != nil && !e.unknown &&
		(e.Reason == "leaseLimit" || e.Reason == "longLeaseLimit") {
		select {
		case <-isRead:
			if previous != "" {
				r.body["replaces"] = previous
			}
			r.stopAtLimit = false
			granted, err = c.do(ctx, r)
		case <-ctx.Done():
			err = interrupted(ctx, e)
		}
	}
	if err != nil {
		return Result{}, err
	}
	c.cleanUp(func(ctx context.Context) {
		if !granted.FirstWrite.OK {
			c.do(ctx, leaseRequest(granted.ID, "revoke"))
		} else if <-isRead; previous != "" && previous != granted.ID {
			c.do(ctx, leaseRequest(previous, "release?keepShort=true"))
		}
	})
	return putOp(key, expect, value, granted.ID).result(*granted.FirstWrite), granted.FirstWrite.err()
}
