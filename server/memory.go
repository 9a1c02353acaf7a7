package server

import (
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/resp"
)

// A connection reserves memory from the node's budget (package budget) at three points: before it
// reads the rest of a large request, before a worker runs a heavy one, and after a command has run
// out of memory. If the connection has to wait at any of them, the request gets the verdict
// "delayed", so the connection holds no lock and no worker, and its socket is not read. Replication
// and the cluster bus never wait for the budget.

const (
	// unreservedInput is how much of a large request is read without a reservation.
	unreservedInput = 16 << 10
	// lowMemoryInput replaces inputBuffer while the budget is overdrawn, and half of it replaces
	// unreservedInput, so that thousands of connections can wait in little memory.
	lowMemoryInput = 4 << 10
	// minAccounted is the retained memory below which a connection is not accounted for.
	minAccounted = 4 << 10
	// workingMemory is the memory that a command needs to work through a value of any size: the
	// batches that it reads, and one part of its result with the buffers that commit it.
	workingMemory = 4 * engine.PartBytes
	// argumentMemory is the working memory per argument, for the lists of keys and elements.
	argumentMemory = 128
	// denseMemory is the working memory per byte of a request with the flag Dense.
	denseMemory = 4
	// elementCopies is the number of copies of an element on its way from the disk to a reply.
	elementCopies = 3
)

// retained returns the memory that c holds between commands.
func (c *conn) retained() int64 {
	n := int64(c.reader.Cap()) + c.input.size() + c.Retained() + c.NameBytes()
	if c.pending() > 0 { // otherwise the buffer is about to be recycled
		n += int64(cap(c.Out.Buf))
	}
	return n
}

// account releases the memory of the requests that have run, and accounts for what c retains. It
// must not be called while their writes are uncommitted.
func (c *conn) account() {
	if !c.Memory.Pinned() && c.Memory.BlocksOthers() {
		c.reader.Shrink()
	}
	n := c.retained()
	if n < minAccounted {
		n = 0
	}
	c.Memory.Hold(n)
	// The remaining memory belongs to subscriptions or a blocked request, and may be held
	// indefinitely. Queued input is released soon, unless it follows a request that waits.
	if n > 0 && !c.Memory.Pinned() && !c.InMulti && c.pending() == 0 && (c.input.empty() || c.Waits() || c.Awaiting() != nil) {
		c.Memory.LeaveLane()
	}
}

// reserve reserves extra bytes in addition to those that c retains. The total is capped at the
// maximum for one request, once the earlier replies have been sent.
func (c *conn) reserve(extra int64) verdict {
	if extra <= budget.Small {
		return proceed
	}
	total := c.retained() + extra
	if total > c.Memory.Budget().Largest() && c.pending() > 0 {
		return unsent
	}
	if wait := c.Memory.Reserve(total); wait != nil {
		return c.delayUntil(wait)
	}
	return proceed
}

// ready is a closed channel, for a request that may be retried immediately.
var ready = func() chan struct{} {
	ch := make(chan struct{})
	close(ch)
	return ch
}()

// checkReservation returns the verdict for a request that needs a reservation of total bytes:
// "proceed" if the budget allows a reservation of that size, "unsent" if it may do so once the
// earlier replies have been sent, and "ran" if the request can never fit.
func (x *executor) checkReservation(c *conn, total int64) verdict {
	switch {
	case total <= x.node.ClientMemory.Largest():
		return proceed
	case c.pending() > 0:
		return unsent
	}
	return ran
}

// admitInput decides whether the rest of an incomplete request may be read. It returns the verdict
// "ran" if so, and "proceed" if the request is too large and is now being skipped.
func (x *executor) admitInput(c *conn) verdict {
	switch n := c.reader.Buffered(); {
	case n <= lowMemoryInput/2:
		return ran
	case (n <= unreservedInput || c.reader.Announced() <= budget.Small) && !x.node.ClientMemory.Overdrawn():
		return ran
	}
	total := c.retained() - int64(c.reader.Cap()) + c.reader.Peak()
	switch v := x.checkReservation(c, total); {
	case v == unsent:
		return v
	case v == ran && c.reader.Skip():
		c.Memory.Finish()
		return proceed
	}
	if wait := c.Memory.Reserve(total); wait != nil {
		return c.delayUntil(wait)
	}
	return ran
}

// rejectSkipped replies to a request that admitInput has skipped.
func (x *executor) rejectSkipped(c *conn) {
	start := len(c.Out.Buf)
	x.reject(c, nil, command.MemoryError(x.node, x.node.ClientMemory.Limit()))
	c.endReply(start, [][]byte{nil})
}

