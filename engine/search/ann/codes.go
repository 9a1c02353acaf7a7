package ann

import (
	"fmt"

	"github.com/cairndb/cairn/engine/search/resident"
	"github.com/cairndb/cairn/engine/search/vector"
)

// CacheCodes makes searches keep the codes that they read in a table of the pool. It must be called
// before any search.
func (r *Reader) CacheCodes(pool *resident.Pool, table *resident.Table) {
	r.pool, r.codes = pool, table
}

// cachedCodes returns the codes of a partition, or nil if they are not in memory.
func (r *Reader) cachedCodes(partition int) []byte {
	if r.pool == nil {
		return nil
	}
	return r.codes.Get(partition)
}

// readCodes calls fn with consecutive parts of a partition's n codes, and the number in each part.
func (r *Reader) readCodes(cursor Cursor, partition, n int, fn func(codes []byte, n int)) (err error) {
	codes := r.cachedCodes(partition)
	if codes == nil && r.pool != nil && n > 0 {
		// A chunk is a whole number of groups of codes, so chunks can be concatenated.
		codes, err = r.pool.Load(r.codes, partition, vector.CodesSize(r.config.Dim, n), func(rest []byte) error {
			return r.readChunks(cursor, partition, n, func(chunk []byte, _ int) { rest = rest[copy(rest, chunk):] })
		})
		if err != nil {
			return err
		}
	}
	if codes == nil {
		return r.readChunks(cursor, partition, n, fn)
	}
	fn(codes, n)
	return nil
}

// readChunks is like readCodes, but bypasses the cache.
func (r *Reader) readChunks(cursor Cursor, partition, vectors int, fn func(codes []byte, n int)) error {
	var key [9]byte
	for chunk, left := 0, vectors; left > 0; chunk, left = chunk+1, left-chunkCodes {
		n, intact := min(left, chunkCodes), false
		_, err := cursor.Get(appendKey(key[:0], codesPrefix, uint32(partition), uint32(chunk)), func(value []byte) error {
			if intact = len(value) == vector.CodesSize(r.config.Dim, n); intact {
				fn(value, n)
			}
			return nil
		})
		if err != nil {
			return err
		}
		if !intact {
			return fmt.Errorf("%w: partition %d is incomplete", ErrCorrupt, partition)
		}
	}
	return nil
}
