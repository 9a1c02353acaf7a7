package streamcmd

import (
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/resp"
)

func infoInt(c *command.Ctx, name string, n int64) {
	c.Out.BulkString(name)
	c.Out.Int(n)
}

func infoID(c *command.Ctx, name string, id types.StreamID) {
	c.Out.BulkString(name)
	writeStreamID(c, id)
}

// infoMaybe writes a number that may be unknown.
func infoMaybe(c *command.Ctx, name string, n int64, known bool) {
	c.Out.BulkString(name)
	if known {
		c.Out.Int(n)
	} else {
		c.Out.Null()
	}
}

func xinfoStream(c *command.Ctx) {
	s, ok := existingStream(c, resp.ErrNoKey)
	if !ok {
		return
	}
	full, count, ok := infoFull(c)
	if !ok {
		return
	}
	// By default, a stream without idempotency keys is described as in Redis 7.2, which lacks them.
	idmp, idempotent, err := s.OpenIdempotency()
	if err != nil {
		c.Fail(err)
		return
	}
	idempotent = idempotent || c.Follows(config.Redis86)
	at, pairs := len(c.Out.Buf), 10
	if full {
		pairs--
	}
	if idempotent {
		pairs += 6
	}
	c.Out.Map(pairs)
	infoState(c, s)
	if idempotent {
		infoIdempotency(c, idmp)
	}
	if full {
		err = infoEntriesAndGroups(c, s, count)
	} else {
		err = infoEnds(c, s)
	}
	if err != nil {
		c.FailAt(at, err)
	}
}

// infoFull parses FULL and its COUNT.
func infoFull(c *command.Ctx) (full bool, count uint64, ok bool) {
	const defaultCount = 10
	n := len(c.Args)
	if n == 3 {
		return false, 0, true
	}
	if n != 4 && n != 6 || !c.ArgIs(3, "full") || n == 6 && !c.ArgIs(4, "count") {
		c.SubcommandSyntaxError("XINFO")
		return false, 0, false
	}
	if n == 4 {
		return true, defaultCount, true
	}
	requested, ok := c.IntArg(5)
	if requested < 0 {
		requested = defaultCount
	}
	return true, uint64(requested), ok
}

// infoState writes the seven map entries that describe the stream's length and IDs.
func infoState(c *command.Ctx, s *types.Stream) {
	infoInt(c, "length", int64(s.Len()))
	infoInt(c, "radix-tree-keys", int64(s.NodeCount()))
	infoInt(c, "radix-tree-nodes", int64(s.NodeCount()+1))
	infoID(c, "last-generated-id", s.LastID())
	infoID(c, "max-deleted-entry-id", s.MaxDeletedID())
	infoInt(c, "entries-added", int64(s.Added()))
	infoID(c, "recorded-first-entry-id", s.FirstID())
}

