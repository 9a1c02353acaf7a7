package evict

import (
	"math/bits"
	"math/rand/v2"
	"sync/atomic"
)

// Sketch remembers the last access time and the access frequency of as many keys as fit in a fixed
// amount of memory. It is a set-associative table: a key's hash selects one cache line, and a new
// key replaces the entry of that line that the policy values least.
//
// It is safe for concurrent use, and takes no locks. Concurrent accesses may be counted as one, and
// about one key in 8,000 shares the entry of another.
type Sketch struct {
	buckets []bucket
	epoch   int64 // unix milliseconds that entry times are relative to
}

type bucket [8]atomic.Uint64

const bucketBytes = 64

// entry is fingerprint(16) frequency(8) milliseconds(40). A fingerprint is never 0.
type entry uint64

const (
	timeBits = 40
	maxTime  = 1<<timeBits - 1
)

func (e entry) fingerprint() uint64 { return uint64(e) >> (timeBits + 8) }

func fingerprint(hash uint64) uint64 { return max(hash&0xffff, 1) }

// NewSketch returns an empty sketch of at most the given size. now is in unix milliseconds.
func NewSketch(bytes, now int64) *Sketch {
	// The epoch is in the past so that the clock may be set back.
	return &Sketch{buckets: make([]bucket, max(bytes/bucketBytes, 1)), epoch: now - maxTime/8}
}

// Bytes returns the size of the sketch, which may be nil.
func (s *Sketch) Bytes() int64 {
	if s == nil {
		return 0
	}
	return int64(len(s.buckets)) * bucketBytes
}

func (s *Sketch) bucket(hash uint64) *bucket {
	i, _ := bits.Mul64(hash, uint64(len(s.buckets)))
	return &s.buckets[i]
}

func (s *Sketch) decode(e entry) Usage {
	return Usage{At: s.epoch + int64(e&maxTime), Count: uint8(e >> timeBits)}
}

// find returns the cell and the entry of a key, or nil.
func (s *Sketch) find(hash uint64) (*atomic.Uint64, entry) {
	b, want := s.bucket(hash), fingerprint(hash)
	for i := range b {
		if e := entry(b[i].Load()); e.fingerprint() == want {
			return &b[i], e
		}
	}
	return nil, 0
}

// Usage returns what is known about a key that was last written at the given time, in unix seconds.
// The sketch may be nil.
func (s *Sketch) Usage(hash uint64, modified uint32) Usage {
	u := Usage{At: int64(modified) * 1000, Count: initialCount}
	if s == nil {
		return u
	}
	if cell, e := s.find(hash); cell != nil {
		known := s.decode(e)
		u.At, u.Count = max(u.At, known.At), known.Count
	}
	return u
}

// Touch records an access at now, in unix milliseconds.
func (s *Sketch) Touch(p *Policy, hash uint64, now int64) {
	count := uint8(initialCount)
	cell, old := s.find(hash)
	if cell != nil {
		count = p.Frequency(s.decode(old), now)
	} else {
		cell = s.lowestScoring(p, hash)
	}
	// As in Redis, the counter is logarithmic: each increment needs, on average, LogFactor more
	// accesses than the previous one.
	if p.Order == LFU && count < 255 && rand.Int64N(max(int64(count)-initialCount, 0)*p.LogFactor+1) == 0 {
		count++
	}
	e := fingerprint(hash)<<(timeBits+8) | uint64(count)<<timeBits | uint64(min(max(now-s.epoch, 0), maxTime))
	// Skip the write if nothing has changed, so that readers of a hot key rarely contend for the
	// cache line.
	if entry(e) != old {
		cell.Store(e)
	}
}

func (s *Sketch) lowestScoring(p *Policy, hash uint64) (cell *atomic.Uint64) {
	b, lowest := s.bucket(hash), int64(0)
	for i := range b {
		e := entry(b[i].Load())
		if e == 0 {
			return &b[i]
		}
		if v := p.value(s.decode(e)); cell == nil || v < lowest {
			cell, lowest = &b[i], v
		}
	}
	return cell
}

// Forget removes the entry of a key, so that a new key does not inherit the history of its name.
func (s *Sketch) Forget(hash uint64) {
	if cell, _ := s.find(hash); cell != nil {
		cell.Store(0)
	}
}
