package tables

import (
	"maps"

	"github.com/cockroachdb/pebble/v2/sstable/block"
)

const (
	// maxReadahead bounds the reads of a Scanner, which double while they are sequential.
	maxReadahead = 256 << 10
	// maxWindows bounds the memory of a Scanner.
	maxWindows = 48
	// maxWindowAge is the number of calls for which an unused window is kept.
	maxWindowAge = 32
)

// windowKey identifies a window. It includes the run, because virtual tables in different runs can
// share a file. The run is -1 for a blob file.
type windowKey struct {
	name string
	run  int
}

// window caches a contiguous part of a file, and its most recently decoded block.
type window struct {
	extent
	block  block.Handle
	data   []byte // decoded contents of block; empty if there is none
	usedAt int    // value of Scanner.calls
}

// readBlock decodes a block into a window, where it stays until the next call for the same file and
// run. The file's blocks end at end.
func (sc *Scanner) readBlock(f *file, run int, h block.Handle, end uint64) (*window, error) {
	sc.file = f
	key := windowKey{f.Name, run}
	w := sc.windows[key]
	if w == nil && len(sc.windows) == maxWindows {
		sc.dropWindows(0)
	}
	if h.Length > MaxBlock || w == nil && len(sc.windows) == maxWindows {
		return nil, errUsePebble
	}
	if w == nil {
		if w = new(window); sc.windows == nil {
			sc.windows = map[windowKey]*window{}
		}
		sc.windows[key] = w
	}
	if w.usedAt = sc.calls; len(w.data) > 0 && w.block == h {
		return w, nil
	}
	if have := uint64(len(w.stored)); w.slice(f, h) == nil {
		size := rangeOf(h).len()
		if h.Offset >= w.start && h.Offset <= w.start+2*have {
			size = max(size, min(2*have, maxReadahead, end-h.Offset))
		}
		if err := w.fill(f, byteRange{h.Offset, h.Offset + size}).Err; err != nil {
			return nil, err
		}
	}
	// The decoder writes into the window's buffer, since the blocks of all runs are needed at once.
	sc.decoder.block, w.data = w.data, nil
	data, err := sc.decoder.decode(w.slice(f, h), h, 4*MaxBlock)
	if sc.decoder.block = nil; err == nil {
		w.block, w.data = h, data
	}
	return w, err
}

// dropWindows frees the windows that were last used more than age calls ago.
func (sc *Scanner) dropWindows(age int) {
	maps.DeleteFunc(sc.windows, func(_ windowKey, w *window) bool { return sc.calls-w.usedAt > age })
}
