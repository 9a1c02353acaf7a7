// Package array implements Redis's sparse arrays: strings at indexes from 0 to MaxIndex, and a
// cursor for insertions. Gaps take no space. The package is not a stable API.
//
//	packed    next length count, then for each element: gap size value
//	spread    next length [staleFrom staleTo]
//	sub-keys  index(8) → value
//
// All numbers in the meta record are uvarints. next is the cursor, and length is the highest index
// plus one. gap is the number of empty positions before an element.
//
// [staleFrom, staleTo) covers every index that a range deletion has removed and that has not been
// written since. Txn.GetSub may still return those elements, so they are looked up by iteration.
//
// An array has at least one element. An array that is used as a ring buffer stores no additional
// state, because each write passes the size of the ring.
package array

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// Code is the type code of an array.
const Code keys.Type = 10

const (
	// MaxIndex is the highest valid index.
	MaxIndex uint64 = math.MaxUint64 - 1
	// Exhausted is the value of a cursor that has moved past MaxIndex.
	Exhausted uint64 = math.MaxUint64
)

// indexLen is the size of a sub-key.
const indexLen = 8

// ErrIndexOverflow means that a write would go past MaxIndex.
var ErrIndexOverflow = errors.New("array: index overflow")

var errCorrupt = fmt.Errorf("%w: malformed array", engine.ErrCorrupt)

// Array is a handle for the value at one key. It is valid until its transaction ends, and can then
// be opened again, which reuses its buffers. The transaction saves its changes.
type Array struct {
	Meta
	txn     *engine.Txn
	key     engine.Key
	header  keys.Header // ID is 0 while the array is packed
	packed  []byte      // aliases the record, or buf
	changed bool
	unsaved bool // no meta record refers to header.ID yet
	deletes int  // sub-keys deleted individually since Open

	sub        [indexLen]byte
	buf, spare []byte
}

// Open binds a to the array at k. The array is empty if k does not exist.
func (a *Array) Open(t *engine.Txn, k engine.Key) error {
	if a.changed {
		if err := t.SaveDirty(); err != nil {
			return err
		}
	}
	*a = Array{txn: t, key: k, header: keys.Header{Type: Code}, buf: a.buf, spare: a.spare}
	rec, found, err := types.ReadRecord(t, k, Code)
	if !found {
		return err
	}
	a.header = rec.Header // preserves the expiry
	a.packed, err = a.decode(&rec)
	return err
}

func (a *Array) spread() bool { return a.header.ID != 0 }

// subKey returns the sub-key of an index. It is valid until the next call.
func (a *Array) subKey(index uint64) []byte {
	binary.BigEndian.PutUint64(a.sub[:], index)
	return a.sub[:]
}

// Size returns the number of bytes that the elements occupy.
func (a *Array) Size() uint64 { return a.header.Bytes + uint64(len(a.packed)) }

// Get returns the element at an index, and whether there is one. The value is valid until the next
// write.
func (a *Array) Get(index uint64) (value []byte, found bool, err error) {
	switch {
	case index >= a.length:
		return nil, false, nil
	case !a.spread():
		return a.getPacked(index)
	case a.stale(index):
		return a.getByIteration(index)
	}
	return a.txn.GetSub(a.key.Slot, a.header.ID, a.subKey(index))
}

// getBlank is like Get for a spread array, but only the length of the value is valid.
func (a *Array) getBlank(index uint64) (value []byte, found bool, err error) {
	if index >= a.length || a.stale(index) {
		return a.Get(index)
	}
	return a.txn.GetSubBlank(a.key.Slot, a.header.ID, a.subKey(index))
}

// Preload prepares for reads or writes of n indexes, so that their disk reads overlap.
func (a *Array) Preload(n int, index func(i int) uint64) {
	if n > 1 && a.spread() {
		a.txn.PreloadSubs(a.key.Slot, a.header.ID, n, func(i int) []byte { return a.subKey(index(i)) })
	}
}

// Set stores a value at an index, and reports whether that position was empty.
func (a *Array) Set(index uint64, value []byte) (created bool, err error) {
	if index > MaxIndex {
		return false, ErrIndexOverflow
	}
	a.markDirty()
	if !a.spread() {
		if len(value) <= a.txn.Packing().Bytes {
			return a.setPacked(index, value)
		}
		if err := a.spreadOut(); err != nil {
			return false, err
		}
	}
	old, found, err := a.getBlank(index)
	if err != nil {
		return false, err
	}
	sub := a.subKey(index)
	if found {
		a.header.Bytes -= keys.SubBytes(sub, old)
	} else {
		a.count++
		a.length = max(a.length, index+1)
	}
	a.header.Bytes += keys.SubBytes(sub, value)
	a.markWritten(index)
	return !found, a.txn.PutSub(a.key.Slot, a.header.ID, sub, value)
}

// SetRun stores one or more values at consecutive indexes, and returns the number of positions
// that were empty.
func (a *Array) SetRun(first uint64, values [][]byte) (created int64, err error) {
	if uint64(len(values)) > Exhausted-first {
		return 0, ErrIndexOverflow
	}
	if first < a.length {
		a.Preload(int(min(uint64(len(values)), a.length-first)), func(i int) uint64 { return first + uint64(i) })
	}
	for i, value := range values {
		isNew, err := a.Set(first+uint64(i), value)
		if err != nil {
			return 0, err
		}
		if isNew {
			created++
		}
	}
	return created, nil
}

// Insert stores one or more values at the cursor, advances it, and returns the last index written.
func (a *Array) Insert(values [][]byte) (last uint64, err error) {
	if _, err := a.SetRun(a.next, values); err != nil {
		return 0, err
	}
	a.next += uint64(len(values))
	return a.next - 1, nil
}

// MoveCursor sets the index at which Insert writes. It may be Exhausted.
func (a *Array) MoveCursor(index uint64) {
	a.next = index
	a.markDirty()
}

func (a *Array) markDirty() {
	a.changed = true
	a.txn.MarkDirty(a.key, a)
}

// Dirty reports whether the array has changes that are not saved.
func (a *Array) Dirty() bool { return a.changed }

// Save implements engine.Handle. It deletes the key if the array has become empty.
func (a *Array) Save() error {
	if !a.changed {
		return nil
	}
	a.changed = false
	a.txn.MarkClean(a.key)
	if a.count == 0 {
		_, err := a.txn.Delete(a.key)
		return err
	}
	if a.spread() {
		a.header.Count = a.count
	}
	a.spare, a.unsaved = append(a.encode(a.spare[:0], a.spread()), a.packed...), false
	return a.txn.Put(a.key, a.header, a.spare)
}

// clear removes all elements. Save then releases the sub-keys, because the ID has changed.
func (a *Array) clear() error {
	if a.unsaved { // sub-keys are released only when a record ceases to refer to them
		if err := a.Save(); err != nil {
			return err
		}
	}
	a.header = keys.Header{Type: Code, ExpireAt: a.header.ExpireAt}
	a.Meta, a.packed = Meta{next: a.next}, nil
	a.markDirty()
	return nil
}
