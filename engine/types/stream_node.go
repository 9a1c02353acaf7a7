package types

import (
	"encoding/binary"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// streamNode holds the counts for a run of entries that Redis would keep in one listpack. The
// listpack size is exact, so approximate trimming deletes the same entries as in Redis.
type streamNode struct {
	first    StreamID // identifies the node; this entry may have been deleted
	last     StreamID // last entry added
	live     uint64   // number of live entries
	deleted  uint64   // number of individually deleted entries
	listpack uint64   // listpack size in bytes, excluding the two counts above
	fields   uint64   // number of fields in the first entry
	hash     uint32   // hash of their names
	bytes    uint64   // total sub-key size of the live entries
}

func (n *streamNode) append(dst []byte) []byte {
	dst = n.last.appendValue(dst)
	for _, v := range [...]uint64{n.live, n.deleted, n.listpack, n.fields, uint64(n.hash), n.bytes} {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

func (n *streamNode) decode(r *fieldReader) {
	n.last = r.id()
	var hash uint64
	for _, v := range [...]*uint64{&n.live, &n.deleted, &n.listpack, &n.fields, &hash, &n.bytes} {
		*v = r.uint()
	}
	n.hash = uint32(hash)
	r.bad = r.bad || hash > math.MaxUint32
}

func decodeNode(first StreamID, value []byte) (n streamNode, err error) {
	r := fieldReader{b: value}
	n.first = first
	n.decode(&r)
	return n, r.err()
}

func hashFields(fields [][]byte) (h uint32) {
	for i := 0; i < len(fields); i += 2 {
		h = h*31 + keys.Hash(fields[i])
	}
	return h
}

// size returns the size of the listpack in bytes.
func (n *streamNode) size() uint64 {
	return n.listpack + listpackInt(int64(n.live)) + listpackInt(int64(n.deleted))
}

// full reports whether Redis would start a new listpack for an entry whose strings total added
// bytes.
func (n *streamNode) full(added uint64, p *engine.Packing) bool {
	const maxListpack = 1 << 30
	limit := uint64(p.StreamNodeBytes)
	if limit == 0 || limit > maxListpack {
		limit = maxListpack
	}
	return n.size()+added >= limit || p.StreamNodeEntries > 0 && n.live+n.deleted >= uint64(p.StreamNodeEntries)
}

// add accounts for a new entry whose sub-key size is stored.
func (n *streamNode) add(id StreamID, fields [][]byte, stored uint64) {
	hash, count := hashFields(fields), uint64(len(fields)/2)
	if n.live+n.deleted == 0 {
		*n = streamNode{first: id, fields: count, hash: hash}
		n.listpack = listpackFrame + listpackInt(int64(count)) + listpackInt(0)
		for i := 0; i < len(fields); i += 2 {
			n.listpack += listpackSize(fields[i])
		}
	}
	n.listpack += listpackInt(0) + listpackInt(int64(id.Ms-n.first.Ms)) + listpackInt(int64(id.Seq-n.first.Seq))
	same := count == n.fields && hash == n.hash
	pieces := 3 + int64(count)
	if !same {
		n.listpack += listpackInt(int64(count))
		pieces += int64(count) + 1
	}
	for i, p := range fields {
		if i%2 == 1 || !same {
			n.listpack += listpackSize(p)
		}
	}
	n.listpack += listpackInt(pieces)
	n.last = id
	n.live++
	n.bytes += stored
}

// appendToNode accounts for a new entry in the last node, or starts a new node. If ok is true,
// closed has left the meta record, and the caller must write its sub-key.
func (s *Stream) appendToNode(id StreamID, fields [][]byte, stored uint64) (closed streamNode, ok bool) {
	var size uint64
	for _, p := range fields {
		size += uint64(len(p))
	}
	if s.nodes == 1 && s.tail.live == 0 && id.Compare(s.tail.first) < 0 {
		s.nodes = 0 // the node is empty, and XSETID moved the last ID before it
	}
	if s.nodes == 0 || s.tail.full(size, s.txn.Packing()) {
		switch {
		case s.nodes == 1:
			s.head = s.tail
		case s.nodes > 1:
			closed, ok = s.tail, true
		}
		s.nodes++
		s.tail = streamNode{}
	}
	s.tail.add(id, fields, stored)
	return closed, ok
}

func (s *Stream) putNode(n *streamNode, old int) error {
	return s.put(streamKey(streamNodes, n.first), n.append(make([]byte, 0, 64)), old)
}

func (s *Stream) dropNode(n *streamNode, old int) error {
	return s.drop(streamKey(streamNodes, n.first), old)
}

// storedNode returns the first node in [from, to] that has its own sub-key (the last, if reverse is
// true), and the length of its value.
func (s *Stream) storedNode(from, to StreamID, reverse bool) (n streamNode, length int, err error) {
	length = absent
	var bad error
	err = s.walkIDs(streamNodes, from, to, reverse, func(id StreamID, value []byte) bool {
		length = len(value)
		n, bad = decodeNode(id, value)
		return false
	})
	if err == nil {
		err = bad
	}
	if err == nil && length == absent {
		err = errStreamNodes
	}
	return n, length, err
}

// nextNode returns the node that holds the first entry in [from, to], if there is such an entry.
func (s *Stream) nextNode(from, to StreamID) (n streamNode, found bool, err error) {
	first, err := s.frontEntries(from, to, 1, nil)
	if err != nil || len(first) == 0 {
		return n, false, err
	}
	switch id := first[0].id; {
	case id.Compare(s.tail.first) >= 0:
		n = s.tail
	case id.Compare(s.head.last) <= 0:
		n = s.head
	default:
		n, _, err = s.storedNode(s.head.first, id, true)
	}
	return n, err == nil, err
}

// takeNode is like storedNode, but also deletes the node's sub-key.
func (s *Stream) takeNode(from, to StreamID, reverse bool) (streamNode, error) {
	n, length, err := s.storedNode(from, to, reverse)
	if err == nil {
		err = s.dropNode(&n, length)
	}
	return n, err
}

// removeFromNode accounts for the deletion of an entry whose sub-key size was stored. It removes
// a node that becomes empty, with an exception that Redis makes too: a trim to minID, unless that
// is nil, keeps the first node if the last ID that was added to it is not below minID.
func (s *Stream) removeFromNode(id StreamID, stored uint64, minID *StreamID) error {
	keepsFirst := func(n *streamNode) bool { return minID != nil && n.last.Compare(*minID) >= 0 }
	remove := func(n *streamNode) {
		n.live--
		n.deleted++
		n.bytes -= stored
	}
	switch {
	case s.nodes == 0:
		return errStream
	case id.Compare(s.tail.first) >= 0:
		if remove(&s.tail); s.tail.live == 0 && (s.nodes > 1 || !keepsFirst(&s.tail)) {
			return s.dropTail()
		}
		return nil
	case s.nodes > 1 && id.Compare(s.head.last) <= 0:
		if remove(&s.head); s.head.live == 0 && !keepsFirst(&s.head) {
			return s.dropHead()
		}
		return nil
	}
	n, length, err := s.storedNode(s.head.first, id, true)
	if err != nil {
		return err
	}
	if remove(&n); n.live == 0 {
		s.nodes--
		return s.dropNode(&n, length)
	}
	return s.putNode(&n, length)
}

// dropTail removes the last node.
func (s *Stream) dropTail() (err error) {
	switch s.nodes {
	case 1:
	case 2:
		s.tail = s.head
	default:
		s.tail, err = s.takeNode(s.head.first, s.tail.first, true)
	}
	s.nodes--
	return err
}

// dropHead removes the first node. There must be at least two.
func (s *Stream) dropHead() (err error) {
	if s.nodes > 2 {
		s.head, err = s.takeNode(s.head.first, s.tail.first, false)
	}
	s.nodes--
	return err
}
