package command

import (
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/hotkeys"
	"github.com/cairndb/cairn/server/internal/stats"
)

// observe updates the command logs and the latency monitor. The reply starts at Buf[reply].
func observe(c *Ctx, took time.Duration, reply int) {
	n := c.Node
	if c.Cmd.Flags&SkipSlowlog == 0 {
		if slow := n.Config.SlowlogLogSlowerThan(); slow >= 0 && took >= slow {
			c.log(n.Slowlog, n.Config.SlowlogMaxLen(), took, 0)
		}
		if large := n.Config.LargeRequest(); large >= 0 && c.mayHaveSent(large) {
			if bytes := requestBytes(c.Args); bytes >= large {
				c.log(n.LargeRequests, n.Config.LargeRequestMaxLen(), took, bytes)
			}
		}
		if large := n.Config.LargeReply(); large >= 0 {
			if bytes := c.replyBytes(reply); bytes >= large {
				c.log(n.LargeReplies, n.Config.LargeReplyMaxLen(), took, bytes)
			}
		}
	}
	if limit := n.Config.LatencyMonitorThreshold(); limit > 0 && took >= limit {
		event := "command"
		if c.Cmd.Flags&Fast != 0 {
			event = "fast-command"
		}
		n.Latency.Add(event, took)
	}
}

// pendingLogEntry is a log entry for a command called by a script. It is held until the script
// ends, because a script that has to run again logs its commands again.
type pendingLogEntry struct {
	in     *stats.CommandLog
	maxLen int
	entry  stats.LoggedCommand
}

// maxPendingLogEntries is the number of held entries at which they are flushed. Flushed entries are
// logged twice if the script has to run again.
const maxPendingLogEntries = 1000

// log records the command in one of the logs.
func (c *Ctx) log(l *stats.CommandLog, maxLen int, took time.Duration, bytes int) {
	maxArgs, maxBytes := c.Node.Config.SlowlogEntryLimits()
	e := stats.LoggedCommand{At: time.Now().Add(-took), Took: took, Bytes: bytes, Args: slowlogArgs(c.Cmd, c.Args, maxArgs, maxBytes), Addr: c.Addr, Name: c.Name()}
	if !c.inScript {
		l.Add(e, maxLen)
		return
	}
	if c.pendingLog = append(c.pendingLog, pendingLogEntry{l, maxLen, e}); len(c.pendingLog) >= maxPendingLogEntries {
		c.flushPendingLog()
	}
}

// flushPendingLog adds the held entries to their logs, or drops them if the script has to run
// again.
func (c *Ctx) flushPendingLog() {
	if c.outcome != Rerun {
		for _, l := range c.pendingLog {
			l.in.Add(l.entry, l.maxLen)
		}
	}
	c.pendingLog = nil
}

// mayHaveSent reports whether the encoded request could be at least this many bytes long. It runs
// for every command, so it avoids a division per argument.
func (c *Ctx) mayHaveSent(bytes int) bool {
	const framing = 32 // maximum per argument
	n := framing * (1 + len(c.Args))
	for _, a := range c.Args {
		n += len(a)
	}
	return n >= bytes
}

// recordHotKeys attributes a completed command to its keys. The parameter each is the number of
// commands that this sample represents.
func (c *Ctx) recordHotKeys(s *hotkeys.Session, each int, took time.Duration, reply int) {
	if c.Cmd.Flags&(Pubsub|RouteByFirstArg) != 0 { // channels and cursors are not keys
		return
	}
	var buf [16]int
	at, err := c.Cmd.KeysOf(buf[:0], c.Args)
	if err != nil || len(at) == 0 {
		return
	}
	names := func(yield func([]byte) bool) {
		for _, i := range at {
			if !yield(c.Args[i]) {
				return
			}
		}
	}
	call := hotkeys.Call{Slot: keys.Slot(c.Args[at[0]]), Took: took, Bytes: requestBytes(c.Args) + c.replyBytes(reply), Each: each}
	s.Add(&call, names, len(at))
}

// requestBytes returns the encoded length of a request.
func requestBytes(args [][]byte) int {
	n := len("*\r\n") + digits(len(args))
	for _, a := range args {
		n += len("$\r\n\r\n") + digits(len(a)) + len(a)
	}
	return n
}

// replyBytes returns the length of the reply that started at Buf[begin], or 0 if CLIENT REPLY
// suppresses it.
func (c *Ctx) replyBytes(begin int) int {
	if c.ReplyOff || c.ReplySkip {
		return 0
	}
	return c.BytesSent + max(len(c.Out.Buf)-begin, 0)
}

func digits(n int) int {
	count := 1
	for ; n >= 10; n /= 10 {
		count++
	}
	return count
}
