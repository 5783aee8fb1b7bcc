package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

var value = strings.Repeat("v", 64)

// A client has one connection to one member, and one request in flight. Both stores get their usual
// Go library.
type client interface {
	write(ctx context.Context, key string) error
	// read takes a readMode of ../load.ts. isLocal is true if a bounded read was served locally.
	read(ctx context.Context, key, mode string) (isLocal bool, err error)
	// batch writes all keys atomically.
	batch(ctx context.Context, keys []string) error
	close()
}

func connect(store, endpoint string) (client, error) {
	switch store {
	case "etcd":
		etcd, err := connectEtcd(endpoint)
		return etcdClient{etcd}, err
	case "epoxy":
		return epoxyClient{endpoint, &http.Transport{DisableCompression: true}}, nil
	}
	return nil, fmt.Errorf("there is no store %q", store)
}

func connectEtcd(endpoint string) (*clientv3.Client, error) {
	// One attempt, so that the library's retries do not hide a failed request.
	return clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop(), MaxUnaryRetries: 1})
}

type etcdClient struct{ etcd *clientv3.Client }

func (c etcdClient) write(ctx context.Context, key string) error {
	_, err := c.etcd.Put(ctx, key, value)
	return err
}

func (c etcdClient) read(ctx context.Context, key, mode string) (bool, error) {
	var options []clientv3.OpOption
	if mode != "" {
		options = append(options, clientv3.WithSerializable())
	}
	response, err := c.etcd.Get(ctx, key, options...)
	if err == nil && len(response.Kvs) == 0 {
		return false, fmt.Errorf("the key %s is absent", key)
	}
	return false, err
}

func (c etcdClient) batch(ctx context.Context, keys []string) error {
	puts := make([]clientv3.Op, len(keys))
	for i, key := range keys {
		puts[i] = clientv3.OpPut(key, value)
	}
	_, err := c.etcd.Txn(ctx).Then(puts...).Commit()
	return err
}

func (c etcdClient) close() { c.etcd.Close() }

type epoxyClient struct {
	endpoint  string
	transport *http.Transport
}

func (c epoxyClient) write(ctx context.Context, key string) error {
	_, err := c.send(ctx, http.MethodPut, "/v1/kv/"+key, "application/octet-stream", value)
	return err
}

var readQueries = map[string]string{"local": "?read=local", "optimistic": "?read=optimistic", "bounded": "?maxAgeMs=1000"}

func (c epoxyClient) read(ctx context.Context, key, mode string) (bool, error) {
	header, err := c.send(ctx, http.MethodGet, "/v1/kv/"+key+readQueries[mode], "", "")
	return header.Get("Epoxy-Read") == "local", err
}

func (c epoxyClient) batch(ctx context.Context, keys []string) error {
	commands := make([]string, len(keys))
	for i, key := range keys {
		commands[i] = `{"kind":"set","key":"` + key + `","value":"` + value + `"}`
	}
	_, err := c.send(ctx, http.MethodPost, "/v1/proposals", "application/json", `{"commands":[`+strings.Join(commands, ",")+`]}`)
	return err
}

func (c epoxyClient) send(ctx context.Context, method, path, contentType, body string) (http.Header, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.endpoint+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if contentType != "" {
		request.Header.Set("Content-Type", contentType)
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%d %.200s", response.StatusCode, content)
	}
	return response.Header, err
}

func (c epoxyClient) close() { c.transport.CloseIdleConnections() }
