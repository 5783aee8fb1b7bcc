// This test runs beside the program and the test of docs/go.md.
package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"

	"epoxy.example/epoxy"
)

func TestCopy(t *testing.T) {
	ctx, server := t.Context(), startServer(t)
	writer := must(epoxy.New(epoxy.Config{Endpoints: []string{server}}))
	defer writer.Close()
	upstream := httputil.NewSingleHostReverseProxy(must(url.Parse(server)))
	var requests atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch n := requests.Add(1); {
		case n == 1, n == 3: // the first watch, and then the first list
			w.WriteHeader(403)
			return
		case r.URL.Path == "/v1/kv": // The watch is open, so these writes follow the list as events.
			must(writer.Put(ctx, "copy/a", "1"))
			must(writer.Delete(ctx, "copy/a"))
			must(writer.Put(ctx, "copy/a", "2"))
		}
		upstream.ServeHTTP(w, r)
	}))
	defer proxy.Close()

	reader := must(epoxy.New(epoxy.Config{Endpoints: []string{proxy.URL}}))
	var seen []string
	keepCopy(ctx, reader, "copy/", func(keys map[string]epoxy.Entry) {
		if seen = append(seen, keys["copy/a"].Value); len(seen) == 1 {
			must(writer.Put(ctx, "copy/a", "3"))
		} else {
			reader.Close()
		}
	})
	if !slices.Equal(seen, []string{"2", "3"}) {
		t.Fatalf("the copy had the values %q", seen)
	}
}
