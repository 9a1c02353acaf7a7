// Package evict decides which keys a bounded store evicts. A Sketch records accesses in memory, a
// Policy turns them into a score, and a Cutoff estimates the score below which a key is among the
// least valuable. The package does no I/O.
package evict

import (
	"math"
	"math/rand/v2"
	"slices"
)

// Order specifies which keys are evicted first.
type Order uint8

// The orders.
const (
	None   Order = iota // no key is evicted
	LRU                 // least recently used
	LFU                 // least frequently used
	LRM                 // least recently modified
	Random              // any
	TTL                 // closest to expiry
)

// Policy is a maxmemory-policy with its parameters.
type Policy struct {
	Order Order
	// Volatile restricts eviction to keys with an expiry time.
	Volatile bool
	// LogFactor is lfu-log-factor.
	LogFactor int64
	// DecayMillis is the idle time that lowers a frequency by one, or 0 if it never decays.
	DecayMillis int64
}

// UsesSketch reports whether the policy depends on reads.
func (p *Policy) UsesSketch() bool { return p.Order == LRU || p.Order == LFU }

// Usage is the access history of a key.
type Usage struct {
	At    int64 // last access, in unix milliseconds
	Count uint8 // logarithmic frequency at that time
}

// initialCount is the frequency of a new key. The value is the same as in Redis, and keeps a new
// key from being evicted before idle ones.
const initialCount = 5

// Frequency returns a key's logarithmic access frequency at now, as OBJECT FREQ reports it.
func (p *Policy) Frequency(u Usage, now int64) uint8 {
	if p.DecayMillis == 0 {
		return u.Count
	}
	return uint8(max(int64(u.Count)-max(now-u.At, 0)/p.DecayMillis, 0))
}

// maxCredit is about four years in milliseconds. It keeps scores from overflowing.
const maxCredit = 1 << 37

// value orders keys by their usage. Under LFU, each unit of frequency is converted to the idle time
// in which it would decay. The resulting order is that of the decayed frequencies, but it does not
// depend on the current time.
func (p *Policy) value(u Usage) int64 {
	switch {
	case p.Order != LFU:
		return u.At
	case p.DecayMillis == 0:
		return u.At + int64(u.Count)*maxCredit
	}
	return u.At + int64(u.Count)*min(p.DecayMillis, maxCredit)
}

// tieBits is the number of low bits of a score that order keys of equal value.
const tieBits = 12

// Score returns the value of keeping a key; the lowest is evicted first. A score changes only when
// its key is accessed, except under Random. modified is in unix seconds and expireAt in unix
// milliseconds.
func (p *Policy) Score(s *Sketch, hash uint64, modified uint32, expireAt int64) int64 {
	var v int64
	switch p.Order {
	case Random:
		return rand.Int64()
	case TTL:
		v = min(expireAt, math.MaxInt64>>tieBits)
	default:
		v = p.value(s.Usage(hash, modified))
	}
	return v<<tieBits | int64(hash>>16)&(1<<tieBits-1)
}

// AboveCutoff reports whether a key that was written at the given time, in unix milliseconds, is
// certain to score above the cutoff, even if it was never read. This avoids a lookup in the sketch.
func (p *Policy) AboveCutoff(written, cutoff int64) bool {
	return (p.UsesSketch() || p.Order == LRM) && p.value(Usage{At: written, Count: initialCount}) > cutoff>>tieBits
}

// CutoffSamples is the number of scores that a Cutoff retains.
const CutoffSamples = 1024

// Cutoff estimates a quantile of the scores of all keys from the latest random samples. Scores grow
// with time, so old samples make the estimate too low, which is the safe direction. The zero value
// has no samples.
type Cutoff struct {
	ring   []int64
	next   int // the oldest sample, once the ring is full
	sorted []int64
	added  int // number of samples that are not in sorted yet
}

// Len returns the number of samples.
func (c *Cutoff) Len() int { return len(c.ring) }

// Reset discards all samples.
func (c *Cutoff) Reset() { *c = Cutoff{ring: c.ring[:0], sorted: c.sorted[:0]} }

// Add adds the score of a randomly chosen key.
func (c *Cutoff) Add(score int64) {
	c.added++
	if len(c.ring) < CutoffSamples {
		c.ring = append(c.ring, score)
		return
	}
	c.ring[c.next] = score
	c.next = (c.next + 1) % CutoffSamples
}

// Lowest returns the score that about one key in n does not exceed. Without samples, every key
// exceeds it.
func (c *Cutoff) Lowest(n int) int64 {
	if len(c.ring) == 0 {
		return math.MinInt64
	}
	if c.added > len(c.sorted)/16 {
		c.sorted, c.added = append(c.sorted[:0], c.ring...), 0
		slices.Sort(c.sorted)
	}
	return c.sorted[(len(c.sorted)-1)/n]
}
