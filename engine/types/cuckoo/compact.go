package cuckoo

import (
	"bytes"
)

// A compaction moves fingerprints to free slots in older layers, starting with the newest layer,
// and removes that layer if it becomes empty. No layer has more buckets than a newer one, so a
// bucket's index determines the corresponding bucket in all older layers.
//
// A compaction of a large filter is divided into steps, each of which searches a limited number of
// bucket pairs. The filter is valid after every step.
const (
	deleteBudget  = 1 << 12
	compactBudget = 1 << 18
)

// cursor is the position of the next slot to move.
type cursor struct{ layer, offset uint64 }

// deletionCompacts reports whether the next deletion starts or continues a compaction. That is the
// case if, after it, the number of deletions exceeds a tenth of the number of items.
func (f *Filter) deletionCompacts() bool {
	return f.array.Layers() > 1 && (f.cursor.layer != 0 || f.deletions+1 > (max(f.items, 1)-1)/10)
}

// Compact starts or continues a compaction of all layers. One call completes it, unless the filter
// has hundreds of thousands of items outside its first layer.
func (f *Filter) Compact() error {
	f.array.MarkDirty(f)
	return f.compact(compactBudget, true)
}

// compact performs one step. Unless all is set, the compaction ends at the first layer that it
// cannot remove.
func (f *Filter) compact(budget int, all bool) error {
	if f.cursor.layer == 0 {
		f.cursor = cursor{layer: uint64(f.array.Layers() - 1)}
	}
	for f.cursor.layer > 0 {
		layer := int(f.cursor.layer)
		if !f.drain(layer, &budget) {
			return f.array.Err()
		}
		if layer == f.array.Layers()-1 && len(f.nextPieces(layer, 0, 1)) == 0 {
			f.array.RemoveLayer()
		} else if !all {
			break
		}
		f.cursor = cursor{layer: uint64(layer - 1)}
	}
	f.cursor, f.deletions = cursor{}, 0
	return f.array.Err()
}

// drain moves fingerprints from the cursor onward, and reports whether it reached the layer's end.
func (f *Filter) drain(layer int, budget *int) bool {
	const batchPieces = 64
	for f.array.Err() == nil {
		pieces := f.nextPieces(layer, f.cursor.offset, batchPieces)
		for _, p := range pieces {
			for i, fingerprint := range p.slots {
				if f.cursor.offset = p.offset + uint64(i); *budget <= 0 {
					return false
				}
				if fingerprint != 0 {
					*budget -= f.move(layer, f.cursor.offset, fingerprint)
				}
			}
			f.cursor.offset++
		}
		if len(pieces) < batchPieces {
			return f.array.Err() == nil
		}
	}
	return false
}

// move tries to move a fingerprint to an older layer, and returns the number of layers searched.
func (f *Filter) move(layer int, offset uint64, fingerprint byte) int {
	for older := range layer {
		if f.replace(older, entry{offset / f.bucketSize, fingerprint}, 0, fingerprint) {
			f.array.SetByte(layer, offset, 0)
			return older + 1
		}
	}
	return layer
}

// piece is a copy of consecutive slots.
type piece struct {
	offset uint64
	slots  []byte
}

// nextPieces returns up to n pieces of the nonempty pages from an offset onward.
func (f *Filter) nextPieces(layer int, from uint64, n int) (pieces []piece) {
	// The array records any error; see paged.Array.Err.
	_ = f.array.Scan(layer, from, f.array.Size(layer), func(offset uint64, p []byte) bool {
		pieces = append(pieces, piece{offset, bytes.Clone(p)})
		return len(pieces) < n
	})
	return pieces
}
