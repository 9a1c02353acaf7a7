package types

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// cursorBits is the width of an HSCAN, SSCAN or ZSCAN cursor, chosen to fit a client's signed
// integer.
//
// Cursors are stateless. A spread collection stores its elements in hash order, and a cursor is the
// upper cursorBits bits of a hash. The elements that share these bits form a bucket, which is never
// split across calls. An element that exists throughout a scan is therefore always returned,
// regardless of changes to other elements, and is returned twice only if it is itself modified.
//
// A collection that Redis would encode as a listpack or intset is cursorless: as in Redis, it is
// returned in a single call, however it is stored.
const cursorBits = 31

// scanBuckets calls fn for the elements with sub-keys "prefix hash(4) element", starting at cursor.
// It stops at the first bucket boundary after count elements, and returns the next cursor, or 0 at
// the end. For substitute, see engine.SubRange.
func scanBuckets(t *engine.Txn, slot uint16, id uint64, prefix []byte, cursor uint64, count int,
	substitute func([]byte, keys.Summary) []byte, fn func(element, value []byte) error,
) (next uint64, err error) {
	if cursor >= 1<<cursorBits {
		return 0, nil
	}
	const shift = 32 - cursorBits
	r := engine.SubRange{From: binary.BigEndian.AppendUint32(slices.Clone(prefix), uint32(cursor<<shift)), To: prefixEnd(prefix), Substitute: substitute}
	elementAt := len(prefix) + 4
	n, bucket := 0, cursor
	var failed error
	err = t.WalkSub(slot, id, r, false, func(sub, value []byte) bool {
		if len(sub) < elementAt {
			failed = fmt.Errorf("%w: malformed collection element", engine.ErrCorrupt)
			return false
		}
		if at := uint64(binary.BigEndian.Uint32(sub[len(prefix):]) >> shift); at != bucket {
			if n >= count {
				next = at
				return false
			}
			bucket = at
		}
		n++
		failed = fn(sub[elementAt:], value)
		return failed == nil
	})
	if err == nil {
		err = failed
	}
	return next, err
}

// prefixEnd returns the exclusive upper bound of the keys with the given prefix, or nil if the
// prefix is empty.
func prefixEnd(prefix []byte) []byte {
	if len(prefix) == 0 {
		return nil
	}
	end := slices.Clone(prefix)
	end[len(end)-1]++
	return end
}
