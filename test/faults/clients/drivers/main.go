// The driver of the Go client. ../README.md has the protocol.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"os"
	"strconv"
	"sync"
	"time"

	"epoxy.example/epoxy"
)

type request struct {
	ID, Handle, Limit       int
	Op, Read                string
	Key, Value, Expect      []byte
	Delta                   int64
	Ordered                 bool
	TTLMs, WaitMs, MaxAgeMs *time.Duration
}

type reply = map[string]any

var (
	client          *epoxy.Client
	locks, releases sync.Map
	output          sync.Mutex
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func send(id int, r reply) {
	r["id"] = id
	output.Lock()
	defer output.Unlock()
	check(json.NewEncoder(os.Stdout).Encode(r))
}

func fields(entry epoxy.Entry, r reply) reply {
	r["key"], r["value"], r["version"] = []byte(entry.Key), nil, entry.Version
	if entry.Exists {
		r["value"] = []byte(entry.Value)
	}
	return r
}

func (r request) options() (opts []epoxy.Option) {
	if r.Read != "" {
		opts = append(opts, epoxy.WithRead(epoxy.ReadMode(r.Read)))
	}
	if r.MaxAgeMs != nil {
		opts = append(opts, epoxy.WithMaxAge(*r.MaxAgeMs*time.Millisecond))
	}
	if r.TTLMs != nil {
		opts = append(opts, epoxy.WithTTL(*r.TTLMs*time.Millisecond))
	}
	if r.WaitMs != nil && *r.WaitMs == 0 {
		opts = append(opts, epoxy.WithoutWaiting())
	}
	if r.Limit != 0 {
		opts = append(opts, epoxy.WithLimit(r.Limit))
	}
	if r.Ordered {
		opts = append(opts, epoxy.Ordered())
	}
	return opts
}

func (r request) hold(lock *epoxy.Lock, err error) (reply, error) {
	if err != nil {
		return nil, err
	}
	locks.Store(r.ID, lock)
	releases.Store(r.ID, lock.Unlock)
	context.AfterFunc(lock.Context(), func() { send(r.ID, reply{"event": "lost"}) })
	return reply{"token": lock.Token}, nil
}

func (r request) watch(ctx context.Context) {
	for event, err := range client.Watch(ctx, string(r.Key), epoxy.WithPrefix(), epoxy.WithGapFirst()) {
		if ctx.Err() != nil {
			return
		}
		check(err)
		send(r.ID, fields(event.Entry, reply{"event": event.Type}))
	}
}

// follow sends the whole cache after each change.
func (r request) follow(cache *epoxy.Cache) {
	for state := range cache.Follow(context.Background()) {
		entries := []reply{}
		for _, entry := range state {
			entries = append(entries, fields(entry, reply{}))
		}
		send(r.ID, reply{"event": "state", "entries": entries})
	}
}

func increment(current epoxy.Entry) (string, error) {
	if !current.Exists {
		return "1", nil
	}
	count, err := strconv.Atoi(current.Value)
	return strconv.Itoa(count + 1), err
}

func (r request) run(ctx context.Context) (reply, error) {
	key, value, opts := string(r.Key), string(r.Value), r.options()
	if r.WaitMs != nil && *r.WaitMs > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, *r.WaitMs*time.Millisecond)
		defer cancel()
	}
	switch r.Op {
	case "get":
		entry, err := client.Get(ctx, key, opts...)
		return fields(entry, reply{}), err
	case "put":
		version, err := client.Put(ctx, key, value, opts...)
		return reply{"version": version}, err
	case "delete":
		version, err := client.Delete(ctx, key)
		return reply{"version": version}, err
	case "cas":
		result, err := client.CompareAndSwap(ctx, key, epoxy.HasValue(string(r.Expect)), value)
		return fields(result.Entry, reply{"ok": result.OK}), err
	case "add":
		result, err := client.Add(ctx, key, r.Delta)
		return reply{"ok": result.OK}, err
	case "txn":
		checks := []epoxy.Check{{Key: key, Expect: epoxy.IsAbsent()}}
		result, err := client.Txn(ctx, checks, []epoxy.Op{epoxy.OpPut(key, value)})
		return reply{"ok": result.OK}, err
	case "putGuarded":
		lock, _ := locks.Load(r.Handle)
		checks := []epoxy.Check{lock.(*epoxy.Lock).Check()}
		result, err := client.Txn(ctx, checks, []epoxy.Op{epoxy.OpPut(key, value)})
		return reply{"ok": result.OK}, err
	case "putPair":
		ops := []epoxy.Op{epoxy.OpPut(key+"a", value), epoxy.OpPut(key+"b", value)}
		result, err := client.Txn(ctx, nil, ops)
		return reply{"ok": result.OK}, err
	case "update":
		entry, err := client.Update(ctx, key, increment)
		return fields(entry, reply{}), err
	case "register":
		registration, err := client.Register(ctx, key, value, opts...)
		if err == nil {
			releases.Store(r.ID, registration.Close)
		}
		return reply{}, err
	case "cache":
		cache, err := client.Cache(ctx, key)
		if err == nil {
			go r.follow(cache)
		}
		return reply{}, err
	case "list":
		entries := []reply{}
		for entry, err := range client.List(ctx, key, opts...) {
			if err != nil {
				return nil, err
			}
			entries = append(entries, fields(entry, reply{}))
		}
		return reply{"entries": entries}, nil
	case "reserve":
		reservation, err := client.Reserve(ctx, key, value)
		return reply{"ok": reservation.IsMine}, err
	case "leader":
		entry, err := client.Leader(ctx, key)
		return fields(entry, reply{}), err
	case "lock":
		return r.hold(client.Lock(ctx, key, opts...))
	case "elect":
		return r.hold(client.Elect(ctx, key, value, opts...))
	case "isValid":
		lock, _ := locks.Load(r.Handle)
		return reply{"ok": lock.(*epoxy.Lock).Err() == nil}, nil
	case "lease":
		lease, err := client.Grant(ctx, 15*time.Second)
		releases.Store(r.ID, lease.Revoke)
		return reply{}, err
	case "watch":
		ctx, cancel := context.WithCancel(ctx)
		releases.Store(r.ID, func(context.Context) error { cancel(); return nil })
		go r.watch(ctx)
		return reply{}, nil
	case "release":
		release, _ := releases.Load(r.Handle)
		err := release.(func(context.Context) error)(ctx)
		if errors.Is(err, epoxy.ErrLost) {
			return reply{"lost": true}, nil
		}
		return reply{}, err
	}
	panic("there is no op " + r.Op)
}

