package ann

import (
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/vector"
)

const (
	// minCoded is the number of vectors below which scanning all copies is as fast as using codes.
	minCoded = 1024
	// partitionSize is the intended number of vectors in a partition.
	partitionSize = 256
	// maxBranches is the largest k of k-means. More partitions take several levels.
	maxBranches = 256
)

// writeCodes divides the vectors of each frame into partitions, and writes their codes.
func (w *writer) writeCodes(all *selection) error {
	if len(w.frames) == 1 {
		return w.divide(all)
	}
	groups, err := w.group(all, len(w.frames), func(input int, r record) int { return w.placements[input][r.frame()].frame })
	for w.frame = 0; w.frame < len(groups) && err == nil; w.frame++ {
		err = w.divide(groups[w.frame])
	}
	return err
}

// metric returns the metric of the current frame.
func (w *writer) metric() vector.Metric {
	if w.frame == 0 {
		return w.config.Metric
	}
	return w.config.Metric.AroundOrigin()
}

// group splits s into n selections.
func (w *writer) group(s *selection, n int, groupOf func(input int, r record) int) ([]*selection, error) {
	groups := make([]*selection, n)
	for i := range groups {
		groups[i] = w.newSelection()
	}
	return groups, w.visit(s, func(input int, r record) { groups[groupOf(input, r)].add(input, r) })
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
	clusters, err := vector.Train(w.metric(), sample, k, w.rng, w.pause)
	if err != nil {
		return err
	}
	groups, err := w.group(s, k, func(input int, r record) int {
		w.buffer = w.buffer[:0]
		w.bufferRecord(input, r)
		return clusters.Nearest(record(w.buffer).copy())
	})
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

// points returns the buffered copies. It moves each record's header to just after the copy, within
// the slice's capacity, so that headerOf can identify the copy after clustering has reordered the
// points.
func (w *writer) points() []vector.Copy {
	size := w.config.recordSize()
	points := make([]vector.Copy, 0, len(w.buffer)/size)
	for r := range slices.Chunk(w.buffer, size) {
		header := [recordHeader]byte(r)
		p := r[:copy(r, r[recordHeader:])]
		copy(r[len(p):], header[:])
		points = append(points, p)
	}
	return points
}

func headerOf(p vector.Copy) record { return record(p[len(p):cap(p)]) }

// cluster writes the partitions of buffered vectors.
func (w *writer) cluster(points []vector.Copy) error {
	if len(points) <= chunkCodes {
		return w.writePartition(points)
	}
	k := (len(points) + partitionSize - 1) / partitionSize
	if k > maxBranches {
		k = min(2*k/maxBranches+1, maxBranches)
	}
	clusters, err := vector.Train(w.metric(), points, k, w.rng, w.pause)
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

// writePartition writes the codes of at most chunkCodes points.
func (w *writer) writePartition(points []vector.Copy) error {
	p, docs := partition{vectors: len(points), frame: w.frame}, make([]uint32, len(points))
	for i, point := range points {
		docs[i], p.drift = headerOf(point).doc(), max(p.drift, headerOf(point).drift())
	}
	p.centroid, _ = vector.AppendCentroid(nil, w.metric(), points)
	p.radii = vector.MeasureRadii(w.metric(), p.centroid, points)
	w.value = vector.AppendCodes(w.value[:0], w.metric(), p.centroid, points, docs)
	if err := w.emit(w.value, codesPrefix, uint32(w.partitions), 0); err != nil {
		return err
	}
	w.rows = appendPartition(w.rows, p)
	w.partitions++
	return w.pause()
}
