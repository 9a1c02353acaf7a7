package countmin

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

// windowBytes is the number of bytes of a sketch that a merge computes at a time.
const windowBytes = 128 << 10

// Source is an input of Merge.
type Source struct {
	Key    engine.Key
	Weight int64
}

// input is a distinct source, with the sum of its weights.
type input struct {
	*Sketch
	weight int64
	next   uint64 // offset of the next counter that may be nonzero
}

// addProduct returns sum + n·weight for n >= 0, and whether it could be computed without overflow.
func addProduct(sum, n, weight int64) (int64, bool) {
	magnitude := uint64(weight)
	if weight < 0 {
		magnitude = -magnitude
	}
	high, low := bits.Mul64(uint64(n), magnitude)
	result := sum + n*weight
	return result, high == 0 && low <= math.MaxInt64 && (result < sum) == (n*weight < 0)
}

// Merge replaces the sketch at dest with the weighted sum of the sources, which may include dest.
// It returns types.ErrOverflow if a counter would be negative or above MaxCount. After an error,
// the caller must roll back the transaction.
//
// The result is written under a new id, so that the transaction can commit it in parts while the
// old pages stay readable. The time is proportional to the pages that the sources store.
func Merge(t *engine.Txn, dest engine.Key, sources []Source) error {
	out, err := Open(t, dest)
	if err != nil {
		return err
	}
	inputs, err := out.openInputs(t, sources)
	if err != nil {
		return err
	}
	out.total = 0
	for _, in := range inputs {
		var ok bool
		if out.total, ok = addProduct(out.total, in.total, in.weight); !ok {
			return types.ErrOverflow
		}
	}
	if out.total < 0 {
		return types.ErrOverflow
	}
	size := out.grid.Size()
	out.array.Reset()
	if err := out.array.AddLayer(size); err != nil {
		return err
	}
	w := newWindow(min(size, windowBytes))
	for w.from < size {
		w.to = min(w.from+windowBytes, size)
		next := size
		for _, in := range inputs {
			if err := w.add(in); err != nil {
				return err
			}
			next = min(next, in.next)
		}
		if err := w.flush(&out.array); err != nil {
			return err
		}
		w.from = next
	}
	return out.save()
}

// openInputs opens the sources, which must have the dimensions of s.
func (s *Sketch) openInputs(t *engine.Txn, sources []Source) ([]*input, error) {
	var inputs []*input
	byName := make(map[string]*input)
	for _, source := range sources {
		in := byName[string(source.Key.Name)]
		if in == nil {
			sketch, err := Open(t, source.Key)
			if err != nil {
				return nil, err
			}
			if sketch.grid != s.grid {
				return nil, ErrMismatch
			}
			in = &input{Sketch: sketch}
			inputs, byName[string(source.Key.Name)] = append(inputs, in), in
		}
		var ok bool
		if in.weight, ok = addProduct(in.weight, 1, source.Weight); !ok {
			return nil, types.ErrOverflow
		}
	}
	return inputs, nil
}

// window holds the sums for the bytes [from, to) of a sketch. from is at the start of a page.
type window struct {
	from, to uint64
	sums     []int64
	touched  []bool // by page; the sums of all other pages are zero
	buf      []byte
}

func newWindow(size uint64) *window {
	return &window{sums: make([]int64, size/counterLen), touched: make([]bool, size/paged.PageSize+1)}
}

// add adds the counters of an input that are in the window, and advances the input past them.
func (w *window) add(in *input) error {
	if in.next >= w.to {
		return nil
	}
	ok, size := true, in.grid.Size()
	in.next = size
	err := in.array.Scan(0, w.from, size, func(offset uint64, p []byte) bool {
		if offset >= w.to {
			in.next = offset
			return false
		}
		w.touched[(offset-w.from)/paged.PageSize] = true
		sums := w.sums[(offset-w.from)/counterLen:]
		for i := 0; i < len(p)/counterLen && ok; i++ {
			sums[i], ok = addProduct(sums[i], int64(binary.LittleEndian.Uint32(p[i*counterLen:])), in.weight)
		}
		return ok
	})
	if err == nil && !ok {
		return types.ErrOverflow
	}
	return err
}

// flush writes each run of touched pages to a, and clears the window.
func (w *window) flush(a *paged.Array) error {
	for page := uint64(0); page < uint64(len(w.touched)); page++ {
		start := page * paged.PageSize
		for ; page < uint64(len(w.touched)) && w.touched[page]; page++ {
			w.touched[page] = false
		}
		end := min(page*paged.PageSize, w.to-w.from)
		if start >= end {
			continue
		}
		sums := w.sums[start/counterLen : end/counterLen]
		w.buf = w.buf[:0]
		for _, sum := range sums {
			if sum < 0 || sum > MaxCount {
				return types.ErrOverflow
			}
			w.buf = binary.LittleEndian.AppendUint32(w.buf, uint32(sum))
		}
		clear(sums)
		if err := a.WriteRange(0, w.from+start, w.buf); err != nil {
			return err
		}
	}
	return nil
}
