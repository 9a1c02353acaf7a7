package series

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

const (
	// trimmedChunks limits the number of expired chunks that one append deletes, to bound its
	// latency.
	trimmedChunks = 64
	// rangeDeletion is the minimum number of chunks for which a range deletion is used.
	rangeDeletion = 256
)

// Add stores a sample and updates the destinations of the rules. A policy of 0 selects the series'
// own policy. If the IGNORE settings drop the sample, stored is false and nothing needs saving.
func (s *Series) Add(x Sample, policy Policy) (stored bool, err error) {
	policy = cmp.Or(policy, s.options.Policy)
	last := s.Last()
	switch {
	case x.Time < s.cutoff():
		return false, ErrTooOld
	case policy == KeepLast && last.Exists() && x.Time >= last.Time &&
		x.Time-last.Time <= s.options.IgnoreTime && math.Abs(x.Value-last.Value) <= s.options.IgnoreValue:
		if source, _, err := s.source(); source == nil {
			return false, err
		}
	}
	if err = s.put(x, policy); err == nil {
		s.markDirty()
	}
	return true, err
}

// put implements Add for a sample that is neither too old nor ignored.
func (s *Series) put(x Sample, policy Policy) error {
	last := s.Last()
	if x.Time <= last.Time {
		if err := s.insert(x, policy); err != nil {
			return err
		}
		return s.recompute(x.Time, x.Time, last.Time)
	}
	if err := s.push(x); err != nil {
		return err
	}
	if err := s.closeBuckets(last, x.Time); err != nil {
		return err
	}
	if s.tail.Count == 1 && s.chunks > 0 {
		return s.trim()
	}
	return nil
}

func (s *Series) resetTail() { s.tail = chunk.Run{Data: s.buf[:0]} }

// push appends a sample that is later than all others.
func (s *Series) push(x Sample) error {
	if len(s.tail.Data) >= tailBytes {
		if err := s.flushTail(); err != nil {
			return err
		}
	}
	s.tail.Append(x)
	return nil
}

// flushTail appends the tail's samples to the last chunk, starting a new chunk if that one is full.
func (s *Series) flushTail() error {
	c, err := s.firstOf(0, math.MaxInt64, true)
	if err != nil {
		return err
	}
	b := builder{s: s}
	if c != nil && !c.Full() {
		s.forget(c)
		b.open = c.Chunk
	}
	if s.tail.Each(b.add) != nil {
		return errCorrupt
	}
	s.resetTail()
	return b.flush()
}

// builder stores ascending samples in full chunks.
type builder struct {
	s    *Series
	open chunk.Chunk
	err  error
}

func (b *builder) add(x Sample) bool {
	b.open.Add(x)
	return !b.open.Full() || b.flush() == nil
}

func (b *builder) flush() error {
	if b.err == nil && b.open.Count > 0 {
		b.err = b.s.putChunk(&b.open)
		b.open = chunk.Chunk{Data: b.open.Data[:0]}
	}
	return b.err
}

// firstOf returns a copy of the first chunk that walkStored visits, or nil.
func (s *Series) firstOf(from, to int64, reverse bool) (found *storedChunk, err error) {
	err = s.walkStored(from, to, reverse, func(c *storedChunk) bool {
		found = c.clone()
		return false
	})
	return found, err
}

func (c *storedChunk) clone() *storedChunk {
	copied := *c
	copied.Data = bytes.Clone(c.Data)
	return &copied
}

func (s *Series) putChunk(c *chunk.Chunk) error {
	const headerBytes = 160
	s.chunks++
	s.header.Count += c.Count
	return s.putSub(chunkKey(uint64(c.First.Time)), c.Encode(make([]byte, 0, headerBytes+len(c.Data))))
}

// forget subtracts a chunk from the counters. The caller deletes or overwrites it.
func (s *Series) forget(c *storedChunk) {
	s.chunks--
	s.header.Count -= c.Count
	s.header.Bytes -= c.size
}

// edit replaces the samples of a chunk, or of the tail, with the result of change. Nothing is
// modified if change fails.
func (s *Series) edit(c *storedChunk, change func([]Sample) ([]Sample, error)) error {
	samples, err := c.Samples(make([]Sample, 0, c.Count+1))
	if err != nil {
		return errCorrupt
	}
	if samples, err = change(samples); err != nil {
		return err
	}
	if c.size == 0 {
		s.resetTail()
		for i := 0; i < len(samples) && err == nil; i++ {
			err = s.push(samples[i])
		}
		return err
	}
	if s.forget(c); len(samples) == 0 || samples[0].Time != c.First.Time {
		if err := s.txn.DeleteSub(s.key.Slot, s.header.ID, chunkKey(uint64(c.First.Time))); err != nil {
			return err
		}
	}
	// A full chunk splits in the middle, which leaves space for further late samples.
	b := builder{s: s}
	for i, x := range samples {
		if c.Full() && uint64(len(samples)) > c.Count && i == len(samples)/2 {
			_ = b.flush() // the last flush returns the error
		}
		b.open.Add(x)
	}
	return b.flush()
}

