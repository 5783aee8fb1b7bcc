package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"
)

const (
	chunkBytesMax = 64 * 1024
	// chunksInFlightMax bounds what one direction of a connection buffers. Beyond it, TCP's flow
	// control slows the sender.
	chunksInFlightMax = 4096
	// headerBytesMax is how much of the previous chunks is searched too, since a header may be split.
	headerBytesMax = 256
)

type member struct {
	// Target is the address of its peer port.
	Target string
	// Header is a line that it sends in its HTTP requests to peers, in lower case. All members connect
	// from one address, so only this tells the relay where a connection comes from.
	Header string
}

// A relayRequest opens a port for each of Members, sets the delays, or begins or heals a partition.
// An empty one only returns the state.
type relayRequest struct {
	Members []member
	// OneWayMs is indexed by sender and receiver.
	OneWayMs [][]float64
	// Partition is the index of the member to cut off from the others.
	Partition *int
	// Peer limits the partition to the link with this member.
	Peer *int
	Heal bool
}

type partition struct {
	member int
	peer   *int
	healed chan struct{}
}

func (p *partition) separates(sender, receiver int) bool {
	isEnd := func(member int) bool { return member == sender || member == receiver }
	return isEnd(p.member) && (p.peer == nil || isEnd(*p.peer))
}

type relayState struct {
	Ports []int `json:"ports"`
	// Bytes counts both directions of all connections.
	Bytes int64 `json:"bytes"`
}

// A relay forwards the TCP connections between the members of one cluster, and delays their bytes.
// It neither loses nor throttles any.
type relay struct {
	members  []member
	ports    []int
	oneWayMs atomic.Pointer[[][]float64]
	bytes    atomic.Int64
	// partition is nil while all members are connected.
	partition atomic.Pointer[partition]
}

func (r *relay) handle(request relayRequest) (relayState, error) {
	if request.Members != nil {
		r.members = request.Members
	}
	for receiver := range request.Members {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return relayState{}, err
		}
		r.ports = append(r.ports, listener.Addr().(*net.TCPAddr).Port)
		go r.accept(listener, receiver)
	}
	if request.OneWayMs != nil {
		r.oneWayMs.Store(&request.OneWayMs)
	}
	if request.Heal {
		if ended := r.partition.Swap(nil); ended != nil {
			close(ended.healed)
		}
	}
	if request.Partition != nil {
		r.partition.Store(&partition{*request.Partition, request.Peer, make(chan struct{})})
	}
	return relayState{Ports: r.ports, Bytes: r.bytes.Load()}, nil
}

func (r *relay) accept(listener net.Listener, receiver int) {
	for {
		inbound, err := listener.Accept()
		exitOn(err)
		go r.connect(inbound.(*net.TCPConn), receiver)
	}
}

func (r *relay) connect(inbound *net.TCPConn, receiver int) {
	defer inbound.Close()
	outbound, err := net.Dial("tcp", r.members[receiver].Target)
	if err != nil {
		return
	}
	defer outbound.Close()
	// A connection is not delayed until it names its sender. etcd's health probes never do, but a
	// later request may reuse their connection.
	var sender atomic.Int64
	sender.Store(-1)
	var recent []byte
	// A partition holds bytes back until it heals, which is how TCP's retransmissions make packet loss
	// look to both ends.
	untilConnected := func() {
		if p := r.partition.Load(); p != nil && p.separates(int(sender.Load()), receiver) {
			<-p.healed
		}
	}
	responded := make(chan struct{})
	go func() {
		r.forward(outbound.(*net.TCPConn), inbound, untilConnected, func([]byte) time.Duration { return r.delay(receiver, int(sender.Load())) })
		close(responded)
	}()
	r.forward(inbound, outbound.(*net.TCPConn), untilConnected, func(data []byte) time.Duration {
		if sender.Load() < 0 {
			recent = append(recent[max(0, len(recent)-headerBytesMax):], bytes.ToLower(data)...)
			sender.Store(int64(r.senderIn(recent)))
		}
		return r.delay(int(sender.Load()), receiver)
	})
	<-responded
}

func (r *relay) senderIn(text []byte) int {
	for i, each := range r.members {
		if bytes.Contains(text, []byte("\r\n"+each.Header+"\r\n")) {
			return i
		}
	}
	return -1
}

func (r *relay) delay(from, to int) time.Duration {
	oneWayMs := r.oneWayMs.Load()
	if oneWayMs == nil || from < 0 || to < 0 {
		return 0
	}
	return durationOf((*oneWayMs)[from][to] / 1000)
}

// forward copies one direction in order. It reads on while earlier chunks wait, so that delays do
// not add up.
func (r *relay) forward(from, to *net.TCPConn, untilConnected func(), delayOf func(data []byte) time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, chunksInFlightMax)
	go func() {
		defer close(chunks)
		for buffer := make([]byte, chunkBytesMax); ; {
			length, err := from.Read(buffer)
			if err != nil {
				return
			}
			r.bytes.Add(int64(length))
			chunks <- chunk{bytes.Clone(buffer[:length]), time.Now().Add(delayOf(buffer[:length]))}
		}
	}()
	timer, err := newPreciseTimer()
	exitOn(err)
	defer timer.close()
	for each := range chunks {
		exitOn(timer.sleepUntil(each.due))
		untilConnected()
		if _, err := to.Write(each.data); err != nil {
			// This ends the reads, and so the loop.
			from.Close()
		}
	}
	untilConnected()
	to.CloseWrite()
}

// exitOn ends a relay that cannot keep its delays, since all figures would be wrong.
func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "relay:", err)
		os.Exit(1)
	}
}
