package server

import (
	"time"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// While the store is disk-bound, a short request for the elements of a collection runs as a series
// of attempts (see engine.Txn.BeginAttempt), and holds no lock while it waits for the disk. An event
// loop batches these reads with those of its other connections.

const (
	// maxAttempts and maxAttemptWeight bound the work that is repeated. Beyond them, a request reads
	// under its locks, on a worker.
	maxAttempts      = 8
	maxAttemptWeight = 128 << 10
)

// mayAttempt reports whether a request whose slots are locked should run as an attempt. A blocked
// client that was woken must keep its locks, or another client could take its element.
func (x *executor) mayAttempt(c *conn, n *footprint) bool {
	if c.attempts >= maxAttempts || c.Waits() || n.world || !n.cmd.Interruptible() || n.write && !x.txn.CheapToRollBack(n.slots) {
		return false
	}
	weight, spread := uint64(n.cmd.Weight(len(n.args), c.reader.Size())), false
	for i := 0; i < len(n.keys) && weight <= maxAttemptWeight; i++ {
		key := n.keys[i].in(x.store)
		if !x.txn.RecordReady(key) {
			return false
		}
		if rec, _ := x.txn.Large(key); rec.ID != 0 {
			if n.write && types.WriteMayScan(x.txn, key.Slot, &rec) {
				return false
			}
			spread = true
			weight += rec.Spread() / max(rec.Count, 1) // one element
		}
	}
	return spread && weight <= maxAttemptWeight && weight+x.weigh(n, n.keys) <= maxAttemptWeight
}

// attempt is like call. If the request was interrupted, it returns the verdict cold or wouldBlock.
// On a worker, it is always cold, and the caller continues with awaitReads.
func (x *executor) attempt(c *conn, n *footprint) (took time.Duration, v verdict) {
	x.txn.BeginAttempt(&c.fetches)
	took = x.callWith(c, n.cmd, n.args, x.txn, n.keys, nil)
	var written []uint16
	if n.write {
		written = n.slots
	}
	deferred := x.txn.EndAttempt(&c.fetches, written)
	if x.ctx.Outcome() != command.Interrupted {
		return took, proceed
	}
	c.TakeOutcome()
	if c.attempts++; !deferred || c.attempts == maxAttempts {
		c.attempts = maxAttempts
	} else if x.blocking || x.fetcher != nil && x.fetcher.FetchDeferred(&c.fetches) {
		c.fetches.Owner = c
		return took, cold
	}
	if c.fetches.Discard(); x.blocking {
		return took, cold
	}
	return took, wouldBlock
}

// awaitReads performs the reads of an interrupted attempt on a worker, if there are any.
func (x *executor) awaitReads(c *conn) {
	if c.attempts < maxAttempts {
		x.commitGroup()
		c.fetches.Read()
	}
}

// endAttempts follows a request that has run.
func (c *conn) endAttempts() {
	if c.attempts > 0 {
		c.attempts = 0
		c.fetches.Discard()
	}
}
