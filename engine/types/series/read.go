package series

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// The functions in this file read stored samples, whether or not they have expired. Their ranges
// include both ends. They read nothing but sub-keys, so they work in a detached transaction.

func chunkKey(first uint64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, 9), 'c'), first)
}

// storedChunk is a chunk, or the tail, as visited by walk.
type storedChunk struct {
	chunk.Chunk
	// size is the chunk's share of Header.Bytes. It is 0 for the tail, which has no summary.
	size uint64
}

// within reports whether the chunk has a summary and all of its samples are in [from, to].
func (c *storedChunk) within(from, to int64) bool {
	return c.size > 0 && c.First.Time >= from && c.Last.Time <= to
}

// walkStored visits the chunks whose first times are in a range. c is valid only during the call.
func (s *Series) walkStored(from, to int64, reverse bool, fn func(c *storedChunk) bool) error {
	if s.chunks == 0 {
		return nil
	}
	var c storedChunk
	var corrupt error
	r := engine.SubRange{From: chunkKey(uint64(from)), To: chunkKey(uint64(to) + 1)}
	err := s.txn.WalkSub(s.key.Slot, s.header.ID, r, reverse, func(sub, value []byte) bool {
		if c.size = keys.SubBytes(sub, value); c.Decode(value) != nil {
			corrupt = errCorrupt
		}
		return corrupt == nil && fn(&c)
	})
	return cmp.Or(err, corrupt)
}

// walk visits the chunks that overlap a range, including the tail, until fn returns false.
func (s *Series) walk(from, to int64, reverse bool, fn func(c *storedChunk) bool) (err error) {
	if from > to || s.tail.Count == 0 {
		return nil
	}
	more := true
	visit := func(c *storedChunk) bool {
		if c.Last.Time < from || c.First.Time > to {
			return more
		}
		more = fn(c)
		return more
	}
	tail := &storedChunk{Run: s.tail}
	switch {
	case from >= s.tail.First.Time:
		visit(tail)
	case reverse:
		if visit(tail) {
			err = s.walkStored(0, to, true, func(c *storedChunk) bool { return visit(c) && c.First.Time > from })
		}
	default:
		start := from
		err = s.walkStored(0, from, true, func(c *storedChunk) bool {
			start = c.First.Time
			return false
		})
		if err == nil {
			err = s.walkStored(start, to, false, visit)
		}
		if err == nil && more {
			visit(tail)
		}
	}
	return err
}

// scan is like walk, but passes fn the samples in the range, one chunk at a time and in ascending
// order within each chunk. If useSummary is not nil, scan first calls it for each chunk that is
// entirely in the range. If useSummary reports that it used the chunk's summary, fn is not called
// for that chunk.
func (s *Series) scan(from, to int64, reverse bool, useSummary func(c *chunk.Chunk) (used, more bool), fn func([]Sample) bool) error {
	var buf []Sample
	var corrupt error
	err := s.walk(from, to, reverse, func(c *storedChunk) bool {
		if useSummary != nil && c.within(from, to) {
			if used, more := useSummary(&c.Chunk); used {
				return more
			}
		}
		buf = slices.Grow(buf[:0], int(min(c.Count-1, uint64(to-from)))+1)
		if c.Each(func(x Sample) bool {
			if x.Time >= from && x.Time <= to {
				buf = append(buf, x)
			}
			return x.Time < to
		}) != nil {
			corrupt = errCorrupt
		}
		return corrupt == nil && fn(buf)
	})
	return cmp.Or(err, corrupt)
}

// inOrder passes ascending samples to fn in the given direction, and reports whether fn wants more.
func inOrder(samples []Sample, reverse bool, fn func(Sample) bool) bool {
	for i := range samples {
		if reverse {
			i = len(samples) - 1 - i
		}
		if !fn(samples[i]) {
			return false
		}
	}
	return true
}

// samples visits the samples in a range until fn returns false.
func (s *Series) samples(from, to int64, reverse bool, fn func(Sample) bool) error {
	return s.scan(from, to, reverse, nil, func(part []Sample) bool { return inOrder(part, reverse, fn) })
}

// summarize returns the summary of a range. It decodes only the chunks at the ends of the range.
func (s *Series) summarize(from, to int64) (sum chunk.Summary, err error) {
	err = s.scan(from, to, false, func(c *chunk.Chunk) (used, more bool) {
		sum.Merge(&c.Summary)
		return true, true
	}, func(part []Sample) bool {
		for _, x := range part {
			sum.Add(x)
		}
		return true
	})
	return sum, err
}

// nearest returns the first non-NaN sample in a range, in the given direction, or None.
func (s *Series) nearest(from, to int64, reverse bool) (Sample, error) {
	found := chunk.None
	err := s.scan(from, to, reverse, func(c *chunk.Chunk) (used, more bool) {
		return c.Summary.Values == 0, true
	}, func(part []Sample) bool {
		return inOrder(part, reverse, func(x Sample) bool {
			if !math.IsNaN(x.Value) {
				found = x
			}
			return !found.Exists()
		})
	})
	return found, err
}

// neighbors returns the nearest non-NaN samples on either side of a range. It ignores samples
// before floor.
func (s *Series) neighbors(floor, from, to int64) (before, after Sample, err error) {
	before, err = s.nearest(floor, from-1, true)
	if after = chunk.None; err == nil && to < math.MaxInt64 {
		after, err = s.nearest(max(to+1, floor), math.MaxInt64, false)
	}
	return before, after, err
}

// Chunks calls fn for each chunk in order, and finally for the tail, which may be empty. The run is
// valid only during the call.
func (s *Series) Chunks(fn func(r *chunk.Run) bool) error {
	if s.tail.Count == 0 {
		fn(&s.tail)
	}
	return s.walk(0, math.MaxInt64, false, func(c *storedChunk) bool { return fn(&c.Run) })
}
