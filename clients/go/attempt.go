package epoxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// A response has at most 4 MiB of keys and values, and JSON may need six bytes for one.
const responseBytesMax = 32 << 20

// attempt sends a request to one endpoint, and reads the whole response within the timeout.
func (c *Client) attempt(
	ctx context.Context, e *endpoint, r *request, body []byte, timeout time.Duration,
) (*response, *Error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	serverMs := min(max(time.Until(deadline).Milliseconds()*9/10, 1), 60_000)
	header := http.Header{"Accept": {"application/json"}, "Epoxy-Timeout-Ms": {fmt.Sprint(serverMs)}}
	if r.idempotencyKey != "" {
		header.Set("Idempotency-Key", r.idempotencyKey)
	}
	if traceparent := c.traceparent(ctx); traceparent != "" {
		header.Set("Traceparent", traceparent)
	}
	r.lastSent = time.Now()
	if r.firstSent.IsZero() {
		r.firstSent = r.lastSent
	}
	res, failure := c.open(ctx, e, r.path, header, body)
	if res == nil {
		return nil, failure
	}
	// A learner's refusal of a call that needs a voter says nothing about its health (step 6).
	needsVoter := res.Header.Get("Epoxy-Role") == "learner" &&
		(r.isWrite || r.mayBeStale && !c.config.ReadFromLearners)
	if failure != nil {
		if failure.Code == "notReady" && (needsVoter || failure.Reason == "needsVoter") {
			failure.Reason, failure.demote = "needsVoter", false
		}
		return nil, failure
	}
	defer res.Body.Close()
	data, err := io.ReadAll(io.LimitReader(res.Body, responseBytesMax))
	result := new(response)
	switch {
	case err != nil:
		return nil, networkError(ctx, e, err, true)
	case json.Unmarshal(data, result) != nil || !r.isValid(result):
		return nil, foreignAnswer(e, res.StatusCode)
	case needsVoter && !r.isWrite:
		return nil, &Error{Code: "notReady", Reason: "needsVoter", Status: 503, Endpoint: e.url,
			retry: true, Message: "at a learner, this read may miss the client's own writes: " +
				"add a voter to the endpoints, or set Config.ReadFromLearners"}
	}
	return result, nil
}

// open returns a response with status 200, whose body the caller must close, or else an error and
// the closed response that it came from, if any. After a 401 it tries a rotated token (step 7).
func (c *Client) open(
	ctx context.Context, e *endpoint, path string, header http.Header, body []byte,
) (*http.Response, *Error) {
	token, failure := c.authorization(ctx)
	if failure != nil {
		return nil, failure
	}
	res, failure := c.send(ctx, e, path, header, body, token)
	if failure != nil && failure.Status == 401 {
		if rotated, bad := c.authorization(ctx); bad == nil && rotated != token {
			return c.send(ctx, e, path, header, body, rotated)
		}
	}
	return res, failure
}

func (c *Client) send(
	ctx context.Context, e *endpoint, path string, header http.Header, body []byte, token string,
) (*http.Response, *Error) {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	req, err := http.NewRequestWithContext(ctx, "GET", e.url+path, nil)
	if err != nil {
		return nil, invalid("cannot make a request for %s: %v", e.url, err)
	}
	req.Header = header.Clone()
	if body != nil {
		// GetBody stays nil. With it, net/http would resend a POST that has an Idempotency-Key, and
		// report only the second failure (step 3).
		req.Method, req.ContentLength = "POST", int64(len(body))
		req.Body = io.NopCloser(bytes.NewReader(body))
		req.Header.Set("Content-Type", "application/json")
	}
	if token != "" {
		req.Header.Set("Authorization", token)
	}
	if cluster := c.clusterID(); cluster != "" {
		req.Header.Set("Epoxy-Cluster", cluster)
	}
	res, err := e.transport.RoundTrip(req) // unlike an http.Client, it follows no redirect
	if err != nil {
		return nil, networkError(ctx, e, err, connected.Load())
	}
	isOwnCluster := c.observe(e, res.Header, res.StatusCode < 500)
	if res.StatusCode == 200 && isOwnCluster {
		return res, nil
	}
	defer res.Body.Close()
	if res.StatusCode == 200 {
		// The request was sent before a concurrent one had returned the cluster's id.
		return res, &Error{Code: "otherCluster", Status: 200, Endpoint: e.url, unknown: true,
			demote: true, Message: "the endpoints belong to different clusters: remove the wrong ones"}
	}
	data, err := io.ReadAll(io.LimitReader(res.Body, responseBytesMax))
	if err != nil {
		return nil, networkError(ctx, e, err, true)
	}
	return res, classify(e, res, data)
}

