package vectorset

import (
	"bytes"
	"cmp"

	"github.com/cairndb/cairn/engine/search/vector"
)

// The index of a large set is a balanced tree of partitions in the set's own sub-keys, so it is
// replicated, moved and recovered with the elements. Each node has a centroid, and a 1-bit code for
// each of its entries: elements in a leaf, and the centroids of children in other nodes.
//
//   - An element is in exactly one leaf, whose ID is in its sampling key. While the index is being
//     built, only the names below the cursor are in a leaf.
//   - A node has at most maxEntries entries. Only the root can be empty.
//   - A search depends on no other property: any arrangement is correct, and a good one is faster.
const (
	maxEntries = 256
	// A leaf with fewer than minEntries entries is removed, and its elements are inserted again.
	minEntries = 16
	// buildStep is the number of existing elements that a write adds to an incomplete index.
	buildStep = 8
	// rotationSeed is part of the stored format and must not change.
	rotationSeed = 0x76736574
)

// WriteWork estimates the maximum work that the index usually adds to a write, in bytes processed.
func (s *Set) WriteWork() int64 {
	if s.root == 0 {
		return 0
	}
	return 2 * maxEntries * int64(s.Dim)
}

func (s *Set) quantizer() *vector.Quantizer {
	if s.rotation == nil {
		s.rotation = vector.NewQuantizer(s.Dim, rotationSeed)
	}
	return s.rotation
}

// direction returns a finite multiple of the element's vector.
func (c *Config) direction(e Element) []float32 {
	if c.Quantization != Int8 {
		return c.Dequantize(Element{Norm: 1, Vector: e.Vector})
	}
	v := make([]float32, c.Dim)
	for i, x := range e.Vector {
		v[i] = float32(int8(x))
	}
	return v
}

// cursor returns the lowest name that an incomplete index does not cover.
func (s *Set) cursor() ([]byte, error) {
	cursor, found, err := s.peek([]byte{cursorPrefix})
	if !found {
		return nil, cmp.Or(err, errCorrupt)
	}
	return bytes.Clone(cursor), nil
}

// index adds a stored element to the index, if the index covers the element's name.
func (s *Set) index(name []byte) error {
	if s.root == 0 {
		return nil
	}
	if s.building {
		if cursor, err := s.cursor(); err != nil || bytes.Compare(name, cursor) >= 0 {
			return err
		}
	}
	return s.insert(name)
}

// insert adds a stored element to the nearest leaf.
func (s *Set) insert(name []byte) error {
	e, err := s.peekElement(name)
	if err != nil {
		return err
	}
	v := s.direction(e)
	leaves, err := s.newProbe(v, 1).leaves()
	if err != nil {
		return err
	}
	leaf, err := leaves.next()
	if leaf == nil {
		return cmp.Or(err, errCorrupt)
	}
	return s.attach(leaf, name, s.quantizer().AppendCopy(nil, v))
}

// attach adds an entry to a node, and splits the node if it is full.
func (s *Set) attach(n *node, name []byte, point vector.Copy) error {
	if err := cmp.Or(s.appendEntries(n, [][]byte{name}, []vector.Copy{point}), s.setOwner(n, name)); err != nil {
		return err
	}
	if n.count > maxEntries {
		return s.split(n)
	}
	return nil
}

// setOwner records that the element or child with the given name is in n.
func (s *Set) setOwner(n *node, name []byte) error {
	if n.level == 0 {
		return s.replaceSub(sampleKey(name), encodeID(n.id))
	}
	child, err := s.readChild(name)
	if err != nil {
		return err
	}
	child.parent = n.id
	return s.writeNode(child)
}

func (s *Set) readChild(name []byte) (*node, error) {
	id, err := decodeID(name)
	if err != nil {
		return nil, err
	}
	return s.readNode(id)
}

// unindex removes an element from its leaf, if it has one. The caller then inserts the element
// again, or deletes it.
func (s *Set) unindex(name []byte) error {
	if s.root == 0 {
		return nil
	}
	owner, _, err := s.peek(sampleKey(name))
	if err != nil || len(owner) == 0 {
		return err
	}
	leaf, err := s.readChild(owner)
	if err == nil {
		err = s.removeEntry(leaf, name)
	}
	if err != nil || leaf.count >= minEntries || leaf.parent == 0 {
		return err
	}
	names, err := s.names(leaf)
	if err == nil {
		err = s.deleteEmptyBranch(leaf)
	}
	for i := 0; i < len(names) && err == nil; i++ {
		err = s.insert(names[i])
	}
	return err
}

// deleteEmptyBranch deletes a node other than the root, and the ancestors that become empty. A root
// with one child is replaced by that child.
func (s *Set) deleteEmptyBranch(n *node) error {
	parent, err := s.readNode(n.parent)
	if err != nil {
		return err
	}
	if err := cmp.Or(s.removeEntry(parent, encodeID(n.id)), s.deleteNode(n)); err != nil {
		return err
	}
	if parent.count == 0 {
		return s.deleteEmptyBranch(parent)
	}
	for root := parent; root.parent == 0 && root.level > 0 && root.count == 1; {
		names, err := s.names(root)
		if len(names) != 1 {
			return cmp.Or(err, errCorrupt)
		}
		child, err := s.readChild(names[0])
		if err != nil {
			return err
		}
		child.parent = 0
		if err := cmp.Or(s.deleteNode(root), s.writeNode(child)); err != nil {
			return err
		}
		s.root, root = child.id, child
	}
	return nil
}

func (s *Set) deleteNode(n *node) error { return cmp.Or(s.clearPages(n), s.deleteSub(nodeKey(n.id))) }

func (s *Set) newNode(level int) *node {
	s.lastNode++
	return &node{id: s.lastNode, level: level}
}

// startIndex creates an index that covers no name yet.
func (s *Set) startIndex() error {
	root := s.newNode(0)
	root.centroid = make(vector.Copy, vector.CopySize(s.Dim))
	s.root, s.building = root.id, true
	return cmp.Or(s.writeNode(root), s.putSub([]byte{cursorPrefix}, nil))
}

// build starts the index of a set that has become large, and extends an incomplete one by buildStep
// elements. Every removal calls it, so the cursor never keeps a removed name.
func (s *Set) build() error {
	if s.root == 0 && s.header.Count > maxCopyElements {
		if err := s.startIndex(); err != nil {
			return err
		}
	}
	if !s.building {
		return nil
	}
	cursor, err := s.cursor()
	if err != nil {
		return err
	}
	var names [][]byte
	err = s.Names(cursor, nil, func(name []byte) bool {
		names = append(names, bytes.Clone(name))
		return len(names) <= buildStep
	})
	for i := 0; i < min(len(names), buildStep) && err == nil; i++ {
		err = s.insert(names[i])
	}
	if s.building = len(names) > buildStep; s.building {
		return cmp.Or(err, s.replaceSub([]byte{cursorPrefix}, names[buildStep]))
	}
	return cmp.Or(err, s.deleteSub([]byte{cursorPrefix}))
}
