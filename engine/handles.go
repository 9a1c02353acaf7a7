package engine

import (
	"bytes"
	"slices"
)

// A data type changes a value through a handle, which writes sub-keys at once but buffers the meta
// record and other frequently changed records. Sub-keys without the matching record are a corrupt
// value, so writing the buffered records is not left to the handle's caller. The handle marks
// itself dirty when it changes, and the transaction saves it before:
//
//   - its key is read, written or deleted in any other way;
//   - a savepoint is set, so that no change straddles one; and
//   - the transaction commits.
//
// A rollback discards the dirty handles together with their writes.

// Handle is a data type's view of one value.
type Handle interface {
	// Save writes the buffered changes. It calls Txn.MarkClean before it writes the meta record.
	Save() error
}

// maxDirtyHandles bounds the memory of dirty handles and the cost of searching them.
const maxDirtyHandles = 16

// dirtyHandles holds the handles that have buffered changes, oldest first.
type dirtyHandles struct {
	list []dirtyHandle
	// err is the error of a save. It prevents a commit until a rollback to savepoint, or to an
	// earlier one, has undone the partial change.
	err       error
	savepoint int
}

type dirtyHandle struct {
	Handle
	key Key
}

// index returns the position of the handle of k, or -1.
func (d *dirtyHandles) index(k Key) int {
	for i := len(d.list) - 1; i >= 0; i-- {
		if other := &d.list[i].key; other.Slot == k.Slot && other.DB == k.DB && bytes.Equal(other.Name, k.Name) {
			return i
		}
	}
	return -1
}

func (d *dirtyHandles) rollBack(mark int) {
	clear(d.list)
	d.list = d.list[:0]
	if mark <= d.savepoint {
		d.err = nil
	}
}

// MarkDirty declares that h has buffered a change of the value at k, so that the transaction saves
// it. It writes nothing.
func (t *Txn) MarkDirty(k Key, h Handle) {
	if i := t.dirty.index(k); i >= 0 {
		t.dirty.list[i].Handle = h
	} else {
		t.dirty.list = append(t.dirty.list, dirtyHandle{h, k})
	}
}

// MarkClean declares that the handle of k is writing its changes.
func (t *Txn) MarkClean(k Key) {
	if i := t.dirty.index(k); i >= 0 {
		t.dirty.list = slices.Delete(t.dirty.list, i, i+1)
	}
}

// SaveDirty saves the dirty handles now. It also returns the error of an earlier automatic save.
// After an error, Commit fails unless the changes are rolled back.
func (t *Txn) SaveDirty() error {
	for len(t.dirty.list) > 0 {
		t.saveHandle(0)
	}
	return t.dirty.err
}

func (t *Txn) saveHandle(i int) {
	d := &t.dirty
	h := d.list[i].Handle
	if d.list = slices.Delete(d.list, i, i+1); d.err != nil {
		return
	}
	if err := h.Save(); err != nil {
		d.err, d.savepoint = err, t.fold.savepoint
	}
}

// saveBeforeAccess saves the dirty handle of k, if there is one.
func (t *Txn) saveBeforeAccess(k Key) error {
	if len(t.dirty.list) == 0 {
		return nil
	}
	return t.saveHandleOf(k)
}

// saveHandleOf is separate so that saveBeforeAccess is inlined.
func (t *Txn) saveHandleOf(k Key) error {
	if t.iter.busy { // an iteration's callback must not write
		return nil
	}
	if i := t.dirty.index(k); i >= 0 {
		t.saveHandle(i)
	} else if len(t.dirty.list) >= maxDirtyHandles {
		t.saveHandle(0)
	}
	return t.dirty.err
}
