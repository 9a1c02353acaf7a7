package series

import (
	"bytes"
	"errors"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

func init() {
	types.Register(types.Descriptor{
		Code: Code, Name: "TSDB-TYPE", Verify: verify, Digest: digest, Scrubber: scrubber,
		Links: appendLinks, AfterCopy: afterCopy, AfterRename: afterRename,
		RDB: types.RDBCodec{Module: "TSDB-TYPE", Version: rdbVersion, Encode: encode, Decode: decode, Commands: commands},
	})
}

func verify(rec engine.Record) (engine.Verifier, error) {
	v := &verifier{newest: -1}
	if err := v.decode(rec.Value); err != nil {
		return nil, err
	}
	_, linksOK := decodeLinks(v.links)
	tail, ok := rebuild(&v.tail)
	switch {
	case !linksOK:
		return nil, errors.New("time series has invalid rules")
	case !ok || !bytes.Equal(tail.Run.Encode(nil), v.tail.Encode(nil)):
		return nil, errors.New("time series has an invalid tail")
	case (rec.ID != 0) != (v.chunks > 0 || v.labeled):
		return nil, errors.New("time series's header does not match its state")
	case rec.ID == 0:
		return nil, nil
	}
	v.samples = rec.Count - v.tail.Count
	return v, nil
}

// rebuild encodes the samples of a run again, and reports whether they could be decoded.
func rebuild(r *chunk.Run) (c chunk.Chunk, ok bool) {
	err := r.Each(func(x Sample) bool {
		c.Add(x)
		return true
	})
	return c, err == nil
}

// verifier checks the sub-keys by subtracting them from the totals in the meta record.
type verifier struct {
	state
	samples uint64
	newest  int64
}

func (v *verifier) Sub(sub, value []byte) error {
	if bytes.Equal(sub, labelsKey) {
		if _, err := decodeLabels(value); err != nil || !v.labeled || fingerprintOf(value) != v.fingerprint {
			return errors.New("time series has invalid labels")
		}
		v.labeled = false
		return nil
	}
	var c chunk.Chunk
	if c.Decode(value) != nil || !bytes.Equal(sub, chunkKey(uint64(c.First.Time))) || c.First.Time <= v.newest || c.Last.Time >= v.tail.First.Time {
		return errors.New("time series has an invalid or misplaced chunk")
	}
	// The sums are not compared, because their rounding depends on the processor.
	again, ok := rebuild(&c.Run)
	got, want := &c.Summary, &again.Summary
	if !ok || !bytes.Equal(again.Run.Encode(nil), c.Run.Encode(nil)) ||
		got.Values != want.Values || got.First != want.First || got.Last != want.Last || got.Min != want.Min || got.Max != want.Max {
		return errors.New("time series has a chunk that does not match its header")
	}
	v.chunks, v.samples, v.newest = v.chunks-1, v.samples-c.Count, c.Last.Time
	return nil
}

func (v *verifier) End() error {
	if v.chunks != 0 || v.samples != 0 || v.labeled {
		return errors.New("time series's sub-keys do not match its meta record")
	}
	return nil
}

// digest covers the options, the labels and the samples that have not expired.
func digest(d *types.Digest, t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k, nil)
	if err != nil {
		return err
	}
	labels, err := s.Labels()
	if err != nil {
		return err
	}
	d.Mix((&state{options: s.options}).encode(nil))
	for _, p := range labels {
		d.Mix(p)
	}
	const blockBytes = 4096
	var block []byte
	err = s.samples(s.cutoff(), math.MaxInt64, false, func(x Sample) bool {
		if block = chunk.AppendFloat(chunk.AppendInt(block, x.Time), x.Value); len(block) >= blockBytes {
			d.Mix(block)
			block = block[:0]
		}
		return true
	})
	d.Mix(block)
	return err
}
