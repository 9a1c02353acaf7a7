package types

import (
	"cmp"
	"fmt"

	"github.com/cairndb/cairn/engine/keys"
)

// Repair rebuilds the stream's nodes and totals from its entries if they are inconsistent, and
// reports whether it did. The entries, IDs, consumer groups and idempotency keys stay as they are.
// It returns an error if the stream has corruption of another kind. The stream must exist.
func (s *Stream) Repair() (repaired bool, err error) {
	problem, err := s.verify()
	if problem == nil || err != nil {
		return false, err
	}
	if err := s.rebuild(); err != nil {
		return false, err
	}
	if problem, err = s.verify(); problem != nil && err == nil {
		err = fmt.Errorf("%w: %w", errStream, problem)
	}
	return err == nil, err
}

// verify returns the first inconsistency of the stream, or the error of a read.
func (s *Stream) verify() (problem, err error) {
	rec := s.rec
	rec.Value = s.append(nil)
	v, problem := verifyStream(rec)
	if problem != nil {
		return problem, nil
	}
	size := uint64(0)
	err = s.txn.ScanSub(s.key.Slot, s.rec.ID, nil, func(sub, value []byte) bool {
		size += keys.SubBytes(sub, value)
		problem = v.Sub(sub, value)
		return problem == nil
	})
	if problem == nil && size != s.rec.Bytes {
		problem = errStreamNodes
	}
	if problem != nil || err != nil {
		return problem, err
	}
	return v.End(), nil
}

// rebuild copies the stream to a new ID, with new nodes. The transaction commits the copy in parts,
// so a stream of any size needs little memory.
func (s *Stream) rebuild() error {
	id, err := s.txn.NewID(s.key.Slot)
	if err != nil {
		return err
	}
	bulk, err := s.txn.Bulk(s.key.Slot, id)
	if err != nil {
		return err
	}
	defer bulk.Close()
	old := *s
	s.rec.ID, s.rec.Count, s.rec.Bytes, s.cache = id, 0, 0, nil
	s.first, s.top, s.nodes, s.head, s.tail = StreamID{}, StreamID{}, 0, streamNode{}, streamNode{}
	s.markDirty()
	put := func(sub, value []byte) error {
		s.rec.Bytes += keys.SubBytes(sub, value)
		return bulk.Put(sub, value)
	}
	if err := s.rebuildNodes(&old, put); err != nil {
		return err
	}
	scanErr := s.txn.ScanSub(s.key.Slot, old.rec.ID, []byte{streamNodes + 1}, func(sub, value []byte) bool {
		// A trim may have advanced the first ID past entries that it failed to delete.
		if id, _ := keyID(sub); sub[0] != streamEntries || old.spans(id) {
			err = put(sub, value)
		}
		return err == nil
	})
	if err = cmp.Or(err, scanErr); err != nil {
		return err
	}
	return bulk.End()
}

// rebuildNodes accounts for each entry of old as Add does, and passes the nodes' sub-keys to put.
func (s *Stream) rebuildNodes(old *Stream, put func(sub, value []byte) error) (err error) {
	var fields [][]byte
	rangeErr := old.rawRange(old.first, old.top, false, func(id StreamID, value []byte) bool {
		var f Fields
		if f, err = decodeFields(value); err != nil {
			return false
		}
		fields = fields[:0]
		f.Each(func(p []byte) { fields = append(fields, p) })
		if closed, ok := s.appendToNode(id, fields, keys.SubBytes(streamKey(streamEntries, id), value)); ok {
			err = put(streamKey(streamNodes, closed.first), closed.append(nil))
		}
		s.countEntry(id)
		return err == nil
	})
	return cmp.Or(err, rangeErr)
}
