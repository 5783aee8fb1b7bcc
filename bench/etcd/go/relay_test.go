package main

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// dialThroughRelay connects to the second of two members, which echoes.
func dialThroughRelay(t *testing.T, oneWayMs [][]float64) (*relay, *net.TCPConn) {
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { echo.Close() })
	go func() {
		if connection, err := echo.Accept(); err == nil {
			io.Copy(connection, connection)
			connection.Close()
		}
	}()
	r := new(relay)
	members := []member{{Header: "from: 1"}, {Target: echo.Addr().String(), Header: "from: 2"}}
	state, err := r.handle(relayRequest{Members: members, OneWayMs: oneWayMs})
	check(t, err)
	connection, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", state.Ports[1]))
	check(t, err)
	t.Cleanup(func() { connection.Close() })
	return r, connection.(*net.TCPConn)
}

func roundTrip(t *testing.T, connection net.Conn, text string) time.Duration {
	began := time.Now()
	_, err := connection.Write([]byte(text))
	check(t, err)
	_, err = io.ReadFull(connection, make([]byte, len(text)))
	check(t, err)
	return time.Since(began)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestDelaysBothDirectionsOnceTheSenderIsKnown(t *testing.T) {
	// An hour, so the test would hang if these bytes were delayed.
	r, connection := dialThroughRelay(t, [][]float64{{0, 3.6e6}, {3.6e6, 0}})
	roundTrip(t, connection, "GET / HTTP/1.1\r\nFrom: 12\r\n\r\nGET / HTTP/1.1\r\nFr")
	_, err := r.handle(relayRequest{OneWayMs: [][]float64{{0, 20}, {30, 0}}})
	check(t, err)
	for _, text := range []string{"om: 1\r\n\r\n", "a frame"} {
		if took := roundTrip(t, connection, text); took < 50*time.Millisecond {
			t.Errorf("%q came back after %v", text, took)
		}
	}
}

func TestForwardsAndCountsAllBytesBeforeItCloses(t *testing.T) {
	r, connection := dialThroughRelay(t, [][]float64{{0, 5}, {5, 0}})
	sent := make([]byte, 4<<20)
	rand.Read(sent)
	copy(sent, "\r\nfrom: 1\r\n")
	go func() {
		connection.Write(sent)
		connection.CloseWrite()
	}()
	received, err := io.ReadAll(connection)
	check(t, err)
	if !bytes.Equal(received, sent) || r.bytes.Load() != int64(2*len(sent)) {
		t.Errorf("sent %d bytes, received %d, counted %d", len(sent), len(received), r.bytes.Load())
	}
}

func TestAPartitionHoldsBytesBackWithoutAResetUntilItHeals(t *testing.T) {
	// The sender or the receiver is cut off, before or after the connection has named its sender.
	for _, member := range []int{0, 1} {
		for _, isNew := range []bool{false, true} {
			r, connection := dialThroughRelay(t, nil)
			const text = "\r\nfrom: 1\r\n"
			if !isNew {
				roundTrip(t, connection, text)
			}
			_, err := r.handle(relayRequest{Partition: &member})
			check(t, err)
			_, err = connection.Write([]byte(text))
			check(t, err)
			connection.CloseWrite()
			connection.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
			if length, err := connection.Read(make([]byte, 1)); !os.IsTimeout(err) {
				t.Errorf("member %d, new %v: read %d bytes, %v", member, isNew, length, err)
			}
			connection.SetReadDeadline(time.Time{})
			_, err = r.handle(relayRequest{Heal: true})
			check(t, err)
			if received, err := io.ReadAll(connection); err != nil || string(received) != text {
				t.Errorf("member %d, new %v: received %q, %v", member, isNew, received, err)
			}
		}
	}
}

func TestACutLinkSeparatesOnlyItsTwoEnds(t *testing.T) {
	member, peer, r := 0, 2, new(relay)
	_, err := r.handle(relayRequest{Partition: &member, Peer: &peer})
	check(t, err)
	for link, want := range map[[2]int]bool{{0, 2}: true, {2, 0}: true, {0, 1}: false, {1, 0}: false, {1, 2}: false, {2, 1}: false} {
		if got := r.partition.Load().separates(link[0], link[1]); got != want {
			t.Errorf("%v: got %v", link, got)
		}
	}
}
