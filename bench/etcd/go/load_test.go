package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestPercentilesAreByNearestRank(t *testing.T) {
	var all []time.Duration
	for ms := 200; ms > 0; ms-- {
		all = append(all, time.Duration(ms)*time.Millisecond)
	}
	if got, want := summarize(all), (latencies{Requests: 200, P50Ms: 100, P99Ms: 198}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestWritesNewKeysByCountAndCountsFailures(t *testing.T) {
	var mutex sync.Mutex
	requests, paths := 0, map[string]bool{}
	server := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		mutex.Lock()
		defer mutex.Unlock()
		if requests++; requests <= 3 {
			http.Error(response, "overloaded", http.StatusTooManyRequests)
		} else {
			paths[request.URL.Path] = true
		}
	}))
	defer server.Close()
	g := new(generator)
	writes := load{Store: "epoxy", Endpoints: []string{server.URL}, Clients: 4, Operation: "write", Count: 50}
	result, err := g.run(writes)
	check(t, err)
	if result.Requests != 50 || result.Failed < 3 || result.FirstError == "" {
		t.Errorf("got %+v", result)
	}
	_, err = g.run(writes)
	check(t, err)
	if len(paths) < 100 {
		t.Errorf("two runs of 50 writes wrote %d keys", len(paths))
	}
}

func TestBoundedReadsReportTheirLocalShareBesideWriters(t *testing.T) {
	for served, want := range map[string]float64{"local": 1, "linearizable": 0} {
		var mutex sync.Mutex
		written := map[string]bool{}
		server := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
			mutex.Lock()
			defer mutex.Unlock()
			if request.Method != http.MethodGet {
				written[request.URL.Path] = true
			} else if request.URL.RawQuery == "maxAgeMs=1000" {
				response.Header().Set("Epoxy-Read", served)
			}
		}))
		reads := load{Store: "epoxy", Endpoints: []string{server.URL}, Clients: 2, Operation: "read", ReadMode: "bounded", Count: 20}
		result, err := new(generator).run(reads)
		check(t, err)
		if result.LocalShare == nil || *result.LocalShare != want || len(written) != 1 {
			t.Errorf("%s: got %+v after %d writes", served, result, len(written))
		}
		reads.Count, reads.Seconds, reads.IntervalMs, reads.WritersEach = 0, 0.05, 10, 2
		_, err = new(generator).run(reads)
		check(t, err)
		server.Close()
		if len(written) < 3 {
			t.Errorf("two writers and the setup wrote %d keys", len(written))
		}
	}
}

func TestReadsChooseAmongKeysThatArePreloadedOnceAndFailWithoutAValue(t *testing.T) {
	var mutex sync.Mutex
	loaded, read, isMissing := "", map[string]bool{}, true
	server := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		mutex.Lock()
		defer mutex.Unlock()
		body, _ := io.ReadAll(request.Body)
		loaded += string(body)
		if key := path.Base(request.URL.Path); request.URL.RawQuery == "read=optimistic" {
			if read[key] = true; isMissing || !strings.Contains(loaded, key) {
				isMissing = false
				http.NotFound(response, request)
			}
		}
	}))
	defer server.Close()
	g := new(generator)
	for _, failed := range []int{1, 0} {
		result, err := g.run(load{Store: "epoxy", Endpoints: []string{server.URL}, Clients: 2, Operation: "read", ReadMode: "optimistic", ReadKeys: 250, Count: 300})
		check(t, err)
		if keys := strings.Count(loaded, `"key"`); result.Failed != failed || keys != 250 || len(read) < 100 {
			t.Errorf("got %+v after writing %d keys and reading %d", result, keys, len(read))
		}
	}
}
