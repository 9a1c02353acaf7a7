package engine

import "github.com/cairndb/cairn/engine/internal/writeset"

// A transaction that approaches its memory limit packs its writes (writeset.Set.Pack). That removes
// most of the overhead of a small write, and two of the four copies of a large one: the log takes
// packed writes without a payload, and they are freed while the cache copies them.

const (
	// packedOpBytes is the memory overhead of a packed write, including its share of the cache's.
	packedOpBytes = 24
	// opFrameBytes is the usual size of a write's kind and lengths in a log record.
	opFrameBytes = 2
)

// packedMemory returns the share of writeMemory of packed writes with a total size.
func packedMemory(ops, bytes int) int { return 2*bytes + ops*packedOpBytes }

// packFor packs the writes after the savepoint if this much more memory does not fit. Packing takes
// time proportional to the transaction's size, so it must save a fixed share of the limit.
func (t *Txn) packFor(memory int) {
	m, ok := t.meter.(LimitedMeter)
	if !ok || t.iter.busy || t.fits(m, memory) { // an iterator refers to writes by index
		return
	}
	from := t.foldStart()
	if t.writeMemory() < t.nextPack && from >= t.packStart || t.heldBytes() > MaxTxnBytes {
		return
	}
	_, limit := usage(m)
	if t.packingSaves(from) >= limit/rescanShare/2 {
		t.rewriteSet(nil, true)
		t.refundWrites()
	}
	t.nextPack, t.packStart = t.writeMemory()+limit/rescanShare, from
}

// packingSaves estimates the memory that is saved by packing the ops at or after index from.
func (t *Txn) packingSaves(from int) (saved int) {
	ops := t.set.Ops()[from:]
	for i := range ops {
		if o := &ops[i]; o.Packable() && !t.isPending(o) {
			size := len(o.Key) + len(o.Val)
			saved += (1+commitCopies)*size + 2*opBytes - packedMemory(1, size+opFrameBytes)
		}
	}
	return saved
}

// fitsUnpacked reports whether this many small writes are unlikely to be packed.
func (t *Txn) fitsUnpacked(writes int) bool {
	m, ok := t.meter.(LimitedMeter)
	return !ok || t.fits(m, 4*writes*opBytes)
}

// appendUnpacked appends copies of the packed writes in [lower, upper) that are not superseded. It
// fails if they do not fit in memory.
func (t *Txn) appendUnpacked(dst []*writeset.Op, lower, upper []byte) ([]*writeset.Op, error) {
	charged := 0
	defer func() { t.Refund(charged) }() // the caller drops the copies before it writes again
	for o := range t.set.LivePacked(lower, upper) {
		if err := t.Charge(opBytes); err != nil {
			return dst, err
		}
		dst, charged = append(dst, new(*o)), charged+opBytes
	}
	return dst, nil
}
