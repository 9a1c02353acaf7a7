package segment

import (
	"cmp"
	"strings"
	"unsafe"

	"github.com/cockroachdb/pebble/v2"
)

// Dictionary is a cursor over the terms of a field, in ascending order. It is not safe for
// concurrent use, and must be closed. After an error it behaves as if it were exhausted.
type Dictionary interface {
	// Seek moves to the first term that is not less than from, and reports whether there is one.
	// It must be the first call. Later calls must move forward.
	Seek(from []byte) bool
	// Next moves to the next term, and reports whether there is one.
	Next() bool
	// Term returns the current term. It is valid until the cursor moves: clone it to retain it.
	Term() string
	// Postings returns the postings of the current term, or nil after an error. They are valid
	// until the cursor moves.
	Postings() Postings
	// Close returns the first error.
	Close() error
}

// OpenDictionary returns a new cursor over the terms of a field. Unlike Reader.Terms, it can skip
// terms, and reads their postings without a lookup.
func OpenDictionary(r Reader, field int) (Dictionary, error) {
	if r, ok := r.(interface{ dictionary(int) (Dictionary, error) }); ok {
		return r.dictionary(field)
	}
	return &lookupDictionary{reader: r, field: field}, nil
}

// lookupDictionary serves a Reader of another package, with a lookup for each step.
type lookupDictionary struct {
	reader Reader
	field  int
	term   string
	err    error
}

func (d *lookupDictionary) Seek(from []byte) (found bool) {
	if d.err == nil {
		d.err = d.reader.Terms(d.field, string(from), func(term string, _ int) bool {
			d.term, found = strings.Clone(term), true
			return false
		})
	}
	return found && d.err == nil
}

func (d *lookupDictionary) Next() bool   { return d.Seek([]byte(d.term + "\x00")) }
func (d *lookupDictionary) Term() string { return d.term }
func (d *lookupDictionary) Close() error { return d.err }

func (d *lookupDictionary) Postings() (p Postings) {
	if d.err == nil {
		p, d.err = d.reader.Postings(d.field, d.term)
	}
	return p
}

func (d *Disk) dictionary(field int) (Dictionary, error) {
	prefix := fieldKey(d.id, termKind, field, "")
	it, err := d.db.newIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: fieldKey(d.id, termKind, field+1, "")})
	if err != nil {
		return nil, err
	}
	c := &diskDictionary{it: it, key: fieldKey(d.id, termKind, field, "")}
	c.seeker.Hold()
	c.postings = diskPostings{disk: d, seeker: &c.seeker}
	return c, nil
}

type diskDictionary struct {
	it       *pebble.Iterator
	key      []byte
	seeker   Seeker // reads the lists that are not stored with their terms
	postings diskPostings
	err      error
}

func (c *diskDictionary) Seek(from []byte) bool {
	c.key = append(c.key[:fieldPrefixLen], from...)
	return c.err == nil && c.it.SeekGE(c.key)
}

func (c *diskDictionary) Next() bool { return c.err == nil && c.it.Next() }

func (c *diskDictionary) Term() string {
	key := c.it.Key()
	term := key[min(len(key), fieldPrefixLen):]
	return unsafe.String(unsafe.SliceData(term), len(term))
}

func (c *diskDictionary) Postings() Postings {
	value, err := c.it.ValueAndErr()
	if c.err = cmp.Or(c.err, c.postings.err, c.postings.disk.db.readError(err)); c.err == nil {
		c.err = c.postings.reset(value)
	}
	if c.err != nil {
		return nil
	}
	return &c.postings
}

func (c *diskDictionary) Close() error {
	c.seeker.Release()
	c.postings.disk.db.closeIter(c.it, &c.err)
	return c.err
}

func (s *snapshot) dictionary(field int) (Dictionary, error) {
	c := &memoryDictionary{s: s}
	c.old, c.recent = s.sortedTerms(field)
	return c, nil
}

type memoryDictionary struct {
	s           *snapshot
	old, recent []*memoryTerm // the terms after the current one
	term        string
	postings    memoryPostings
}

func (c *memoryDictionary) Seek(from []byte) bool {
	text := string(from)
	c.old, c.recent = c.old[searchTerms(c.old, text):], c.recent[searchTerms(c.recent, text):]
	return c.Next()
}

func (c *memoryDictionary) Next() bool {
	for t := popTerm(&c.old, &c.recent); t != nil; t = popTerm(&c.old, &c.recent) {
		if c.term, c.postings = t.text, (memoryPostings{term: c.s.view(t)}); c.postings.Count() > 0 {
			return true
		}
	}
	return false
}

func (c *memoryDictionary) Term() string { return c.term }
func (c *memoryDictionary) Close() error { return nil }

func (c *memoryDictionary) Postings() Postings {
	c.postings.i = 0
	return &c.postings
}
