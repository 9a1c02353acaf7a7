package document

import (
	"bytes"
	"encoding/binary"

	"github.com/cairndb/cairn/engine"
)

// This file limits the memory of large edits. A transaction retains every write to a stored
// collection until it commits, at several times the write's size. A Document therefore buffers such
// changes, and writes each sub-key once. If that is still too expensive, it copies the document to
// a new collection ID, which the transaction writes in parts.

const (
	// entryOverhead is the approximate memory of a buffered index entry, apart from its key.
	entryOverhead = 64
	// chargeStep is the smallest amount of memory that is charged to the transaction at a time.
	chargeStep = 64 << 10
	// maxCopyRatio limits the size of a copy, relative to the memory that it saves.
	maxCopyRatio = 16
	// copyPages is the size of one batch of a copy, in pages.
	copyPages = 64
)

// commitMemory estimates the memory that a transaction needs for writes of a total size.
func commitMemory(writes, size int) int {
	const perWrite, copies = 352, 4
	return perWrite*writes + copies*size
}

// buffering reports whether changes stay in the Document until Save.
func (d *Document) buffering() bool { return d.header.ID == d.storedID }

// buffer accounts for n more bytes of dirty pages and index keys.
func (d *Document) buffer(n int) {
	d.buffered += n
	switch memory := d.buffered + entryOverhead*len(d.entries); {
	case !d.buffering() || d.err != nil:
	case memory > engine.MaxTxnBytes:
		d.err = engine.ErrTooLarge
	case memory-d.charged >= chargeStep:
		if d.err = d.txn.Charge(memory - d.charged); d.err == nil {
			d.charged = memory
		}
	}
}

func (d *Document) refund() {
	d.txn.Refund(d.charged)
	d.charged, d.checked = 0, 0
}

// flush passes all changes of sub-keys to the transaction.
func (d *Document) flush() {
	if d.buffering() && (d.mustCopy() || d.shouldCopy()) {
		d.copyUnchanged()
	}
	d.flushBuffers()
	d.flushFreed()
}

func (d *Document) flushBuffers() {
	d.refund() // the transaction charges for the writes that replace the buffers
	d.flushEntries()
	d.flushPages()
}

// limitBuffers continues on a copy of the document if the buffers are about to exhaust the memory.
// It must be called between edits, because a copy omits an index only once its root is freed.
func (d *Document) limitBuffers() {
	if d.charged <= d.checked || d.err != nil {
		return
	}
	if d.checked = d.charged; !d.txn.DeletesFit(engine.Deletes{Bytes: chargeStep}) && d.mustCopy() {
		d.copyUnchanged()
		d.flushBuffers()
	}
}

// mustCopy reports whether the changes exceed the memory limit, and a copy is possible.
func (d *Document) mustCopy() bool {
	n := d.freed.deletions()
	writes := engine.Deletes{Count: n + len(d.dirty) + len(d.entries), Bytes: n*prefixLen + d.buffered}
	return commitMemory(writes.Count, writes.Bytes) >= chargeStep && d.txn.ShouldRebuild(d.key.Slot, d.storedID, d.header.Bytes, writes)
}

// shouldCopy reports whether an edit is large, and either costs more than a copy or may exceed the
// available memory. A nearly full disk rejects a copy, but still accepts a deletion in place.
func (d *Document) shouldCopy() bool {
	const headroom = 2 // for the reply, and for the writes of search indexes
	switch inPlace := commitMemory(len(d.dirty)+len(d.entries), d.buffered); {
	case inPlace < d.limits.inPlace || d.Size() > maxCopyRatio*inPlace || !d.txn.HasDiskSpace(d.header.Bytes):
		return false
	case inPlace < commitMemory(int(d.header.Count), int(d.header.Bytes)) && d.txn.TryCharge(headroom*inPlace):
		d.txn.Refund(headroom * inPlace)
		return false
	}
	return true
}

// copyUnchanged switches to a new collection ID, and copies the sub-keys that have been neither
// changed nor deleted. The engine reclaims the old ID when the meta record is replaced.
func (d *Document) copyUnchanged() {
	freed := d.freed
	d.freed = nil
	d.header.ID, d.err = d.txn.NewID(d.key.Slot)
	var batch [][2][]byte // WalkSub does not allow writes
	for from := []byte{indexPrefix}; from != nil && d.err == nil; batch = batch[:0] {
		rest, size := engine.SubRange{From: from}, 0
		from = nil
		d.fail(d.txn.WalkSub(d.key.Slot, d.storedID, rest, false, func(sub, value []byte) bool {
			switch {
			case len(sub) < prefixLen:
				d.fail(errCorrupt)
			case size >= copyPages*d.limits.page:
				from = bytes.Clone(sub)
			case !d.superseded(sub, freed):
				batch = append(batch, [2][]byte{bytes.Clone(sub), bytes.Clone(value)})
				size += entryOverhead + len(sub) + len(value)
			}
			return from == nil && d.err == nil
		}))
		for i := 0; i < len(batch) && d.err == nil; i++ {
			d.err = d.txn.PutSub(d.key.Slot, d.header.ID, batch[i][0], batch[i][1])
		}
	}
}

// superseded reports whether a stored sub-key has been changed or deleted. Freeing the root of an
// object also deletes its index.
func (d *Document) superseded(sub []byte, freed freedPages) bool {
	number := binary.BigEndian.Uint64(sub[1:])
	_, changed := d.entries[string(sub)]
	return changed || freed.has(number) || sub[0] == pagePrefix && d.dirty[number] != nil
}
