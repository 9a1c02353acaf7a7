package document

import (
	"iter"
	"slices"
	"unicode/utf8"

	"github.com/cairndb/cairn/engine/json"
)

// This file writes in-memory values to pages, and frees the pages of deleted values.

// fill returns the target weight of new leaves; see weight. The spare space lets numbers grow
// without a split.
func (l *limits) fill() int { return l.page - l.page/8 }

func (d *Document) reference(kind json.Kind, root child) json.Value {
	return json.PagedValue(kind, root.count, root.page, (*pager)(d))
}

// fit returns v if it takes at most limit bytes. Otherwise it returns an equal value that is stored
// partly or entirely in pages.
func (d *Document) fit(v json.Value, limit int) json.Value {
	if v.Paged() || v.Len() == 0 || v.EncodedLen() <= limit {
		return v
	}
	target := d.limits.page
	if weight(v) > target {
		target = d.limits.fill()
	}
	var (
		root   *page
		leaves []child
		count  uint64
	)
	for leaf := range d.divide(v, target) {
		switch {
		case leaf.Len() == v.Len() && leaf.EncodedLen() <= limit:
			return leaf
		case leaf.Len() == v.Len():
			return d.reference(v.Kind(), d.write(d.allocate(), encodeLeaf(soleLeaf, leaf), 0))
		case root == nil:
			root = d.allocate()
		}
		leaves = append(leaves, d.write(d.allocate(), encodeLeaf(treeLeaf, leaf), count))
		if v.Kind() == json.Object {
			d.index(root.number, leaf, count)
			count += uint64(leaf.Len())
		}
	}
	if root == nil || d.err != nil {
		d.fail(errCorrupt)
		return json.Value{}
	}
	return d.writeRoot(root, treeLeaf+1, v.Kind(), leaves)
}

// divide splits the items of v, which is in memory, into leaves of at most the target weight, and
// iterates over those leaves. It moves large children to pages. A member with a long name may
// exceed the target. Each leaf is valid until the next one is produced.
func (d *Document) divide(v json.Value, target int) iter.Seq[json.Value] {
	return func(yield func(json.Value) bool) {
		if v.Kind() != json.String && !v.Packed() {
			d.divideItems(v, target, yield)
			return
		}
		for from, to := 0, 0; from < v.Len() && d.err == nil; from = to {
			if v.Packed() {
				to = min(from+max(target/itemBytes, 1), v.Len())
			} else {
				to = characterEnd(v.Bytes(), from+target)
			}
			if !yield(v.Slice(from, to)) {
				return
			}
		}
	}
}

// characterEnd returns the last UTF-8 character boundary in s at or before i.
func characterEnd(s []byte, i int) int {
	if i >= len(s) {
		return len(s)
	}
	for n := 1; n < utf8.UTFMax && !utf8.RuneStart(s[i]); n++ {
		i--
	}
	return i
}

func (d *Document) divideItems(v json.Value, target int, yield func(json.Value) bool) {
	items, count := make([]byte, 0, min(v.EncodedLen(), d.limits.page)), 0
	for c := v.Cursor(0); d.err == nil && c.Next(); count++ {
		start := len(items)
		if v.Kind() == json.Object {
			items = json.AppendName(items, c.Name)
		}
		items = d.fit(c.Value, d.limits.child).Encode(items)
		if count > 0 && max(len(items), itemBytes*(count+1)) > target {
			if !yield(container(v.Kind(), items[:start], count)) {
				return
			}
			items, count = append(items[:0], items[start:]...), 0
		}
	}
	if d.err == nil {
		yield(container(v.Kind(), items, count))
	}
}

// container returns an array or object with count encoded items.
func container(kind json.Kind, items []byte, count int) json.Value {
	if kind == json.Object {
		return json.ObjectValue(items, count)
	}
	return json.ArrayValue(items, count)
}

// writeRoot builds a tree above children, which are pages at level-1, and writes its top page to
// root. It adds levels as needed, and returns the reference to the tree.
func (d *Document) writeRoot(root *page, level byte, kind json.Kind, children []child) json.Value {
	for ; len(children) > d.limits.fanout; level++ {
		children = d.writeInner(d.allocate(), level, kind, children)
	}
	return d.reference(kind, d.write(root, encodeInner(level, kind, children), 0))
}

// writeInner distributes children evenly over p and as many new pages as needed, and returns the
// entries for their parent.
func (d *Document) writeInner(p *page, level byte, kind json.Kind, children []child) (written []child) {
	pages := (len(children) + d.limits.fanout - 1) / d.limits.fanout
	for part := range slices.Chunk(children, (len(children)+pages-1)/pages) {
		if written != nil {
			p = d.allocate()
		}
		written = append(written, d.write(p, encodeInner(level, kind, part), part[0].ordinal))
	}
	return written
}

// release frees all pages that v refers to. depth is the number of containers around v that have
// been visited, which bounds the recursion in a corrupt document.
func (d *Document) release(v json.Value, depth int) {
	switch {
	case !d.Paged() || v.Packed():
	case depth > json.MaxDepth:
		d.fail(errCorrupt)
	case v.Paged():
		root := d.readRoot(v)
		byRange := false
		if root.inner() && root.kind == json.Object {
			d.indexDeletes += root.count
			byRange = d.indexDeletes > maxIndexDeletes
		}
		d.releaseBelow(root, func(leaf json.Value) {
			if root.inner() && root.kind == json.Object {
				d.unindex(root.number, leaf, byRange)
			}
			d.release(leaf, depth)
		})
		d.free(root, byRange)
	default:
		for c := v.Cursor(0); d.err == nil && c.Next(); {
			if c.Value.Len() > 0 {
				d.release(c.Value, depth+1)
			}
		}
	}
}

// releaseBelow frees the pages of a tree that are below p, and calls fn for each leaf, including p.
func (d *Document) releaseBelow(p *page, fn func(leaf json.Value)) {
	if !p.inner() {
		fn(p.leaf)
	}
	for _, c := range p.children {
		below := d.readChild(p, c)
		d.releaseBelow(below, fn)
		d.free(below, false)
	}
}
