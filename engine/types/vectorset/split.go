package vectorset

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/cairndb/cairn/engine/search/vector"
)

// members holds entries of a node, with the vectors from which their codes are made.
type members struct {
	names  [][]byte
	points []vector.Copy
}

func (m *members) add(name []byte, point vector.Copy) {
	m.names, m.points = append(m.names, name), append(m.points, point)
}

func (m *members) centroid() vector.Copy {
	centroid, _ := vector.AppendCentroid(nil, vector.Cosine, m.points)
	return centroid
}

func (s *Set) members(n *node) (m members, err error) {
	names, err := s.names(n)
	for _, name := range names {
		if n.level > 0 {
			child, err := s.readChild(name)
			if err != nil {
				return m, err
			}
			m.add(name, child.centroid)
			continue
		}
		e, err := s.peekElement(name)
		if err != nil {
			return m, err
		}
		m.add(name, s.quantizer().AppendCopy(nil, s.direction(e)))
	}
	return m, err
}

// bisect divides the members by 2-means. If that leaves one side nearly empty, as it does for equal
// vectors, it divides them by position.
func (m *members) bisect(seed uint64) (halves [2]members, err error) {
	clusters, err := vector.Train(vector.Cosine, slices.Clone(m.points), 2, rand.New(rand.NewPCG(seed, 0)), func() error { return nil })
	if err != nil {
		return halves, err
	}
	for i, p := range m.points {
		halves[clusters.Nearest(p)].add(m.names[i], p)
	}
	if mid := len(m.names) / 2; min(len(halves[0].names), len(halves[1].names)) < 2*minEntries {
		halves = [2]members{{m.names[:mid:mid], m.points[:mid:mid]}, {m.names[mid:], m.points[mid:]}}
	}
	return halves, nil
}

// split replaces a node with two nodes. The larger one keeps the id, so its entries need not be
// updated. Entries are not moved to other nodes whose centroids are now nearer, because that would
// improve recall by less than 0.01.
func (s *Set) split(n *node) error {
	all, err := s.members(n)
	if len(all.names) != n.count {
		return cmp.Or(err, errCorrupt)
	}
	halves, err := all.bisect(s.lastNode)
	if err != nil {
		return err
	}
	if len(halves[0].names) < len(halves[1].names) {
		halves[0], halves[1] = halves[1], halves[0]
	}
	sibling := s.newNode(n.level)
	n.centroid, sibling.centroid = halves[0].centroid(), halves[1].centroid()
	err = cmp.Or(s.replaceEntries(n, halves[0]), s.adopt(sibling, halves[1]))
	if err != nil {
		return err
	}
	if n.parent == 0 {
		root := s.newNode(n.level + 1)
		s.root, root.centroid = root.id, all.centroid()
		return s.adopt(root, members{[][]byte{encodeID(n.id), encodeID(sibling.id)}, []vector.Copy{n.centroid, sibling.centroid}})
	}
	parent, err := s.recodeInParent(n)
	if err != nil {
		return err
	}
	return s.attach(parent, encodeID(sibling.id), sibling.centroid)
}

// replaceEntries writes a node whose centroid has changed, with some of its members.
func (s *Set) replaceEntries(n *node, m members) error {
	return cmp.Or(s.clearPages(n), s.appendEntries(n, m.names, m.points))
}

// recodeInParent updates the entry for a node whose centroid has changed.
func (s *Set) recodeInParent(n *node) (parent *node, err error) {
	if parent, err = s.readNode(n.parent); err == nil {
		err = s.removeEntry(parent, encodeID(n.id))
	}
	if err == nil {
		err = s.appendEntries(parent, [][]byte{encodeID(n.id)}, []vector.Copy{n.centroid})
	}
	return parent, err
}

// adopt adds entries to a node that has capacity for them, and records that they belong to it.
func (s *Set) adopt(n *node, m members) error {
	err := s.appendEntries(n, m.names, m.points)
	for i := 0; i < len(m.names) && err == nil; i++ {
		err = s.setOwner(n, m.names[i])
	}
	return err
}
