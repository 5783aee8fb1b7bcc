package epoxy

import (
	"hash/crc32"
	"math/rand/v2"
	"sync"
	"time"
)

// pace makes a loop of updates pause. The winner learns of its write first, so a rival in a distant
// region can win only during such a pause (spec/CLIENT.md, "Contended updates").
type pace struct {
	mu                  sync.Mutex
	key                 string
	wroteAt, conflictAt time.Time
	latency             time.Duration // of the last write
	streak              int           // the back-to-back calls since a pause
}

// paces has the recently updated keys. A key displaces another one with the same hash.
type paces [256]pace

func (all *paces) of(key string) *pace {
	return &all[int(crc32.ChecksumIEEE([]byte(key))%uint32(len(all)))]
}

// pause returns the delay before a call's first read.
func (p *pace) pause(key string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.key != key || time.Since(p.wroteAt) >= p.latency {
		p.streak = 0
		return 0
	}
	// A client that always wins sees no conflict, so a long streak pauses too.
	if p.streak++; p.streak < 12 && time.Since(p.conflictAt) > 5*time.Second {
		return 0
	}
	p.streak = 0
	mean := min(4*p.latency, time.Second)
	return mean/2 + rand.N(mean)
}

func (p *pace) record(key string, latency time.Duration, isConflict bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.key != key {
		p.key, p.conflictAt = key, time.Time{}
	}
	p.wroteAt, p.latency = time.Now(), latency
	if isConflict {
		p.conflictAt = p.wroteAt
	}
}
