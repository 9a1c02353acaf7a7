package vectorset

import (
	"bytes"
	"cmp"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/vector"
)

// A centroid is the mean of the entries that its node had when it was split, so it outlives removed
// vectors, and can equal one. A purge recomputes the centroids one level at a time, from the leaves
// up. A concurrent split uses only the level below, which is either done or will be followed by the
// new node's own level.

// nodesPerScrub limits the node ids that one transaction reads. It recomputes at most one node.
const nodesPerScrub = 256

func scrubber(rec engine.Record, _ bool) engine.Scrubber {
	// Every addition is still an element unless a vector has been removed or replaced.
	if m, err := decodeMeta(rec); err == nil && (m.root == 0 || m.Additions == rec.Count) {
		return nil
	}
	return scrub
}

// scrub continues after the position level(1) id(5).
func scrub(t *engine.Txn, k engine.Key, _ engine.Record, from []byte) (next []byte, err error) {
	s, err := Open(t, k)
	if err != nil {
		return nil, err
	}
	level, id := 0, uint64(0)
	if len(from) == 1+idLen {
		level, id = int(from[0]), idAt(from[1:])
	}
	if id >= s.lastNode {
		root, err := s.peekNode(s.root)
		if err != nil || level >= root.level {
			return nil, err
		}
		level, id = level+1, 0
	}
	for end, found := min(id+nodesPerScrub, s.lastNode), false; id < end && !found; {
		id++
		if found, err = s.scrubNode(id, level); err != nil {
			return nil, err
		}
	}
	return appendID([]byte{byte(level)}, id), nil
}

// scrubNode recomputes the centroid of a node, and reports whether it exists at the given level.
func (s *Set) scrubNode(id uint64, level int) (found bool, err error) {
	stored, found, err := s.peek(nodeKey(id))
	if !found {
		return false, err
	}
	n, err := s.decodeNode(id, bytes.Clone(stored))
	if err != nil || n.level != level {
		return false, err
	}
	m, err := s.members(&n)
	if err != nil || len(m.names) != n.count {
		return false, cmp.Or(err, errCorrupt)
	}
	centroid := make(vector.Copy, len(n.centroid))
	if n.count > 0 {
		centroid = m.centroid()
	}
	if bytes.Equal(centroid, n.centroid) {
		return true, nil
	}
	n.centroid = centroid
	if err = s.replaceEntries(&n, m); err == nil && n.parent != 0 {
		_, err = s.recodeInParent(&n)
	}
	if err != nil {
		return false, err
	}
	return true, s.Save()
}
