package engine

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// A record whose value is in a corrupt blob file can still be replaced or deleted. Its key and
// length are in an sstable, and its expiry time is in the index. Its id and the size of its
// sub-keys follow from the other records of the slot. If several of those are unreadable, the
// sub-keys of all are reclaimed with the last one.

// retireUnreadable is retire for a record whose read failed with cause. It returns cause if too
// little is known about the record.
func (t *Txn) retireUnreadable(k Key, newID uint64, old *retired, cause error) error {
	if !errors.Is(cause, ErrCorrupt) {
		return cause
	}
	key := keys.AppendMeta(nil, k.Slot, k.DB, k.Name)
	size, err := t.s.db.ValueLen(key)
	if err != nil || size <= keys.MaxHeaderLen {
		return cause
	}
	var h keys.Header
	if err = t.findExpiries(k, &h); err != nil {
		return cause
	}
	if t.s.db.ShouldLog("unreadable") {
		t.s.o.Logger.Warn("store: overwriting, deleting or expiring an unreadable record", "slot", k.Slot, "err", cause)
	}
	counted := int64(len(key) + size)
	if t.mayHaveID(k) {
		if others, ok := t.listOthers(k); ok {
			orphans, err := t.findOrphans(k.Slot, append(others.ids, newID))
			if err != nil {
				return cause
			}
			for _, id := range orphans {
				t.markDead(k.Slot, id, 0)
			}
			counted = others.missingBytes
		}
	}
	t.noteRetired(old, &h, counted)
	t.keyBuf = append(t.keyBuf[:0], key...)
	t.remember(writeset.Hash(key), nil)
	return nil
}

// typedRecords returns an iterator that skips the separated records that have no id.
func (t *Txn) typedRecords(db uint8) *metaIter {
	return &metaIter{s: t.s, t: t, db: db, need: NeedSize, allLive: true}
}

// mayHaveID returns false if the unreadable record of k is known to have no id.
func (t *Txn) mayHaveID(k Key) bool {
	if t.s.slots[k.Slot].nextID <= 1 {
		return false
	}
	w := t.typedRecords(k.DB)
	defer w.close()
	for ok := w.seek(k.Slot, keys.Hash(k.Name)); ok; ok = w.next() {
		if bytes.Equal(w.p.Name, k.Name) {
			return w.skipped().Len == 0
		}
	}
	return true
}

// otherRecords describes the records of a slot, except one.
type otherRecords struct {
	ids []uint64
	// missingBytes is the part of the counters of the excepted record's database that they do not
	// explain.
	missingBytes int64
}

// listOthers reads the records of k's slot in all databases. ok is false unless it has read every
// one except that of k.
func (t *Txn) listOthers(k Key) (others otherRecords, ok bool) {
	if t.s.stale.Any() || t.s.counters.Lost(k.Slot) {
		return others, false
	}
	var stored keys.Counters
	t.s.counters.StoredLocked(&stored, k.Slot, 0, t.touched.At(k.Slot).Deltas, false)
	for _, db := range stored.DBs {
		w := t.typedRecords(db.DB)
		for ok := w.seek(k.Slot, 0); ok && w.err == nil; ok = w.next() {
			if db.Keys--; db.DB == k.DB && bytes.Equal(w.p.Name, k.Name) {
				continue
			}
			r, _ := w.record(0)
			length := int(w.skipped().Len)
			if length == 0 {
				value, _ := w.it.Value() // record has reported any error
				length = len(value)
			}
			if db.Bytes -= uint64(len(w.it.Key())+length) + r.Spread(); r.ID != 0 {
				others.ids = append(others.ids, r.ID)
			}
		}
		if w.close(); w.err != nil || db.Keys != 0 {
			return others, false
		}
		if db.DB == k.DB {
			others.missingBytes = int64(db.Bytes)
		}
	}
	return others, others.missingBytes > 0
}

// findOrphans returns the ids of a slot that have sub-keys in Pebble, are not among live, and are
// not being written in parts. It sorts live.
func (t *Txn) findOrphans(slot uint16, live []uint64) (orphans []uint64, _ error) {
	it, err := t.s.db.NewIter(&pebble.IterOptions{
		LowerBound: keys.AppendKind(nil, slot, keys.KindSub), UpperBound: keys.AppendKindEnd(nil, slot, keys.KindSub),
	})
	if err != nil {
		return nil, storeerr.Wrap(err)
	}
	slices.Sort(live)
	for ok := it.First(); ok; {
		p, parsed := keys.Parse(it.Key())
		if !parsed {
			ok = it.Next()
			continue
		}
		if _, found := slices.BinarySearch(live, p.ID); !found && !t.partialIDs[subtree.ValueID{Slot: slot, ID: p.ID}] {
			orphans = append(orphans, p.ID)
		}
		ok = it.SeekGE(keys.AppendSubEnd(nil, slot, p.ID))
	}
	return orphans, storeerr.Wrap(it.Close())
}
