package engine

import (
	"maps"
	"slices"

	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// The change feed learns from the log alone which keys have changed, and whether a spread value was
// edited or replaced. It relies on two invariants:
//
//   - A record that changes the contents of a spread value also writes its meta record.
//   - A record that brings a spread value to a name deletes the meta record before it writes it.
//
// The operations that only serve these invariants do not change the store. A commit logs them
// without applying them, and any release can replay them.

// logMarks holds those operations, by the stored key of the meta record. A rollback leaves them in
// place, which at worst makes the feed repeat a value.
type logMarks struct {
	replaced map[string]struct{}
	// named holds committed records. They stay current, because their slots are write-locked.
	named map[string][]byte
}

func (m *logMarks) replace(key []byte) {
	if m.replaced == nil {
		m.replaced = map[string]struct{}{}
	}
	m.replaced[string(key)] = struct{}{}
}

// LogAsReplaced makes the change feed send the entire value of k, which the transaction must also
// write. A data type calls it for an edit that the changed sub-keys do not describe.
func (t *Txn) LogAsReplaced(k Key) { t.marks.replace(keys.AppendMeta(nil, k.Slot, k.DB, k.Name)) }

// LogName makes the change feed report k. A data type calls it if it has changed sub-keys, but not
// the record. Unlike Put, it does not affect the primary's watching or blocked clients.
func (t *Txn) LogName(k Key) error {
	if err := t.writeError(k.Slot); err != nil {
		return err
	}
	r, err := t.seek(k)
	if r == nil || t.set.Has(t.memo.hash, t.memo.key) {
		return err
	}
	if t.marks.named == nil {
		t.marks.named = map[string][]byte{}
	}
	t.marks.named[string(t.memo.key)] = slices.Clone(t.memo.stored)
	t.touched.At(k.Slot)
	return nil
}

// encodeMarks logs the marks. They must precede the transaction's writes.
func (t *Txn) encodeMarks() {
	if t.marks.replaced == nil && t.marks.named == nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(t.marks.replaced)) {
		key := []byte(name)
		hash := writeset.Hash(key)
		if _, exists, _ := t.set.Get(hash, key); exists {
			t.log(writeset.OpDelete, key, nil)
			delete(t.deltas.read, hash) // a delta would have no base
		}
	}
	for name, stored := range t.marks.named {
		if key := []byte(name); !t.set.Flushed() && !t.set.Has(writeset.Hash(key), key) {
			t.log(writeset.OpSet, key, stored)
		}
	}
}
