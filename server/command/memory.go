package command

import (
	"bytes"
	"fmt"

	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/node"
)

// While a request runs, its reply, writes and temporary memory are charged to the session's
// account. After a charge has failed, the reply is incomplete and the handler's reads and writes
// fail. Handlers need not treat that specially: Call discards whatever they have done.

// MemoryError counts a request that is rejected for lack of memory, and returns the error reply.
// needed is a lower bound of the bytes that the request needs.
func MemoryError(n *node.Node, needed int64) string {
	const origin = "maxmemory-clients, by default a quarter of total-memory"
	b := n.ClientMemory
	b.Rejected.Add(1)
	if needed > b.Largest() {
		return fmt.Sprintf("OOM the request needs more than the %d bytes of memory that one request may use (three quarters of %s)", b.Largest(), origin)
	}
	return fmt.Sprintf("OOM other clients are using the memory that the request needs (%s); try again later", origin)
}

// Retained returns the bytes that the session's transaction, watches, fieldsets and subscriptions
// occupy.
func (s *Session) Retained() int64 {
	n := int64(s.queueBytes + s.watchBytes + s.Fieldsets.bytes)
	if box := s.Mailbox.Load(); box != nil {
		n += box.SubscriptionBytes()
	}
	return n
}

// QueueBytes returns the size of the queued commands.
func (s *Session) QueueBytes() int { return s.queueBytes }

// NeededBytes returns the reservation, in bytes, that would have covered the failed charge of a
// request with the outcome NeedsMemory.
func (s *Session) NeededBytes() int64 { return s.neededBytes }

// NeededMemoryError is MemoryError for a request with the outcome NeedsMemory.
func (s *Session) NeededMemoryError(n *node.Node) string {
	text := MemoryError(n, s.neededBytes)
	if s.lackedDisk {
		text += ", and the disk has no space to rewrite the value instead; change fewer elements per request"
	}
	return text
}

// undoPoint is the state to which a request returns if it runs out of memory or lacks a lock.
type undoPoint struct {
	reply, writes, events, db int
	messages                  MessageMark
}

// beginMetering starts charging a request to the session's account.
func (c *Ctx) beginMetering(undo *undoPoint) {
	undo.db = c.DB
	switch {
	case c.Txn != nil && c.Cmd.Flags&OwnLocks == 0:
		undo.events = c.Txn.EventCount()
		c.Memory.Begin(budget.Retryable)
		c.Txn.StartMeter(&c.Memory)
	case c.Cmd.Flags&Repeatable != 0:
		c.Memory.Begin(budget.Retryable)
	default:
		c.Memory.Begin(budget.Final)
	}
}

// endMetering undoes a request that has run out of memory. It then sets the outcome NeedsMemory, or
// fails the request if it cannot run again.
func (c *Ctx) endMetering(undo *undoPoint) {
	c.lackedDisk = false
	if c.Txn != nil {
		c.lackedDisk = c.Txn.LackedDiskSpace()
		c.Txn.StopMeter()
	}
	neededBytes, mode := c.Memory.End()
	if c.Txn != nil && c.Txn.Interrupted() {
		c.outcome = Interrupted
		c.rollBack(undo)
	}
	if neededBytes == 0 || c.outcome != Replied {
		return
	}
	if c.WriteWait > 0 {
		c.Node.ClientMemory.Rejected.Add(1)
		c.PartialReplyErr = budget.ErrExhausted
		return
	}
	c.rollBack(undo)
	if mode == budget.Retryable {
		c.outcome, c.neededBytes = NeedsMemory, neededBytes
		return
	}
	c.errorCounted = false
	c.Out.Error(MemoryError(c.Node, neededBytes))
}

// rollBack undoes a request's effects and its reply.
func (c *Ctx) rollBack(undo *undoPoint) {
	if c.Txn != nil {
		c.Txn.Rollback(undo.writes)
		c.Txn.TruncateEvents(undo.events)
	}
	c.Messages.Rollback(undo.messages)
	c.rollBackAudit(0)
	c.DB = undo.db
	c.PublishState()
	c.Out.Buf = c.Out.Buf[:undo.reply]
	if c.outcome != Interrupted { // the next attempt needs the buffer
		c.ShrinkOutput()
	}
}

// ShrinkOutput frees the part of the reply buffer that a discarded reply has taken.
func (s *Session) ShrinkOutput() {
	if cap(s.Out.Buf) > 2*len(s.Out.Buf)+budget.Small {
		s.Out.Buf = bytes.Clone(s.Out.Buf)
	}
}
