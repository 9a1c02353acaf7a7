// Package types has Redis's data types on an engine transaction: one file for each type, with its
// encodings and operations. Together with package engine it is an embedded database: see the
// example. The package knows no protocol.
//
// Operations check everything before their first write, so that a failed one changes nothing. What
// they read stays valid until the transaction ends.
package types

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Errors that an operation returns when the data or an argument does not allow it.
var (
	ErrWrongType  = errors.New("types: the key holds another type of value")
	ErrNotInteger = errors.New("types: not an integer or out of range")
	ErrNotFloat   = errors.New("types: not a float")
	ErrOverflow   = errors.New("types: increment or decrement would overflow")
	ErrNaN        = errors.New("types: increment would produce NaN or infinity")
	ErrBounds     = errors.New("types: the lower bound is greater than the upper one")
	ErrNoKey      = errors.New("types: no such key")
	ErrTooLong    = errors.New("types: the string would exceed the maximum length")
	ErrListFull   = errors.New("types: the list has no room at this end")
)

// read returns the live record of k if it has the wanted type.
func read(t *engine.Txn, k engine.Key, want keys.Type) (rec engine.Record, found bool, err error) {
	found, err = readInto(t, k, want, &rec)
	return rec, found, err
}

// readInto is read for callers that have a place for the record.
func readInto(t *engine.Txn, k engine.Key, want keys.Type, rec *engine.Record) (found bool, err error) {
	if *rec, found, err = t.Get(k); found && rec.Type != want {
		return false, ErrWrongType
	}
	return found, err
}

// subSize is what a sub-key adds to Header.Bytes.
func subSize(sub, value []byte) int64 { return int64(keys.SubBytes(sub, value)) }
