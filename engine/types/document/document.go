// Package document stores JSON documents of any size, so that a small change rewrites few bytes.
// The package is not a stable API.
//
// Values have the encoding of package json. A small document is inline:
//
//	meta      value
//
// In a spread document, a long string, array or object is a B-tree of pages, and its parent holds
// only a reference: its length and the number of its root page. Fixed-width numbers are big endian,
// and "n" is an unsigned varint.
//
//	meta      next page(n) value
//	sub-keys  'p' page(8)       → 0 value                  the only leaf of a tree
//	                              1 value                  one of several leaves
//	                              level(1) kind(1) child…  an inner page; the level is 2 or more
//	          'n' root(8) name  → ordinal(8)
//	child     count(n) page(n) ordinal(n)
//
// A leaf is a nonempty value of the tree's kind that holds consecutive items: bytes, elements or
// members. A string is split only between characters. The children of an inner page are one
// level lower, and count is the number of items below each child. kind is 6 for a string, 7 for an
// array and 8 for an object. Page numbers are never reused.
//
// An object with inner pages has an index from names to ordinals, which ascend in the order of the
// members. In such an object, a child's ordinal is at most the ordinal of its first member, and
// greater than the ordinals of all earlier members. In arrays and strings, it is 0. Splitting or
// merging pages therefore leaves the index unchanged. A name of more than 64 bytes is indexed as
// 0xFF followed by its SHA-256.
//
// Header.Count is the number of sub-keys.
package document

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
)

// Code is the type code of a JSON document.
const Code keys.Type = 7

// ErrNotFound means that the target of an edit does not exist, or has the wrong kind.
var ErrNotFound = errors.New("document: no such value")

var errCorrupt = fmt.Errorf("%w: malformed JSON document", engine.ErrCorrupt)

// limits determine how a document is split into pages. All but fanout are sizes in bytes. Reading a
// document does not depend on them.
type limits struct {
	inline int // maximum for an inline document that is written as a whole
	page   int // maximum for a leaf, and for an inline document after an edit
	child  int // maximum for a value that stays in its parent when the parent is split
	// root is the maximum for the value in the meta record of a spread document. The engine
	// requires such records to be short enough to stay out of blob files.
	root   int
	fanout int // maximum number of children of an inner page
	// inPlace is the memory for a commit below which an edit never copies the document.
	inPlace int
}

var defaultLimits = limits{inline: 16 << 10, page: 4 << 10, child: 1 << 10, root: 256, fanout: 128, inPlace: 8 << 20}

// Document is a handle for the value at one key. It is valid until the command ends. The
// transaction saves its edits.
//
// An edit that returns ErrNotFound or json.ErrDepth has changed nothing. After any other error, the
// caller must roll back the transaction. Values that are passed to an edit must be entirely in
// memory, and must not be modified before Save.
type Document struct {
	txn      *engine.Txn
	key      engine.Key
	header   keys.Header
	storedID uint64 // the collection ID in the stored meta record
	limits   *limits
	root     json.Value
	changed  bool
	err      error
	pageCache
}

// Open returns the document at k, which may be missing.
func Open(t *engine.Txn, k engine.Key) (*Document, error) {
	rec, found, err := types.ReadRecord(t, k, Code)
	if err != nil {
		return nil, err
	}
	d := &Document{txn: t, key: k, header: keys.Header{Type: Code}, limits: &defaultLimits}
	if !found {
		return d, nil
	}
	var value []byte
	d.header, d.storedID = rec.Header, rec.ID
	d.nextPage, value = splitMeta(&rec)
	if d.root, value = json.Decode(value, (*pager)(d)); !d.root.Exists() || len(value) > 0 {
		return nil, errCorrupt
	}
	return d, nil
}

// splitMeta returns the fields of a meta record. value is empty if the record is malformed.
func splitMeta(rec *engine.Record) (nextPage uint64, value []byte) {
	if rec.ID == 0 {
		return 0, rec.Value
	}
	nextPage, n := binary.Uvarint(rec.Value)
	if n <= 0 {
		return 0, nil
	}
	return nextPage, rec.Value[n:]
}

// Exists reports whether the document has a value.
func (d *Document) Exists() bool { return d.root.Exists() }

// Root returns the document's value, which is Invalid if it has none. The value and its descendants
// read pages on demand, so check Err after using them. An edit invalidates the values that refer
// to pages. Member names and all other values remain valid.
//
// Reading many pages runs the transaction's OnStep function, so a reply can be streamed.
func (d *Document) Root() json.Value { return d.root }

// Err returns the first error in reading or writing a page.
func (d *Document) Err() error { return d.err }

func (d *Document) fail(err error) {
	if d.err == nil {
		d.err = err
	}
}

// Paged reports whether the document is spread over pages.
func (d *Document) Paged() bool { return d.header.ID != 0 }

// Size returns the number of bytes in the document's value, pages and indexes.
func (d *Document) Size() int {
	if !d.Exists() {
		return 0
	}
	return d.root.EncodedLen() + int(d.header.Bytes)
}

func (d *Document) markDirty() {
	d.changed = true
	d.txn.MarkDirty(d.key, d)
}

// Save implements engine.Handle.
func (d *Document) Save() error {
	if !d.changed || d.err != nil {
		return d.err
	}
	d.txn.MarkClean(d.key)
	if d.Paged() {
		if d.flush(); d.err != nil {
			return d.err
		}
		if d.header.Count == 0 {
			d.dropPages()
		}
	}
	d.changed, d.storedID = false, d.header.ID
	if !d.Exists() {
		d.header.ExpireAt = 0
		_, err := d.txn.Delete(d.key)
		return err
	}
	var buf [2 << 10]byte
	value := buf[:0]
	if d.Paged() {
		value = binary.AppendUvarint(value, d.nextPage)
	}
	return d.txn.Put(d.key, d.header, d.root.Encode(value))
}

// dropPages makes the document inline. The engine reclaims the sub-keys of the stored ID when the
// meta record is replaced.
func (d *Document) dropPages() {
	d.header = keys.Header{Type: Code, ExpireAt: d.header.ExpireAt}
	d.refund()
	d.pageCache = pageCache{}
}

// replaceRoot replaces the entire document with v, which may be Invalid. A large value is written
// under a new collection ID, which allows the transaction to write it in parts.
func (d *Document) replaceRoot(v json.Value) error {
	// The engine reclaims sub-keys only if a meta record has referred to their ID.
	if d.header.ID != d.storedID {
		d.fail(d.Save())
	}
	d.dropPages()
	d.markDirty()
	if d.root = v; v.EncodedLen() > d.limits.inline {
		d.setRoot(d.fit(v, d.limits.root))
	}
	return d.err
}

// setRoot sets the root to a copy of v that reads its pages through d.
func (d *Document) setRoot(v json.Value) {
	d.root, _ = json.Decode(v.Encode(nil), (*pager)(d))
}
