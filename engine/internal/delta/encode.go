package delta

import (
	"bytes"
	"encoding/binary"

	"github.com/zeebo/xxh3"
)

const (
	// A delta has at most 1/minSaving of the length of its result.
	minSaving = 4
	// maxBaseRatio limits a base to this multiple of the result, so that a reader can tell from a
	// delta how much memory it needs.
	maxBaseRatio = 2
	// minRun is the shortest run that is worth a step.
	minRun = 16
	// maxSearches limits the scans of the base for data that has moved.
	maxSearches = 4
)

var zeros [4 << 10]byte

// Encode builds in buf the delta from base, which may be empty, to value. Its Prefix has at least
// prefix bytes. ok is false if it would save too little. Encode takes linear time.
func Encode(buf, base, value []byte, prefix int) (d Delta, ok bool) {
	if len(value) < MinValue || len(value) > MaxValue || len(base) > maxBaseRatio*len(value) {
		return buf, false
	}
	if len(base) == 0 && !hasRun(value[prefix:], zeros[:]) && !hasRun(value[len(value)/2:], zeros[:]) {
		return buf, false
	}
	d = binary.AppendUvarint(append(buf[:0], zeros[:checksumLen]...), uint64(len(value)))
	m, limit := matcher{base: base, value: value}, len(value)/minSaving
	done := 0
	for at := prefix; at+minRun <= len(value) && len(d)+at-done <= limit; {
		source, count := m.find(at)
		if count == 0 {
			at += minRun
			continue
		}
		for at > max(done, prefix) && source > 1 && base[source-2] == value[at-1] {
			at, source, count = at-1, source-1, count+1
		}
		d = step{value[done:at], count, source}.append(d)
		at += count
		done = at
	}
	if len(d)+len(value)-done > limit {
		return d, false
	}
	if done < len(value) {
		d = step{literal: value[done:]}.append(d)
	}
	sum := xxh3.Hash128(value).Bytes()
	copy(d, sum[:])
	return d, true
}

func (s step) append(b []byte) []byte {
	b = append(binary.AppendUvarint(b, uint64(len(s.literal))), s.literal...)
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.count)), uint64(s.source))
}

// matcher finds the runs of a value without indexing the base. After an overwrite, data has the
// same shift as before it, and after the last insertion or removal, the same distance from the end.
type matcher struct {
	base, value []byte
	shift       int // of the last run: its offset in base, minus its offset in value
	misses      int // since the last run
	searches    int
}

// find returns the run at an offset of the value, or a count of 0.
func (m *matcher) find(at int) (source, count int) {
	rest := m.value[at:]
	for _, from := range [...]int{at + m.shift, len(m.base) - len(rest)} {
		if from >= 0 && from < len(m.base) && hasRun(rest, m.base[from:]) {
			return m.run(at, from)
		}
	}
	if hasRun(rest, zeros[:]) {
		return 0, commonPrefix(rest, zeros[:])
	}
	// The gaps between searches grow, so that one of them follows even a long insertion.
	if m.misses++; m.searches < maxSearches && m.misses == 2<<(2*m.searches) {
		m.searches++
		if from := bytes.Index(m.base, rest[:min(len(rest), 2*minRun)]); from >= 0 {
			return m.run(at, from)
		}
	}
	return 0, 0
}

func (m *matcher) run(at, from int) (source, count int) {
	m.shift, m.misses = from-at, 0
	return from + 1, commonPrefix(m.value[at:], m.base[from:])
}

func hasRun(a, b []byte) bool {
	return len(a) >= minRun && len(b) >= minRun && [minRun]byte(a) == [minRun]byte(b)
}

func commonPrefix(a, b []byte) (n int) {
	const block = 512
	end := min(len(a), len(b))
	for n+block <= end && bytes.Equal(a[n:n+block], b[n:n+block]) {
		n += block
	}
	for hasRun(a[n:], b[n:]) {
		n += minRun
	}
	for n < end && a[n] == b[n] {
		n++
	}
	return n
}
