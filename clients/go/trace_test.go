package epoxy

import (
	"context"
	"testing"
	"time"
)

func TestTraceparent(t *testing.T) {
	const valid = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	type spanKey struct{}
	for name, test := range map[string]struct {
		given string
		want  []string
	}{
		"is sent with every attempt":  {valid, []string{valid}},
		"is left out if empty":        {"", nil},
		"is left out with a line end": {valid + "\n", nil},
		"cannot add a header":         {valid + "\r\nX-Other: 1", nil},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, _, key := setUp(t)
			p := newProxy(t)
			p.script("/v1/proposals", loseResponse)
			c := connect(t, Config{Timeout: time.Minute}, p.URL)
			c.SetTraceparentFunc(func(ctx context.Context) string {
				value, _ := ctx.Value(spanKey{}).(string)
				return value
			})
			must(c.Put(context.WithValue(ctx, spanKey{}, test.given), key, "v"))
			attempts := p.requests("/v1/proposals")
			equal(t, len(attempts), 2)
			for _, attempt := range attempts {
				equal(t, attempt.header.Values("Traceparent"), test.want)
			}
		})
	}
}
