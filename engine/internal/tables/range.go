package tables

import (
	"bytes"
	"errors"
	"slices"
	"sort"
	"sync"

	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"

	"github.com/cairndb/cairn/engine/keys"
)

// Range iterates over sub-keys of one id, in either direction. It reflects every batch for which
// Apply had returned when it was opened. It pins no file, so any step may fail; the caller then
// continues in Pebble, which also returns any error.
type Range struct {
	// Steps counts the versions of keys, including deletions, that the Range has passed.
	Steps int
	// Entire is set if the caller will read up to the bound.
	Entire bool

	set          *Set
	view         *view
	reader       *Reader
	lower, upper []byte
	idHash       uint32
	reverse      bool
	cursors      []rangeCursor // newest first
	file         *file         // the file that was read last
	failed       bool

	// The current key, and the blocks that it may refer to although no cursor does.
	key    []byte
	entry  entry
	source *rangeCursor
	span   *span
	passed []*cachedBlock
	blob   *cachedBlock
}

// rangeCursor is a position in one run.
type rangeCursor struct {
	spans    []runEntry // those within the bounds that the cursor has not entered yet
	span     *span      // nil if the run is exhausted
	metadata *tableMetadata
	// from and to are the bounds of the Range, narrowed to the span.
	from, to []byte
	handle   block.Handle
	block    *cachedBlock
	// The rows [first, end) of the block are within the bounds.
	first, row, end int
	key             colblk.PrefixBytesIter
	newKeys         colblk.Bitmap
	dataBlock
}

var ranges = sync.Pool{New: func() any { return new(Range) }}

// OpenRange returns an unpositioned Range for an id of a slot, or nil if Pebble must be used.
func (r *Reader) OpenRange(s *Set, slot uint16) *Range {
	v := s.view.Load()
	if v.layout == nil || slices.ContainsFunc(v.generations, func(g *generation) bool { return g.changesSubs(int(slot)) }) {
		return nil
	}
	it := ranges.Get().(*Range)
	it.set, it.view, it.reader = s, v, r
	return it
}

// Close releases the Range.
func (it *Range) Close() {
	it.dropCursors()
	it.blob.release()
	*it = Range{cursors: it.cursors, key: it.key[:0], passed: it.passed}
	ranges.Put(it)
}

func (it *Range) dropCursors() {
	it.releasePassed()
	for i := range it.cursors {
		it.cursors[i].block.release()
		it.cursors[i] = rangeCursor{key: it.cursors[i].key}
	}
	it.cursors = it.cursors[:0]
}

func (it *Range) releasePassed() {
	for i, b := range it.passed {
		b.release()
		it.passed[i] = nil
	}
	it.passed = it.passed[:0]
}

// Failed reports whether the Range cannot continue.
func (it *Range) Failed() bool { return it.failed }

// check records an error, and reports whether there was none so far.
func (it *Range) check(err error) bool {
	if err != nil && !it.failed {
		if it.failed = true; it.file != nil {
			it.set.reportRead(it.file, err)
		}
	}
	return !it.failed
}

func (it *Range) recoverFailure() {
	if p := recover(); p != nil {
		it.check(panicError(p))
	}
}

// Seek moves to the first key of [lower, upper) or, in reverse, to the last one. It retains the
// bounds, which must be within the range of one id.
func (it *Range) Seek(lower, upper []byte, reverse bool) bool {
	defer it.recoverFailure()
	it.dropCursors()
	it.lower, it.upper, it.reverse, it.idHash = lower, upper, reverse, filterHash(lower[:idPrefixLen])
	it.cursors = slices.Grow(it.cursors, len(it.view.runs))
	for _, run := range it.view.runs {
		run = run[sort.Search(len(run), func(i int) bool { return !run[i].endsBefore(lower) }):]
		run = run[:sort.Search(len(run), func(i int) bool { return bytes.Compare(run[i].smallest, upper) >= 0 })]
		n := len(it.cursors)
		it.cursors = it.cursors[:n+1]
		c := &it.cursors[n]
		c.spans = run
		// The reads of all runs are deferred together.
		if err := it.enterSpan(c); !it.check(err) && err != nil && !errors.Is(err, errDeferred) {
			return false
		}
		if c.span == nil {
			c.block.release()
			*c, it.cursors = rangeCursor{key: c.key}, it.cursors[:n]
		}
	}
	return !it.failed && it.Next()
}

