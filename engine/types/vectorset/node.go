package vectorset

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/vector"
)

const (
	// idLen is short enough that the sub-keys of nodes differ in their first 8 bytes, which the
	// store compares fastest.
	idLen       = 5
	nodeKeyLen  = 1 + idLen
	nodeHeadLen = 1 + idLen + 2 + 2
)

// node is the header of a node of the index. Its centroid changes only when all of its codes are
// recomputed.
type node struct {
	id, parent   uint64 // parent is 0 for the root
	level        int    // 0 for a leaf
	count, pages int
	centroid     vector.Copy
}

func encodeID(id uint64) []byte { return appendID(nil, id) }

func appendID(p []byte, id uint64) []byte {
	return binary.BigEndian.AppendUint32(append(p, byte(id>>32)), uint32(id))
}

func idAt(p []byte) uint64 { return uint64(p[0])<<32 | uint64(binary.BigEndian.Uint32(p[1:])) }

func decodeID(p []byte) (uint64, error) {
	if len(p) != idLen {
		return 0, errCorrupt
	}
	return idAt(p), nil
}

func nodeKey(id uint64) []byte {
	return appendID(append(make([]byte, 0, nodeKeyLen+2), nodePrefix), id)
}

func pageKey(id uint64, i int) []byte { return binary.BigEndian.AppendUint16(nodeKey(id), uint16(i)) }

// decodeNode returns a node whose centroid aliases stored.
func (c *Config) decodeNode(id uint64, stored []byte) (node, error) {
	if len(stored) != nodeHeadLen+vector.CopySize(c.Dim) {
		return node{}, errCorrupt
	}
	return node{
		id: id, level: int(stored[0]), parent: idAt(stored[1:]), centroid: stored[nodeHeadLen:],
		count: int(binary.BigEndian.Uint16(stored[1+idLen:])), pages: int(binary.BigEndian.Uint16(stored[3+idLen:])),
	}, nil
}

// peek returns a sub-key's value, which is valid until the next call.
func (s *Set) peek(sub []byte) ([]byte, bool, error) {
	return s.txn.PeekSub(s.key.Slot, s.header.ID, sub)
}

// peekNode returns a node whose centroid is valid until the next call of peek.
func (s *Set) peekNode(id uint64) (node, error) {
	stored, _, err := s.peek(nodeKey(id))
	if err != nil {
		return node{}, err
	}
	return s.decodeNode(id, stored)
}

func (s *Set) readNode(id uint64) (*node, error) {
	n, err := s.peekNode(id)
	n.centroid = bytes.Clone(n.centroid)
	return &n, err
}

// peekPage returns a page that is valid until the next call of peek.
func (s *Set) peekPage(n *node, i int) (page, error) {
	stored, _, err := s.peek(pageKey(n.id, i))
	if err != nil {
		return page{}, err
	}
	return s.decodePage(stored)
}

// peekElement returns an element that must exist. It is valid until the next call of peek.
func (s *Set) peekElement(name []byte) (Element, error) {
	stored, _, err := s.peek(elementKey(name))
	if err != nil {
		return Element{}, err
	}
	return s.decodeElement(stored)
}

// subtractSize subtracts the size of a sub-key, if it exists, from the set's size.
func (s *Set) subtractSize(sub []byte) error {
	old, found, err := s.peek(sub)
	if found {
		s.header.Bytes -= keys.SubBytes(sub, old)
	}
	return err
}

func (s *Set) replaceSub(sub, value []byte) error {
	if err := s.subtractSize(sub); err != nil {
		return err
	}
	return s.putSub(sub, value)
}

func (s *Set) deleteSub(sub []byte) error {
	return cmp.Or(s.subtractSize(sub), s.txn.DeleteSub(s.key.Slot, s.header.ID, sub))
}

func (s *Set) writeNode(n *node) error {
	p := append(make([]byte, 0, nodeHeadLen+len(n.centroid)), byte(n.level))
	p = appendID(p, n.parent)
	p = binary.BigEndian.AppendUint16(p, uint16(n.count))
	p = binary.BigEndian.AppendUint16(p, uint16(n.pages))
	return s.replaceSub(nodeKey(n.id), append(p, n.centroid...))
}

// names returns the names of a node's entries.
func (s *Set) names(n *node) ([][]byte, error) {
	names := make([][]byte, 0, n.count)
	for i := range n.pages {
		p, err := s.peekPage(n, i)
		if err != nil {
			return nil, err
		}
		for j := range p.n {
			names = append(names, append([]byte{}, p.name(j)...))
		}
	}
	return names, nil
}

// clearPages deletes a node's entries. The caller writes or deletes the header.
func (s *Set) clearPages(n *node) (err error) {
	for n.count = 0; n.pages > 0 && err == nil; n.pages-- {
		err = s.deleteSub(pageKey(n.id, n.pages-1))
	}
	return err
}

// appendEntries adds entries for points to a node, and writes its header.
func (s *Set) appendEntries(n *node, names [][]byte, points []vector.Copy) error {
	entries := s.encodeEntries(n.centroid, names, points)
	n.count += len(entries)
	if n.pages > 0 {
		last, err := s.peekPage(n, n.pages-1)
		if err != nil {
			return err
		}
		if all := append(last.entries(), entries...); countFitting(all) > last.n {
			entries = all
			n.pages--
		}
	}
	for ; len(entries) > 0; n.pages++ {
		fit := countFitting(entries)
		if err := s.replaceSub(pageKey(n.id, n.pages), encodePage(entries[:fit])); err != nil {
			return err
		}
		entries = entries[fit:]
	}
	return s.writeNode(n)
}

// findEntry returns the number of the page that contains the given name, and that page's other
// entries.
func (s *Set) findEntry(n *node, name []byte) (int, []entry, error) {
	for i := range n.pages {
		p, err := s.peekPage(n, i)
		if err != nil {
			return 0, nil, err
		}
		for j := range p.n {
			if bytes.Equal(p.name(j), name) {
				return i, slices.Delete(p.entries(), j, j+1), nil
			}
		}
	}
	return 0, nil, errCorrupt
}

// removeEntry removes an entry from a node, and writes its header. Entries of the last page fill
// the gap, so that no page is empty.
func (s *Set) removeEntry(n *node, name []byte) error {
	i, rest, err := s.findEntry(n, name)
	if err != nil {
		return err
	}
	if i < n.pages-1 {
		last, err := s.peekPage(n, n.pages-1)
		if err != nil {
			return err
		}
		rest = append(rest, last.entries()...)
		fit := countFitting(rest)
		if err := s.replaceSub(pageKey(n.id, i), encodePage(rest[:fit])); err != nil {
			return err
		}
		rest = rest[fit:]
	}
	if n.count--; len(rest) > 0 {
		err = s.replaceSub(pageKey(n.id, n.pages-1), encodePage(rest))
	} else {
		n.pages--
		err = s.deleteSub(pageKey(n.id, n.pages))
	}
	return cmp.Or(err, s.writeNode(n))
}
