package infocmd

import (
	"cmp"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// MEMORY BIGKEYS finds the largest keys without scanning all keys and without maintaining an index.
// The size of each slot is known exactly, and the size of a key follows from its record. The search
// therefore visits slots in descending order of size, and stops when no remaining slot could hold a
// key larger than those found. If keys are too similar in size for that, it stops at a time limit.
// A key that is much larger than the others makes its slot one of the largest, and is therefore
// found before the limit.

const (
	bigKeysTime = 200 * time.Millisecond
	bigKeysStep = 1000 // records between clock checks
	maxBigKeys  = 1000
	// Up to fewKeys keys are scanned in a single pass, which is faster than slot by slot.
	fewKeys = 20_000
	// sizeSlack is the amount by which a key's MEMORY USAGE can exceed its share of the slot's
	// size, which assumes the shortest header.
	sizeSlack = recordOverhead - keys.MetaOverhead - 6
)

var bigKeysRow = &command.Command{
	Name: "memory|bigkeys", Arity: -2, Flags: command.ReadOnly | command.Slow | command.NoScript, Run: memoryBigKeys, Group: "server", Since: "1.0.0",
	Complexity: "O(N) where N is the number of keys in the largest slots; at most 0.2 seconds.",
	Categories: []string{"keyspace", "dangerous"},
	Summary:    "Returns the largest keys in the database, in descending order of stored size.",
	Args:       []arg.Doc{arg.Integer("count").After("COUNT").Opt()}, Tips: memoryTips,
}

// bigKey is a key with its size as reported by MEMORY USAGE.
type bigKey struct {
	name     string
	kind     keys.Type
	bytes    int64
	elements int64 // -1 unless the record holds a collection's count
}

// bigKeys is the state of one search.
type bigKeys struct {
	limit     int
	found     []bigKey // at most 2*limit
	threshold int64    // size that a key must exceed to qualify
	seen      int64
}

func memoryBigKeys(c *command.Ctx) {
	search := bigKeys{limit: 10}
	switch {
	case len(c.Args) == 4 && c.ArgIs(2, "count"):
		var ok bool
		if search.limit, ok = between(c, 3, 1, maxBigKeys, "COUNT must be between 1 and 1000"); !ok {
			return
		}
	case len(c.Args) != 2:
		c.SyntaxError()
		return
	}
	complete, err := search.run(c)
	if err != nil {
		c.Fail(err)
		return
	}
	search.trim()
	c.Out.Map(3)
	c.Out.BulkString("complete")
	c.ReplyBool(complete)
	c.Out.BulkString("keys-examined")
	c.Out.Int(search.seen)
	c.Out.BulkString("keys")
	c.Out.Array(len(search.found))
	for _, k := range search.found {
		c.Out.Map(4)
		c.Out.BulkString("key")
		c.Out.BulkString(k.name)
		c.Out.BulkString("type")
		c.Out.BulkString(types.TypeName(k.kind))
		c.Out.BulkString("bytes")
		c.Out.Int(k.bytes)
		c.Out.BulkString("elements")
		c.Out.Int(k.elements)
	}
}

// run searches slot by slot, and reports whether the result is known to be complete.
func (b *bigKeys) run(c *command.Ctx) (complete bool, err error) {
	db, deadline := c.Node.Store.DB(c.DB), time.Now().Add(bigKeysTime)
	if c.Node.Store.DBCounts(db).Keys <= fewKeys {
		return b.scan(c, db, -1, deadline)
	}
	for _, slot := range fullestSlots(c, db) {
		if b.trim(); slot.Bytes+sizeSlack <= b.threshold {
			return true, nil
		}
		if ended, err := b.scan(c, db, int(slot.slot), deadline); !ended || err != nil {
			return false, err
		}
	}
	return true, nil
}

// scan examines the keys of a slot, or of all slots if slot is -1, and reports whether it finished
// before the deadline.
func (b *bigKeys) scan(c *command.Ctx, db uint8, slot int, deadline time.Time) (ended bool, err error) {
	left := c.Node.PendingDropFilter()
	visit := func(name []byte, r engine.Record) {
		if !left(name) {
			b.consider(name, r)
		}
	}
	for cursor := keys.Cursor(uint16(max(slot, 0)), 0); ; {
		if cursor, err = c.Node.Store.Scan(c.Txn, db, cursor, bigKeysStep, slot, visit); cursor == 0 || err != nil {
			return err == nil, err
		}
		if time.Now().After(deadline) {
			return false, nil
		}
	}
}

// slotSize is the size of one slot in one database.
type slotSize struct {
	slot uint16
	engine.Counts
}

// fullestSlots returns the slots in which this node has keys of db, in descending order of size.
func fullestSlots(c *command.Ctx, db uint8) (all []slotSize) {
	for slot := range uint16(keys.Slots) {
		if n := c.Node.Store.SlotDBCounts(slot, db); n.Keys > 0 {
			all = append(all, slotSize{slot: slot, Counts: n})
		}
	}
	slices.SortFunc(all, func(a, b slotSize) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return all
}

func (b *bigKeys) consider(name []byte, r engine.Record) {
	b.seen++
	size := storedBytes(name, int64(len(r.Value))+int64(r.Spread()))
	if size <= b.threshold {
		return
	}
	k := bigKey{name: string(name), kind: r.Type, bytes: size, elements: -1}
	if r.ID != 0 && r.Type != keys.TypeString {
		k.elements = int64(r.Count)
	}
	if b.found = append(b.found, k); len(b.found) >= 2*b.limit {
		b.trim()
	}
}

// trim keeps only the largest keys.
func (b *bigKeys) trim() {
	if b.threshold > 0 && len(b.found) == b.limit {
		return // unchanged since the last trim
	}
	slices.SortStableFunc(b.found, func(a, b bigKey) int { return cmp.Compare(b.bytes, a.bytes) })
	if len(b.found) >= b.limit {
		b.found = b.found[:b.limit]
		b.threshold = b.found[b.limit-1].bytes
	}
}