// authorization returns the value of that header, which is empty without a token.
func (c *Client) authorization(ctx context.Context) (string, *Error) {
	if c.config.TokenFunc == nil {
		return bearer(c.config.Token)
	}
	token, err := c.config.TokenFunc(ctx)
	if err != nil {
		return "", &Error{Code: "tokenUnavailable", retry: true, causes: []error{err},
			Message: "Config.TokenFunc failed: " + err.Error()}
	}
	return bearer(token)
}

func bearer(token string) (string, *Error) {
	switch token = strings.TrimSpace(token); { // a token from a file ends with a newline
	case token == "":
		return "", nil
	case !isPrintable(token):
		return "", invalid("the token has characters other than printable ASCII: check its source")
	}
	return "Bearer " + token, nil
}

func networkError(ctx context.Context, e *endpoint, err error, connected bool) *Error {
	failure := &Error{Code: "unreachable", Message: "cannot connect: " + err.Error(), Endpoint: e.url,
		unknown: connected, retry: true, demote: true, causes: []error{err}}
	if connected {
		failure.Code, failure.Message = "connectionLost", "lost the connection: "+err.Error()
	}
	if connected && ctx.Err() == context.DeadlineExceeded {
		failure.Code, failure.Message = "timeout", "the response did not arrive in time"
		// A NAT or a load balancer that has dropped this connection may have dropped all of them.
		e.transport.CloseIdleConnections()
	}
	return failure
}

func foreignAnswer(e *endpoint, status int) *Error {
	return &Error{Code: "foreignAnswer", Status: status, Endpoint: e.url,
		unknown: true, retry: true, demote: true,
		Message: "the response is not Epoxy's: check whether a proxy or another server is there"}
}

// With these codes, a server says that it has proposed nothing and that another one may.
var unavailable = []string{
	"noQuorum", "notReady", "reconfiguring", "coordinatorUnreachable", "storageFull",
}

const olderServer = "olderServer" // the reason of a server that does not have the queue of locks

// classify implements the table of step 3 for a status other than 200.
func classify(e *endpoint, res *http.Response, data []byte) *Error {
	status := res.StatusCode
	if status < 300 {
		return foreignAnswer(e, status)
	}
	var body struct {
		Error struct {
			Code, Message, Reason, Path, UnknownField string
			ShouldRetry                               *bool
		}
	}
	json.Unmarshal(data, &body) // a proxy's page has no code
	given := body.Error
	seconds, _ := strconv.ParseUint(res.Header.Get("Retry-After"), 10, 16)
	failure := &Error{
		Code: cmp.Or(given.Code, fmt.Sprint("http", status)), Reason: given.Reason,
		Message: cmp.Or(given.Message, "the response has the status "+res.Status),
		Status:  status, Endpoint: e.url, retryAfter: time.Duration(seconds) * time.Second,
	}
	switch {
	case given.Path == "/v1/locks", given.UnknownField != "" && strings.HasSuffix(res.Request.URL.Path, "/acquire"):
		failure.Reason, failure.retry = olderServer, true
		failure.Message = "locks need servers newer than 0.7.0: upgrade the servers before the clients"
	case (status == 503 || status == 507) && slices.Contains(unavailable, given.Code), status == 421,
		status == 404 && given.Code != "notFound" && given.Code != "leaseNotFound":
		failure.retry, failure.demote = true, true
	case status == 429, status == 408 && given.Code == "requestTimeout":
		failure.retry = given.Reason != "longLeaseLimit"
	case status == 408, status == 499, status >= 500:
		failure.unknown = true
		failure.retry = given.ShouldRetry == nil || *given.ShouldRetry
		failure.demote = failure.retry
	}
	return failure
}
