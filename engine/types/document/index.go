package document

import (
	"crypto/sha256"
	"encoding/binary"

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
	stored, found, err := d.txn.GetSub(d.key.Slot, d.header.ID, indexKey(root, name))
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
		binary.BigEndian.PutUint64(stored[:], first+uint64(c.Index))
		d.count(1, sub, stored[:])
		d.err = d.txn.PutSub(d.key.Slot, d.header.ID, sub, stored[:])
	}
}

// unindex removes the index entries for members, an in-memory object. If byRange is set, it only
// updates the header, and the caller must free the root together with its index.
func (d *Document) unindex(root uint64, members json.Value, byRange bool) {
	var stored [ordinalLen]byte
	for c := members.Cursor(0); d.err == nil && c.Next(); {
		sub := indexKey(root, c.Name)
		if d.count(-1, sub, stored[:]); !byRange {
			d.err = d.txn.DeleteSub(d.key.Slot, d.header.ID, sub)
		}
	}
}