func (r request) serve() {
	result, err := r.run(context.Background())
	var failure *epoxy.Error
	if errors.As(err, &failure) {
		outcome := "unknown"
		if errors.Is(err, epoxy.ErrNothingHappened) {
			outcome = "nothing"
		}
		result = reply{"error": reply{"outcome": outcome, "code": failure.Code, "message": err.Error()}}
	} else {
		check(err)
	}
	send(r.ID, result)
}

func main() {
	var settings struct {
		epoxy.Config
		TokenFile, CAFile, CertFile, KeyFile string
		Traceparent                          string
		TimeoutMs                            time.Duration
	}
	check(json.Unmarshal([]byte(os.Args[1]), &settings))
	settings.Timeout = settings.TimeoutMs * time.Millisecond
	settings.TLS = &tls.Config{}
	if settings.CAFile != "" {
		settings.TLS.RootCAs = x509.NewCertPool()
		settings.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(settings.CAFile)))
	}
	if settings.CertFile != "" {
		certificate := must(tls.LoadX509KeyPair(settings.CertFile, settings.KeyFile))
		settings.TLS.Certificates = []tls.Certificate{certificate}
	}
	if settings.TokenFile != "" {
		settings.TokenFunc = func(context.Context) (string, error) {
			token, err := os.ReadFile(settings.TokenFile)
			return string(token), err
		}
	}
	client = must(epoxy.New(settings.Config))
	client.SetTraceparentFunc(func(context.Context) string { return settings.Traceparent })
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var r request
		check(json.Unmarshal(lines.Bytes(), &r))
		go r.serve()
	}
}
