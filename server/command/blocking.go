package command

import (
	"math"
	"time"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/resp"
)

// Outcome is the result of running a command that may block or have to run again.
type Outcome uint8

// Values of Outcome.
const (
	// Replied means that the command wrote its reply.
	Replied Outcome = iota
	// Blocked means that the connection is now blocked on keys.
	Blocked
	// RetryAfterFlush means that the command would block, but the connection has unsent replies.
	// The command must run again after they have been sent. This ensures that the executor that
	// serves a blocked connection never finds replies there from another executor's commit group.
	RetryAfterFlush
	// Rerun means that a script accessed a key that its request had not locked, or that the request
	// takes too long for the event loop. Its effects have been rolled back, and it must run again.
	Rerun
	// Searching means that the command continues in the background; see Ctx.RunSearch.
	Searching
	// NeedsMemory means that the command ran out of memory. Its effects have been rolled back, and
	// it must run again with more; see Session.NeededBytes.
	NeedsMemory
	// Interrupted means that the command has to wait for a disk read. Its effects have been rolled
	// back, and it must run again; see engine.Txn.BeginAttempt.
	Interrupted
)

// Block blocks the connection without replying. Inside a transaction, where commands do not block,
// it returns false, and the handler replies as if the timeout had expired. It also returns false
// if the command will be rolled back, because a rollback does not remove a waiter.
func (c *Ctx) Block(block clients.Block) bool {
	switch {
	case c.nested, c.saveChanges() != nil, c.Txn.Interrupted():
		return false
	case c.Waits(): // keeps its queue position and deadline
		c.outcome = Blocked
	case len(c.Out.Buf) > 0 || c.Messages.HasDeferred():
		c.outcome = RetryAfterFlush
	default:
		c.outcome = Blocked
		c.Node.Waiters.Add(&c.Client, c.DB, &block, c.Cmd.Flags&Write == 0 && c.ReadOnlyMode)
	}
	return true
}

// RunAgain ends a command without a reply, so that dispatch runs it again on a worker. The handler
// must not have written anything.
func (c *Ctx) RunAgain() { c.outcome = Rerun }

// Outcome returns the outcome of the current command so far.
func (s *Session) Outcome() Outcome { return s.outcome }

// TakeOutcome returns the outcome of the command that just ran, and resets it.
func (s *Session) TakeOutcome() Outcome {
	found := s.outcome
	s.outcome = Replied
	return found
}

// Unblocked reports whether the request's wait has been ended and, if so, writes its reply.
func (c *Ctx) Unblocked() bool {
	how, ended := c.Node.Waiters.Ended(&c.Client)
	if !ended {
		return false
	}
	stats := c.Node.Stats
	if how.Text == "" {
		c.Out.NullArray()
	} else {
		c.Out.Error(how.Text)
		stats.CountError([]byte(how.Text))
	}
	c.shard().Of(c.Cmd.index).Record(0, how.Text != "", c.Node.Config.LatencyTracking())
	if how.Close {
		c.RequestClose()
	}
	return true
}

// BlockTimeout parses args[i] as a timeout in seconds, where 0 means no timeout, or replies with an
// error.
func (c *Ctx) BlockTimeout(i int) (time.Duration, bool) {
	ms, ok, inRange := types.ParseSeconds(c.Args[i])
	switch {
	case !ok:
		c.Out.Error("ERR timeout is not a float or out of range")
	case inRange && ms < 0:
		c.Out.Error("ERR timeout is negative")
	case !inRange || !deadlineFits(c, ms):
		c.Out.Error(resp.ErrTimeoutRange)
	default:
		return Milliseconds(ms), true
	}
	return 0, false
}

// BlockMillis is like BlockTimeout for XREAD's BLOCK option, which is in milliseconds.
func (c *Ctx) BlockMillis(i int) (time.Duration, bool) {
	ms, ok := types.ParseInt(c.Args[i])
	switch {
	case !ok:
		c.Out.Error("ERR timeout is not an integer or out of range")
	case ms < 0:
		c.Out.Error("ERR timeout is negative")
	case !deadlineFits(c, ms):
		c.Out.Error(resp.ErrTimeoutRange)
	default:
		return Milliseconds(ms), true
	}
	return 0, false
}

// deadlineFits reports whether the time ms milliseconds from now fits in an int64.
func deadlineFits(c *Ctx, ms int64) bool { return ms <= math.MaxInt64-c.Txn.Now() }

// Milliseconds converts ms to a Duration, saturating at the maximum.
func Milliseconds(ms int64) time.Duration {
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}
