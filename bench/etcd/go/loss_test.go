package main

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
)

func TestAPauseIsTheLongestGapThatEndsAfterTheLoss(t *testing.T) {
	var writes []write
	for _, each := range [][3]int{{-900, -890, 0}, {-90, -80, 0}, {-30, -20, 0}, {150, 280, 0}, {10, 410, 1}} {
		writes = append(writes, write{milliseconds(each[0]), milliseconds(each[1]), each[2]})
	}
	got := outageOf(writes, lossLoad{BucketMs: 100, BeforeMs: 100, AfterMs: 300})
	if want := (outage{PauseMs: 300, SlowestMs: 400, MedianMs: 130, Retries: 1, TimelineMs: []int64{10, 400, 130, 0}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAnOpenLoopRetriesAndOutlastsAPause(t *testing.T) {
	// More failures than the run has writes before AfterMs.
	const failures = 30
	var contended atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		if strings.HasSuffix(request.URL.Path, contendedKey) {
			if count := contended.Add(1); count > 1 && count <= 1+failures {
				http.Error(response, "no quorum", http.StatusServiceUnavailable)
			}
		}
	}))
	defer server.Close()
	lost := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer lost.Close()
	l := lossLoad{Store: "epoxy", Endpoints: []string{lost.URL, server.URL}, IntervalMs: 5, ContendedIntervalMs: 5, TimeoutMs: 60_000, BucketMs: 10, AfterMs: 10}
	survivors, err := new(generator).runLoss(l)
	check(t, err)
	if len(survivors) != 1 || survivors[0].Member != 1 || survivors[0].Fresh.Retries != 0 || survivors[0].Contended.Retries != failures {
		t.Errorf("got %+v", survivors)
	}
}
