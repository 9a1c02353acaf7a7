package types

import "github.com/cairndb/cairn/engine/keys"

// Trim specifies which entries to remove from the start of a stream.
type Trim struct {
	ByID   bool
	MaxLen uint64   // unless ByID is set, the number of entries to keep
	MinID  StreamID // if ByID is set, the smallest ID to keep
	// Approximate restricts trimming to entire nodes.
	Approximate bool
	// Limit is the maximum number of entries to delete, applied to entire nodes. 0 means no limit.
	Limit uint64
	// References specifies how to handle entries that consumer groups reference. Any value but
	// KeepReferences checks entries one by one.
	References References
}

// trimmer plans a trim before anything is deleted.
type trimmer struct {
	Trim
	left        uint64       // entries that remain after the planned deletions
	nodes       uint64       // number of nodes to delete entirely
	entries     uint64       // number of entries in those nodes
	bytes       uint64       // total sub-key size of those entries
	last        StreamID     // last ID added to those nodes
	records     []nodeRecord // sub-keys of those nodes, up to minStreamRangeDelete
	lastRecord  StreamID     // the last of all such sub-keys
	recordBytes uint64       // their total size
	partialNode bool         // some entries of the next node are also deleted
	corrupt     bool
}

// nodeRecord identifies a node's sub-key and the length of its value.
type nodeRecord struct {
	first  StreamID
	length int
}

// addRecord adds the sub-key of a node to the plan.
func (t *trimmer) addRecord(first StreamID, value []byte) {
	if len(t.records) < minStreamRangeDelete {
		t.records = append(t.records, nodeRecord{first, len(value)})
	}
	t.lastRecord = first
	t.recordBytes += keys.SubBytes(streamKey(streamNodes, first), value)
}

// tryAddNode reports whether a node can be deleted entirely, and if so adds it to the plan.
func (t *trimmer) tryAddNode(n *streamNode) bool {
	if t.corrupt = t.corrupt || n.live > t.left; t.corrupt {
		return false
	}
	if !t.ByID && t.left <= t.MaxLen || t.Limit > 0 && t.entries+n.live > t.Limit {
		return false
	}
	removeNode := t.left-n.live >= t.MaxLen
	if t.ByID {
		removeNode = n.last.Compare(t.MinID) < 0
	}
	if !removeNode {
		t.partialNode = !t.Approximate
		return false
	}
	t.nodes++
	t.left -= n.live
	t.entries += n.live
	t.bytes += n.bytes
	t.last = n.last
	return true
}

// Trim deletes entries from the start of the stream and returns their number. It reads the counts
// of the deleted nodes, but reads the entries of only a few nodes.
func (s *Stream) Trim(trim Trim) (removed uint64, err error) {
	s.markDirty() // dropping an empty node changes the stream, although it removes no entry
	if trim.References != KeepReferences && s.groups > 0 {
		return s.trimReferenced(trim)
	}
	// With DELREF or ACKED, Redis trims exactly up to the limit, even if there is no group.
	trim.Approximate = trim.Approximate && trim.References == KeepReferences
	t := trimmer{Trim: trim, left: s.rec.Count}
	next, length, err := s.findTrimmed(&t)
	if err != nil {
		return 0, err
	}
	if t.nodes > 0 {
		if err := s.dropEntries(&t); err != nil {
			return 0, err
		}
		if err := s.dropNodes(&t, &next, length); err != nil {
			return 0, err
		}
	}
	known := t.entries == 0
	if t.partialNode {
		n, foundFirst, err := s.trimFront(&t)
		if err != nil {
			return 0, err
		}
		removed, known = n, foundFirst
	}
	removed += t.entries
	return removed, s.findEnds(!known, false)
}

// findTrimmed finds the nodes to delete entirely. If the search reaches the nodes that have their
// own sub-keys, next is the first of them that remains, and length is the length of its value.
func (s *Stream) findTrimmed(t *trimmer) (next streamNode, length int, err error) {
	if s.nodes > 1 {
		if !t.tryAddNode(&s.head) {
			return next, 0, t.err()
		}
		var bad error
		all := true
		if s.nodes > 2 {
			err = s.walkIDs(streamNodes, s.head.first, s.tail.first, false, func(id StreamID, value []byte) bool {
				if next, bad = decodeNode(id, value); bad != nil {
					return false
				}
				if all = t.tryAddNode(&next); all {
					t.addRecord(id, value)
				}
				length = len(value)
				return all
			})
		}
		if err == nil {
			err = bad
		}
		if err != nil || !all {
			return next, length, firstError(err, t.err())
		}
	}
	if s.nodes > 0 {
		t.tryAddNode(&s.tail)
	}
	if t.nodes > s.nodes || t.nodes+1 < s.nodes {
		t.corrupt = true
	}
	return next, length, t.err()
}

