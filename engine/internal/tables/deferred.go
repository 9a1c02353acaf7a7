package tables

import (
	"fmt"

	"github.com/cairndb/cairn/engine/internal/diskio"
)

// A Reader can defer the reads that would wait for the device. The lookup or Range then fails, and
// the caller repeats it with the same Reader once it has performed those reads.

// MaxDeferred is the number of reads that a Reader can defer at a time.
const MaxDeferred = maxExtents

var errDeferred = fmt.Errorf("%w, or a deferred read", errUsePebble)

// DeferredRead is a read that a Reader has deferred.
type DeferredRead struct {
	diskio.Request
	extent *extent
	handle *diskio.Handle
}

// deferFill is like fill, but reads only from the page cache.
func (r *Reader) deferFill(s *Set, i int, f *file, at byteRange) error {
	if r.extents[i].deferred() {
		return errDeferred // there is no room, so it must wait for the next attempt
	}
	if at.len() >= maxExtent {
		return errUsePebble // such a long read is not worth repeating the work before it
	}
	e := r.use(i)
	var request diskio.Request
	h, err := e.prepare(&request, f, at)
	if err != nil {
		return err
	}
	defer h.Release()
	if !request.ReadCached() {
		return errDeferred
	}
	s.countRead()
	e.finish(&request)
	return nil
}

// HasDeferred reports whether a read has been deferred.
func (r *Reader) HasDeferred() bool {
	for i := range r.extents {
		if r.extents[i].deferred() {
			return true
		}
	}
	return false
}

// CancelDeferred forgets the deferred reads.
func (r *Reader) CancelDeferred() {
	for i := range r.extents {
		if e := &r.extents[i]; e.deferred() {
			e.file = nil
		}
	}
}

// PrepareDeferred sets up the deferred reads. The caller must perform and finish each of them
// before it uses the Reader again. A read that fails is simply needed again.
func (r *Reader) PrepareDeferred(s *Set) {
	n := 0
	for i := range r.extents {
		if e, d := &r.extents[i], &r.deferred[n]; e.deferred() {
			if h, err := e.prepare(&d.Request, e.file, e.byteRange); err == nil {
				d.extent, d.handle = e, h
				s.countRead()
				n++
			}
		}
	}
	r.Prepared = r.deferred[:n]
}

// Finish passes the result to the Reader.
func (d *DeferredRead) Finish() {
	d.handle.Release()
	d.extent.finish(&d.Request)
	*d = DeferredRead{}
}
