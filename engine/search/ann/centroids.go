package ann

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine/search/vector"
)

// windowBytes is the number of bytes of centroids that a Reader buffers if it has not loaded all of
// them.
const windowBytes = 16 << 10

// centroidRows gives a search access to a segment's centroids. If they are not loaded, it reads
// a few rows at a time, and a result is valid until another partition is accessed.
type centroidRows struct {
	kv          KV
	count       int
	window      centroidTable
	first, last int // window holds the partitions in [first, last)
	// err is the first read error. After it, all rows read as zero, and readCodes returns the
	// error.
	err error
}

func (c *centroidRows) partitions() int { return c.count }

// complete reports whether all rows are in memory, which makes reading them safe for concurrent use.
func (c *centroidRows) complete() bool { return c.first == 0 && c.last == c.count && c.err == nil }

func (c *centroidRows) excess(partition int) float64 { return c.window.excess(c.seek(partition)) }

func (c *centroidRows) vectors(partition int) int { return c.window.vectors(c.seek(partition)) }

func (c *centroidRows) centroid(partition int) vector.Copy {
	return c.window.centroid(c.seek(partition))
}

// seek returns the row of a partition in the window.
func (c *centroidRows) seek(partition int) int {
	if partition < c.first || partition >= c.last {
		c.move(partition)
	}
	return partition - c.first
}

func (c *centroidRows) move(partition int) {
	w := &c.window
	c.first, c.last = partition, min(partition+max(windowBytes/w.rowSize, 1), c.count)
	from, size := c.first*w.rowSize, (c.last-c.first)*w.rowSize
	w.data = slices.Grow(w.data[:0], size)
	for c.err == nil && len(w.data) < size {
		chunk, at, intact := (from+len(w.data))/chunkBytes, (from+len(w.data))%chunkBytes, false
		_, c.err = c.kv.Get(appendKey(nil, centroidsPrefix, uint32(chunk)), func(value []byte) error {
			if intact = len(value) == min(chunkBytes, c.count*w.rowSize-chunk*chunkBytes); intact {
				w.data = append(w.data, value[at:min(len(value), at+size-len(w.data))]...)
			}
			return nil
		})
		if !intact {
			c.err = cmp.Or(c.err, errCentroids)
		}
	}
	if w.data = w.data[:size]; c.err != nil {
		clear(w.data)
	}
}

var errCentroids = fmt.Errorf("%w: the centroids do not match the summary", ErrCorrupt)

// CentroidBytes returns the memory that Load takes.
func (r *Reader) CentroidBytes() int { return r.centroids.count * r.centroids.window.rowSize }

// Load reads all centroids into memory, which makes the Reader safe for concurrent use.
func (r *Reader) Load() error {
	const maxReserved = 64 << 20 // the summary may be wrong
	t := r.config.centroidTable()
	t.data = make([]byte, 0, min(r.CentroidBytes(), maxReserved))
	if r.centroids.count > 0 {
		err := r.kv.Scan([]byte{centroidsPrefix}, []byte{centroidsPrefix + 1}, func(_, value []byte) bool {
			t.data = append(t.data, value...)
			return true
		})
		if err != nil {
			return err
		}
	}
	vectors := 0
	for i := range t.partitions() {
		vectors += t.vectors(i)
	}
	if len(t.data) != r.CentroidBytes() || len(t.data) > 0 && vectors != r.n {
		return errCentroids
	}
	r.centroids = centroidRows{count: t.partitions(), window: t, last: t.partitions()}
	return nil
}
