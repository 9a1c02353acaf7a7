// Package types implements Redis's data types on top of an engine transaction: their encodings and
// their operations. It is independent of the wire protocol. Together with package engine it forms
// an embedded database; see the example. The package is a stable API.
//
// A small collection is packed: its elements are stored in the key's meta record. A larger one is
// spread: its elements are stored as sub-keys under a collection ID. Each type's main file
// describes its layout. The package also tracks the encoding that Redis would use (listpack,
// intset, hash table and so on), because element order, SCAN and OBJECT ENCODING depend on it.
//
// This package has the six core types. Any other type is a package of its own, which adds a
// [Descriptor] with [Register]; package example shows how.
//
// The transaction saves a changed value at the latest when it commits; see [engine.Handle]. The
// Save methods only do so earlier.
//
// Operations validate their input before the first write, so a failed operation changes nothing.
// Data that they read remains valid until the transaction ends or the value is modified, unless a
// method documents a shorter lifetime.
package types

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Errors returned when the stored value or an argument is invalid for an operation.
var (
	ErrWrongType  = errors.New("types: the key holds another type of value")
	ErrNotInteger = errors.New("types: not an integer or out of range")
	ErrNotFloat   = errors.New("types: not a float")
	ErrOverflow   = errors.New("types: increment or decrement would overflow")
	ErrNaN        = errors.New("types: increment would produce NaN or infinity")
	ErrBounds     = errors.New("types: the lower bound is greater than the upper bound")
	ErrNoKey      = errors.New("types: no such key")
	ErrTooLong    = errors.New("types: the string would exceed the maximum length")
	ErrListFull   = errors.New("types: no free positions remain at this end of the list")
)

// ReadRecord returns the live record at k, or ErrWrongType if its type is not want.
func ReadRecord(t *engine.Txn, k engine.Key, want keys.Type) (rec engine.Record, found bool, err error) {
	found, err = readInto(t, k, want, &rec)
	return rec, found, err
}

// readInto is like ReadRecord, but stores the record in *rec.
func readInto(t *engine.Txn, k engine.Key, want keys.Type, rec *engine.Record) (found bool, err error) {
	if *rec, found, err = t.Get(k); found && rec.Type != want {
		return false, ErrWrongType
	}
	return found, err
}

// saveBeforeReuse saves the changes of a handle that is about to be opened again, if it has any.
func saveBeforeReuse(t *engine.Txn, dirty bool) error {
	if !dirty {
		return nil
	}
	return t.SaveDirty()
}

// subSize returns the number of bytes that a sub-key contributes to Header.Bytes.
func subSize(sub, value []byte) int64 { return int64(keys.SubBytes(sub, value)) }
