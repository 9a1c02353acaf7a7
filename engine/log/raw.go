package log

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/wake"
)

// RawReader reads the log as a byte stream. Reads may end in the middle of a record, and only a
// reader from ReadVerified verifies records. It is not safe for concurrent use.
type RawReader struct {
	l          *Log
	off        uint64
	file       vfs.File
	start, end uint64    // last known bounds of the open segment
	verifier   *verifier // may be nil
}

// ReadRaw returns a reader positioned at from. Possible errors are ErrDropped and ErrBeyondEnd.
func (l *Log) ReadRaw(from uint64) (*RawReader, error) {
	switch {
	case from < l.Start():
		return nil, fmt.Errorf("%w: %d, it starts at %d", ErrDropped, from, l.Start())
	case from > l.Written():
		return nil, fmt.Errorf("%w: %d, it ends at %d", ErrBeyondEnd, from, l.Written())
	}
	return &RawReader{l: l, off: from}, nil
}

// Offset returns the offset of the next byte.
func (r *RawReader) Offset() uint64 { return r.off }

// Read fills p with bytes that have been written to the operating system. It returns io.EOF if
// there are none, and may be called again later.
func (r *RawReader) Read(p []byte) (n int, err error) {
	if r.verifier != nil {
		return r.readVerified(p)
	}
	return r.read(p)
}

func (r *RawReader) read(p []byte) (n int, err error) {
	for n < len(p) {
		ok, err := r.ready()
		if err != nil {
			return n, err
		}
		if !ok {
			break
		}
		want := min(uint64(len(p)-n), r.end-r.off)
		m, err := r.file.ReadAt(p[n:n+int(want)], segmentHeaderSize+int64(r.off-r.start))
		n += m
		r.off += uint64(m)
		if uint64(m) < want {
			if errors.Is(err, io.EOF) { // a truncated segment is not the end of the log
				err = io.ErrUnexpectedEOF
			}
			r.l.o.OnReadError(r.l.segmentPath(r.start))
			return n, fmt.Errorf("log: reading %s: %w", r.l.segmentPath(r.start), err)
		}
	}
	if n == 0 && len(p) > 0 {
		return 0, io.EOF
	}
	return n, nil
}

// ready opens the segment that holds off. It returns false at the end of the log.
func (r *RawReader) ready() (bool, error) {
	if r.file != nil && r.off < r.end {
		return true, nil
	}
	start, end, err := r.l.locate(r.off)
	if err == nil && r.start != start {
		err = r.Close() // as in Cursor.ready
	}
	if err != nil || r.off == end {
		return false, err
	}
	if r.file == nil {
		if r.file, err = r.l.fs.Open(r.l.segmentPath(start), vfs.SequentialReadsOption); err != nil {
			r.l.o.OnReadError(r.l.segmentPath(start))
			return false, fileError(err)
		}
	}
	r.start, r.end = start, end
	return true, nil
}

// Close releases the reader's file.
func (r *RawReader) Close() error {
	if r.file == nil {
		return nil
	}
	err := r.file.Close()
	r.file = nil
	return err
}

// OnWritten calls fn once, on one of the log's goroutines: with nil when Written reaches off, or
// with an error if the log fails permanently or is closed first. fn must not block.
func (l *Log) OnWritten(off uint64, fn func(error)) {
	if !l.followers.add(waiter{off: off, fn: fn}) {
		go fn(ErrClosed)
		return
	}
	if l.Written() >= off || l.Err() != nil {
		wake.Notify(l.wakeNotifier)
	}
}

// Hold prevents Drop from deleting the records at or after an offset.
type Hold struct {
	l   *Log
	off atomic.Uint64
}

// Hold returns a hold at from, or ErrDropped if that offset has already been dropped.
func (l *Log) Hold(from uint64) (*Hold, error) {
	h := &Hold{l: l}
	h.off.Store(from)
	l.mu.Lock()
	defer l.mu.Unlock()
	if start := l.Start(); from < start {
		return nil, fmt.Errorf("%w: %d, it starts at %d", ErrDropped, from, start)
	}
	l.holds = append(l.holds, h)
	return h, nil
}

// Move advances the hold. It never moves it backwards.
func (h *Hold) Move(to uint64) {
	for {
		was := h.off.Load()
		if to <= was || h.off.CompareAndSwap(was, to) {
			return
		}
	}
}

// Offset returns the oldest offset that the hold retains.
func (h *Hold) Offset() uint64 { return h.off.Load() }

// Release releases the hold. It is idempotent.
func (h *Hold) Release() {
	h.l.mu.Lock()
	defer h.l.mu.Unlock()
	h.l.holds = slices.DeleteFunc(h.l.holds, func(o *Hold) bool { return o == h })
}

// held returns the minimum of before and the offsets of all holds. The caller holds mu.
func (l *Log) held(before uint64) uint64 {
	for _, h := range l.holds {
		before = min(before, h.off.Load())
	}
	return before
}

// CommonPoint returns the offset up to which two logs, given by their term histories and end
// offsets, are identical. A term has a single writer, so two logs that share a term are identical
// up to the point where the term ends in either of them. It returns 0 if the logs share no term.
func CommonPoint(a []Term, aEnd uint64, b []Term, bEnd uint64) uint64 {
	for i := len(a) - 1; i >= 0; i-- {
		j := slices.Index(b, a[i])
		if j < 0 {
			continue
		}
		return min(termEnd(a, i, aEnd), termEnd(b, j, bEnd))
	}
	return 0
}

func termEnd(terms []Term, i int, end uint64) uint64 {
	if i+1 < len(terms) {
		return min(terms[i+1].Start, end)
	}
	return end
}
