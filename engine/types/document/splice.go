package document

import (
	"slices"

	"github.com/cairndb/cairn/engine/json"
)

// splice is the primitive on which all edits are built. It replaces the items [from, to) of a
// string, array or object with the items of insert.
type splice struct {
	from, to int
	insert   json.Value // in memory and of the same kind, or Invalid
	// update is set if insert is a new version of the one item that it replaces. That item keeps
	// its name, and the caller is responsible for its pages.
	update bool
	// moved is set if the caller puts the deleted items elsewhere, so that they keep their pages.
	moved bool
}

// apply returns v after a splice. New members must be added at the end of an object.
func (d *Document) apply(v json.Value, s splice) json.Value {
	if !v.Paged() {
		return d.spliceLeaf(v, s)
	}
	root := d.readRoot(v)
	if d.err != nil {
		return v
	}
	if !root.inner() {
		return d.writeSoleLeaf(root, d.spliceLeaf(root.leaf, s))
	}
	t := tree{d, root}
	if t.indexed() && !s.update && s.insert.Len() > 0 {
		d.index(root.number, s.insert, d.ordinalAt(root.number, v, v.Len()-1)+1)
	}
	children, level := t.spliceChildren(root, s), root.level
	if slices.Equal(children, root.children) {
		return v
	}
	for len(children) == 1 && d.err == nil { // the tree loses a level
		only := d.read(children[0].page)
		if d.free(only, false); !only.inner() {
			t.unindex(only.leaf)
			return d.writeSoleLeaf(root, only.leaf)
		}
		children, level = only.children, only.level
	}
	if len(children) == 0 {
		d.free(root, false)
		return empty(v.Kind())
	}
	return d.writeRoot(root, level, v.Kind(), children)
}

func empty(kind json.Kind) json.Value {
	if kind == json.String {
		return json.StringValue(nil)
	}
	return container(kind, nil, 0)
}

// spliceLeaf applies a splice to a value in memory, and frees the pages of the deleted items.
func (d *Document) spliceLeaf(leaf json.Value, s splice) json.Value {
	if !s.update && !s.moved && s.from < s.to && d.Paged() {
		d.release(leaf.Slice(s.from, s.to), 0)
	}
	return leaf.Splice(s.from, s.to, s.insert)
}

// writeSoleLeaf stores the new content of a tree that has only its root, and returns the value to
// store in its parent.
func (d *Document) writeSoleLeaf(root *page, content json.Value) json.Value {
	if content.Len() > 0 && content.EncodedLen() > d.limits.root/2 && weight(content) <= d.limits.page {
		return d.reference(content.Kind(), d.write(root, encodeLeaf(soleLeaf, content), 0))
	}
	d.free(root, false)
	return d.fit(content, d.limits.child)
}

// tree is a value with inner pages, during one splice.
type tree struct {
	d    *Document
	root *page
}

func (t tree) indexed() bool { return t.root.kind == json.Object }

func (t tree) unindex(members json.Value) {
	if t.indexed() {
		t.d.unindex(t.root.number, members, false)
	}
}

// spliceChildren applies a splice below an inner page, and returns the page's new children. The
// first affected child receives the inserted items. The result may be p.children itself.
func (t tree) spliceChildren(p *page, s splice) []child {
	first, last := 0, len(p.children)-1
	for ; first < last && s.from >= p.children[first].count; first++ {
		s.from, s.to = s.from-p.children[first].count, s.to-p.children[first].count
	}
	shrinks := s.to-s.from > s.insert.Len()
	var written []child
	next := first
	for ; next <= last && (next == first || s.to > 0); next++ {
		c := p.children[next]
		part := s
		part.to = min(s.to, c.count)
		written = append(written, t.splicePage(t.d.readChild(p, c), c, part)...)
		s = splice{to: s.to - c.count}
	}
	if !shrinks && slices.Equal(written, p.children[first:next]) {
		return p.children
	}
	children := slices.Concat(p.children[:first], written, p.children[next:])
	for i := first + len(written) - 1; shrinks && i >= first; i-- {
		children = t.mergeIfSparse(children, i)
	}
	return children
}

// splicePage applies a splice to a page other than the root, whose entry is c. It returns the
// entries of the pages that replace it.
func (t tree) splicePage(p *page, c child, s splice) []child {
	d := t.d
	if d.err != nil {
		return nil
	}
	if p.inner() {
		switch children := t.spliceChildren(p, s); {
		case slices.Equal(children, p.children):
			return []child{c}
		case len(children) > 0:
			return d.writeInner(p, p.level, p.kind, children)
		}
		d.free(p, false)
		return nil
	}
	if !s.update && t.indexed() {
		t.unindex(p.leaf.Slice(s.from, s.to))
	}
	content := d.spliceLeaf(p.leaf, s)
	switch {
	case content.Len() == 0:
		d.free(p, false)
		return nil
	case weight(content) <= d.limits.page:
		return []child{d.write(p, encodeLeaf(treeLeaf, content), c.ordinal)}
	case s.from == p.count: // an append leaves the earlier pages full
		return t.split(p, c, content, d.limits.fill())
	}
	return t.split(p, c, content, min(d.limits.fill(), weight(content)*2/3))
}

// split distributes content over the leaf p, whose entry is c, and new leaves.
func (t tree) split(p *page, c child, content json.Value, target int) (written []child) {
	for leaf := range t.d.divide(content, target) {
		if written != nil {
			if p = t.d.allocate(); t.indexed() {
				c.ordinal = t.d.ordinalAt(t.root.number, leaf, 0)
			}
		}
		written = append(written, t.d.write(p, encodeLeaf(treeLeaf, leaf), c.ordinal))
	}
	return written
}

// mergeIfSparse merges the page of children[i] with a neighbor, if it is less than a quarter full
// and the two fit in one page.
func (t tree) mergeIfSparse(children []child, i int) []child {
	d := t.d
	p := d.read(children[i].page)
	if p.inner() && len(p.children) > d.limits.fanout/4 || !p.inner() && weight(p.leaf) >= d.limits.page/4 {
		return children
	}
	for l := max(i-1, 0); l <= i && l+1 < len(children); l++ {
		left, right := d.read(children[l].page), d.read(children[l+1].page)
		if stored := t.merged(left, right); stored != nil {
			d.free(right, false)
			return slices.Replace(children, l, l+2, d.write(left, stored, children[l].ordinal))
		}
	}
	return children
}

// merged returns the encoding of a page with the content of two neighbors, or nil if it would be
// too large.
func (t tree) merged(left, right *page) []byte {
	d := t.d
	if left.level != right.level || left.kind != right.kind {
		d.fail(errCorrupt)
	}
	switch {
	case d.err != nil:
	case left.inner():
		if len(left.children)+len(right.children) <= d.limits.fanout {
			return encodeInner(left.level, left.kind, slices.Concat(left.children, right.children))
		}
	case weight(left.leaf)+weight(right.leaf) <= d.limits.page:
		return encodeLeaf(treeLeaf, left.leaf.Splice(left.count, left.count, right.leaf))
	}
	return nil
}
