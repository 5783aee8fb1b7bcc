package epoxy

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"time"
)

// Entry is the state of a key.
type Entry struct {
	Key, Value string
	Exists     bool   // tells an empty value from an absent key
	Version    int64  // grows with each change, including a deletion
	Lease      string // the id of the key's lease, if it has one
}

// Get reads a key, by default linearizably. An absent key is no error.
// It takes [WithRead] or [WithMaxAge].
func (c *Client) Get(ctx context.Context, key string, opts ...Option) (Entry, error) {
	o, err := parseOptions("Get", opts, "WithRead", "WithMaxAge")
	if err != nil {
		return Entry{}, err
	}
	return c.read(ctx, key, o, false)
}

func (c *Client) read(ctx context.Context, key string, o *options, oneRound bool) (Entry, error) {
	body := object{"keys": []wireBytes{wireBytes(key)}}
	if o.has("WithMaxAge") {
		body["maxAgeMs"] = o.maxAge.Milliseconds()
	} else {
		body["read"] = cmp.Or(o.read, Linearizable)
	}
	res, err := c.call(ctx, &request{
		path: "/v1/reads", body: body, oneRound: oneRound, isUrgent: o.isUrgent,
		mayBeStale: o.read == Optimistic || o.has("WithMaxAge"),
		isValid:    func(res *response) bool { return len(res.Entries) == 1 },
	})
	if err != nil {
		return Entry{}, err
	}
	return res.Entries[0].entry(), nil
}

// List iterates over the keys with a prefix in byte order, and ends after an error. Each page is
// a read of its own, by default a linearizable one. It takes [WithPageSize], and [WithRead] or
// [WithMaxAge].
func (c *Client) List(ctx context.Context, prefix string, opts ...Option) iter.Seq2[Entry, error] {
	o, err := parseOptions("List", opts, "WithRead", "WithMaxAge", "WithPageSize")
	if err != nil {
		return func(yield func(Entry, error) bool) { yield(Entry{}, err) }
	}
	return c.list(ctx, prefix, o, time.Time{})
}

// list reads pages that have every write from before newerThan, unless that is zero.
func (c *Client) list(
	ctx context.Context, prefix string, o *options, newerThan time.Time,
) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		path := fmt.Sprintf("/v1/kv?prefix=%s&limit=%d", escape(prefix), o.pageSize)
		if o.has("WithMaxAge") {
			path += fmt.Sprint("&maxAgeMs=", o.maxAge.Milliseconds())
		} else if newerThan.IsZero() {
			path += "&read=" + string(cmp.Or(o.read, Linearizable))
		}
		for cursor := ""; ; {
			r := &request{path: path + cursor, mayBeStale: o.has("WithMaxAge"),
				isValid: func(res *response) bool { return res.Entries != nil }}
			if !newerThan.IsZero() {
				// Each retry allows a greater age, which a server that refuses linearizable reads can soon meet.
				r.refresh = func() {
					age := min(time.Since(newerThan), time.Hour) / 100 * 98
					r.path = fmt.Sprint(path, cursor, "&maxAgeMs=", age.Milliseconds())
				}
			}
			page, err := c.call(ctx, r)
			if err != nil {
				yield(Entry{}, err)
				return
			}
			for _, found := range page.Entries {
				if !yield(found.entry(), nil) {
					return
				}
			}
			if page.Cursor == "" {
				return
			}
			cursor = "&cursor=" + escape(page.Cursor)
		}
	}
}