func (t *trimmer) err() error {
	if t.corrupt {
		return errStreamNodes
	}
	return nil
}

func firstError(err, other error) error {
	if err != nil {
		return err
	}
	return other
}

// dropEntries deletes the entries of the planned nodes.
func (s *Stream) dropEntries(t *trimmer) error {
	s.invalidateReadAheads(s.first, t.last)
	if s.prefersRange(t.entries) {
		if err := s.deleteEntryRange(s.first, t.last, t.bytes); err != nil {
			return err
		}
	} else if t.entries > 0 {
		batch, err := s.frontEntries(s.first, t.last, minStreamRangeDelete, nil)
		if err != nil {
			return err
		}
		if uint64(len(batch)) != t.entries {
			return errStreamNodes
		}
		if _, err := s.dropEach(batch); err != nil {
			return err
		}
	}
	s.rec.Count -= t.entries
	if t.entries > 0 {
		s.first, _ = t.last.Next()
	}
	return nil
}

// deleteEntryRange deletes the entries in [from, to], whose total size is bytes, with a range
// deletion.
func (s *Stream) deleteEntryRange(from, to StreamID, bytes uint64) error {
	s.maxRangeDeleted = maxID(s.maxRangeDeleted, to)
	s.rec.Bytes -= bytes
	return s.txn.DeleteSubRange(s.key.Slot, s.rec.ID, streamRange(streamEntries, from, to))
}

// frontEntry is an entry to delete and the length of its value.
type frontEntry struct {
	id     StreamID
	length int
}

// frontEntries returns up to limit entries in [from, to], stopping before the first for which
// retain returns true.
func (s *Stream) frontEntries(from, to StreamID, limit int, retain func(StreamID) bool) (batch []frontEntry, err error) {
	err = s.walkBlankEntries(from, to, false, func(id StreamID, value []byte) bool {
		if retain != nil && retain(id) {
			return false
		}
		batch = append(batch, frontEntry{id, len(value)})
		return len(batch) < limit
	})
	return batch, err
}

// dropEach deletes consecutive entries and returns their total size.
func (s *Stream) dropEach(batch []frontEntry) (bytes uint64, err error) {
	for _, e := range batch {
		bytes += keys.SubBytes(streamKey(streamEntries, e.id), nil) + uint64(e.length)
	}
	if s.prefersRange(uint64(len(batch))) {
		return bytes, s.deleteEntryRange(batch[0].id, batch[len(batch)-1].id, bytes)
	}
	for _, e := range batch {
		if err := s.drop(streamKey(streamEntries, e.id), e.length); err != nil {
			return bytes, err
		}
	}
	return bytes, nil
}

// dropNodes deletes the planned nodes. next is the first remaining node that has its own sub-key.
func (s *Stream) dropNodes(t *trimmer, next *streamNode, length int) error {
	if s.prefersRange(uint64(len(t.records))) {
		s.rec.Bytes -= t.recordBytes
		r := streamRange(streamNodes, t.records[0].first, t.lastRecord)
		if err := s.txn.DeleteSubRange(s.key.Slot, s.rec.ID, r); err != nil {
			return err
		}
	} else {
		for _, r := range t.records {
			if err := s.drop(streamKey(streamNodes, r.first), r.length); err != nil {
				return err
			}
		}
	}
	switch s.nodes -= t.nodes; s.nodes {
	case 0:
		s.tail = streamNode{}
	case 1:
		s.head = streamNode{}
	default:
		s.head = *next
		return s.dropNode(next, length)
	}
	return nil
}

// trimFront deletes entries of the first node in batches. foundFirst is true if it reached an entry
// to keep, which it then records as the stream's first.
func (s *Stream) trimFront(t *trimmer) (removed uint64, foundFirst bool, err error) {
	n := &s.tail
	if s.nodes > 1 {
		n = &s.head
	}
	retain := func(id StreamID) bool {
		if t.ByID && id.Compare(t.MinID) >= 0 || !t.ByID && t.left <= t.MaxLen {
			s.first, foundFirst = id, true
			return true
		}
		t.left--
		return false
	}
	for from := maxID(n.first, s.first); !foundFirst; {
		batch, err := s.frontEntries(from, n.last, minStreamRangeDelete, retain)
		if err != nil || len(batch) == 0 {
			return removed, foundFirst, err
		}
		s.invalidateReadAheads(batch[0].id, batch[len(batch)-1].id)
		bytes, err := s.dropEach(batch)
		if err != nil {
			return removed, foundFirst, err
		}
		count := uint64(len(batch))
		n.live -= count
		n.deleted += count
		n.bytes -= bytes
		s.rec.Count -= count
		removed += count
		from, _ = batch[count-1].id.Next()
		if !foundFirst {
			s.first = from
		}
	}
	return removed, foundFirst, nil
}
