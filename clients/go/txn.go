package epoxy

import (
	"context"
	"strconv"
)

// Check is a condition of a transaction.
type Check struct {
	Key    string
	Expect Expect
}

// Op is a command of a transaction.
type Op struct {
	command object
	written Entry // what the command itself says about the key's new state
	err     error
}

// OpPut writes a key. It takes [WithLease].
func OpPut(key, value string, opts ...Option) Op {
	o, err := parseOptions("OpPut", opts, "WithLease", "WithLeaseID")
	if err != nil {
		return Op{err: err}
	}
	return putOp(key, Expect{}, value, o.lease)
}

// OpDelete deletes a key.
func OpDelete(key string) Op { return newOp("delete", key) }

// OpGet reads a key.
func OpGet(key string) Op { return newOp("get", key) }

// OpAdd adds to a counter, as [Client.Add] does. It takes [WithMin] and [WithMax].
func OpAdd(key string, delta int64, opts ...Option) Op {
	o, err := parseOptions("OpAdd", opts, "WithMin", "WithMax")
	if err != nil {
		return Op{err: err}
	}
	return addOp(key, delta, o)
}

func newOp(kind, key string) Op {
	return Op{command: object{"kind": kind, "key": wireBytes(key)}, written: Entry{Key: key}}
}

func putOp(key string, expect Expect, value, lease string) Op {
	command := object{"kind": "set", "value": wireBytes(value)}
	if expect.fields != nil {
		command = object{"kind": "checkAndSet", "newValue": wireBytes(value)}
	}
	if lease != "" {
		command["lease"] = lease
	}
	written := Entry{Key: key, Value: value, Exists: true, Lease: lease}
	return Op{command: expect.on(key, command), written: written}
}

// addOp sends its numbers as text, because the server reads a JSON number as a float.
func addOp(key string, delta int64, o *options) Op {
	op := newOp("add", key)
	op.command["delta"] = strconv.FormatInt(delta, 10)
	if o.has("WithMin") {
		op.command["min"] = strconv.FormatInt(o.min, 10)
	}
	if o.has("WithMax") {
		op.command["max"] = strconv.FormatInt(o.max, 10)
	}
	return op
}

func (op Op) result(w wireResult) Result {
	if !w.OK {
		return Result{Entry: w.current(op.written.Key)}
	}
	entry := op.written
	if w.Value != nil {
		entry = w.entry()
	}
	entry.Key, entry.Version = op.written.Key, w.Version
	return Result{OK: true, Entry: entry}
}

// TxnResult is the result of a transaction.
type TxnResult struct {
	OK      bool
	Results []Entry // if OK, one for each command
	Failed  int     // otherwise the index of the failed check, or -1 for the limit of an OpAdd
	Current Entry   // and the state that failed it. For a limit, its Key is empty.
}

// Txn executes all commands atomically if all checks are met, and otherwise none of them.
// It takes [WithIdempotencyKey].
func (c *Client) Txn(ctx context.Context, checks []Check, ops []Op, opts ...Option) (TxnResult, error) {
	o, err := parseOptions("Txn", opts, "WithIdempotencyKey")
	if err != nil {
		return TxnResult{}, err
	}
	conditions, commands := make([]object, len(checks)), make([]object, len(ops))
	for i, check := range checks {
		if check.Expect.fields == nil {
			return TxnResult{}, invalid("check %d has no condition: use IsAbsent, HasValue or HasVersion", i)
		}
		conditions[i] = check.Expect.on(check.Key, object{})
	}
	for i, op := range ops {
		if op.err != nil {
			return TxnResult{}, op.err
		}
		if commands[i] = op.command; op.command == nil {
			return TxnResult{}, invalid("command %d is empty: use OpPut, OpDelete, OpAdd or OpGet", i)
		}
	}
	w, err := c.propose(ctx, object{"kind": "txn", "checks": conditions, "commands": commands}, o)
	switch {
	case err != nil:
		return TxnResult{}, err
	case w.Error == "checkFailed" && uint(w.Failed) < uint(len(checks)):
		return TxnResult{Failed: w.Failed, Current: w.current(checks[w.Failed].Key)}, nil
	case !w.OK:
		return TxnResult{Failed: -1, Current: w.current("")}, nil
	}
	result := TxnResult{OK: true}
	for i, op := range ops {
		result.Results = append(result.Results, op.result(w.Results[i]).Entry)
	}
	return result, nil
}
