package engine

import (
	"bytes"

	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// One commit deletes about flushBatch keys of a flushed database, or records of flushBatchBytes.
const (
	flushBatch      = 512
	flushBatchBytes = 1 << 20
)

// reclaimDB removes the keys of a flushed database slot by slot, and then frees its physical
// number.
func (r *reclaimer) reclaimDB(t *Txn, db uint8) (err error) {
	s := r.s
	for slot := range uint16(keys.Slots) {
		if s.counters.SlotDB(slot, db).Keys == 0 {
			continue
		}
		if slotErr := r.reclaimDBSlot(t, db, slot); slotErr != nil {
			err = slotErr // continue with the other slots
		}
		if !r.mayReclaim() {
			return err
		}
	}
	if err != nil {
		return err
	}
	r.awaitRunningCommands()
	t.LockWorld()
	defer t.Discard()
	table := *s.dbs.Load()
	if !table.Dirty[db] || s.DBCounts(db).Keys != 0 {
		return nil
	}
	if s.counters.LossesLocked() > 0 { // the number must not be reused while it may have keys
		return errCountersLost
	}
	table.Dirty[db] = false
	t.setTable(&table)
	return t.Commit()
}

// reclaimDBSlot deletes a flushed database's keys in a slot, in one pass. It continues after a key
// that it cannot delete.
func (r *reclaimer) reclaimDBSlot(t *Txn, db uint8, slot uint16) (err error) {
	s := r.s
	for from, more := uint32(0), true; more && r.mayReclaim(); {
		b := flushedKeys{db: db, slot: slot, from: from, round: s.records.SavedRound(slot)}
		if b.list(s, NeedExpiry) != nil { // a key can be deleted even if its value is unreadable
			if listErr := b.list(s, NeedExistence); listErr != nil {
				return listErr
			}
		}
		t.Lock([]uint16{slot}, true)
		if !s.dbs.Load().Dirty[db] {
			// A FLUSHALL has already removed the keys, and the database number may be in use again.
			t.Discard()
			return nil
		}
		for i := range b.keys {
			if keyErr := b.delete(t, &b.keys[i]); keyErr != nil {
				err = s.noteSkipped(keyErr)
			}
		}
		if commitErr := t.Commit(); commitErr != nil {
			return commitErr
		}
		from, more = b.next, b.next != 0
	}
	return err
}

// flushedKeys is a batch of a flushed database's keys. It is listed without a lock, along with the
// records, so that deleting the keys needs no further reads.
type flushedKeys struct {
	db   uint8
	slot uint16
	// The batch covers the hashes from "from" up to next, which is 0 at the end of the slot.
	from, next uint32
	round      uint32 // the slot's SavedRound before the keys were listed
	keys       []flushedKey
}

// flushedKey has a record, its summary, or neither.
type flushedKey struct {
	name, stored []byte
	skipped      keys.Summary
}

// list reads the batch. With NeedExistence, it reads only the names.
func (b *flushedKeys) list(s *Store, need Need) error {
	w := &metaIter{s: s, db: b.db, need: need}
	b.keys, b.next = b.keys[:0], 0
	size, last := 0, b.from
	for ok := w.seek(b.slot, b.from); ok && w.err == nil; ok = w.next() {
		if (len(b.keys) >= flushBatch || size >= flushBatchBytes) && w.p.Hash != last {
			b.next = w.p.Hash
			break
		}
		k := flushedKey{name: bytes.Clone(w.p.Name)}
		if need != NeedExistence {
			if k.skipped = w.skipped(); k.skipped.Len == 0 {
				k.stored, w.err = w.it.Value()
				k.stored = bytes.Clone(k.stored)
			}
		}
		b.keys, size, last = append(b.keys, k), size+len(k.name)+len(k.stored), w.p.Hash
	}
	w.close()
	return w.err
}

// delete deletes a listed key. Its slot must be locked.
func (b *flushedKeys) delete(t *Txn, listed *flushedKey) error {
	k := Key{Slot: b.slot, DB: b.db, Name: listed.name}
	// A later write of the key is either in memory, or has changed the round.
	if !t.peek(k) && t.s.records.SavedRound(k.Slot) == b.round && !t.hidden(k.Slot) {
		if hash := writeset.Hash(t.keyBuf); len(listed.stored) > 0 {
			t.remember(hash, listed.stored)
		} else if listed.skipped.Len > 0 {
			t.rememberSummary(hash, listed.skipped)
		}
	}
	_, err := t.Delete(k)
	return err
}