// Next moves to the next key in the direction of Seek.
func (it *Range) Next() bool {
	defer it.recoverFailure()
	for {
		it.releasePassed()
		front := it.front()
		if front < 0 || !it.check(it.take(it.cursors[front:])) {
			return false
		}
		if status := it.entry.status(); status != Absent {
			return status == Found || it.check(errUsePebble)
		}
	}
}

// front returns the newest cursor that is at the next key, or -1.
func (it *Range) front() int {
	front := -1
	for i := range it.cursors {
		if it.cursors[i].span == nil {
			continue
		}
		if front >= 0 {
			if order := bytes.Compare(it.cursors[i].key.Buf, it.cursors[front].key.Buf); order == 0 || order > 0 != it.reverse {
				continue
			}
		}
		front = i
	}
	return front
}

// take makes the newest version of the first cursor's key current, and moves past all its versions.
func (it *Range) take(cursors []rangeCursor) error {
	it.source = &cursors[0]
	it.key, it.span = append(it.key[:0], it.source.key.Buf...), nil
	for i := range cursors {
		c := &cursors[i]
		for more := true; it.span == nil || more && c.span != nil && bytes.Equal(c.key.Buf, it.key); it.Steps++ {
			if it.span == nil || i == 0 && it.reverse { // a table lists the newest version first
				it.entry, it.span = c.entry(c.row), c.span
			}
			more = c.keyMayRepeat(it.reverse)
			if err := it.step(c); err != nil {
				return err
			}
		}
	}
	return nil
}

// keyMayRepeat reports whether the cursor's next step may lead to another version of its key.
func (c *rangeCursor) keyMayRepeat(reverse bool) bool {
	if reverse {
		return c.row == c.first || !c.newKeys.At(c.row)
	}
	return c.row+1 == c.end || !c.newKeys.At(c.row+1)
}

func (it *Range) step(c *rangeCursor) error {
	switch {
	case it.reverse && c.row > c.first:
		c.row--
		c.keys.SetAt(&c.key, c.row)
	case !it.reverse && c.row+1 < c.end:
		c.row++
		c.keys.SetNext(&c.key)
	default:
		h, ok := it.followingBlock(c)
		if found, err := it.enterBlock(c, h, ok); found || err != nil {
			return err
		}
		return it.enterSpan(c)
	}
	return nil
}

// followingBlock returns the cursor's next block, unless a bound is within its current one.
func (it *Range) followingBlock(c *rangeCursor) (h block.Handle, ok bool) {
	switch {
	case it.reverse && c.first == 0:
		return c.metadata.index.before(c.handle.Offset)
	case !it.reverse && c.end == c.keys.Rows():
		return c.metadata.index.next(c.handle)
	}
	return h, false
}

// enterSpan moves a cursor to the next span that has a key within the bounds. A range deletion in a
// span is thus noticed before any key that it covers is returned.
func (it *Range) enterSpan(c *rangeCursor) error {
	for len(c.spans) > 0 {
		if last := len(c.spans) - 1; it.reverse {
			c.span, c.spans = c.spans[last].span, c.spans[:last]
		} else {
			c.span, c.spans = c.spans[0].span, c.spans[1:]
		}
		if c.metadata = c.span.table.metadata.Load(); c.metadata == nil || c.metadata.deletesIn(it.lower, it.upper) {
			return errUsePebble
		}
		if !c.metadata.filter.mayHaveID(it.idHash) {
			continue
		}
		c.from, c.to = c.span.clip(it.lower, it.upper)
		h, ok := c.outerBlock(it.reverse)
		if found, err := it.enterBlock(c, h, ok); found || err != nil {
			return err
		}
	}
	c.span = nil
	return nil
}

