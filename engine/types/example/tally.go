// Package example is a complete data type in its own package, as a model for new ones. It is not
// part of the cairn binary and is not a stable API.
//
// A tally maps names to positive counts, and stores their total. It is always spread:
//
//	meta      total(8)
//	sub-keys  name → count(8)
package example

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// Code is the type code of a tally.
const Code keys.Type = 255

// countLen is the stored size of a count or the total.
const countLen = 8

var errCorrupt = fmt.Errorf("%w: malformed tally", engine.ErrCorrupt)

// Tally is a handle for the value at one key. It is valid until its transaction ends.
type Tally struct {
	txn    *engine.Txn
	key    engine.Key
	header keys.Header // ID is 0 until the first Add to a missing key
	total  int64
}

// Open returns the tally at k, which is empty if k does not exist.
func Open(t *engine.Txn, k engine.Key) (*Tally, error) {
	rec, found, err := types.ReadRecord(t, k, Code)
	if err != nil {
		return nil, err
	}
	y := &Tally{txn: t, key: k, header: keys.Header{Type: Code, Encoding: keys.EncodingSpread}}
	if found {
		y.header = rec.Header // preserves the expiry
		y.total, err = decodeCount(rec.Value)
	}
	return y, err
}

func encodeCount(n int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }

func decodeCount(p []byte) (int64, error) {
	if len(p) != countLen || int64(binary.BigEndian.Uint64(p)) <= 0 {
		return 0, errCorrupt
	}
	return int64(binary.BigEndian.Uint64(p)), nil
}

// Len returns the number of names.
func (y *Tally) Len() uint64 { return y.header.Count }

// Total returns the sum of all counts.
func (y *Tally) Total() int64 { return y.total }

// Count returns the count of a name, or 0 if it is absent.
func (y *Tally) Count(name []byte) (int64, error) {
	if y.header.ID == 0 {
		return 0, nil
	}
	stored, found, err := y.txn.GetSub(y.key.Slot, y.header.ID, name)
	if !found {
		return 0, err
	}
	return decodeCount(stored)
}

// Add adds n to the count of a name, and returns the new count. It returns types.ErrOverflow unless
// n is positive and the total fits in an int64.
func (y *Tally) Add(name []byte, n int64) (int64, error) {
	if n <= 0 || n > math.MaxInt64-y.total {
		return 0, types.ErrOverflow
	}
	old, err := y.Count(name)
	if err == nil && y.header.ID == 0 {
		y.header.ID, err = y.txn.NewID(y.key.Slot)
	}
	if err != nil {
		return 0, err
	}
	stored := encodeCount(old + n)
	if old == 0 {
		y.header.Count++
		y.header.Bytes += keys.SubBytes(name, stored)
	}
	y.total += n
	y.txn.MarkDirty(y.key, y) // the transaction calls Save
	return old + n, y.txn.PutSub(y.key.Slot, y.header.ID, name, stored)
}

// Save implements engine.Handle. It writes the meta record, unless the tally is empty.
func (y *Tally) Save() error {
	y.txn.MarkClean(y.key)
	if y.header.ID == 0 {
		return nil
	}
	return y.txn.Put(y.key, y.header, encodeCount(y.total))
}

// Each calls fn for each name in ascending order, until fn returns false. fn must not write.
func (y *Tally) Each(fn func(name []byte, count int64) bool) error {
	if y.header.ID == 0 {
		return nil
	}
	var corrupt error
	err := y.txn.ScanSub(y.key.Slot, y.header.ID, nil, func(name, stored []byte) bool {
		var count int64
		count, corrupt = decodeCount(stored)
		return corrupt == nil && fn(name, count)
	})
	return cmp.Or(err, corrupt)
}
