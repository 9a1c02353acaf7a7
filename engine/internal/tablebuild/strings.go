package tablebuild

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
)

// String is a string that fits into its meta record.
type String struct {
	Name, Value []byte
	ExpireAt    int64 // unix milliseconds, or 0
	DB          uint8 // logical
}

// Strings is a list that is sorted by keys.Hash of the name, database and name. It is not a slice,
// so that the caller's slice of another type need not be copied.
type Strings struct {
	Len int
	At  func(i int) *String
}

func (s *String) header(modified uint32) keys.Header {
	return keys.Header{Type: keys.TypeString, ExpireAt: s.ExpireAt, Modified: modified}
}

func countStrings(c *keys.Counters, strs Strings) {
	for i := range strs.Len {
		s := strs.At(i)
		at, found := slices.BinarySearchFunc(c.DBs, s.DB, func(d keys.DBCounters, db uint8) int { return cmp.Compare(d.DB, db) })
		if !found {
			c.DBs = slices.Insert(c.DBs, at, keys.DBCounters{DB: s.DB})
		}
		d, h := &c.DBs[at], s.header(0)
		d.Keys++
		d.Bytes += uint64(keys.MetaOverhead + len(s.Name) + h.Len() + len(s.Value))
		if s.ExpireAt != 0 {
			d.Expires++
		}
	}
}

func stringRecords(slot uint16, strs Strings, modified uint32) entryStream {
	var key, record []byte
	next := 0
	return func() ([]byte, []byte) {
		if next == strs.Len {
			return nil, nil
		}
		s := strs.At(next)
		h := s.header(modified)
		next++
		key = keys.AppendMeta(key[:0], slot, s.DB, s.Name)
		record = append(h.Append(record[:0]), s.Value...)
		return key, record
	}
}

func stringExpiries(slot uint16, strs Strings) entryStream {
	var expiring []*String
	for i := range strs.Len {
		if s := strs.At(i); s.ExpireAt != 0 {
			expiring = append(expiring, s)
		}
	}
	slices.SortFunc(expiring, func(a, b *String) int {
		if c := cmp.Or(cmp.Compare(a.ExpireAt, b.ExpireAt), cmp.Compare(a.DB, b.DB)); c != 0 {
			return c
		}
		return bytes.Compare(a.Name, b.Name)
	})
	var key []byte
	return func() ([]byte, []byte) {
		if len(expiring) == 0 {
			return nil, nil
		}
		s := expiring[0]
		expiring = expiring[1:]
		key = keys.AppendExpiry(key[:0], slot, s.ExpireAt, keys.ExpireKey, s.DB, s.Name)
		return key, nil
	}
}
