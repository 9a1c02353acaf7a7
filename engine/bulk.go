package engine

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
)

// Bulk efficiently writes the sub-keys of an id that the transaction has just allocated. Each
// sub-key may be written only once. Sub-keys bypass the write set: they are encoded for the log
// immediately and committed in parts (parts.go). They are also added to a tree that the store takes
// over at commit. Sub-keys that would make the trees too large go directly to Pebble instead.
type Bulk struct {
	t     *Txn
	value subtree.ValueID
	// parts is the size of a part in bytes, or 0 if nothing may be committed before the
	// transaction.
	parts int

	// batch is the current part as a Pebble batch. The bytes after its header go to the log.
	batch []byte
	n     uint64
	tree  *btree.Tree // the current part as a tree; nil if it goes directly to Pebble

	count    uint64 // sub-keys in all parts
	inMemory int64  // memory used by the trees of earlier parts
}

// bulkPart holds the sub-keys that a Bulk commits in one part.
type bulkPart struct {
	subtree.ValueID
	tree *btree.Tree // nil if they go directly to Pebble
}

// minBulkSubs is the minimum number of sub-keys that justifies a separate log record.
const minBulkSubs = 128

// Bulk starts writing the sub-keys of a new id, none of which may have been deleted. Until End, the
// transaction may iterate but must not write.
func (t *Txn) Bulk(slot uint16, id uint64) (Bulk, error) {
	b := Bulk{t: t, value: subtree.ValueID{Slot: slot, ID: id}}
	if !t.set.Flushed() {
		b.parts = t.partBytes
	}
	if b.parts > 0 {
		b.tree = &btree.Tree{}
	}
	b.batch = append(t.bulkBuf[:0], make([]byte, logrecord.BatchHeader)...)
	t.bulkBuf = nil
	return b, t.writeError(slot)
}

// Put writes a sub-key, and commits the current part if it is full.
func (b *Bulk) Put(sub, value []byte) error {
	if len(sub)+len(value) > MaxElement {
		return ErrElement
	}
	if b.parts == 0 { // the batch doubles as it grows, until End
		if err := b.t.Charge(2 * (subtree.SubPrefixLen + len(sub) + len(value))); err != nil {
			return err
		}
	}
	b.encode(sub, value)
	if b.tree != nil {
		b.tree.Put(sub, value, 0, 0)
	}
	return b.commitFull()
}

// encode appends a sub-key to the batch.
func (b *Bulk) encode(sub, value []byte) {
	b.reserve(subtree.SubPrefixLen + len(sub) + len(value))
	p := append(b.batch, byte(pebble.InternalKeyKindSet))
	p = binary.AppendUvarint(p, uint64(subtree.SubPrefixLen+len(sub)))
	p = keys.AppendSub(p, b.value.Slot, b.value.ID, sub)
	p = binary.AppendUvarint(p, uint64(len(value)))
	b.batch = append(p, value...)
	b.n++
	b.count++
}

// Copy writes all sub-keys of another id, which must not be modified during the call. It must be
// the first write of the Bulk. If the source is resident, the two trees share their leaves
// copy-on-write.
func (b *Bulk) Copy(slot uint16, id uint64) error {
	w, err := b.t.openSubIter(subtree.ValueID{Slot: slot, ID: id}, SubRange{}, false)
	if err != nil {
		return err
	}
	tree, only := w.Only()
	if err := w.close(); err != nil {
		return err
	}
	if !only || b.tree == nil || b.t.onStep != nil {
		scan := b.t.ScanSub(slot, id, nil, func(sub, value []byte) bool {
			err = b.Put(sub, value)
			return err == nil
		})
		return cmp.Or(err, scan)
	}
	if l := b.t.s.records.Trees().Freeze(subtree.ValueID{Slot: slot, ID: id}, &w.Iter); l.Resident() {
		// If the id is not resident, tree is the one that the drainer has taken. That tree is
		// immutable.
		tree = l.Live()
	}
	c := tree.Cursor()
	for ok := c.First(); ok; ok = c.NextLeaf() {
		if b.tree != nil {
			b.tree.TakeLeaf(&c)
		}
		c.EachInLeaf(b.encode)
		if err := b.commitFull(); err != nil {
			return err
		}
	}
	return nil
}

// commitFull commits the part if it is full.
func (b *Bulk) commitFull() error {
	if b.parts == 0 || len(b.batch) < b.parts {
		return nil
	}
	return b.commit()
}

// reserve grows the batch to fit a sub-key of the given size. A batch that is already large is
// likely to fill a part, so it grows to the size of a part in one step.
func (b *Bulk) reserve(size int) {
	const frame = 1 + 2*binary.MaxVarintLen32
	if have := len(b.batch); cap(b.batch)-have < size+frame {
		more := max(size+frame, have)
		if have > b.parts/16 {
			more = max(more, b.parts+b.parts/16-have)
		}
		b.batch = slices.Grow(b.batch, more)
	}
}

// End writes the remaining sub-keys. If there are few, they become ordinary writes of the
// transaction.
func (b *Bulk) End() error {
	switch {
	case b.n == 0:
		return nil
	case b.parts > 0 && b.count >= minBulkSubs:
		return b.commit()
	}
	defer b.Close()
	for r := batchrepr.Reader(b.batch[logrecord.BatchHeader:]); ; {
		_, key, value, ok, err := r.Next()
		if !ok || err != nil {
			return storeerr.Wrap(err)
		}
		if err := b.t.PutSub(b.value.Slot, b.value.ID, key[subtree.SubPrefixLen:], value); err != nil {
			return err
		}
	}
}

// Close discards uncommitted sub-keys. The transaction keeps the buffer for the next Bulk unless it
// is unusually large, because zeroing a new buffer takes longer than filling it.
func (b *Bulk) Close() {
	if b.batch != nil && cap(b.batch) <= 2*PartBytes {
		b.t.bulkBuf = b.batch
	}
	b.batch, b.n, b.tree = nil, 0, nil
}

// commit commits the current part.
func (b *Bulk) commit() error {
	t := b.t
	p, err := t.beginPart()
	if err != nil {
		return err
	}
	p.payload, p.count = b.batch[logrecord.BatchHeader:], b.n
	p.bulkPart = bulkPart{b.value, b.tree}
	if b.tree == nil {
		p.direct = t.s.db.NewBatch()
		repr := slices.Clip(b.batch) // appends to the two slices must not overlap
		binary.LittleEndian.PutUint32(repr[logrecord.BatchHeader-4:], uint32(b.n))
		if err := p.direct.SetRepr(repr); err != nil {
			return storeerr.Wrap(err)
		}
	}
	if err := t.endPart(b.value); err != nil {
		return err
	}
	b.batch, b.n = b.batch[:logrecord.BatchHeader], 0
	if b.tree != nil {
		if b.inMemory += b.tree.Bytes(); b.inMemory <= t.s.records.Trees().MaxResidentBytes() {
			b.tree = &btree.Tree{}
		} else {
			b.tree = nil
		}
	}
	return nil
}
