package tables

import (
	"bytes"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"

	"github.com/cairndb/cairn/engine/keys"
)

// Scanner reads ranges of records in key order. Unlike a Pebble iterator it allocates nothing per
// block and evicts nothing from the block cache, which halves the cost of a scan.
//
// Each call reads the current view. A Scanner serves one Set and one goroutine at a time. The zero
// value is ready for use.
type Scanner struct {
	// AllDatabases makes Scan ignore its argument db.
	AllDatabases bool
	// SkipValue, if not nil, reports whether Scan passes nil instead of reading a separated value.
	SkipValue func(key []byte, s keys.Summary) bool
	// KeepPosition speeds up calls for ascending ranges. The Scanner then retains the metadata of
	// the files until Release.
	KeepPosition bool

	decoder Decoder
	windows map[windowKey]*window
	calls   int // number of calls of Scan; used to age windows
	cursors []runCursor
	key     []byte // the key that was merged last
	// Unless layout is nil, the cursors belong to it, and have passed only keys before passed.
	layout *layout
	passed []byte

	// The state of the current call.
	set  *Set
	view *view
	to   []byte
	file *file // the file that was read last
}

// Scan calls fn for each record of a slot and database in [from, to) until fn returns false. The
// arguments of fn are valid only during the call. The result reflects every batch for which Apply
// has returned.
//
// If Scan returns false, the caller must discard what fn has received and read the range through
// Pebble, which also returns any error.
func (sc *Scanner) Scan(s *Set, db uint8, from, to []byte, fn func(key, value []byte) bool) (ok bool) {
	sc.set, sc.view, sc.to, sc.key = s, s.view.Load(), to, sc.key[:0]
	var err error
	defer func() {
		if p := recover(); p != nil {
			err, ok = panicError(p), false
		}
		if err != nil && sc.file != nil {
			s.reportRead(sc.file, err)
		}
		sc.endCall(ok)
	}()
	if sc.view.layout == nil || slices.ContainsFunc(sc.view.generations, func(g *generation) bool {
		return g.changesRecords(slotOf(from))
	}) {
		return false
	}
	if err = sc.seek(from); err == nil {
		err = sc.merge(db, fn)
	}
	return err == nil
}

func (sc *Scanner) endCall(ok bool) {
	if sc.layout, sc.passed = sc.view.layout, append(sc.passed[:0], sc.to...); !ok || !sc.KeepPosition {
		sc.Release()
	}
	sc.set, sc.view, sc.to, sc.file = nil, nil, nil, nil
	if sc.calls++; sc.calls%maxWindowAge == 0 {
		sc.dropWindows(maxWindowAge)
	}
}

// Release forgets the position, and retains only file contents.
func (sc *Scanner) Release() {
	for i := range sc.cursors {
		sc.cursors[i] = runCursor{key: sc.cursors[i].key}
	}
	sc.layout, sc.cursors = nil, sc.cursors[:0]
}

func (sc *Scanner) seek(from []byte) error {
	if sc.layout != sc.view.layout || bytes.Compare(from, sc.passed) < 0 {
		sc.Release()
		sc.cursors = slices.Grow(sc.cursors, len(sc.view.runs))[:len(sc.view.runs)]
	}
	for i, run := range sc.view.runs {
		c := &sc.cursors[i]
		if c.valid() && c.seekInBlock(from) && !c.metadata.deletesIn(from, sc.to) {
			c.window.usedAt = sc.calls
			continue
		}
		first := sort.Search(len(run), func(j int) bool { return !run[j].endsBefore(from) })
		c.run, c.spans = i, run[first:]
		if err := sc.enterSpan(c, from); err != nil {
			return err
		}
	}
	return nil
}

// seekInBlock advances to the first key at or after from, and reports whether that is in the
// cursor's current block and span.
func (c *runCursor) seekInBlock(from []byte) bool {
	const near = 3 // the steps that cost less than a search
	for i := 0; bytes.Compare(c.key.Buf, from) < 0; i++ {
		if i == near {
			return c.search(from)
		}
		if c.row++; c.row == c.keys.Rows() {
			return false
		}
		c.keys.SetNext(&c.key)
	}
	return c.inSpan()
}

// search is like seekInBlock, for a cursor at any row.
func (c *runCursor) search(from []byte) bool {
	if c.row, _ = c.keys.Search(from); c.row == c.keys.Rows() {
		return false
	}
	c.keys.SetAt(&c.key, c.row)
	return c.inSpan()
}

// inSpan updates prefix after a move, and reports whether the key is within the current span.
func (c *runCursor) inSpan() bool {
	c.prefix = abbreviate(c.key.Buf)
	return c.prefix < c.spans[0].high || !c.spans[0].endsBefore(c.key.Buf)
}

