package segment

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Seeker lets postings and columns share one Pebble iterator, because opening an iterator and its
// table costs more than a seek. It is not safe for concurrent use. Outside Hold and Release, each
// read opens a new iterator.
type Seeker struct {
	held bool
	db   *DB
	it   *pebble.Iterator // of db, or nil
	key  []byte
}

// Hold keeps the iterator open until Release. Meanwhile, s can read only segments that were
// committed before the call, and DB.Close waits.
func (s *Seeker) Hold() { s.held = true }

// Release closes the iterator. The postings and columns of s remain usable.
func (s *Seeker) Release() {
	s.held = false
	s.close()
}

func (s *Seeker) close() {
	if s.it != nil {
		var reported error // seek has already returned this error
		s.db.closeIter(s.it, &reported)
		s.it = nil
	}
}

// Postings is r.Postings, with reads through s.
func (s *Seeker) Postings(r Reader, field int, term string) (Postings, error) {
	d, ok := r.(*Disk)
	if !ok {
		return r.Postings(field, term)
	}
	var p *diskPostings
	s.key = append(segmentKey(s.key, d.id, termKind, uint32(field)), term...)
	err := s.seek(d.db, (*pebble.Iterator).SeekPrefixGE, func(_, value []byte) error {
		p = &diskPostings{disk: d, seeker: s}
		return p.reset(slices.Clone(value))
	})
	if err != nil || p == nil {
		return nil, err
	}
	return p, nil
}

// Columns is r.Columns, with reads through s.
func (s *Seeker) Columns(r Reader) Columns {
	if d, ok := r.(*Disk); ok {
		return s.columns(d)
	}
	return r.Columns()
}

func (s *Seeker) columns(d *Disk) *columns {
	return &columns{loader: &diskLoader{disk: d, seeker: s}, docs: d.docs}
}

// block calls fn with the first block of a column or list whose last document is not less than doc,
// if there is one.
func (s *Seeker) block(d *Disk, kind byte, number, doc uint32, fn func(last uint32, value []byte) error) error {
	s.key = segmentKey(s.key, d.id, kind, number, doc)
	return s.seek(d.db, (*pebble.Iterator).SeekGE, func(key, value []byte) error {
		if !bytes.HasPrefix(key, s.key[:fieldPrefixLen]) {
			return nil
		}
		if len(key) != len(s.key) || binary.BigEndian.Uint32(key[fieldPrefixLen:]) >= d.docs {
			return corrupt("key of a block")
		}
		return fn(binary.BigEndian.Uint32(key[fieldPrefixLen:]), value)
	})
}

// seek moves to s.key, and calls fn with the entry that it finds, if any. fn must not use s.
func (s *Seeker) seek(db *DB, move func(*pebble.Iterator, []byte) bool, fn func(key, value []byte) error) (err error) {
	if s.db != db || db.closing.Load() {
		s.close()
	}
	if s.it == nil {
		if s.it, err = db.newIter(pointReads); err != nil {
			return err
		}
		s.db = db
	}
	if !s.held {
		defer s.close()
	}
	if !move(s.it, s.key) {
		return db.readError(s.it.Error())
	}
	value, err := s.it.ValueAndErr()
	if err = cmp.Or(err, s.it.Error()); err != nil {
		return db.readError(err)
	}
	return fn(s.it.Key(), value)
}
