// Package delta encodes a value as its difference from an earlier one, its base. Deltas exist only
// in the log; Pebble holds whole values.
//
//	delta   checksum(16) length step...
//	step    n literal(n) count source
//
// The other numbers are uvarints. A step appends its literal, and then count bytes of the base from
// offset source-1, or count zeros if source is 0. checksum is the 128-bit XXH3 of the result, big
// endian. Backups retain this encoding indefinitely.
//
// # Replay
//
// The log is replayed over data that may be newer, by a different amount for each key. A delta
// therefore takes effect only if its result has the checksum, and is skipped otherwise.
//
// Let v[i] be a key's value, or its absence, after the i-th of n replayed operations. The invariant
// is that after operation i, the store has v[k] for some k >= i. A write, a deletion or a range
// deletion yields v[i], and so does a delta that takes effect, whatever it was applied to. A delta
// always takes effect on v[i-1], so if it is skipped, k was at least i already. The store thus ends
// with v[n]. The argument compares only contents, so values and ids may recur.
//
// The drainer provides the invariant for i = 0. It may leave an older value in Pebble only if one
// of the replayed operations needs no base, from which on the invariant holds.
//
// If a key's last delta was skipped, and the key does not have that delta's result, its base was
// corrupt. See package stale.
package delta

import (
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/zeebo/xxh3"
)

// Kind marks a delta among the operations of a log record. It must never reach Pebble.
const Kind = pebble.InternalKeyKindMerge

const (
	// MinValue is the length below which a value is not worth the read that a delta costs a
	// replica.
	MinValue = 1 << 10
	// MaxValue is the maximum length of a result.
	MaxValue = 64 << 20
	// MaxSmallValue is the maximum length of a result in data format 4.
	MaxSmallValue = 1 << 20

	checksumLen = 16
)

// Delta is an encoded delta. Its methods accept malformed input.
type Delta []byte

type step struct {
	literal       []byte
	count, source int
}

// number decodes a length or an offset. rest is nil if it is malformed.
func number(b []byte) (n int, rest []byte) {
	v, size := binary.Uvarint(b)
	if size <= 0 || v > maxBaseRatio*MaxValue {
		return 0, nil
	}
	return int(v), b[size:]
}

// nextStep decodes a step. rest is nil if it is malformed.
func nextStep(b []byte) (s step, rest []byte) {
	n, b := number(b)
	if n > len(b) {
		return s, nil
	}
	s.literal = b[:n]
	s.count, b = number(b[n:])
	s.source, b = number(b)
	return s, b
}

func (d Delta) split() (length int, steps []byte) { return number(d[min(checksumLen, len(d)):]) }

// Len returns the length of the result.
func (d Delta) Len() int {
	n, _ := d.split()
	return n
}

// Prefix returns the first bytes of the result, as far as the delta contains them.
func (d Delta) Prefix() []byte {
	_, steps := d.split()
	s, _ := nextStep(steps)
	return s.literal
}

// inspect returns the minimum length of the base, and whether the delta is well-formed.
func (d Delta) inspect() (baseLen int, ok bool) {
	left, steps := d.split()
	ok = left > 0 && left <= MaxValue
	for len(steps) > 0 && left >= 0 {
		var s step
		if s, steps = nextStep(steps); s.source > 0 {
			baseLen = max(baseLen, s.source-1+s.count)
		}
		left -= len(s.literal) + s.count
	}
	return baseLen, ok && steps != nil && left == 0
}

// Valid reports whether the delta is well-formed.
func (d Delta) Valid() bool {
	_, ok := d.inspect()
	return ok
}

// Yields reports whether value is the result.
func (d Delta) Yields(value []byte) bool {
	return len(d) > checksumLen && len(value) == d.Len() && xxh3.Hash128(value).Bytes() == [checksumLen]byte(d)
}

// Apply builds the result in buf, which must not overlap base. ok is false if base does not fit.
func (d Delta) Apply(buf, base []byte) (result []byte, ok bool) {
	if baseLen, ok := d.inspect(); !ok || baseLen > len(base) {
		return buf, false
	}
	n, steps := d.split()
	result = slices.Grow(buf[:0], n)
	for len(steps) > 0 {
		var s step
		s, steps = nextStep(steps)
		if result = append(result, s.literal...); s.source == 0 {
			result = append(result, make([]byte, s.count)...)
		} else {
			result = append(result, base[s.source-1:][:s.count]...)
		}
	}
	return result, d.Yields(result)
}
