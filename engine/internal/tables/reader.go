package tables

import (
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/sstable/block"

	"github.com/cairndb/cairn/engine/keys"
)

// Reader performs the reads of one goroutine. It reads adjacent blocks of sub-keys with
// one request, and decodes each of them only when it is needed.
type Reader struct {
	// Defer defers the reads that would wait for the device; see deferred.go.
	Defer bool
	// Prepared is set by PrepareDeferred.
	Prepared []DeferredRead

	deferred   [maxExtents]DeferredRead
	decoder    Decoder
	extents    [maxExtents]extent // most recently used first
	neighbours neighbours
	waited     bool
	blocked    time.Duration
}

const (
	maxExtents = 4
	// SmallExtent is a length that takes about as long to read as one block.
	SmallExtent = 32 << 10
	// maxExtent bounds the readahead of a Reader.
	maxExtent = 128 << 10
)

var readers = sync.Pool{New: func() any { return new(Reader) }}

// NewReader returns a Reader from a pool.
func NewReader() *Reader { return readers.Get().(*Reader) }

// Release returns the Reader to the pool. None of its Ranges may be used afterwards.
func (r *Reader) Release() {
	for i := range r.extents {
		r.extents[i].file = nil
	}
	r.decoder.Reset()
	r.neighbours.release()
	r.Defer = false
	r.TakeWait()
	readers.Put(r)
}

// TakeWait reports whether, and for how long, reads have waited for the device since the last call.
func (r *Reader) TakeWait() (blocked time.Duration, waited bool) {
	blocked, waited, r.blocked, r.waited = r.blocked, r.waited, 0, false
	return blocked, waited
}

func (r *Reader) noteWait(blocked time.Duration, waited bool) {
	if waited {
		r.blocked, r.waited = r.blocked+blocked, true
	}
}

// use moves an extent to the front.
func (r *Reader) use(i int) *extent {
	e := r.extents[i]
	copy(r.extents[1:], r.extents[:i])
	r.extents[0] = e
	return &r.extents[0]
}

// buffered returns a reference to a block that needs no read, or nil.
func (r *Reader) buffered(s *Set, f *file, h block.Handle) (*cachedBlock, error) {
	if b := s.cache.get(BlockID{f.id, h.Offset}); b != nil {
		return b, nil
	}
	for i := range r.extents {
		if stored := r.extents[i].slice(f, h); stored != nil {
			r.use(i)
			return r.decoder.decodeCached(s, f, stored, h)
		}
	}
	return nil, nil
}

// read reads a block, and returns a reference to it. The caller may also need the blocks in
// wanted, which includes h. They are read too, as far as earlier reads suggest, or if the
// caller is sure to need them.
func (r *Reader) read(s *Set, f *file, h block.Handle, wanted byteRange, sure bool) (*cachedBlock, error) {
	at, reuse := rangeOf(h), maxExtents-1
	switch {
	case wanted.len() <= SmallExtent && (sure || wanted.start == at.start):
		at = wanted
	case sure:
		at.end = max(at.end, min(wanted.end, at.start+maxExtent))
	}
	for i := range r.extents {
		e := &r.extents[i]
		had := e.byteRange
		if e.file != f || e.deferred() || had.end < at.start || rangeOf(h).end < had.start {
			continue
		}
		if ahead := min(4*had.len(), maxExtent); had.start < at.start {
			at.end = max(at.end, min(wanted.end, at.start+ahead))
		} else {
			at.start = min(at.start, at.end-min(at.end-wanted.start, ahead))
		}
		reuse = i
		break
	}
	if err := r.fill(s, reuse, f, at); err != nil {
		return nil, err
	}
	return r.decoder.decodeCached(s, f, r.extents[0].slice(f, h), h)
}

func (r *Reader) fill(s *Set, i int, f *file, at byteRange) error {
	if r.Defer {
		return r.deferFill(s, i, f, at)
	}
	request := r.use(i).fill(f, at)
	s.countRead()
	r.noteWait(request.Blocked, request.Waited)
	return request.Err
}

// Finish completes a lookup that needs a read, and reports whether it has read a file. Its value is
// valid until the Reader's next lookup. If neighbours is set, other sub-keys of a small collection
// are about to be looked up.
func (r *Reader) Finish(l *Lookup, neighbours bool) (status Status, read bool) {
	if neighbours && isSub(l.key) {
		if status, read = r.loadNeighbours(l); status != NeedsRead {
			return status, read
		}
	}
	for status = r.Advance(l); status == NeedsRead; read = true {
		if !isSub(l.key) {
			status = r.readRecord(l)
		} else if status = r.readSub(l, neighbours); status == NeedsRead {
			status = r.Advance(l)
		}
	}
	return status, read
}

// readRecord reads a block without caching it.
func (r *Reader) readRecord(l *Lookup) Status {
	if r.Defer {
		return Unknown
	}
	if l.Prepare(r.decoder.inputBuffer(l.ReadLen())) {
		l.Request.Read()
		r.noteWait(l.Request.Blocked, l.Request.Waited)
	}
	return l.Continue(&r.decoder)
}

func (r *Reader) readSub(l *Lookup, neighbours bool) (status Status) {
	defer l.recoverTo(&status)
	wanted := rangeOf(l.block)
	if m := l.span.table.metadata.Load(); neighbours && l.blobRow < 0 && m != nil {
		if all := m.index.rangeOfID(l.key).union(wanted); all.len() <= SmallExtent {
			wanted = all
		}
	}
	b, err := r.read(l.set, l.file, l.block, wanted, true)
	if err != nil {
		return l.fail(err)
	}
	return l.consume(r.decoder.hold(b))
}

// Advance continues a lookup that needs a read for as long as its blocks are in memory.
func (r *Reader) Advance(l *Lookup) (status Status) {
	defer l.recoverTo(&status)
	for status = NeedsRead; status == NeedsRead && isSub(l.key); {
		b, err := r.buffered(l.set, l.file, l.block)
		if err != nil {
			return l.fail(err)
		}
		if b == nil {
			break
		}
		status = l.consume(r.decoder.hold(b))
	}
	return status
}

// Preload prepares for lookups of n sub-keys whose blocks are close together. It returns false if
// they are scattered, in which case concurrent reads are faster.
func (r *Reader) Preload(s *Set, n int, skip keys.Skip, key func(i int) []byte) bool {
	// The second round reads the separated values that the first has located.
	for range 2 {
		var plan readPlan
		separated := false
		for i := range n {
			l := Lookup{Skip: skip}
			if l.Start(s, key(i)) != NeedsRead || r.Advance(&l) != NeedsRead {
				continue
			}
			if !plan.add(l.file, rangeOf(l.block)) {
				return false
			}
			separated = separated || len(l.span.blobIDs) > 0
		}
		for _, p := range plan {
			if p.file != nil {
				_ = r.fill(s, maxExtents-1, p.file, p.byteRange) // the lookups repeat a failed read
			}
		}
		if !separated || r.HasDeferred() {
			break
		}
	}
	return true
}

// readPlan holds as many reads as are worth performing one after another.
type readPlan [maxExtents / 2]plannedRead

type plannedRead struct {
	file *file
	byteRange
}

// add reports whether the plan has room for a block.
func (p *readPlan) add(f *file, at byteRange) bool {
	i := slices.IndexFunc(p[:], func(r plannedRead) bool { return r.file == nil || r.file == f })
	if i < 0 {
		return false
	}
	if p[i].file == f {
		at = at.union(p[i].byteRange)
	}
	p[i] = plannedRead{f, at}
	return at.len() <= SmallExtent
}
