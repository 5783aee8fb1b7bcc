package epoxy

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// serverURL is a real server: EPOXY_TEST_URL, or else an in-memory one from this checkout.
var serverURL = os.Getenv("EPOXY_TEST_URL")

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "16") // the tests mostly wait for timers
	if serverURL == "" {
		// The shell stops the server when its input ends, and so also after a test has panicked.
		server := exec.Command("sh", "-c",
			"node ../../cli/epoxy.mjs dev --memory --port 0 --json & exec >&-; read _; kill $!; wait")
		server.Stderr = os.Stderr
		var ready struct{ Datacenters []struct{ API string } }
		input, output := must(server.StdinPipe()), must(server.StdoutPipe())
		must(0, server.Start())
		defer server.Wait()
		defer input.Close()
		must(0, json.NewDecoder(output).Decode(&ready))
		serverURL = ready.Datacenters[0].API
	}
	m.Run()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+.200v, want %+.200v", got, want)
	}
}

// fails checks the code of an error, and that it has exactly one outcome.
func fails(t *testing.T, err error, code string, targets ...error) {
	t.Helper()
	var e *Error
	if !errors.As(err, &e) || code != "" && e.Code != code {
		t.Fatalf("got %v, want the code %q", err, code)
	}
	equal(t, errors.Is(err, ErrNothingHappened), !errors.Is(err, ErrOutcomeUnknown))
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Fatalf("got %v, want %v", err, target)
		}
	}
}

func errOf[T any](_ T, err error) error { return err }

// until waits for a condition. If that is never met, the timeout of go test shows where.
func until(isMet func() bool) {
	for !isMet() {
		time.Sleep(10 * time.Millisecond)
	}
}

// spawn starts n goroutines, and returns a function that waits for them.
func spawn(n int, run func(i int)) (wait func()) {
	var all sync.WaitGroup
	all.Add(n)
	for i := range n {
		go func() {
			defer all.Done()
			run(i)
		}()
	}
	return all.Wait
}

func connect(t *testing.T, config Config, endpoints ...string) *Client {
	config.Endpoints = endpoints
	c := must(New(config))
	t.Cleanup(func() { c.Close() })
	return c
}

// setUp returns a direct client and a key of the test's own.
func setUp(t *testing.T) (context.Context, *Client, string) {
	t.Parallel()
	return t.Context(), connect(t, Config{Timeout: time.Minute}, serverURL), "go/" + rand.Text()
}

type exchange struct {
	path, query, body string
	header            http.Header
}

// A hook handles a request instead of the proxy, and may forward it.
type hook func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc)

// proxy is an endpoint in front of the real server that records requests and injects faults.
type proxy struct {
	*httptest.Server
	connections atomic.Int64

	mu     sync.Mutex
	hook   hook
	seen   []exchange
	leases []string // all that the server has granted
}

var quiet = log.New(io.Discard, "", 0)

func newProxy(t *testing.T) *proxy {
	p := &proxy{}
	upstream := httputil.NewSingleHostReverseProxy(must(url.Parse(serverURL)))
	upstream.ErrorLog = quiet
	upstream.Transport = &http.Transport{DisableKeepAlives: true}
	upstream.ModifyResponse = func(res *http.Response) error {
		if path := res.Request.URL.Path; (path == "/v1/leases" || path == "/v1/locks") && res.StatusCode == 200 {
			data, err := io.ReadAll(res.Body)
			res.Body = io.NopCloser(bytes.NewReader(data))
			var granted response
			if err == nil && json.Unmarshal(data, &granted) == nil {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.leases = append(p.leases, granted.ID)
			}
		}
		return nil
	}
	p.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		p.mu.Lock()
		p.seen = append(p.seen, exchange{r.URL.Path, r.URL.RawQuery, string(body), r.Header.Clone()})
		hook := p.hook
		p.mu.Unlock()
		if hook == nil {
			hook = pass
		}
		hook(w, r, upstream.ServeHTTP)
	}))
	p.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		p.connections.Add(map[http.ConnState]int64{http.StateNew: 1, http.StateClosed: -1}[state])
	}
	p.Config.ErrorLog = quiet
	p.Start()
	t.Cleanup(p.Close)
	return p
}

func (p *proxy) set(h hook) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hook = h
}

// script gives each of the next requests for a path its own hook, and passes all others.
func (p *proxy) script(path string, hooks ...hook) {
	var count atomic.Int64
	p.set(func(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
		h := pass
		if strings.HasSuffix(r.URL.Path, path) {
			if n := int(count.Add(1)); n <= len(hooks) {
				h = hooks[n-1]
			}
		}
		h(w, r, forward)
	})
}

func (p *proxy) requests(path string) []exchange {
	p.mu.Lock()
	defer p.mu.Unlock()
	isOther := func(e exchange) bool { return !strings.HasSuffix(e.path, path) }
	return slices.DeleteFunc(slices.Clone(p.seen), isOther)
}

// liveLeases counts the leases that were granted through the proxy and still exist.
func (p *proxy) liveLeases() (n int) {
	p.mu.Lock()
	ids := slices.Clone(p.leases)
	p.mu.Unlock()
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		res := must(http.Get(serverURL + "/v1/leases/" + id))
		res.Body.Close()
		if res.StatusCode != 404 {
			n++
		}
	}
	return n
}

func pass(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) { forward(w, r) }

func freeze(_ http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
	<-r.Context().Done()
	panic(http.ErrAbortHandler)
}

func loseResponse(_ http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
	forward(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

func truncate(w http.ResponseWriter, r *http.Request, forward http.HandlerFunc) {
	forward(httptest.NewRecorder(), r)
	io.WriteString(w, `{"results":[`)
	w.(http.Flusher).Flush()
	panic(http.ErrAbortHandler)
}

// respond sends an error with these JSON fields, or a proxy's page if there are none.
func respond(status int, fields string) hook {
	return func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
		w.Header().Set("Location", "/redirected")
		w.WriteHeader(status)
		if fields == "" {
			io.WriteString(w, "<html>")
		} else {
			io.WriteString(w, `{"error":{`+fields+`}}`)
		}
	}
}

// refuse ends a call, so that the call's outcome shows what the earlier attempts meant.
var refuse = respond(403, `"code":"forbidden"`)
