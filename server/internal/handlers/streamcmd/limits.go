package streamcmd

import (
	"math"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// readLimits tracks MAXCOUNT and MAXSIZE, which apply across all streams of a reply.
type readLimits struct {
	count, size int64 // entries and bytes; 0 means unlimited
	begin       int   // start of the reply in Out.Buf
	written     int64 // entries
	full        bool
}

func (l *readLimits) any() bool { return l.count > 0 || l.size > 0 }

func (l *readLimits) reached() bool { return l.full || l.count > 0 && l.written >= l.count }

// capCount limits count, the number of entries requested from the next stream, to the remaining
// budget. 0 means unlimited.
func (l *readLimits) capCount(count uint64) uint64 {
	if l.count == 0 {
		return count
	}
	left := uint64(l.count - l.written)
	if count == 0 {
		return left
	}
	return min(count, left)
}

// take reports whether the entry that starts at Buf[at] fits in the reply, and removes it if not.
// The first entry always fits, so that a reader makes progress.
func (l *readLimits) take(c *command.Ctx, at int) bool {
	if l.size > 0 && l.written > 0 && int64(len(c.Out.Buf)-l.begin) > l.size {
		c.Out.Buf, l.full = c.Out.Buf[:at], true
		return false
	}
	l.written++
	return true
}

func limitArg(c *command.Ctx, i int, option string) (n int64, ok bool) {
	n, ok = types.ParseInt(c.Args[i])
	if !ok || n <= 0 {
		c.Out.Error("ERR " + option + " must be a positive integer")
		return 0, false
	}
	return n, true
}

// limitedEntries writes the entries that start at from and fit within the limits, and reports
// whether it wrote any.
func limitedEntries(c *command.Ctx, r *streamRead, s *types.Stream, from types.StreamID) (got bool, err error) {
	at, n, count := len(c.Out.Buf), uint64(0), r.limits.capCount(r.count)
	err = s.Range(from, types.MaxStreamID, false, func(id types.StreamID, f types.Fields) bool {
		begin := len(c.Out.Buf)
		streamEntry(c, id, f)
		if !r.limits.take(c, begin) {
			return false
		}
		n++
		return n != count
	})
	c.InsertHeader(at, '*', int(n))
	return n > 0, err
}

// parseIdle parses the idle time of CLAIM at args[i].
func parseIdle(c *command.Ctx, r *streamRead, i int, group bool) (ok bool) {
	if !group {
		c.Out.Error("ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.")
		return false
	}
	r.claims = true
	if r.idle.MinIdle, ok = types.ParseInt(c.Args[i]); !ok {
		c.Out.Error("ERR min-idle-time is not an integer or out of range")
		return false
	}
	if r.idle.MinIdle < 0 {
		c.Out.Error("ERR min-idle-time must be a positive integer")
		return false
	}
	return true
}

// deliver writes the entries that a consumer receives and returns their number. With CLAIM, idle
// pending entries come first, followed by entries that have never been delivered.
func deliver(c *command.Ctx, r *streamRead, g *types.Group, consumer *types.Consumer) (n int, err error) {
	count := r.limits.capCount(r.count)
	if r.claims {
		r.idle.Count = count
		err = g.ClaimIdle(consumer, &r.idle, func(p types.PendingEntry, f types.Fields) bool {
			idle := c.Txn.Now()
			if !p.Released() {
				idle -= p.Delivered
			}
			return claimedEntry(c, r, p.ID, f, idle, p.Count, &n)
		})
		if r.idle.Wait >= 0 && (r.wait == 0 || r.idle.Wait < r.wait) {
			r.wait = max(r.idle.Wait, 1)
		}
		if err != nil || r.limits.reached() || count > 0 && uint64(n) >= count {
			return n, err
		}
		if count > 0 {
			count -= uint64(n)
		}
	}
	err = g.DeliverWhile(consumer, count, r.noAck, func(id types.StreamID, f types.Fields) bool {
		if r.claims {
			return claimedEntry(c, r, id, f, 0, 0, &n)
		}
		at := len(c.Out.Buf)
		streamEntry(c, id, f)
		if !r.limits.take(c, at) {
			return false
		}
		n++
		return true
	})
	return n, err
}

// claimedEntry writes an entry in the format of CLAIM, which adds its idle time and previous
// delivery count.
func claimedEntry(c *command.Ctx, r *streamRead, id types.StreamID, f types.Fields, idle int64, count uint64, n *int) bool {
	at := len(c.Out.Buf)
	c.Out.Array(4)
	writeStreamID(c, id)
	c.Out.Array(2 * f.Len())
	f.Each(c.Out.Bulk)
	c.Out.Int(idle)
	c.Out.Int(int64(min(count, math.MaxInt64)))
	if !r.limits.take(c, at) {
		return false
	}
	*n++
	return true
}