// admitQueued reserves the memory for a copy of a request in the transaction's queue.
func (x *executor) admitQueued(c *conn, cmd *command.Command, args [][]byte) verdict {
	size := int64(c.reader.Size() + len(args)*argumentMemory/4)
	total := c.retained() + size
	if total <= max(c.Memory.Reserved(), budget.Small) || c.MultiFailed {
		return proceed
	}
	switch x.checkReservation(c, total) {
	case unsent:
		return unsent
	case ran:
		return x.reject(c, cmd, command.MemoryError(x.node, total))
	}
	if wait := c.Memory.Reserve(total); wait != nil {
		return c.delayUntil(wait)
	}
	return proceed
}

// awaitMemory handles a command that has run out of memory. It reserves twice the memory that the
// command needed, which bounds the number of attempts.
func (x *executor) awaitMemory(c *conn, cmd *command.Command) verdict {
	v := x.checkReservation(c, c.NeededBytes())
	if v == ran {
		return x.reject(c, cmd, c.NeededMemoryError(x.node))
	}
	// A different executor may run the blocked request next.
	if c.Waits() {
		x.leaveGroup(c)
	}
	if v == unsent {
		return v
	}
	if wait := c.Memory.Reserve(2 * c.NeededBytes()); wait != nil {
		return c.delayUntil(wait)
	}
	return c.delayUntil(ready)
}

// requestMemory estimates the working memory for a request's arguments.
func requestMemory(c *conn, cmd *command.Command, args [][]byte) int64 {
	size := int64(c.reader.Size())
	if cmd.Flags&command.Dense != 0 {
		size *= denseMemory
	}
	return size + int64(len(args))*argumentMemory
}

// outputGrowth returns the memory that even a short reply needs if the buffer is nearly full. A
// command that cannot be undone must not fail for lack of it.
func (c *conn) outputGrowth() int64 {
	const shortReply = 1 << 10
	if cap(c.Out.Buf)-len(c.Out.Buf) >= shortReply+c.reader.Size() { // it may echo the request
		return 0
	}
	return 2 * int64(cap(c.Out.Buf))
}

// estimate returns the memory that a request is expected to need. It covers the allocations that
// commands do not charge to the budget, and lets most commands succeed on the first attempt. The
// request's slots are locked.
func (x *executor) estimate(c *conn, n *footprint) int64 {
	var work, element uint64
	for i := range n.keys {
		cmd, args := n.request(&n.keys[i])
		if len(n.keys) > 1 && !cmd.MayTakeLong() || n.keys[i].need != engine.NeedValue {
			continue
		}
		rec, _ := x.txn.Large(n.keys[i].in(x.store))
		if rec.ID == 0 {
			continue
		}
		if cmd.TakesLong(args, rec) {
			work += cmd.ValueWeight(&rec)
		}
		if slices.Contains(elementTypes, rec.Type) && (cmd.MayTakeLong() || cmd.Flags&command.OneElement != 0) {
			element = max(element, rec.Spread()/max(rec.Count, 1))
		}
	}
	if n.flags&command.StreamsReply != 0 {
		work = min(work, 2*outputBurst)
	}
	total := requestMemory(c, n.cmd, n.args) + int64(min(work, workingMemory)+elementCopies*min(element, engine.MaxElement))
	if n.cmd.ScanMemory != nil && x.store.ExceedsCache() {
		total += n.cmd.ScanMemory(n.args)
	}
	if n.queue != nil {
		total += 4 * int64(c.QueueBytes()) // see engine.Meter for the copies of a write
	}
	return total
}

// elementTypes are the types whose records count elements that are not split into chunks.
var elementTypes = []keys.Type{keys.TypeList, keys.TypeSet, keys.TypeHash, keys.TypeZSet, keys.TypeStream}

// trim drops a worker's references to a heavy request. It also frees the buffers that the request
// has left in the transaction, unless all workers together could keep buffers of that size without
// exceeding the budget's pool.
func (x *executor) trim(c *conn, workers int) {
	if c.Memory.Reserved() <= engine.PartBytes {
		return
	}
	x.ctx, x.scratch, x.ahead = command.Ctx{}, command.Scratch{}, resp.Lookahead{}
	x.keys, x.slots, x.keysAt = nil, nil, nil
	if int64(workers)*max(c.Memory.Reserved(), workingMemory) > x.node.ClientMemory.Pool() {
		x.txn.ReleaseBuffers()
	}
}
