package names

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/engine/keys"
)

// A scan returns keys in the order of their cursors, whether or not it uses the index, so it can
// change between the two at any page, and continue on another node. The index has another order, so
// a page requires a pass over all names with the prefix. If they are few, each page makes that
// pass. Otherwise one pass serves many pages; see window.go.

const (
	// maxPass limits the names that a page reads for itself, unless it has asked for more.
	maxPass = 4096
	// minPage is the number of names that such a page returns if it has asked for fewer. It bounds
	// the passes of a scan.
	minPage = 256
	// entryBytes is the memory of an Entry, without its name.
	entryBytes = 32
)

var errTooMany = errors.New("too many names have the prefix")

// Query selects the keys of a database whose names have a prefix, which must not be empty.
type Query struct {
	DB     uint8
	Prefix string
	// From and To are cursors. To is exclusive.
	From, To uint64
	// Count is the number of names that the caller wants.
	Count int
	// Keys is the number of records that a complete scan of the store would read instead.
	Keys int64
}

// Entry is a stored key, which may have expired.
type Entry struct {
	Name               []byte
	cursor, generation uint32
}

// NewEntry returns the entry of a key that is not in the index.
func NewEntry(name []byte) Entry {
	return Entry{Name: name, cursor: uint32(keys.Cursor(keys.Slot(name), keys.Hash(name)))}
}

// Cursor returns the key's cursor.
func (e Entry) Cursor() uint64 { return uint64(e.cursor) }

// Sort sorts entries in the order of a scan of the store, and removes duplicates.
func Sort(entries []Entry) []Entry {
	slices.SortFunc(entries, func(a, b Entry) int {
		if a.cursor != b.cursor {
			return cmp.Compare(a.cursor, b.cursor)
		}
		return cmp.Or(cmp.Compare(keys.Hash(a.Name), keys.Hash(b.Name)), bytes.Compare(a.Name, b.Name))
	})
	return slices.CompactFunc(entries, func(a, b Entry) bool { return a.cursor == b.cursor && bytes.Equal(a.Name, b.Name) })
}

// search returns the number of sorted entries before a cursor.
func search(entries []Entry, cursor uint64) int {
	n, _ := slices.BinarySearchFunc(entries, cursor, func(e Entry, cursor uint64) int { return cmp.Compare(e.Cursor(), cursor) })
	return n
}

// Page has all keys of a Query that are before the cursor End, sorted. Their names must not be
// modified.
type Page struct {
	Entries []Entry
	End     uint64

	in    *instance
	clock uint64
}

// Outdated reports whether a key of the slot may have been deleted since the page was read.
func (p *Page) Outdated(slot uint16) bool {
	return p.in.slots.all[slot].removedAt.Load() > p.clock || p.in.isClosing() || p.in.failure.Err() != nil
}

// shorten ends the page after n entries and the rest of their last bucket.
func (p *Page) shorten(n int) {
	if len(p.Entries) > n {
		end := p.Entries[n-1].Cursor() + 1
		if kept := search(p.Entries, end); kept < len(p.Entries) {
			p.Entries, p.End = p.Entries[:kept], end
		}
	}
}

// List returns the first keys of a query, as of some time during the call. If ok is false, the
// caller must read this page from the store.
func (x *Index) List(q Query) (p Page, ok bool) {
	in := x.instance()
	if in == nil || in.congested.Load() || in.backlog.Load() > maxReaderBacklog {
		return p, false
	}
	// The names of a slot are pending by the time it is covered, so check that first.
	if q.To = in.slots.coveredUntil(q.From, q.To); q.To <= q.From || !in.acquire() {
		return p, false
	}
	defer in.release()
	clock := in.slots.clock.Load()
	p, ok = in.list(q)
	p.in, p.clock = in, clock
	return p, ok
}

func (in *instance) list(q Query) (p Page, ok bool) {
	limit := min(int64(max(q.Count, maxPass)), q.Keys/sparse)
	in.mu.Lock()
	err := in.apply()
	if err != nil || in.large.size(q) > limit {
		defer in.mu.Unlock()
		if err != nil {
			return p, false
		}
		return in.readWindow(q)
	}
	in.mu.Unlock()
	it, err := in.newIter(q)
	if err != nil {
		return p, false
	}
	if p, _, err = in.pass(it, q, limit); errors.Is(err, errTooMany) {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.large.setSize(q, limit+1)
	}
	p.shorten(max(q.Count, minPage))
	return p, err == nil
}

// lowerBound returns the first possible entry of a query.
func (q *Query) lowerBound() []byte { return append([]byte{q.DB}, q.Prefix...) }

func (in *instance) newIter(q Query) (*pebble.Iterator, error) {
	o := &pebble.IterOptions{LowerBound: q.lowerBound()}
	for i := len(o.LowerBound) - 1; i >= 0 && o.UpperBound == nil; i-- {
		if o.LowerBound[i] < 0xff {
			o.UpperBound = append(slices.Clone(o.LowerBound[:i]), o.LowerBound[i]+1)
		}
	}
	it, err := in.db.NewIter(o)
	in.failOn(err)
	return it, err
}

// pass reads all names of an iterator, and closes it. It returns as many of the query's first keys
// as fit in passBytes, and the number of names that it has read. It gives up after limit names.
func (in *instance) pass(it *pebble.Iterator, q Query, limit int64) (p Page, read int64, err error) {
	c := collector{page: Page{End: q.To}, from: q.From, maxBytes: in.passBytes()}
	slice := timeslice.Start()
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if read++; read > limit || read%maxPass == 0 && in.isClosing() {
			err = errTooMany
			break
		} else if read%maxPass == 0 {
			slice.Step()
		}
		e := NewEntry(it.Key()[1:])
		if e.generation = generationOf(it.Value()); in.slots.valid(&e) {
			err = c.add(e)
		}
	}
	if failed := it.Close(); failed != nil {
		in.failure.Set(failed)
		err = failed
	}
	if err != nil {
		return Page{}, read, err
	}
	c.page.Entries = Sort(c.page.Entries)
	return c.page, read, nil
}

// passBytes returns the memory that the result of a pass may use.
func (in *instance) passBytes() int { return int(min(max(in.o.Cache.MaxSize()/16, 1<<20), 8<<20)) }

// collector keeps the entries with the lowest cursors that fit in its memory.
type collector struct {
	page     Page
	from     uint64
	maxBytes int
	names    arena.Arena
}

func (c *collector) add(e Entry) error {
	if e.Cursor() < c.from || e.Cursor() >= c.page.End {
		return nil
	}
	e.Name = c.names.Copy(e.Name)
	if c.page.Entries = append(c.page.Entries, e); c.names.Used()+len(c.page.Entries)*entryBytes <= c.maxBytes {
		return nil
	}
	all := Sort(c.page.Entries)
	if c.page.End = all[len(all)*3/4].Cursor(); c.page.End == c.from {
		return errTooMany
	}
	c.page.Entries, c.names = all[:search(all, c.page.End)], arena.Arena{}
	for i := range c.page.Entries {
		c.page.Entries[i].Name = c.names.Copy(c.page.Entries[i].Name)
	}
	return nil
}
