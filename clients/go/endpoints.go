package epoxy

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

type endpoint struct {
	url              string
	transport        *http.Transport
	demoted, learner bool
	isSuspected      atomic.Bool
}

// newEndpoint returns nil for a bad address.
func newEndpoint(address string, config Config) *endpoint {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
		u.User != nil || strings.ContainsAny(address, "?#") {
		return nil
	}
	// Only HTTP/1.1 is used. There, a timeout closes the connection, so a dead one is not reused,
	// and each watch has a connection of its own (step 2).
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	tlsConfig := config.TLS.Clone()
	if tlsConfig != nil {
		tlsConfig.NextProtos = nil
	}
	return &endpoint{url: strings.TrimRight(u.String(), "/"), transport: &http.Transport{
		Protocols:           protocols,
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: config.Timeout}).DialContext,
		TLSClientConfig:     tlsConfig,
		TLSHandshakeTimeout: config.Timeout,
		DisableCompression:  true, // a compressing proxy would buffer a watch
		MaxIdleConnsPerHost: attemptsMax,
		// This is below the usual idle timeouts of the server (72 s) and of load balancers (60 s).
		// A write that meets their close has an unknown outcome.
		IdleConnTimeout: 30 * time.Second,
	}}
}

// next returns the best endpoint that was not tried, or nil (steps 5 and 6).
func (c *Client) next(tried []*endpoint, forVoter bool) *endpoint {
	c.mu.Lock()
	defer c.mu.Unlock()
	rank := func(e *endpoint) (n int) {
		if e.demoted {
			n++
		}
		if e.learner && forVoter {
			n += 2
		}
		return n
	}
	var best *endpoint
	for _, e := range c.endpoints {
		if !slices.Contains(tried, e) && (best == nil || rank(e) < rank(best)) {
			best = e
		}
	}
	return best
}

// demote puts an endpoint last until it is ready again (step 5).
func (c *Client) demote(e *endpoint) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.demoted || len(c.endpoints) == 1 || c.ctx.Err() != nil {
		return
	}
	e.demoted = true
	c.spawn(func() {
		for sleep(c.ctx, time.Second) && !c.isReady(c.ctx, e) {
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		e.demoted = false
	})
}

// demoteUnlessReady follows an attempt that had too little time to show whether the endpoint is
// healthy. Otherwise one caller's short deadline would move all calls to another region (step 5).
func (c *Client) demoteUnlessReady(e *endpoint) {
	if len(c.endpoints) == 1 || e.isSuspected.Swap(true) {
		return
	}
	c.spawn(func() {
		defer e.isSuspected.Store(false)
		if !c.isReady(c.ctx, e) {
			c.demote(e)
		}
	})
}

func (c *Client) isReady(ctx context.Context, e *endpoint) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	probe, err := http.NewRequestWithContext(ctx, "GET", e.url+"/readyz", nil)
	if err != nil {
		return false
	}
	res, err := e.transport.RoundTrip(probe)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	io.CopyN(io.Discard, res.Body, 1<<16) // lets the next call reuse the connection
	return c.observe(e, res.Header, false) &&
		(res.StatusCode == 200 || res.Header.Get("Epoxy-Serves") == "reads")
}

// observe learns an endpoint's role, the time and, with pin, the cluster's id from a response
// (steps 4, 6 and 7). It returns false if the response is from another cluster.
func (c *Client) observe(e *endpoint, header http.Header, pin bool) bool {
	cluster := header.Get("Epoxy-Cluster")
	if cluster == "" {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if cluster != cmp.Or(c.cluster, cluster) {
		return false
	}
	if pin {
		c.cluster = cluster
	}
	e.learner = header.Get("Epoxy-Role") == "learner"
	if since1970, err := time.ParseDuration(header.Get("Epoxy-Time") + "s"); err == nil {
		c.serverTime, c.serverTimeAt = time.Unix(0, 0).Add(since1970), time.Now()
	}
	return true
}

func (c *Client) clusterID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cluster
}
