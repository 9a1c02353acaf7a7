package rdb

import (
	"math"

	"github.com/cairndb/cairn/engine"
)

// catalogField is the auxiliary field that holds the store's catalog: the definitions of search
// indexes and the spelling dictionaries. Redis and Valkey skip it, whereas they reject the data of a
// module that they lack. Its value is a sequence of a database, a name and the stored entry.
const catalogField = "cairn-catalog"

// encodeCatalog returns the value of catalogField, which is empty if the catalog is.
func encodeCatalog(s *engine.Store) ([]byte, error) {
	var w writer
	err := s.Catalog(func(db uint8, name string, value []byte) error {
		w.length(uint64(db))
		w.string([]byte(name))
		w.string(value)
		return nil
	})
	return w.buf, err
}

// Catalog is like engine.Store.Catalog for a PartCatalog.
func (e *Entry) Catalog(fn func(db uint8, name string, value []byte) error) error {
	for r := (reader{rest: e.value, maxLen: int64(len(e.value))}); len(r.rest) > 0; {
		db, err := r.number()
		if err != nil || db > math.MaxUint8 { // the catalog also has flags in this byte
			return ErrFormat
		}
		name, err := r.string()
		if err != nil {
			return err
		}
		value, err := r.string()
		if err == nil {
			err = fn(uint8(db), string(name), value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *File) catalog() (Entry, error) {
	value, err := f.text()
	if err == nil && f.overLimit {
		err = ErrTooLarge
	}
	return Entry{Part: PartCatalog, value: []byte(value)}, err
}
