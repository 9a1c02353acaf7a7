package engine

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/btree"
	"github.com/cairndb/cairn/engine/keys"
)

// Bulk writes the sub-keys of an id that the transaction was just given, each once. They are
// encoded for the log as they come, and committed in parts (parts.go): no write of its own is kept
// for each. Beside that they go into a tree, which changes hands with the commit. Only what would
// take too much room there goes to Pebble at once.
type Bulk struct {
	t *Txn
	valueID
	// parts is the size of a part in bytes, 0 when nothing may be committed ahead of the
	// transaction.
	parts int

	// The part in the making: a Pebble batch, of which the log takes what is behind the header.
	batch []byte
	n     uint64
	tree  *btree.Tree // the same for memory, nil if Pebble is to have it

	count    uint64 // in all parts
	inMemory int64  // bytes of memory that the parts before take
}

// grown are sub-keys that a Bulk hands over with a part.
type grown struct {
	valueID
	tree *btree.Tree // nil if Pebble has them
}

// bulkFrom is the number of sub-keys from which on they are worth a record of their own.
const bulkFrom = 128

// Bulk begins to write the sub-keys of a fresh id, of which none was deleted. Until End the
// transaction must not write, but it may walk.
func (t *Txn) Bulk(slot uint16, id uint64) (Bulk, error) {
	b := Bulk{t: t, valueID: valueID{slot, id}}
	if t.set.flush == 0 {
		b.parts = t.partBytes
	}
	if b.parts > 0 {
		b.tree = &btree.Tree{}
	}
	b.batch = append(t.bulkBuf[:0], make([]byte, batchHeader)...)
	t.bulkBuf = nil
	return b, t.writeError(slot)
}

// Put writes a sub-key, and commits a part that is full.
func (b *Bulk) Put(sub, value []byte) error {
	if len(sub)+len(value) > MaxElement {
		return ErrElement
	}
	b.encode(sub, value)
	if b.tree != nil {
		b.tree.Put(sub, value, 0, 0)
	}
	return b.commitFull()
}

// encode appends a sub-key to what the log gets.
func (b *Bulk) encode(sub, value []byte) {
	b.reserve(subPrefix + len(sub) + len(value))
	p := append(b.batch, batchKinds[opSet])
	p = binary.AppendUvarint(p, uint64(subPrefix+len(sub)))
	p = keys.AppendSub(p, b.slot, b.id, sub)
	p = binary.AppendUvarint(p, uint64(len(value)))
	b.batch = append(p, value...)
	b.n++
	b.count++
}

// Copy writes all sub-keys of another id, which is not written to meanwhile, and has to be the
// first. With a collection that is whole in memory the copy has its leaves in common, until either
// is written to.
func (b *Bulk) Copy(slot uint16, id uint64) error {
	w, err := b.t.openWalk(valueID{slot, id}, SubRange{}, false)
	if err != nil {
		return err
	}
	tree, only := w.only()
	if err := w.close(); err != nil {
		return err
	}
	if !only || b.tree == nil || b.t.between != nil {
		scan := b.t.ScanSub(slot, id, nil, func(sub, value []byte) bool {
			err = b.Put(sub, value)
			return err == nil
		})
		return cmp.Or(err, scan)
	}
	if l := b.t.s.records.trees.freeze(valueID{slot, id}, w); l.whole {
		tree = l.live // else the drainer has taken the tree since, and nobody writes to it any more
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

// reserve makes room for a sub-key of a size. What has become large is likely to become a part.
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

// End writes what is left: few sub-keys as ordinary writes of the transaction.
func (b *Bulk) End() error {
	switch {
	case b.n == 0:
		return nil
	case b.parts > 0 && b.count >= bulkFrom:
		return b.commit()
	}
	defer b.Close()
	for r := batchrepr.Reader(b.batch[batchHeader:]); ; {
		_, key, value, ok, err := r.Next()
		if !ok || err != nil {
			return storeErrorOrNil(err)
		}
		if err := b.t.PutSub(b.slot, b.id, key[subPrefix:], value); err != nil {
			return err
		}
	}
}

// Close drops what has not been committed. The transaction keeps a buffer of a usual size for the
// next Bulk: clearing a new one takes longer than filling it.
func (b *Bulk) Close() {
	if b.batch != nil && cap(b.batch) <= 2*PartBytes {
		b.t.bulkBuf = b.batch
	}
	b.batch, b.n, b.tree = nil, 0, nil
}

// commit commits a part.
func (b *Bulk) commit() error {
	t := b.t
	p, err := t.beginPart()
	if err != nil {
		return err
	}
	p.payload, p.count = b.batch[batchHeader:], b.n
	p.grown = grown{b.valueID, b.tree}
	if b.tree == nil {
		p.direct = t.s.db.NewBatch()
		whole := slices.Clip(b.batch) // what is appended to either must not meet
		binary.LittleEndian.PutUint32(whole[batchHeader-4:], uint32(b.n))
		if err := p.direct.SetRepr(whole); err != nil {
			return storeError(err)
		}
	}
	if err := t.endPart(b.valueID); err != nil {
		return err
	}
	b.batch, b.n = b.batch[:batchHeader], 0
	if b.tree != nil {
		if b.inMemory += b.tree.Bytes(); b.inMemory <= t.s.records.trees.limit/loadShare {
			b.tree = &btree.Tree{}
		} else {
			b.tree = nil
		}
	}
	return nil
}

// grow brings what a Bulk has written to the trees.
func (w *subWriter) grow(g grown) {
	switch {
	case g.tree != nil:
		x := w.turn(g.valueID)
		size := g.tree.Bytes()
		x.writable().Join(g.tree, mark(w.s.records.slots[x.slot].round, x.whole))
		w.note(size)
	case w.s.records.trees.of(g.valueID) != nil:
		x := w.turn(g.valueID)
		x.whole, x.oldWhole, x.copied = false, false, true // but for this it may be given up
		x.gaps = nil
	}
}
