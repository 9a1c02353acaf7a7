package document

import (
	"bytes"

	"github.com/cairndb/cairn/engine/json"
)

// pager implements json.Pager, without adding its methods to the API of Document.
type pager Document

func (p *pager) Leaf(v json.Value, i int) (leaf json.Value, first int) {
	d := (*Document)(p)
	return d.descend(d.readRoot(v), func(_ child, start int) bool { return start <= i })
}

func (p *pager) Member(v json.Value, name []byte) json.Value {
	member, _ := (*Document)(p).member(v, name)
	return member
}

// readRoot returns the root page of a value that is in pages.
func (d *Document) readRoot(v json.Value) *page {
	p := d.read(v.Page())
	return d.expect(p, p.kind == v.Kind() && p.count == v.Len() && p.level != treeLeaf)
}

// readChild returns a page below parent.
func (d *Document) readChild(parent *page, c child) *page {
	p := d.read(c.page)
	return d.expect(p, p.kind == parent.kind && p.count == c.count && p.level == parent.level-1)
}

func (d *Document) expect(p *page, ok bool) *page {
	if !ok {
		d.fail(errCorrupt)
		return &page{}
	}
	return p
}

// descend returns a leaf at or below p, and the index of its first item. On each level it moves to
// the next child as long as reaches returns true for that child and the index of its first item.
func (d *Document) descend(p *page, reaches func(next child, start int) bool) (leaf json.Value, first int) {
	for p.inner() {
		rest := p.children
		for len(rest) > 1 && reaches(rest[1], first+rest[0].count) {
			first, rest = first+rest[0].count, rest[1:]
		}
		p = d.readChild(p, rest[0])
	}
	return p.leaf, first
}

// member returns a member of an object and its position. If there is none, it returns an Invalid
// value and the position at which the member would be added.
func (d *Document) member(object json.Value, name []byte) (json.Value, int) {
	leaf, first, indexed := object, 0, false
	if object.Paged() {
		root := d.readRoot(object)
		var ordinal uint64
		if root.inner() {
			if ordinal, indexed = d.lookUp(root.number, name); !indexed {
				return json.Value{}, object.Len()
			}
		}
		leaf, first = d.descend(root, func(next child, _ int) bool { return next.ordinal <= ordinal })
	}
	for c := leaf.Cursor(0); c.Next(); {
		if bytes.Equal(c.Name, name) {
			return c.Value, first + c.Index
		}
	}
	if indexed {
		d.fail(errCorrupt)
	}
	return json.Value{}, object.Len()
}
