package command

import (
	"math"
	"time"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// Found is what a command that may wait for keys has found.
type Found uint8

// Values of Found.
const (
	// Something: it has answered.
	Something Found = iota
	// Nothing: its connection waits now.
	Nothing
	// NothingYet: its connection would wait, but has replies that were not sent. When they are, it has
	// to look again. So the executor that serves a waiting connection finds no reply there that
	// belongs to another executor's group.
	NothingYet
	// Elsewhere: a script has come to what its request has not locked, or a request to what takes
	// too long for the event loop. All that it did is undone, and it has to run again.
	Elsewhere
)

// Block has the connection wait without a reply. It returns false inside a transaction, where
// nothing waits: the handler then answers as if the time were over.
func (c *Ctx) Block(block node.Block) bool {
	switch {
	case c.nested:
		return false
	case c.Waits(): // it keeps its place and its time
		c.found = Nothing
	case len(c.Out.Buf) > 0 || c.Messages.HasDeferred():
		c.found = NothingYet
	default:
		c.found = Nothing
		c.Node.Waiters.Add(&c.Client, c.DB, &block, c.Cmd.Flags&Write == 0 && c.ReadOnlyMode)
	}
	return true
}

// Found is what the command that was just run has found; asked once.
func (s *Session) Found() Found {
	found := s.found
	s.found = Something
	return found
}

// Unblocked answers a request whose wait was ended, if it was.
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
	stats.Of(c.Cmd.index).Record(0, how.Text != "", c.Node.Config.LatencyTracking())
	if how.Close {
		c.close()
	}
	return true
}

// blockTimeout parses args[i], seconds of which 0 means for ever, or answers what is wrong with it.
func (c *Ctx) blockTimeout(i int) (time.Duration, bool) {
	ms, ok, inRange := types.ParseSeconds(c.Args[i])
	switch {
	case !ok:
		c.Out.Error("ERR timeout is not a float or out of range")
	case inRange && ms < 0:
		c.Out.Error("ERR timeout is negative")
	case !inRange || !reachable(c, ms):
		c.Out.Error(resp.ErrTimeoutRange)
	default:
		return milliseconds(ms), true
	}
	return 0, false
}

// blockMillis is blockTimeout for XREAD's BLOCK, which counts milliseconds.
func (c *Ctx) blockMillis(i int) (time.Duration, bool) {
	ms, ok := types.ParseInt(c.Args[i])
	switch {
	case !ok:
		c.Out.Error("ERR timeout is not an integer or out of range")
	case ms < 0:
		c.Out.Error("ERR timeout is negative")
	case !reachable(c, ms):
		c.Out.Error(resp.ErrTimeoutRange)
	default:
		return milliseconds(ms), true
	}
	return 0, false
}

// reachable reports whether the time in so many milliseconds has a number.
func reachable(c *Ctx, ms int64) bool { return ms <= math.MaxInt64-c.Txn.Now() }

// milliseconds makes what is longer than a Duration can be as long as that.
func milliseconds(ms int64) time.Duration {
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}
