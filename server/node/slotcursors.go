package node

import (
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// SlotCursors remember where the keys of the slots begin that MIGRATE empties. redis-cli asks for
// the first keys of a slot, moves them, and asks again: without this every question would walk over
// what all the earlier ones have left behind in the store.
//
// No key comes into being in a slot that is marked MIGRATING, because commands for keys that are
// not there go to the target. So what lies before the first key that was found once stays empty as
// long as the mark stands. SETSLOT forgets the cursor before and after it changes the mark.
type SlotCursors struct {
	mu sync.Mutex
	by map[uint16]*slotCursor
}

type slotCursor struct{ cursor uint64 }

// Forget is called when a slot's mark changes.
func (d *SlotCursors) Forget(slot uint16) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.by, slot)
}

// of returns the cursor of a slot and where its keys begin; fresh if it is a new one.
func (d *SlotCursors) of(slot uint16) (at *slotCursor, cursor uint64, fresh bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if at = d.by[slot]; at != nil {
		return at, at.cursor, false
	}
	if d.by == nil {
		d.by = make(map[uint16]*slotCursor)
	}
	at = &slotCursor{cursor: keys.Cursor(slot, 0)}
	d.by[slot] = at
	return at, at.cursor, true
}

// advance keeps that the first key of a slot is this one.
func (d *SlotCursors) advance(slot uint16, at *slotCursor, first []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.by[slot] == at {
		at.cursor = max(at.cursor, keys.Cursor(slot, keys.Hash(first)))
	}
}

// KeysInSlot returns up to limit live keys of a slot in a logical database. For a caller that has
// the slot's lock it uses no cursor, nor for databases that are not moved key by key.
func (n *Node) KeysInSlot(slot uint16, db int, limit int64, locked bool) ([][]byte, error) {
	if locked || db != 0 || !n.leaving(slot) {
		return n.Store.DBKeysInSlot(slot, n.Store.DB(db), int(min(limit, n.KeysServed(slot, db))))
	}
	at, cursor, fresh := n.Migrations.Cursors.of(slot)
	if fresh {
		// Commands that have not seen the mark may be about to create a key, which would never be
		// asked for again.
		n.awaitCommands(slot)
	}
	wanted := int(min(limit, n.KeysServed(slot, 0)))
	if wanted == 0 {
		return nil, nil
	}
	names, err := n.scanSlot(slot, cursor, wanted)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	n.Migrations.Cursors.advance(slot, at, names[0])
	return names[:min(len(names), wanted)], nil
}

// leaving reports whether the slot is this node's and on its way to another.
func (n *Node) leaving(slot uint16) bool {
	view := n.View()
	return view.Migrating(slot) != nil && view.Owns(slot)
}

// awaitCommands returns when the commands that hold the slot's lock now have ended.
func (n *Node) awaitCommands(slot uint16) {
	txn := n.Store.NewTxn()
	txn.Lock([]uint16{slot}, false)
	txn.Discard()
}

// scanSlot returns at least limit live keys of a slot from the cursor on, fewer at its end, in the
// order of the store.
func (n *Node) scanSlot(slot uint16, cursor uint64, limit int) (names [][]byte, err error) {
	for {
		cursor, err = n.Store.Scan(nil, n.Store.DB(0), cursor, limit-len(names), int(slot), func(name []byte, _ engine.Record) {
			names = append(names, append([]byte(nil), name...))
		})
		if err != nil || cursor == 0 || len(names) >= limit {
			return names, err
		}
	}
}