// infoEnds writes three map entries: groups, first-entry and last-entry.
func infoEnds(c *command.Ctx, s *types.Stream) error {
	infoInt(c, "groups", int64(s.GroupCount()))
	for _, end := range [...]struct {
		name    string
		reverse bool
	}{{"first-entry", false}, {"last-entry", true}} {
		c.Out.BulkString(end.name)
		if s.Len() == 0 {
			c.Out.Null()
			continue
		}
		err := s.Range(types.StreamID{}, types.MaxStreamID, end.reverse, func(id types.StreamID, f types.Fields) bool {
			streamEntry(c, id, f)
			return false
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// infoEntriesAndGroups writes two map entries. Each list has up to count items; 0 means all.
func infoEntriesAndGroups(c *command.Ctx, s *types.Stream, count uint64) error {
	c.Out.BulkString("entries")
	if err := streamEntries(c, s, types.StreamID{}, types.MaxStreamID, false, count); err != nil {
		return err
	}
	c.Out.BulkString("groups")
	c.Out.Array(int(s.GroupCount()))
	var bad error
	err := s.EachGroup(func(g *types.Group) bool {
		bad = infoGroupFull(c, g, count)
		return bad == nil
	})
	if err != nil {
		return err
	}
	return bad
}

func infoGroupFull(c *command.Ctx, g *types.Group, count uint64) error {
	// By default, only groups on which XNACK has been used report nacked-count, because parsers
	// written for Redis 7 reject unknown fields.
	released, nacked, err := g.ReleasedCount()
	if err != nil {
		return err
	}
	nacked = nacked || c.Follows(config.Redis88)
	pairs := 7
	if nacked {
		pairs++
	}
	c.Out.Map(pairs)
	c.Out.BulkString("name")
	c.Out.Bulk(g.Name)
	infoProgress(c, g)
	infoInt(c, "pel-count", int64(g.Pending()))
	if nacked {
		infoInt(c, "nacked-count", int64(released))
	}
	c.Out.BulkString("pending")
	if err := infoPending(c, g, nil, count); err != nil {
		return err
	}
	c.Out.BulkString("consumers")
	named, err := g.NamedConsumers()
	if err != nil {
		return err
	}
	c.Out.Array(int(named))
	var bad error
	err = g.EachConsumer(func(consumer *types.Consumer) bool {
		if consumer.IsPlaceholder() {
			return true
		}
		c.Out.Map(5)
		c.Out.BulkString("name")
		c.Out.Bulk(consumer.Name)
		infoInt(c, "seen-time", consumer.Seen)
		infoInt(c, "active-time", consumer.Active)
		infoInt(c, "pel-count", int64(consumer.Pending()))
		c.Out.BulkString("pending")
		bad = infoPending(c, g, consumer, count)
		return bad == nil
	})
	if err != nil {
		return err
	}
	return bad
}

// infoProgress writes the three map entries that describe a consumer group's progress.
func infoProgress(c *command.Ctx, g *types.Group) {
	infoID(c, "last-delivered-id", g.LastID)
	infoMaybe(c, "entries-read", g.Read, g.Read != types.UnknownRead)
	lag, known := g.Lag()
	infoMaybe(c, "lag", lag, known)
}

// infoPending writes up to count pending entries; 0 means all. If only is nil, it writes those of
// the whole consumer group, each with its consumer's name.
func infoPending(c *command.Ctx, g *types.Group, only *types.Consumer, count uint64) error {
	at, n := len(c.Out.Buf), 0
	err := g.EachPending(only, types.StreamID{}, types.MaxStreamID, false, func(p types.PendingEntry, consumer *types.Consumer) bool {
		if only != nil {
			c.Out.Array(3)
			writeStreamID(c, p.ID)
		} else {
			c.Out.Array(4)
			writeStreamID(c, p.ID)
			c.Out.Bulk(consumer.Name)
		}
		c.Out.Int(max(p.Delivered, 0))
		c.Out.Int(int64(p.Count))
		n++
		return uint64(n) != count
	})
	c.InsertHeader(at, '*', n)
	return err
}

func xinfoGroups(c *command.Ctx) {
	s, ok := existingStream(c, resp.ErrNoKey)
	if !ok {
		return
	}
	at := len(c.Out.Buf)
	c.Out.Array(int(s.GroupCount()))
	var bad error
	err := s.EachGroup(func(g *types.Group) bool {
		var named uint64
		if named, bad = g.NamedConsumers(); bad != nil {
			return false
		}
		c.Out.Map(6)
		c.Out.BulkString("name")
		c.Out.Bulk(g.Name)
		infoInt(c, "consumers", int64(named))
		infoInt(c, "pending", int64(g.Pending()))
		infoProgress(c, g)
		return true
	})
	if err == nil {
		err = bad
	}
	if err != nil {
		c.FailAt(at, err)
	}
}

func xinfoConsumers(c *command.Ctx) {
	_, g, ok := existingGroup(c, resp.ErrNoKey)
	if !ok {
		return
	}
	named, err := g.NamedConsumers()
	if err != nil {
		c.Fail(err)
		return
	}
	now, at := c.Txn.Now(), len(c.Out.Buf)
	c.Out.Array(int(named))
	err = g.EachConsumer(func(consumer *types.Consumer) bool {
		if consumer.IsPlaceholder() {
			return true
		}
		inactive := consumer.Active
		if inactive != -1 {
			inactive = now - inactive
		}
		c.Out.Map(4)
		c.Out.BulkString("name")
		c.Out.Bulk(consumer.Name)
		infoInt(c, "pending", int64(consumer.Pending()))
		infoInt(c, "idle", max(now-consumer.Seen, 0))
		infoInt(c, "inactive", inactive)
		return true
	})
	if err != nil {
		c.FailAt(at, err)
	}
}

func xinfoHelp(c *command.Ctx) {
	c.ReplyHelp("XINFO",
		"CONSUMERS <key> <group>",
		"    Describe the consumers of a group.",
		"GROUPS <key>",
		"    Describe the consumer groups of a stream.",
		"STREAM <key> [FULL [COUNT <count>]]",
		"    Describe a stream. FULL includes its entries and groups, with up to <count> items per list.")
}
