package tdigest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

func init() {
	types.Register(types.Descriptor{
		Code: Code, Name: "TDIS-TYPE", Verify: verify, Digest: digest,
		RDB: types.RDBCodec{Module: "TDIS-TYPE", Version: rdbVersion, Encode: encode, Decode: decode},
	})
}

// inRange reports whether the nodes have positive weights, and means between the extremes.
func (s *state) inRange(nodes []centroid) bool {
	for _, c := range nodes {
		if c.weight < 1 || c.weight > MaxObservations || !finite(c.mean) || c.mean < s.min || c.mean > s.max {
			return false
		}
	}
	return finite(s.min) && finite(s.max)
}

// hasCentroids reports whether nodes are valid centroids for the state.
func (s *state) hasCentroids(nodes []centroid) bool {
	total := int64(0)
	for i, c := range nodes {
		if total += c.weight; total > MaxObservations || i > 0 && c.mean < nodes[i-1].mean {
			return false
		}
	}
	return len(nodes) == s.centroids && total == s.weight && s.inRange(nodes)
}

func verify(rec engine.Record) (engine.Verifier, error) {
	s, err := decodeState(rec.Value)
	switch {
	case err != nil:
		return nil, err
	case !s.inRange(appendValues(nil, s.tail)) || s.centroids == 0 && s.weight != 0:
		return nil, errors.New("t-digest has an invalid weight or buffered value")
	case (rec.ID != 0) != (s.centroids > 0 || s.blocks > 0) || rec.ID != 0 && rec.Count != uint64(s.nodes()):
		return nil, errors.New("t-digest's header does not match its state")
	case rec.ID == 0:
		return nil, nil
	}
	return &verifier{state: s}, nil
}

type verifier struct {
	state
	seen int // sub-keys
}

func (v *verifier) Sub(sub, value []byte) error {
	if v.seen++; v.seen <= v.blocks {
		if !bytes.Equal(sub, blockKey(v.seen-1)) || len(value) != blockLen || !v.inRange(appendValues(nil, value)) {
			return errors.New("t-digest has an invalid block of values")
		}
	} else if !bytes.Equal(sub, centroidsKey) || len(value)%centroidLen != 0 || !v.hasCentroids(appendCentroids(nil, value)) {
		return errors.New("t-digest has invalid centroids")
	}
	return nil
}

func (v *verifier) End() error {
	if v.seen != v.blocks+min(v.centroids, 1) {
		return errors.New("t-digest has the wrong number of sub-keys")
	}
	return nil
}

// digest hashes the centroids as they would be after a merge, because serialization merges the
// buffer.
func digest(d *types.Digest, t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k)
	if err != nil {
		return err
	}
	nodes, err := s.merged()
	p := appendFloat(appendFloat(binary.BigEndian.AppendUint32(nil, uint32(s.compression)), s.min), s.max)
	for _, c := range nodes {
		p = binary.BigEndian.AppendUint64(appendFloat(p, c.mean), uint64(c.weight))
	}
	d.Mix(p)
	return err
}

// rdbVersion is the version of the serialized form, in which nothing is buffered:
//
//	floats    compression, min, max
//	integers  capacity, centroids, buffered values, merges
//	floats    weight of the centroids, weight of the buffer, each mean, each weight
const rdbVersion = 0

func encode(w types.RDBWriter, t *engine.Txn, k engine.Key) error {
	s, err := Open(t, k)
	if err != nil {
		return err
	}
	nodes, err := s.merged()
	if err != nil {
		return err
	}
	if s.buffered() > 0 {
		s.countMerge()
	}
	w.Float64(float64(s.compression))
	w.Float64(s.min)
	w.Float64(s.max)
	w.Int(int64(capacity(s.compression)))
	w.Int(int64(len(nodes)))
	w.Int(0)
	w.Int(s.merges)
	w.Float64(float64(s.observations()))
	w.Float64(0)
	for _, c := range nodes {
		w.Float64(c.mean)
	}
	for _, c := range nodes {
		w.Float64(float64(c.weight))
	}
	return nil
}

// readCount reads a float that must be an integer from 0 to limit, and returns -1 if it is not.
func readCount(r types.RDBReader, limit float64) int64 {
	if f := r.Float64(); f >= 0 && f <= limit && f == math.Trunc(f) {
		return int64(f)
	}
	return -1
}

func decode(r types.RDBReader, t *engine.Txn, k engine.Key) error {
	s := Sketch{state: emptyState(int(readCount(r, MaxCompression))), txn: t, key: k}
	low, high := r.Float64(), r.Float64()
	r.Int() // the capacity follows from the compression
	n, buffered, merges := r.Int(), r.Int(), r.Int()
	weight, bufferedWeight := readCount(r, MaxObservations), r.Float64()
	if r.Version() != rdbVersion || s.compression < 1 || n < 0 || n > int64(capacity(s.compression)) || merges < 0 {
		return types.ErrRDBFormat
	}
	// A single observation may be left in the buffer, which is not serialized. Its value is the
	// minimum.
	single := n == 0 && buffered == 1 && weight == 0 && bufferedWeight == 1 && low == high
	if !single && (buffered != 0 || bufferedWeight != 0) {
		return types.ErrRDBFormat
	}
	var nodes []centroid
	for ; n > 0 && r.Err() == nil; n-- {
		nodes = append(nodes, centroid{mean: r.Float64()})
	}
	for i := range nodes {
		nodes[i].weight = readCount(r, MaxObservations)
	}
	if single {
		nodes, weight = []centroid{{low, 1}}, 1
	}
	if len(nodes) > 0 {
		s.min, s.max = low, high
	}
	if s.centroids, s.weight, s.merges = len(nodes), weight, merges; r.Err() != nil || !s.hasCentroids(nodes) {
		return types.ErrRDBFormat
	}
	if err := s.setCentroids(nodes); err != nil {
		return err
	}
	return s.save()
}
