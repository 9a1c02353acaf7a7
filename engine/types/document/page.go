package document

import (
	"encoding/binary"

	"github.com/cairndb/cairn/engine/json"
)

// The levels of leaves. Inner pages have higher levels.
const (
	soleLeaf = 0
	treeLeaf = 1
)

// page is an immutable, decoded page. The zero page represents a page that could not be read.
type page struct {
	number   uint64
	stored   []byte
	level    byte
	kind     json.Kind
	count    int        // items in or below the page
	leaf     json.Value // set for a leaf
	children []child    // set for an inner page
}

// child is an inner page's entry for a page below it.
type child struct {
	count   int
	page    uint64
	ordinal uint64
}

func (p *page) inner() bool { return p.level > treeLeaf }

func encodeLeaf(level byte, leaf json.Value) []byte {
	return leaf.Encode(append(make([]byte, 0, 1+leaf.EncodedLen()), level))
}

func encodeInner(level byte, kind json.Kind, children []child) []byte {
	p := append(make([]byte, 0, 2+8*len(children)), level, byte(kind))
	for _, c := range children {
		p = binary.AppendUvarint(p, uint64(c.count))
		p = binary.AppendUvarint(p, c.page)
		p = binary.AppendUvarint(p, c.ordinal)
	}
	return p
}

// decodePage returns nil if stored is malformed. It does not check the items of a leaf.
func decodePage(number uint64, stored []byte, pager json.Pager) *page {
	if len(stored) < 2 {
		return nil
	}
	p := &page{number: number, stored: stored, level: stored[0]}
	var rest []byte
	if p.inner() {
		p.kind, rest = json.Kind(stored[1]), p.decodeChildren(stored[2:])
	} else {
		p.leaf, rest = json.Decode(stored[1:], pager)
		p.kind, p.count = p.leaf.Kind(), p.leaf.Len()
	}
	if len(rest) > 0 || p.count == 0 || p.kind < json.String || p.kind > json.Object || p.leaf.Paged() {
		return nil
	}
	return p
}

// decodeChildren sets children and count, and returns the bytes that it could not decode.
func (p *page) decodeChildren(stored []byte) []byte {
	const maxCount = 1 << 56
	varints := 0
	for _, b := range stored {
		varints += int(^b >> 7)
	}
	p.children = make([]child, 0, varints/3)
	for len(stored) > 0 {
		var fields [3]uint64
		rest := stored
		for i := range fields {
			var n int
			if fields[i], n = binary.Uvarint(rest); n <= 0 {
				return stored
			}
			rest = rest[n:]
		}
		if fields[0] == 0 || fields[0] > maxCount-uint64(p.count) {
			return stored
		}
		p.children = append(p.children, child{count: int(fields[0]), page: fields[1], ordinal: fields[2]})
		p.count += int(fields[0])
		stored = rest
	}
	return nil
}

// itemBytes is the size of a float with its tag. weight counts at least this many bytes for each
// element or member. That bounds the time to search a leaf, and lets a packed leaf be unpacked
// without a split.
const itemBytes = 9

// weight returns the size of a leaf for the purpose of splitting and merging.
func weight(leaf json.Value) int {
	if leaf.Kind() == json.String {
		return leaf.Len()
	}
	return max(leaf.EncodedLen(), itemBytes*leaf.Len())
}
