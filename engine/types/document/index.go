package document

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine/json"
)

// This file maintains the member index of objects with inner pages. root is the number of an
// object's root page, which does not change while the object has an index.

const (
	// maxIndexedName is the length above which a name is indexed by its hash.
	maxIndexedName = 64
	// hashedName precedes the hash in an index key. This byte does not occur in UTF-8.
	hashedName = 0xFF
	ordinalLen = 8
	// deletedEntry replaces the ordinal of a buffered entry that is to be deleted.
	deletedEntry = math.MaxUint64
	// maxIndexDeletes is the number of index entries that a Document deletes one by one when
	// it deletes objects. Beyond that number, it uses range deletions.
	maxIndexDeletes = 1024
)

func indexKey(root uint64, name []byte) []byte {
	sub := make([]byte, 0, prefixLen+min(len(name), maxIndexedName))
	sub = binary.BigEndian.AppendUint64(append(sub, indexPrefix), root)
	if len(name) <= maxIndexedName {
		return append(sub, name...)
	}
	sum := sha256.Sum256(name)
	return append(append(sub, hashedName), sum[:]...)
}

// lookUp returns the ordinal of a member, and whether it exists.
func (d *Document) lookUp(root uint64, name []byte) (ordinal uint64, found bool) {
	sub := indexKey(root, name)
	if ordinal, changed := d.entries[string(sub)]; changed {
		return ordinal, ordinal != deletedEntry
	}
	stored, found, err := d.txn.GetSub(d.key.Slot, d.header.ID, sub)
	if d.fail(err); found && len(stored) != ordinalLen {
		d.fail(errCorrupt)
	}
	if !found || d.err != nil {
		return 0, false
	}
	return binary.BigEndian.Uint64(stored), true
}

// ordinalAt returns the ordinal of member i of object, which is either the indexed object or one of
// its leaves.
func (d *Document) ordinalAt(root uint64, object json.Value, i int) uint64 {
	c := object.Cursor(i)
	c.Next()
	ordinal, found := d.lookUp(root, c.Name)
	if !found {
		d.fail(errCorrupt)
	}
	return ordinal
}

// index adds index entries for members, an in-memory object. Their ordinals are consecutive and
// start at first.
func (d *Document) index(root uint64, members json.Value, first uint64) {
	var stored [ordinalLen]byte
	for c := members.Cursor(0); d.err == nil && c.Next(); {
		sub := indexKey(root, c.Name)
		d.count(1, sub, stored[:])
		d.setEntry(sub, first+uint64(c.Index))
	}
}

// unindex removes the index entries for members, an in-memory object. If byRange is set, it only
// updates the header, and the caller must free the root together with its index.
func (d *Document) unindex(root uint64, members json.Value, byRange bool) {
	var stored [ordinalLen]byte
	for c := members.Cursor(0); d.err == nil && c.Next(); {
		sub := indexKey(root, c.Name)
		d.count(-1, sub, stored[:])
		if _, changed := d.entries[string(sub)]; changed || !byRange {
			d.setEntry(sub, deletedEntry)
		}
	}
}

func (d *Document) setEntry(sub []byte, ordinal uint64) {
	if !d.buffering() {
		d.writeEntry(sub, ordinal)
		return
	}
	if d.entries == nil {
		d.entries = make(map[string]uint64)
	}
	before := len(d.entries)
	if d.entries[string(sub)] = ordinal; len(d.entries) > before {
		d.buffer(len(sub))
	}
}

func (d *Document) writeEntry(sub []byte, ordinal uint64) {
	if ordinal == deletedEntry {
		d.fail(d.txn.DeleteSub(d.key.Slot, d.header.ID, sub))
		return
	}
	var stored [ordinalLen]byte
	binary.BigEndian.PutUint64(stored[:], ordinal)
	d.fail(d.txn.PutSub(d.key.Slot, d.header.ID, sub, stored[:]))
}

// flushEntries passes the buffered entries to the transaction.
func (d *Document) flushEntries() {
	if len(d.entries) == 0 {
		return
	}
	copied := !d.buffering() // a copy already lacks the deleted entries
	for _, sub := range slices.Sorted(maps.Keys(d.entries)) {
		d.buffered -= len(sub)
		if ordinal := d.entries[sub]; d.err == nil && (!copied || ordinal != deletedEntry) {
			d.writeEntry([]byte(sub), ordinal)
		}
	}
	d.entries = nil
}