// outerBlock returns the first or the last block that may have keys within the bounds.
func (c *rangeCursor) outerBlock(last bool) (block.Handle, bool) {
	if last {
		return c.metadata.index.findLast(c.to)
	}
	return c.metadata.index.find(c.from)
}

// enterBlock moves a cursor to the next key of its span, starting with block h if ok is set.
func (it *Range) enterBlock(c *rangeCursor, h block.Handle, ok bool) (found bool, _ error) {
	for ; ok; h, ok = it.followingBlock(c) {
		b, err := it.load(&c.span.table.file, h, func() byteRange {
			far, _ := c.outerBlock(!it.reverse)
			return rangeOf(far)
		})
		if err != nil {
			return false, err
		}
		it.passed, c.block, c.handle = append(it.passed, c.block), b, h
		c.init(b.data)
		c.first, _ = c.keys.Search(c.from)
		if c.end, _ = c.keys.Search(c.to); c.first < c.end {
			if c.row = c.first; it.reverse {
				c.row = c.end - 1
			}
			c.newKeys = newKeys(b.data)
			c.key.Init(maxKeyLen(b.data), nil)
			c.keys.SetAt(&c.key, c.row)
			return true, nil
		}
	}
	return false, nil
}

// load returns a reference to a block. farthest returns the last block of the file that the Range
// may need.
func (it *Range) load(f *file, h block.Handle, farthest func() byteRange) (*cachedBlock, error) {
	if it.file = f; h.Length > MaxBlock {
		return nil, errUsePebble
	}
	if b, err := it.reader.buffered(it.set, f, h); b != nil || err != nil {
		return b, err
	}
	return it.reader.read(it.set, f, h, rangeOf(h).union(farthest()), it.Entire)
}

// Key returns the current key, which is valid until the Range moves. After Next has failed, it is
// the key from which Pebble must continue.
func (it *Range) Key() []byte { return it.key }

// Value returns the current value, which is valid until the Range moves. ok is false on failure.
func (it *Range) Value() (value []byte, ok bool) {
	if !it.entry.external {
		return it.entry.value, true
	}
	return it.separatedValue()
}

// Summary describes the current value if it is separated.
func (it *Range) Summary() keys.Summary {
	defer it.recoverFailure()
	return it.entry.summary()
}

// cachedChunks is the number of values of an entire range whose blocks are cached. The rest of a
// large string would evict many blocks, and decodes faster into one reused buffer.
const cachedChunks = 2

func (it *Range) separatedValue() (value []byte, ok bool) {
	defer it.recoverFailure()
	at, err := it.view.locateBlob(it.span, it.entry.value)
	if err == nil && (it.blob == nil || it.blob.id != BlockID{at.file.id, at.block.Offset}) {
		it.blob.release()
		it.blob = nil
		it.reader.decoder.streaming = it.Entire && it.Steps > cachedChunks
		defer func() { it.reader.decoder.streaming = false }()
		it.blob, err = it.load(at.file, at.block, func() byteRange { return it.farthestBlob(at) })
	}
	if !it.check(err) {
		return nil, false
	}
	value, ok = blobValue(it.blob.data, at.row)
	return value, ok || it.check(errNoValue)
}

// farthestBlob returns the last block of a blob file that the rest of the source's block refers to,
// as far as its last rows show.
func (it *Range) farthestBlob(at blobLocation) byteRange {
	const tries = 2 // the last chunk of a string may be too short to be separated
	c := it.source
	for i := 0; c.span != nil && i < min(tries, c.end-c.first); i++ {
		row := c.end - 1 - i
		if it.reverse {
			row = c.first + i
		}
		if e := c.entry(row); e.external {
			if far, err := it.view.locateBlob(c.span, e.value); err == nil && far.file == at.file {
				return rangeOf(far.block)
			}
		}
	}
	return rangeOf(at.block)
}
