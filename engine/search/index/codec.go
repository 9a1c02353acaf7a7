package index

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/codec"
	"github.com/cairndb/cairn/engine/keys"
)

// encoder appends the fields of catalog entries and manifests.
type encoder []byte

func (w *encoder) uint(n uint64) { *w = binary.AppendUvarint(*w, n) }

func (w *encoder) bool(b bool) {
	if b {
		w.uint(1)
	} else {
		w.uint(0)
	}
}

func (w *encoder) string(s string) {
	w.uint(uint64(len(s)))
	*w = append(*w, s...)
}

func (w *encoder) strings(list []string) {
	w.uint(uint64(len(list)))
	for _, s := range list {
		w.string(s)
	}
}

// slots appends a set of slots as a list of ranges.
func (w *encoder) slots(b *roaring.Bitmap) {
	var bounds []uint32 // start and end of each range
	if b.GetCardinality() == keys.Slots {
		bounds = []uint32{0, keys.Slots}
	} else {
		b.Iterate(func(slot uint32) bool {
			if n := len(bounds); n > 0 && bounds[n-1] == slot {
				bounds[n-1]++
			} else {
				bounds = append(bounds, slot, slot+1)
			}
			return true
		})
	}
	w.uint(uint64(len(bounds) / 2))
	for _, bound := range bounds {
		w.uint(uint64(bound))
	}
}

var errMalformed = errors.New("malformed encoding")

// decoder is the inverse of encoder. After an error it returns zero values.
type decoder struct{ codec.Decoder }

func newDecoder(b []byte) decoder { return decoder{codec.NewDecoder(b)} }

func (r *decoder) finish() error {
	if !r.Complete() {
		return errMalformed
	}
	return nil
}

// count reads a number of items that take at least one byte each.
func (r *decoder) count() int { return int(r.Count(math.MaxInt, 1)) }

func (r *decoder) bool() bool { return r.Uvarint() != 0 }

func (r *decoder) string() string { return string(r.Bytes(r.Uvarint())) }

func (r *decoder) strings() (list []string) {
	for range r.count() {
		list = append(list, r.string())
	}
	return list
}

func (r *decoder) slots() *roaring.Bitmap {
	b := roaring.New()
	for range r.count() {
		if from, to := r.Uvarint(), r.Uvarint(); from < to && to <= keys.Slots {
			b.AddRange(from, to)
		} else {
			r.Fail()
		}
	}
	return b
}
