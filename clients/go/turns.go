package epoxy

import (
	"context"
	"slices"
)

// waitersKey keeps the plain waiters of a name apart from its ordered ones, whose limit differs.
type waitersKey struct {
	name  string
	limit int
}

// takeTurn waits until fewer than limit earlier calls of this client wait for a lock. A call that
// waits at the server counts against the limit on watchers, which all clients share (step 14). The
// caller must run leave, also if the context has ended first.
func (c *Client) takeTurn(ctx context.Context, name string, limit int) (leave func()) {
	key, turn := waitersKey{name, limit}, make(chan struct{})
	c.mu.Lock()
	if c.waiters[key] = append(c.waiters[key], turn); len(c.waiters[key]) <= limit {
		close(turn)
	}
	c.mu.Unlock()
	select {
	case <-turn:
	case <-ctx.Done():
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		i := slices.Index(c.waiters[key], turn)
		rest := slices.Delete(c.waiters[key], i, i+1)
		if c.waiters[key] = rest; len(rest) == 0 {
			delete(c.waiters, key)
		} else if i < limit && len(rest) >= limit {
			close(rest[limit-1])
		}
	}
}
