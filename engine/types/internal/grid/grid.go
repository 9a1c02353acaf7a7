// Package grid maps items to the cells of a table in which each row has its own hash function, as
// in count-min and top-k sketches. The table is layer 0 of a paged array, row after row. In row i,
// an item maps to column MurmurHash2(item, seed i) mod width, as in Redis.
package grid

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/internal/murmur"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

const (
	// MaxDepth is the maximum number of rows. It bounds the work for one item.
	MaxDepth = 1 << 10
	// MaxBytes is the maximum size of a table.
	MaxBytes = 64 << 30

	// maxPages bounds the pages that one operation accesses, because they stay in memory.
	maxPages = 1 << 21
	// cellWork is roughly the number of bytes that can be copied in the time it takes to access a
	// cell.
	cellWork = 64
	// maxWork limits the work of one operation, so that it holds its lock for seconds at most.
	maxWork = 4 << 30
	// maxProbedCells is the maximum number of cells for which prefetching their pages is cheaper
	// than running the command on a worker.
	maxProbedCells = 256
)

// ErrTooMuchWork means that the items of one operation would take too long at the table's depth.
var ErrTooMuchWork = errors.New("grid: the items are too large for the depth")

// Grid is the shape of a table.
type Grid struct {
	Width, Depth uint64
	CellLen      uint64 // bytes
}

// Valid reports whether the table has cells, and is within MaxDepth and MaxBytes.
func (g Grid) Valid() bool {
	return g.Depth >= 1 && g.Depth <= MaxDepth && g.Width >= 1 && g.Width <= MaxBytes/g.CellLen/g.Depth
}

// Size returns the size of a valid table in bytes.
func (g Grid) Size() uint64 { return g.Width * g.Depth * g.CellLen }

// Work estimates the time that Visit takes, expressed as the number of bytes that could be copied
// in that time.
func (g Grid) Work(items [][]byte) (work uint64) {
	for _, item := range items {
		work += uint64(len(item)) + cellWork
	}
	return work * g.Depth
}

// Probe accesses the pages of the items in an array that paged.Array.Probe has opened. It reports
// false if there are too many.
func (g Grid) Probe(a *paged.Array, items [][]byte) bool {
	const maxProbedWork = 4 * maxProbedCells * cellWork
	return uint64(len(items))*g.Depth <= maxProbedCells && g.Work(items) <= maxProbedWork &&
		g.Visit(a, items, func(int, []uint64) error { return nil }) == nil
}

// Visit calls fn for each item in order, with the offset of its cell in each row. It loads the
// pages of many items at a time. It returns engine.ErrTooLarge if they would take too much memory,
// and ErrTooMuchWork if the items would take too much time.
func (g Grid) Visit(a *paged.Array, items [][]byte, fn func(i int, cells []uint64) error) error {
	if min(uint64(len(items))*g.Depth, g.Size()/paged.PageSize) > maxPages {
		return engine.ErrTooLarge
	}
	if g.Work(items) > maxWork {
		return ErrTooMuchWork
	}
	depth := int(g.Depth)
	batch := min(len(items), engine.MaxPreload/depth)
	cells, pages := make([]uint64, batch*depth), make([]paged.PageID, batch*depth)
	for first := 0; first < len(items) && a.Err() == nil; first += batch {
		n := min(batch, len(items)-first)
		for i, item := range items[first : first+n] {
			for row := range g.Depth {
				offset := (row*g.Width + uint64(murmur.Sum32(item, uint32(row)))%g.Width) * g.CellLen
				at := i*depth + int(row)
				cells[at], pages[at] = offset, paged.PageOf(0, offset)
			}
		}
		a.Preload(pages[:n*depth])
		for i := range n {
			if err := fn(first+i, cells[i*depth:][:depth]); err != nil {
				return err
			}
		}
	}
	return a.Err()
}
