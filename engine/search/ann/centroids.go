package ann

import (
	"cmp"
	"fmt"
	"slices"
)

// windowBytes is the number of bytes of centroids that a Reader buffers if it has not loaded all of
// them.
const windowBytes = 16 << 10

// centroidRows gives a search access to a segment's centroids. If they are not loaded, it reads
// a few rows at a time, and a result is valid until another partition is accessed.
type centroidRows struct {
	kv             KV
	count, rowSize int
	window         []byte
	first, last    int // window holds the partitions in [first, last)
	// err is the first read error. After it, all rows read as zero.
	err error
}

// complete reports whether all rows are in memory, which makes reading them safe for concurrent use.
func (c *centroidRows) complete() bool { return c.first == 0 && c.last == c.count && c.err == nil }

func (c *centroidRows) row(partition int) []byte {
	if partition < c.first || partition >= c.last {
		c.move(partition)
	}
	return c.window[(partition-c.first)*c.rowSize:][:c.rowSize]
}

func (c *centroidRows) move(partition int) {
	c.first, c.last = partition, min(partition+max(windowBytes/c.rowSize, 1), c.count)
	from, size := c.first*c.rowSize, (c.last-c.first)*c.rowSize
	c.window = slices.Grow(c.window[:0], size)
	for c.err == nil && len(c.window) < size {
		chunk, at, intact := (from+len(c.window))/chunkBytes, (from+len(c.window))%chunkBytes, false
		_, c.err = c.kv.Get(appendKey(nil, centroidsPrefix, uint32(chunk)), func(value []byte) error {
			if intact = len(value) == min(chunkBytes, c.count*c.rowSize-chunk*chunkBytes); intact {
				c.window = append(c.window, value[at:min(len(value), at+size-len(c.window))]...)
			}
			return nil
		})
		if !intact {
			c.err = cmp.Or(c.err, errCentroids)
		}
	}
	if c.window = c.window[:size]; c.err != nil {
		clear(c.window)
	}
}

var errCentroids = fmt.Errorf("%w: the centroids do not match the summary", ErrCorrupt)

// partition returns the description of a partition.
func (r *Reader) partition(i int) (partition, error) {
	row := r.centroids.row(i)
	if r.legacy {
		return r.parseLegacyPartition(row), r.centroids.err
	}
	p := parsePartition(row)
	if p.frame >= len(r.frameList) {
		return p, errCentroids
	}
	return p, r.centroids.err
}

// CentroidBytes returns the memory of a Reader's centroids and origins after Load.
func (r *Reader) CentroidBytes() int {
	return r.centroids.count*r.centroids.rowSize + (len(r.frameList)-1)*4*r.config.Dim
}

// Load reads all centroids into memory, which makes the Reader safe for concurrent use.
func (r *Reader) Load() error {
	const maxReserved = 64 << 20 // the summary may be wrong
	c := &r.centroids
	rows := make([]byte, 0, min(c.count*c.rowSize, maxReserved))
	if c.count > 0 {
		err := r.kv.Scan([]byte{centroidsPrefix}, []byte{centroidsPrefix + 1}, func(_, value []byte) bool {
			rows = append(rows, value...)
			return true
		})
		if err != nil {
			return err
		}
	}
	if len(rows) != c.count*c.rowSize {
		return errCentroids
	}
	c.window, c.first, c.last = rows, 0, c.count
	vectors := 0
	for i := range c.count {
		p, err := r.partition(i)
		if err != nil {
			return err
		}
		vectors += p.vectors
	}
	if c.count > 0 && vectors != r.n {
		return errCentroids
	}
	return nil
}
