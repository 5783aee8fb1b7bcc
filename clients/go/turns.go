package epoxy

import "context"

// semaphore admits as many goroutines as its capacity, in their order of arrival.
type semaphore chan struct{}

// acquire returns false if the context ends first.
func (s semaphore) acquire(ctx context.Context) bool {
	select {
	case s <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s semaphore) release() { <-s }

// waitersKey keeps the plain waiters of a name apart from its ordered ones, whose limit differs.
type waitersKey struct {
	name  string
	limit int
}

type waiters struct {
	turns semaphore
	count int // with or without a turn
}

// takeTurn waits until fewer than limit calls of this client wait at the server for a lock. Each of
// those counts against the server's limit on watchers, which all clients share (step 14). The caller
// must run leave, also if the context has ended first.
func (c *Client) takeTurn(ctx context.Context, name string, limit int) (leave func()) {
	key := waitersKey{name, limit}
	c.mu.Lock()
	w := c.waiters[key]
	if w == nil {
		w = &waiters{turns: make(semaphore, limit)}
		c.waiters[key] = w
	}
	w.count++
	c.mu.Unlock()

	hasTurn := w.turns.acquire(ctx)
	return func() {
		if hasTurn {
			w.turns.release()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if w.count--; w.count == 0 {
			delete(c.waiters, key)
		}
	}
}
