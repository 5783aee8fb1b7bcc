package epoxy

import (
	"context"
	"regexp"
)

var traceparentPattern = regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$`)

// SetTraceparentFunc makes each call send the W3C traceparent that f returns for the call's
// context. The server logs it with a slow request. An empty or malformed value is not sent, and nil
// turns tracing off. The client calls f concurrently.
func (c *Client) SetTraceparentFunc(f func(context.Context) string) {
	c.traceparentFunc.Store(&f)
}

// traceparent returns the value of that header, or "" for none (step 7a).
func (c *Client) traceparent(ctx context.Context) string {
	if f := c.traceparentFunc.Load(); f != nil && *f != nil {
		if value := (*f)(ctx); traceparentPattern.MatchString(value) {
			return value
		}
	}
	return ""
}
