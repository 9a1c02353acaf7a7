package ann

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/vector"
)

const (
	// minCoded is the number of vectors below which scanning all copies is as fast as using codes.
	minCoded = 1024
	// maxUnclustered is the number of vectors up to which a segment is not clustered. Such a
	// segment has one partition, or several if its vectors exceed the buffer, and every search
	// scans all of them.
	maxUnclustered = 16384
	// partitionSize is the intended number of vectors in a partition.
	partitionSize = 256
	// maxBranches is the largest k of k-means. More partitions take several levels.
	maxBranches = 256
)

// writeCodes divides the vectors into partitions, and writes their codes.
func (w *writer) writeCodes(all *selection) error {
	if all.size <= maxUnclustered {
		return w.inBatches(all, w.writePartition)
	}
	return w.divide(all)
}

// divide clusters the vectors in s. If they exceed the buffer, it first splits them into groups by
// the centroids of a sample.
func (w *writer) divide(s *selection) error {
	if s.size <= w.capacity {
		return w.inBatches(s, w.cluster)
	}
	sample, err := w.sample(s)
	if err != nil {
		return err
	}
	// Groups vary in size, so aim for an average of half the buffer.
	k := max(2, min(2*s.size/w.capacity+1, len(sample)/32, maxBranches))
	clusters, err := vector.Train(w.config.Metric, sample, k, w.rng, w.pause)
	if err != nil {
		return err
	}
	groups := make([]*selection, k)
	for i := range groups {
		groups[i] = w.newSelection()
	}
	err = w.visit(s, func(input int, r record) { groups[clusters.Nearest(r.copy())].add(input, r) })
	if err != nil {
		return err
	}
	for i, group := range groups {
		groups[i] = nil
		if inseparable(group.size, s.size) {
			err = w.inBatches(group, w.cluster)
		} else {
			err = w.divide(group)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inseparable reports whether k-means left nearly all vectors in one cluster, as it does with
// duplicates. Trying again could take quadratic time.
func inseparable(cluster, all int) bool { return cluster > all-all/64-1 }

// sample buffers as many random vectors of s as fit, or as k-means can use.
func (w *writer) sample(s *selection) ([]vector.Copy, error) {
	size := min(w.capacity, 256*(2*s.size/w.capacity+1))
	w.buffer = w.buffer[:0]
	for i, input := range w.inputs {
		docs := roaring.New()
		for it := s.docs[i].Iterator(); it.HasNext(); {
			if doc := it.Next(); w.rng.IntN(s.size) < size {
				docs.Add(doc)
			}
		}
		err := input.Source.visit(docs, w.pause, func(r record) {
			if len(w.buffer) < cap(w.buffer) && s.ordinals[i].Contains(r.ordinal()) {
				w.bufferRecord(i, r)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	if len(w.buffer) >= size/2*w.config.recordSize() {
		return w.points(), nil
	}
	// A few documents have most of the vectors, and the random sample missed them.
	w.buffer = w.buffer[:0]
	err := w.visit(s, func(input int, r record) {
		if len(w.buffer) < size*len(r) {
			w.bufferRecord(input, r)
		}
	})
	if err == nil && len(w.buffer) < size*w.config.recordSize() {
		err = errChanged
	}
	return w.points(), err
}

var errChanged = fmt.Errorf("%w: copies disappeared during a merge", ErrCorrupt)

// inBatches passes the vectors of s to fn, in as few batches as the buffer allows.
func (w *writer) inBatches(s *selection, fn func(points []vector.Copy) error) error {
	if s.size == 0 {
		return nil
	}
	batches := []*selection{s}
	if s.size > w.capacity {
		batches = batches[:0]
		n, count := 0, (s.size+w.capacity-1)/w.capacity
		size := (s.size + count - 1) / count
		err := w.visit(s, func(input int, r record) {
			if n%size == 0 {
				batches = append(batches, w.newSelection())
			}
			batches[n/size].add(input, r)
			n++
		})
		if err != nil {
			return err
		}
	}
	for _, batch := range batches {
		w.buffer = w.buffer[:0]
		if err := w.visit(batch, w.bufferRecord); err != nil {
			return err
		}
		if len(w.buffer) != batch.size*w.config.recordSize() {
			return errChanged
		}
		if err := fn(w.points()); err != nil {
			return err
		}
	}
	return nil
}

// points returns the buffered copies. It moves each record's document number to just after the
// copy, within the slice's capacity, so that docOf can identify the copy after clustering has
// reordered the points.
func (w *writer) points() []vector.Copy {
	size := w.config.recordSize()
	points := make([]vector.Copy, 0, len(w.buffer)/size)
	for r := range slices.Chunk(w.buffer, size) {
		doc := record(r).doc()
		p := r[:copy(r, r[recordHeader:])]
		binary.LittleEndian.PutUint32(r[len(p):], doc)
		points = append(points, p)
	}
	return points
}

func docOf(p vector.Copy) uint32 { return binary.LittleEndian.Uint32(p[len(p):cap(p)]) }

// cluster writes the partitions of buffered vectors.
func (w *writer) cluster(points []vector.Copy) error {
	if len(points) <= chunkCodes {
		return w.writePartition(points)
	}
	k := (len(points) + partitionSize - 1) / partitionSize
	if k > maxBranches {
		k = min(2*k/maxBranches+1, maxBranches)
	}
	clusters, err := vector.Train(w.config.Metric, points, k, w.rng, w.pause)
	if err != nil {
		return err
	}
	split, err := clusters.Split(points, w.pause)
	if err != nil {
		return err
	}
	for _, members := range split {
		size := len(members)
		if size > chunkCodes && inseparable(size, len(points)) {
			size = (size + 1) / 2
		}
		for part := range slices.Chunk(members, max(size, 1)) {
			if err := w.cluster(part); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *writer) writePartition(points []vector.Copy) error {
	t, partition := &w.centroids, w.centroids.partitions()
	t.add(w.config.Metric, points)
	var chunk uint32
	docs := make([]uint32, 0, chunkCodes)
	for part := range slices.Chunk(points, chunkCodes) {
		docs = docs[:0]
		for _, p := range part {
			docs = append(docs, docOf(p))
		}
		w.value = vector.AppendCodes(w.value[:0], w.config.Metric, t.centroid(partition), part, docs)
		if err := w.emit(w.value, codesPrefix, uint32(partition), chunk); err != nil {
			return err
		}
		if err := w.pause(); err != nil {
			return err
		}
		chunk++
	}
	return nil
}
