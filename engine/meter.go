package engine

import "github.com/cairndb/cairn/engine/internal/arena"

// Meter limits the memory of a command. Once Charge has failed, it keeps failing, and the command's
// writes must be rolled back.
type Meter interface {
	// Charge accounts for bytes that are about to be allocated, or returns why they may not be.
	Charge(bytes int) error
	// TryCharge is like Charge, for optional memory. If it fails, the command can continue.
	TryCharge(bytes int) bool
	// Refund returns bytes that are no longer used.
	Refund(bytes int)
	// Err returns the error of a failed Charge, or nil.
	Err() error
}

// LimitedMeter is a Meter that reports its limit, so that large removals can stay within it; see
// Txn.DeletesFit.
type LimitedMeter interface {
	Meter
	// Usage returns the bytes that are charged, and the most that a command can be granted.
	Usage() (used, limit int)
}

const (
	// commitCopies is the number of copies that a commit makes of each write: the log record, the
	// log's buffer and the cache.
	commitCopies = 3
	// unmeteredWrites is the memory that a command's writes may use before the meter is consulted.
	unmeteredWrites = 64 << 10
)

// metering is the state of a transaction's Meter.
type metering struct {
	meter Meter
	// covered is the value that writeMemory may reach before another charge is needed.
	covered int
	// writes is the number of bytes charged for writes, and scratch the number charged by Charge.
	writes, scratch int
	// maxPartBytes, unless it is 0, reduces the size of parts; see ShouldRebuild.
	maxPartBytes int
	// nextRebuild and nextSpill are the values of writeMemory at which the write set may be searched
	// again. The latter applies from the savepoint spillSavepoint onwards.
	nextRebuild, nextSpill, spillSavepoint int
	// nextPack and packStart are the same for packing, with a value of foldStart.
	nextPack, packStart int
	lackedDiskSpace     bool   // see LackedDiskSpace
	recopied            uint64 // bytes; see admitCopy
	spreadGrowth        int64  // bytes that spreadRecords has added to the store
}

// StartMeter starts charging m for the memory of subsequent writes and for the bytes passed to
// Charge. After a charge has failed, writes and iterations return its error. For the server.
func (t *Txn) StartMeter(m Meter) {
	t.metering = metering{meter: m, covered: t.writeMemory() + unmeteredWrites}
}

// StopMeter refunds all charges since StartMeter. For the server.
func (t *Txn) StopMeter() {
	if n := t.writes + t.scratch; n > 0 {
		t.meter.Refund(n)
	}
	if t.Err() != nil {
		t.dropDerived()
	}
	t.metering = metering{}
}

// dropDerived evicts the derived values of the write-locked slots. A command that was interrupted
// may have updated one ahead of its first write, which Rollback would not notice.
func (t *Txn) dropDerived() {
	if t.locks.world {
		t.s.derived.Clear()
	}
	for _, slot := range t.locks.writes {
		t.s.derived.Drop(slot)
	}
	t.derived = derivedEntry{}
}

// Charge accounts for temporary memory that grows with a request or a value, until RefundCharges.
// Without a meter it always succeeds. With TryCharge, Refund and Err, it makes Txn a Meter.
func (t *Txn) Charge(bytes int) error {
	if t.meter == nil {
		return nil
	}
	err := t.meter.Charge(bytes)
	if err == nil {
		t.scratch += bytes
	}
	return err
}

// TryCharge implements Meter.
func (t *Txn) TryCharge(bytes int) bool {
	if t.meter == nil {
		return true
	}
	ok := t.meter.TryCharge(bytes)
	if ok {
		t.scratch += bytes
	}
	return ok
}

// Refund implements Meter.
func (t *Txn) Refund(bytes int) {
	if bytes = min(bytes, t.scratch); bytes > 0 {
		t.scratch -= bytes
		t.meter.Refund(bytes)
	}
}

// RefundCharges refunds everything that was passed to Charge. For the server.
func (t *Txn) RefundCharges() { t.Refund(t.scratch) }

// Err implements Meter.
func (t *Txn) Err() error {
	if t.meter == nil {
		return nil
	}
	return t.meter.Err()
}

// writeMemory returns the memory that the pending writes will use while they are committed. The
// arena also holds the results of reads, but those are retained only if they share a chunk with a
// write.
func (t *Txn) writeMemory() int {
	ops, bytes := t.set.Len(), t.set.Bytes()
	_, superseded := t.set.Superseded()
	n := min(t.arena.Used(), bytes+ops*arena.MaxChunk) + commitCopies*(bytes-superseded) + 2*ops*opBytes
	n += packedMemory(t.set.Packed()) + t.deltas.largeCopies
	if t.events != nil { // they outlive the writes that a fold removes
		n += 2 * t.events.Size()
	}
	return n
}

// uncharged returns the memory that another write of n bytes needs beyond the charges so far.
func (t *Txn) uncharged(n int) int { return t.writeMemory() + (1+commitCopies)*n - t.covered }

// refundWrites refunds the charges for writes that have been folded or spilled, so that replies can
// use that memory.
func (t *Txn) refundWrites() {
	if n := min(t.writes, -t.uncharged(0)-unmeteredWrites); n > 0 {
		t.covered -= n
		t.writes -= n
		t.meter.Refund(n)
	}
}

// chargeWrite charges for the pending writes and for another one of n bytes. It may fold or pack the
// write set.
func (t *Txn) chargeWrite(n int) error {
	if t.meter == nil || t.uncharged(n) <= 0 {
		return nil
	}
	t.foldInCommand(foldShare)
	t.packFor((1 + commitCopies) * n)
	more := t.uncharged(n) + unmeteredWrites
	if more > 0 && !t.meter.TryCharge(more) {
		t.foldInCommand(urgentFoldShare)
		more = t.uncharged(n) + unmeteredWrites
		if err := t.meter.Charge(max(more, 0)); err != nil {
			return err
		}
	}
	t.covered += max(more, 0)
	t.writes += max(more, 0)
	return nil
}
