package series

import (
	"encoding/binary"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// The serialized form is Redis's. Brackets give the first version that has a field.
//
//	series        name, retention, chunk size, options, [2] last time, [2] last value, [2] samples,
//	              [3] duplicate policy, [2] has source, source if so, [8] ignored time and value,
//	              labels {name, value}, rules {rule}, chunks {chunk}
//	rule          destination, duration, [6] align, aggregator, start of the open bucket or -1,
//	              [9] whether the bucket has input, the aggregator's state
//	compressed    size, count, bits, first value, first time, last time, interval, last value,
//	              leading, trailing, stream
//	uncompressed  first time, count, size, {time(8) value(8)}, little endian
//
// Before version 2 the chunks are replaced by samples {time, value}.
const (
	rdbChunks     = 2
	rdbPolicy     = 3
	rdbAlign      = 6
	rdbIgnore     = 8
	rdbVersion    = 8
	rdbMaxVersion = 9

	rdbUncompressed = 1
	rdbCompressed   = 2
	rdbSampleBytes  = 16
	// rdbMinChunk is the minimum size of a chunk's buffer.
	rdbMinChunk = 48
)

func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k, nil)
	if err != nil {
		return err
	}
	o, l := s.options, s.decodedLinks()
	w.Bytes(k.Name)
	w.Int(o.Retention)
	w.Int(o.ChunkSize)
	writeChunk := writeCompressed
	if o.Uncompressed {
		writeChunk = writeUncompressed
		w.Uint(rdbUncompressed)
	} else {
		w.Uint(rdbCompressed)
	}
	w.Int(s.tail.Last.Time)
	w.Float64(s.tail.Last.Value)
	w.Uint(s.header.Count + s.tail.Count)
	w.Uint(uint64(o.Policy))
	if writeBool(w, l.Source != nil); l.Source != nil {
		w.Bytes(l.Source)
	}
	w.Int(o.IgnoreTime)
	w.Float64(o.IgnoreValue)
	labels, err := s.Labels()
	if err != nil {
		return err
	}
	w.Int(int64(len(labels) / 2))
	for _, p := range labels {
		w.Bytes(p)
	}
	w.Int(int64(len(l.Rules)))
	for i := range l.Rules {
		if err := s.writeRule(w, &l.Rules[i]); err != nil {
			return err
		}
	}
	w.Int(s.chunks + 1)
	var invalid error
	err = s.Chunks(func(r *chunk.Run) bool {
		invalid = writeChunk(w, r)
		return invalid == nil && w.Err() == nil
	})
	if invalid != nil {
		return errCorrupt
	}
	return err
}

func writeBool(w types.RDBWriter, b bool) {
	if b {
		w.Uint(1)
	} else {
		w.Uint(0)
	}
}

// writeRule writes a rule with the running state that Redis would have for its open bucket.
func (s *Series) writeRule(w types.RDBWriter, r *Rule) (err error) {
	var b chunk.Bucket
	start := int64(-1)
	if last := s.Last(); last.Time >= r.since {
		if b, err = s.openBucket(r, last.Time, true); err != nil {
			return err
		}
		start = b.From
	}
	w.Bytes(r.Dest)
	w.Int(r.Duration)
	w.Int(r.Align)
	w.Uint(uint64(r.Aggregator))
	w.Int(start)
	switch r.Aggregator {
	case chunk.Min, chunk.Max, chunk.Range:
		if b.Values == 0 {
			b.Min, b.Max = math.MaxFloat64, -math.MaxFloat64
		}
		w.Float64(b.Max)
		w.Float64(b.Min)
	case chunk.Avg:
		overflowed := math.IsInf(b.Sum, 0)
		if overflowed {
			b.Sum = chunk.Avg.Of(&b)
		}
		w.Float64(b.Sum)
		w.Float64(float64(b.Values))
		writeBool(w, overflowed)
	case chunk.First:
		w.Float64(b.First.Value)
		writeBool(w, b.Values == 0)
	case chunk.Last:
		w.Float64(b.Last.Value)
	case chunk.StdP, chunk.StdS, chunk.VarP, chunk.VarS:
		w.Float64(b.Sum)
		w.Float64(b.Squares())
		w.Int(b.Values)
	case chunk.TWA:
		writeTimeWeighted(w, &b)
	default:
		w.Float64(r.Aggregator.Of(&b))
	}
	return nil
}

func writeTimeWeighted(w types.RDBWriter, b *chunk.Bucket) {
	continued := b.Values > 0 && b.Before.Exists()
	from, area := b.First.Time, 0.0
	if continued {
		from = b.From
	}
	if b.Values > 0 {
		area = chunk.TWA.Of(b) * float64(b.Last.Time-from)
	}
	w.Float64(area)
	w.Int(b.Last.Time)
	w.Float64(b.Last.Value)
	for _, t := range [...]int64{b.From, b.To, from, b.Last.Time} {
		w.Int(t)
	}
	writeBool(w, !continued)
	w.Int(b.Values)
	writeBool(w, false) // not in reverse
}

func writeCompressed(w types.RDBWriter, r *chunk.Run) error {
	// Redis reads the stream in words of 8 bytes.
	data := make([]byte, max(len(r.Data)/8*8+8, rdbMinChunk))
	copy(data, r.Data)
	leading, trailing := uint64(r.Leading), uint64(r.Trailing)
	if r.Count == 0 {
		leading, trailing = chunk.NoWindow, chunk.NoWindow
	}
	for _, n := range [...]uint64{
		uint64(len(data)), r.Count, r.Bits, math.Float64bits(r.First.Value), uint64(r.First.Time),
		uint64(r.Last.Time), uint64(r.Interval), math.Float64bits(r.Last.Value), leading, trailing,
	} {
		w.Uint(n)
	}
	w.Bytes(data)
	return nil
}

func writeUncompressed(w types.RDBWriter, r *chunk.Run) error {
	data := make([]byte, max(r.Count*rdbSampleBytes, rdbMinChunk))
	rest := data
	err := r.Each(func(x Sample) bool {
		binary.LittleEndian.PutUint64(rest, uint64(x.Time))
		binary.LittleEndian.PutUint64(rest[8:], math.Float64bits(x.Value))
		rest = rest[rdbSampleBytes:]
		return true
	})
	w.Int(r.First.Time)
	w.Uint(r.Count)
	w.Int(int64(len(data)))
	w.Bytes(data)
	return err
}