// insert stores a sample that is not later than the last.
func (s *Series) insert(x Sample, policy Policy) (err error) {
	c := &storedChunk{Run: s.tail}
	if x.Time < s.tail.First.Time && s.chunks > 0 {
		if c, err = s.firstOf(0, x.Time, true); c == nil && err == nil {
			c, err = s.firstOf(x.Time, math.MaxInt64, false)
		}
		if c == nil || err != nil {
			return cmp.Or(err, errCorrupt)
		}
	}
	return s.edit(c, func(samples []Sample) (_ []Sample, err error) {
		i, found := slices.BinarySearchFunc(samples, x.Time, func(x Sample, t int64) int { return cmp.Compare(x.Time, t) })
		if !found {
			return slices.Insert(samples, i, x), nil
		}
		samples[i].Value, err = policy.apply(samples[i].Value, x.Value)
		return samples, err
	})
}

// apply returns the value to store when a sample duplicates an existing one. Except under
// overwrite, NaN never replaces a number, and cannot be compared with or added to a number.
func (p Policy) apply(old, value float64) (float64, error) {
	mixed := math.IsNaN(old) != math.IsNaN(value)
	switch {
	case p == overwrite:
		return value, nil
	case p == Block || mixed && p >= KeepMin:
		return old, ErrDuplicate
	case mixed && math.IsNaN(old), p == KeepLast && !mixed:
		return value, nil
	case p == KeepMin:
		return min(old, value), nil
	case p == KeepMax:
		return max(old, value), nil
	case p == KeepSum:
		return old + value, nil
	}
	return old, nil
}

// Delete removes the samples in [from, to], updates the destinations of the rules, and returns the
// number of unexpired samples that it removed.
func (s *Series) Delete(from, to int64) (int64, error) {
	defer s.markDirty()
	last := s.Last().Time
	if from > min(to, last) {
		return 0, nil
	}
	if err := s.checkRecomputable(from); err != nil {
		return 0, err
	}
	from = max(from, s.cutoff())
	if to >= last { // the cutoff moves back, which must not expose expired samples
		if _, err := s.remove(0, s.cutoff()-1); err != nil {
			return 0, err
		}
	}
	n, err := s.remove(from, to)
	if n == 0 || err != nil {
		return 0, err
	}
	return n, s.recompute(from, min(to, last), last)
}

// remove deletes the stored samples in a range, and returns their number.
func (s *Series) remove(from, to int64) (int64, error) {
	before := s.header.Count + s.tail.Count
	var inner []int64        // first times of the chunks that are entirely in the range
	var edges []*storedChunk // the others, with the tail last
	err := s.walk(from, to, false, func(c *storedChunk) bool {
		if c.within(from, to) {
			// A range deletion needs only the first and the last.
			inner = append(inner[:min(len(inner), rangeDeletion)], c.First.Time)
			s.forget(c)
		} else {
			edges = append(edges, c.clone())
		}
		return true
	})
	if err == nil {
		err = s.deleteChunks(inner)
	}
	for i := 0; i < len(edges) && err == nil; i++ {
		err = s.edit(edges[i], func(samples []Sample) ([]Sample, error) {
			return slices.DeleteFunc(samples, func(x Sample) bool { return x.Time >= from && x.Time <= to }), nil
		})
	}
	if err == nil && s.tail.Count == 0 && s.chunks > 0 {
		err = s.refillTail()
	}
	return int64(before - s.header.Count - s.tail.Count), err
}

// deleteChunks deletes consecutive chunks by their first times.
func (s *Series) deleteChunks(firsts []int64) error {
	if n := len(firsts); n >= rangeDeletion || !s.txn.DeletesFit(engine.Deletes{Count: n, Bytes: n * len(chunkKey(0))}) {
		r := engine.SubRange{From: chunkKey(uint64(firsts[0])), To: chunkKey(uint64(firsts[len(firsts)-1]) + 1)}
		return s.txn.DeleteSubRange(s.key.Slot, s.header.ID, r)
	}
	for _, first := range firsts {
		if err := s.txn.DeleteSub(s.key.Slot, s.header.ID, chunkKey(uint64(first))); err != nil {
			return err
		}
	}
	return nil
}

// refillTail moves the last sample of the last chunk to the empty tail.
func (s *Series) refillTail() error {
	c, err := s.firstOf(0, math.MaxInt64, true)
	if c == nil || err != nil {
		return cmp.Or(err, errCorrupt)
	}
	s.tail.Append(c.Last)
	return s.edit(c, func(samples []Sample) ([]Sample, error) { return samples[:len(samples)-1], nil })
}

// trim deletes up to trimmedChunks chunks that contain no needed samples; see neededFrom.
func (s *Series) trim() error {
	keep, err := s.neededFrom()
	if keep == 0 || err != nil {
		return err
	}
	var firsts []int64
	err = s.walkStored(0, keep-1, false, func(c *storedChunk) bool {
		if c.Last.Time >= keep {
			return false
		}
		firsts = append(firsts, c.First.Time)
		s.forget(c)
		return len(firsts) < trimmedChunks
	})
	if err != nil {
		return err
	}
	return s.deleteChunks(firsts)
}

// purge deletes all samples that are no longer needed.
func (s *Series) purge() error {
	keep, err := s.neededFrom()
	if err == nil {
		_, err = s.remove(0, keep-1)
	}
	return err
}

// AddIsLong reports whether adding a sample with the time at to the series in rec may read many
// chunks, because the sample closes or changes a bucket.
func AddIsLong(rec engine.Record, at int64) bool {
	var s state
	if rec.Type != Code || s.decode(rec.Value) != nil {
		return false
	}
	last := s.tail.Last.Time
	return slices.ContainsFunc(s.decodedLinks().Rules, func(r Rule) bool { return at <= last || r.Start(at) != r.Start(last) })
}
