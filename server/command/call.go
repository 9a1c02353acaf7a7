package command

import (
	"time"

	"github.com/cairndb/cairn/engine"
)

// Call runs the command's handler under the locks that dispatch took, and records statistics. If
// the handler replied with an error, it rolls back its writes, and otherwise saves the values that
// it changed. It returns the handler's running time. EXEC uses it for each queued command.
func (c *Ctx) Call() (took time.Duration) {
	n := c.Node
	c.errorCounted = false
	returned := false
	if n.Audit != nil {
		call := c.beginAudit()
		defer func() { c.endAudit(&call, returned) }()
	}
	reply := len(c.Out.Buf)
	undo := undoPoint{reply: reply, messages: c.Messages.Mark()}
	if c.Txn != nil {
		undo.writes = c.Txn.Mark()
		c.Txn.SetNoTouch(c.Cmd.Flags&NoTouch != 0 || c.NoTouch && c.Cmd.Flags&Touches == 0)
	}
	if !c.nested {
		c.monitored = n.Monitors.Any()
		c.beginMetering(&undo)
	}
	if c.monitored {
		c.beforeRun()
	}
	if c.importSource && c.Txn != nil { // other connections share the transaction
		defer c.Txn.IgnoreExpiry(c.Txn.IgnoreExpiry(true))
		if c.Routed != nil {
			n.Import.Use(c.ID, c.Routed)
		}
	}
	tracker := c.Tracker.Load()
	if tracker != nil && c.Txn != nil {
		c.track(tracker)
	}
	start := c.Clock
	if start == 0 { // time.Now would also read the wall clock, at twice the cost
		start = time.Since(n.Started)
	}
	if c.Txn != nil && c.Cmd.Flags&(ReadOnly|RunsCommands) == ReadOnly {
		runRead(c)
	} else {
		c.Cmd.Run(c)
	}
	returned = true
	if !c.repliedWithError(reply) {
		c.FailAtOnError(reply, c.saveChanges())
	}
	if !c.nested {
		c.endMetering(&undo)
	} else if c.Txn != nil {
		c.Txn.RefundCharges()
	}
	if c.hits+c.misses > 0 && c.outcome != Interrupted {
		c.tally.lookups(c, uint64(c.hits), uint64(c.misses))
		c.hits, c.misses = 0, 0
	}
	c.Clock = time.Since(n.Started)
	took = c.Clock - start - c.WriteWait
	if tracker != nil && c.Txn != nil {
		c.Txn.SetOrigin("")
	}
	if c.monitored {
		c.afterRun()
	}
	if c.pendingLog != nil && !c.inScript {
		c.flushPendingLog()
	}
	if c.outcome != Replied || c.nested && c.Memory.Err() != nil { // counted later, when it replies
		return took
	}
	failed := c.repliedWithError(reply)
	if failed {
		if c.Txn != nil && c.Cmd.Flags&RunsCommands == 0 {
			c.Txn.Rollback(undo.writes)
			c.Messages.Rollback(undo.messages)
		}
		if !c.errorCounted {
			c.tally.error(n, c.Out.Buf[reply+1:])
		}
	}
	if c.nested && c.AfterNested != nil && c.Cmd.Flags&(Write|NoWakeup) == Write {
		c.AfterNested(undo.writes)
	}
	if c.PartialReplyErr != nil {
		failed = true
		c.tally.error(n, []byte(ErrorText(c.PartialReplyErr)))
	}
	c.tally.call(c, c.Cmd, took, failed)
	// A script's time is attributed to the script's own keys.
	if hot, each := n.HotKeys.Pick(took); hot != nil && !c.inScript {
		c.recordHotKeys(hot, each, took, reply)
	}
	observe(c, took, reply)
	return took
}

// repliedWithError reports whether the reply that starts at Buf[begin] is an error.
func (c *Ctx) repliedWithError(begin int) bool {
	return c.WriteWait == 0 && begin < len(c.Out.Buf) && c.Out.Buf[begin] == '-'
}

// saveChanges saves the values that the handler has changed so far. If that fails, Call replaces
// the reply with the error.
func (c *Ctx) saveChanges() error {
	if c.Txn == nil {
		return nil
	}
	return c.Txn.SaveDirty()
}

// runRead runs a handler and counts its keyspace hits and misses.
func runRead(c *Ctx) {
	hits, misses := c.Txn.Lookups()
	if c.Txn.WantsEvents(engine.EventMissed) {
		c.Txn.NotifyMisses(true)
		defer c.Txn.NotifyMisses(false)
	}
	c.Cmd.Run(c)
	if h, m := c.Txn.Lookups(); c.Memory.Err() == nil && c.outcome != Rerun && !c.Txn.Interrupted() {
		c.tally.lookups(c, h-hits, m-misses)
	}
}

// CountLookup counts a keyspace hit or miss for the key args[i], whose value a write command reads.
// runRead does this for reads. Other lookups by writes are not counted.
func (c *Ctx) CountLookup(i int, found bool) { c.CountKeyLookup(c.Args[i], found) }

// CountKeyLookup is CountLookup for a key that is not an argument.
func (c *Ctx) CountKeyLookup(name []byte, found bool) {
	switch {
	case c.Cmd.Flags&ReadOnly != 0:
	case found:
		c.hits++
	default:
		c.misses++
		c.Txn.Notify(engine.EventMissed, "keymiss", c.DB, name)
	}
}
