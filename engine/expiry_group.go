package engine

import (
	"slices"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// Most slots have only one or two expired keys per poll, so the expirer deletes those of several
// slots in one commit. To release their locks quickly, a slot that is locked, is not in memory
// or has much to delete is handled separately afterwards.

const (
	// expireGroup is the maximum number of slots in one commit.
	expireGroup = btree.MaxLocated
	// maxGroupedKeys is the number of expired keys above which a slot is worth its own commit.
	maxGroupedKeys = 16
)

// groupedSlot is a slot whose expired entries are expirer.due[from:to].
type groupedSlot struct {
	slotExpiry // after the deletions
	from, to   int
}

// expireSlots deletes everything that has expired in up to expireGroup slots.
func (e *expirer) expireSlots(slots []uint16) {
	now := e.s.nowMillis()
	if len(slots) > 1 && e.mayExpire(slots[0]) {
		e.findGroup(slots)
		e.deleteGroup()
	}
	for _, slot := range slots {
		if e.s.expiries.earliest[slot].Load() < now {
			e.report(slot, e.expire(slot))
		}
	}
}

func (e *expirer) report(slot uint16, err error) {
	if err != nil {
		e.s.o.Logger.Warn("store: failed to delete expired keys", "slot", slot, "err", err)
	}
}

// findGroup locks the slots that qualify, and collects their expired entries.
func (e *expirer) findGroup(slots []uint16) {
	s, t, trees := e.s, e.t, e.s.records.Trees()
	e.due, e.group = e.due[:0], e.group[:0]
	e.arena.Reset()
	var ids [expireGroup]subtree.ValueID
	for i, slot := range slots {
		ids[i] = subtree.ExpiryIndex(slot)
		btree.Prefetch(&s.slots[slot], 1)
		s.records.PrefetchSlot(slot)
		s.counters.Prefetch(slot)
	}
	trees.Prefetch(ids[:len(slots)])
	for i, slot := range slots {
		if !trees.Resident(ids[i]) || !t.TryLock(slot, true) || s.slots[slot].importing != nil || e.stopped(t.Now()) {
			continue
		}
		from := len(e.due)
		e.key = e.appendFirst(e.key[:0], slot)
		err := e.findMore(slot, e.key, from+maxGroupedKeys)
		hasFields := slices.ContainsFunc(e.due[from:], func(p keys.Parsed) bool { return p.Expiry != keys.ExpireKey })
		if err != nil || hasFields || e.after != 0 && e.after < t.Now() {
			e.due = e.due[:from]
			continue
		}
		e.group = append(e.group, groupedSlot{slotExpiry{slot, e.after}, from, len(e.due)})
	}
}

// deleteGroup deletes the entries that findGroup collected, and releases the locks.
func (e *expirer) deleteGroup() {
	for due := range slices.Chunk(e.due, btree.MaxLocated) {
		var hashes [btree.MaxLocated]uint64
		for i := range due {
			e.key = keys.AppendMeta(e.key[:0], due[i].Slot, due[i].DB, due[i].Name)
			hashes[i] = writeset.Hash(e.key)
		}
		e.s.records.Prefetch(hashes[:len(due)])
	}
	for _, g := range e.group {
		due := e.due[g.from:g.to]
		if e.cold(due) {
			continue
		}
		_, err := e.deleteEntries(g.slot, due)
		if e.report(g.slot, err); err == nil {
			e.finished = append(e.finished, g.slotExpiry)
		}
	}
	if err := e.commit(); err != nil { // only a commit with writes can fail
		e.report(e.group[0].slot, err)
	}
}
