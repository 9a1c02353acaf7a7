package tables

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2/sstable/block"

	"github.com/cairndb/cairn/engine/keys"
)

// maxNeighbourBlocks is the number of blocks that a collection of SmallExtent bytes can overlap.
const maxNeighbourBlocks = 5

// neighbours holds the decoded blocks of a small collection, so that lookups of several of its
// sub-keys search the runs, the index and the block cache only once.
//
// The blocks belong to the oldest table that may have the id, which usually has most of it. They
// determine a sub-key's value in their view unless a memtable or a newer table may have the key.
type neighbours struct {
	view   *view
	id     []byte    // the prefix of the sub-keys
	newer  []*filter // of the other tables that may have the id
	blocks []neighbourBlock
}

type neighbourBlock struct {
	*cachedBlock
	dataBlock
}

func (n *neighbours) release() {
	for i := range n.blocks {
		n.blocks[i].release()
	}
	clear(n.blocks)
	clear(n.newer)
	*n = neighbours{id: n.id[:0], newer: n.newer[:0], blocks: n.blocks[:0]}
}

// coverID reports whether n describes the id of a sub-key in a view. It may have no blocks.
func (n *neighbours) coverID(v *view, key []byte) bool {
	return n.view == v && bytes.HasPrefix(key, n.id)
}

// Neighbour looks up a sub-key in the blocks that Finish has kept. It returns Unknown if they do not
// determine the result. The value is valid until the Reader's next lookup.
func (r *Reader) Neighbour(s *Set, key []byte) (value []byte, status Status) {
	if !r.neighbours.coverID(s.view.Load(), key) {
		return nil, Unknown
	}
	return r.neighbours.search(key)
}

// search returns Found, Absent or Unknown.
func (n *neighbours) search(key []byte) (value []byte, status Status) {
	defer func() {
		if recover() != nil { // the ordinary lookup reports a malformed block
			value, status = nil, Unknown
		}
	}()
	if len(n.blocks) == 0 || n.view.mayBeUnflushed(key) {
		return nil, Unknown
	}
	for _, f := range n.newer {
		if hash := filterHash(key); f.probe(f.line(hash), hash) {
			return nil, Unknown
		}
	}
	for i := range n.blocks {
		b := &n.blocks[i]
		switch row, found := b.keys.Search(key); {
		case found && b.external.At(row):
			return nil, Unknown
		case found:
			e := b.entry(row)
			return e.value, e.status()
		case row < b.keys.Rows():
			return nil, Absent
		}
	}
	return nil, Absent
}

// loadNeighbours reads the blocks of the id of a lookup that needs a read, and continues the lookup
// in them. It returns NeedsRead if they do not determine the result.
func (r *Reader) loadNeighbours(l *Lookup) (status Status, read bool) {
	n := &r.neighbours
	if n.coverID(l.view, l.key) {
		return NeedsRead, false
	}
	n.release()
	n.view, n.id = l.view, append(n.id, l.key[:idPrefixLen]...)
	t, m := n.locate()
	if t == nil {
		return NeedsRead, false
	}
	if t != l.span.table { // newer tables may have all the sub-keys that the caller needs
		n.release()
		return NeedsRead, false
	}
	read, err := r.readNeighbours(l.set, &t.file, n.blocksIn(&m.index, make([]block.Handle, 0, maxNeighbourBlocks)))
	if err != nil {
		n.release()
		l.set.reportRead(&t.file, err)
		return Unknown, read
	}
	switch value, status := n.search(l.key); status {
	case Found:
		return l.found(value), read
	case Absent:
		return Absent, read
	}
	return NeedsRead, read
}

// blocksIn appends the blocks that may have the id to dst, or none if they are too many or large.
func (n *neighbours) blocksIn(index *blockIndex, dst []block.Handle) []block.Handle {
	h, ok := index.find(n.id)
	if !ok {
		return nil
	}
	for all := index.rangeOfID(n.id); ok && all.len() <= SmallExtent && len(dst) < maxNeighbourBlocks; h, ok = index.next(h) {
		if dst = append(dst, h); rangeOf(h).end == all.end {
			return dst
		}
	}
	return nil
}

// readNeighbours decodes adjacent blocks, and reports whether it has read the file.
func (r *Reader) readNeighbours(s *Set, f *file, handles []block.Handle) (read bool, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = panicError(p)
		}
	}()
	n := &r.neighbours
	for i, h := range handles {
		b, err := r.buffered(s, f, h)
		if b == nil && err == nil {
			read = true
			b, err = r.read(s, f, h, rangeOf(h).union(rangeOf(handles[len(handles)-1])), true)
		}
		if err != nil {
			return read, err
		}
		n.blocks = append(n.blocks, neighbourBlock{cachedBlock: b})
		n.blocks[i].init(b.data)
	}
	return read, nil
}

// locate sets n.newer, and returns the oldest table that may have the id. It returns nil if that
// table is not known to have the id, or if its blocks alone do not show which sub-keys it provides.
func (n *neighbours) locate() (oldest *table, m *tableMetadata) {
	p, _ := keys.Parse(n.id)
	end, hash := keys.AppendSubEnd(make([]byte, 0, 16), p.Slot, p.ID), filterHash(n.id)
	for _, run := range n.view.runs {
		s := seekSpan(run, n.id, abbreviate(n.id))
		if s == nil || bytes.Compare(s.smallest, end) >= 0 {
			continue
		}
		metadata := s.table.metadata.Load()
		if metadata == nil || s.endsBefore(end) || metadata.deletesIn(n.id, end) {
			return nil, nil
		}
		if !metadata.filter.mayHaveID(hash) {
			continue
		}
		if bytes.Compare(s.smallest, n.id) > 0 { // a virtual table may hide the keys before it
			return nil, nil
		}
		if m != nil {
			n.newer = append(n.newer, &m.filter)
		}
		oldest, m = s.table, metadata
	}
	if m == nil || !m.filter.holdsIDs {
		return nil, nil
	}
	return oldest, m
}