// merge emits the newest version of each key. There are few runs, and one of them holds most keys,
// so a linear search for the smallest key is as fast as a heap.
func (sc *Scanner) merge(db uint8, fn func(key, value []byte) bool) error {
	for {
		var first *runCursor
		for i := range sc.cursors {
			if c := &sc.cursors[i]; c.valid() && (first == nil || c.compare(first) < 0) {
				first = c
			}
		}
		if first == nil || bytes.Compare(first.key.Buf, sc.to) >= 0 {
			return nil
		}
		// Runs are ordered newest first, and so are the versions of a key within a table.
		if !bytes.Equal(first.key.Buf, sc.key) {
			sc.key = append(sc.key[:0], first.key.Buf...)
			if p, ok := keys.Parse(sc.key); !ok {
				return errUsePebble
			} else if p.DB == db || sc.AllDatabases {
				if value, live, err := sc.value(first); err != nil || live && !fn(sc.key, value) {
					return err
				}
			}
		}
		if err := sc.next(first); err != nil {
			return err
		}
	}
}

// value returns the value at a cursor. live is false for a deletion.
func (sc *Scanner) value(c *runCursor) (value []byte, live bool, err error) {
	e := c.entry(c.row)
	switch status := e.status(); {
	case status == Unknown:
		return nil, false, errUsePebble
	case status == Absent:
		return nil, false, nil
	case !e.external:
		return e.value, true, nil
	case sc.SkipValue != nil && sc.SkipValue(sc.key, e.summary()):
		return nil, true, nil
	}
	at, err := sc.view.locateBlob(c.spans[0].span, e.value)
	if err != nil {
		return nil, false, err
	}
	w, err := sc.readBlock(at.file, -1, at.block, at.index.end())
	if err != nil {
		return nil, false, err
	}
	value, found := blobValue(w.data, at.row)
	if !found {
		return nil, false, errNoValue
	}
	return value, true, nil
}

// runCursor is a position in one run.
type runCursor struct {
	run      int
	spans    []runEntry     // spans[0] is the current one; empty if the run is exhausted
	metadata *tableMetadata // of the current span
	window   *window        // holds block
	block    block.Handle
	row      int
	key      colblk.PrefixBytesIter
	prefix   uint64 // abbreviation of the key; see abbreviate
	dataBlock
}

func (c *runCursor) valid() bool { return len(c.spans) > 0 }

func (c *runCursor) compare(other *runCursor) int {
	switch {
	case c.prefix < other.prefix:
		return -1
	case c.prefix > other.prefix:
		return 1
	}
	return bytes.Compare(c.key.Buf, other.key.Buf)
}

// enterSpan moves a cursor to the first key at or after from, starting with its current span.
func (sc *Scanner) enterSpan(c *runCursor, from []byte) error {
	for ; c.valid() && bytes.Compare(c.spans[0].smallest, sc.to) < 0; c.spans = c.spans[1:] {
		s := &c.spans[0]
		if bytes.Compare(from, s.smallest) < 0 {
			from = s.smallest
		}
		if c.metadata = s.table.metadata.Load(); c.metadata == nil || c.metadata.deletesIn(from, sc.to) {
			return errUsePebble
		}
		for h, ok := c.metadata.index.find(from); ok; h, ok = c.metadata.index.next(h) {
			if err := sc.loadBlock(c, h); err != nil {
				return err
			}
			if c.search(from) {
				return nil
			}
			if c.row < c.keys.Rows() { // otherwise the separator exceeds the block's last key
				break
			}
		}
	}
	c.spans = nil
	return nil
}

func (sc *Scanner) next(c *runCursor) error {
	more := true
	if c.row++; c.row < c.keys.Rows() {
		c.keys.SetNext(&c.key)
	} else if h, ok := c.metadata.index.next(c.block); !ok {
		more = false
	} else if err := sc.loadBlock(c, h); err != nil {
		return err
	} else {
		c.keys.SetAt(&c.key, 0)
	}
	if more && c.inSpan() {
		return nil
	}
	c.spans = c.spans[1:]
	return sc.enterSpan(c, nil)
}

// loadBlock moves a cursor to the first row of a block of its current span.
func (sc *Scanner) loadBlock(c *runCursor, h block.Handle) error {
	w, err := sc.readBlock(&c.spans[0].table.file, c.run, h, c.metadata.index.end)
	if err != nil {
		return err
	}
	c.window, c.block, c.row = w, h, 0
	c.init(w.data)
	c.key.Init(maxKeyLen(w.data), nil)
	return nil
}
