package streamcmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// groupArgs are the options of XGROUP CREATE and SETID.
type groupArgs struct {
	mkStream bool
	read     int64
}

func parseGroup(c *command.Ctx, create bool) (o groupArgs, ok bool) {
	o.read = types.UnknownRead
	for i := 5; i < len(c.Args); i++ {
		switch {
		case create && c.ArgIs(i, "mkstream"):
			o.mkStream = true
		case c.ArgIs(i, "entriesread") && i+1 < len(c.Args):
			i++
			if o.read, ok = c.IntArg(i); !ok {
				return o, false
			}
			if o.read < types.UnknownRead {
				c.Out.Error("ERR value for ENTRIESREAD must be positive or -1")
				return o, false
			}
		default:
			c.SubcommandSyntaxError("XGROUP")
			return o, false
		}
	}
	return o, true
}

const errGroupNeedsKey = "ERR The XGROUP subcommand requires the key to exist. " +
	"Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."

// existingStream opens the stream args[2] of a subcommand. missing is the error for a missing key.
func existingStream(c *command.Ctx, missing string) (s *types.Stream, ok bool) {
	if s, ok = openStream(c, 2); ok && !s.Exists() {
		c.Out.Error(missing)
		return s, false
	}
	return s, ok
}

// existingGroup opens the consumer group args[3] of the stream args[2].
func existingGroup(c *command.Ctx, missing string) (s *types.Stream, g *types.Group, ok bool) {
	if s, ok = existingStream(c, missing); !ok {
		return nil, nil, false
	}
	if g, ok = streamGroup(c, s, c.Args[3]); ok && g == nil {
		c.Out.Error("NOGROUP No such consumer group '" + string(resp.CString(c.Args[3])) + "' for key name '" + string(resp.CString(c.Args[2])) + "'")
	}
	return s, g, ok && g != nil
}

func xgroupCreate(c *command.Ctx) {
	o, ok := parseGroup(c, true)
	if !ok {
		return
	}
	s, ok := openStream(c, 2)
	if !ok {
		return
	}
	if !s.Exists() && !o.mkStream {
		c.Out.Error(errGroupNeedsKey)
		return
	}
	const maxArgs = 8
	if len(c.Args) > maxArgs {
		c.SubcommandSyntaxError("XGROUP")
		return
	}
	last := s.LastID()
	if string(resp.CString(c.Args[4])) != "$" {
		if last, ok = streamID(c, 4); !ok {
			return
		}
	}
	var err error
	if !s.Exists() {
		err = s.Create(0)
	}
	if err == nil {
		_, err = s.CreateGroup(c.Args[3], last, min(o.read, int64(s.Added())))
	}
	if err == nil {
		c.Emit(engine.EventStream, "xgroup-create", 2)
	}
	c.ReplyOK(err)
}

func xgroupSetid(c *command.Ctx) {
	o, ok := parseGroup(c, false)
	if !ok {
		return
	}
	s, g, ok := existingGroup(c, errGroupNeedsKey)
	if !ok {
		return
	}
	if len(c.Args) != 5 && len(c.Args) != 7 {
		c.SubcommandSyntaxError("XGROUP")
		return
	}
	last := s.LastID()
	if string(resp.CString(c.Args[4])) != "$" {
		if last, _, ok = parseStreamID(c.Args[4], 0, idEnds); !ok {
			c.Out.Error(resp.ErrStreamID)
			return
		}
	}
	g.SetLastID(last, min(o.read, int64(s.Added())))
	c.Emit(engine.EventStream, "xgroup-setid", 2)
	c.Out.OK()
}

func xgroupDestroy(c *command.Ctx) {
	s, ok := existingStream(c, errGroupNeedsKey)
	if !ok {
		return
	}
	g, ok := streamGroup(c, s, c.Args[3])
	if !ok {
		return
	}
	if g != nil {
		if !c.Succeeded(g.Destroy()) {
			return
		}
		c.Emit(engine.EventStream, "xgroup-destroy", 2)
	}
	c.ReplyBool(g != nil)
}

func xgroupCreateconsumer(c *command.Ctx) {
	_, g, ok := existingGroup(c, errGroupNeedsKey)
	if !ok {
		return
	}
	_, created, err := g.CreateConsumer(c.Args[4])
	if err != nil {
		c.Fail(err)
		return
	}
	if created {
		c.Emit(engine.EventStream, "xgroup-createconsumer", 2)
	}
	c.ReplyBool(created)
}

func xgroupDelconsumer(c *command.Ctx) {
	_, g, ok := existingGroup(c, errGroupNeedsKey)
	if !ok {
		return
	}
	consumer, err := g.Consumer(c.Args[4])
	pending := uint64(0)
	if consumer != nil && consumer.IsPlaceholder() {
		consumer = nil
	}
	if err == nil && consumer != nil {
		pending = consumer.Pending()
		err = g.DeleteConsumer(consumer)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	if consumer != nil {
		c.Emit(engine.EventStream, "xgroup-delconsumer", 2)
	}
	c.Out.Int(int64(pending))
}

func xgroupHelp(c *command.Ctx) {
	c.ReplyHelp("XGROUP",
		"CREATE <key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <n>]",
		"    Create a consumer group that starts after <id>. MKSTREAM creates the stream; ENTRIESREAD sets the number of entries already read.",
		"CREATECONSUMER <key> <group> <consumer>",
		"    Add a consumer to a group.",
		"DELCONSUMER <key> <group> <consumer>",
		"    Remove a consumer and its pending entries.",
		"DESTROY <key> <group>",
		"    Remove a consumer group.",
		"SETID <key> <group> <id|$> [ENTRIESREAD <n>]",
		"    Set the group's last delivered ID.")
}

func xack(c *command.Ctx) {
	s, ok := openStream(c, 1)
	if !ok {
		return
	}
	c.CountLookup(1, s.Exists())
	g, ok := streamGroup(c, s, c.Args[2])
	if !ok {
		return
	}
	if g == nil {
		c.Out.Int(0)
		return
	}
	var few [4]types.StreamID
	ids, ok := streamIDs(c, few[:0], 3)
	if !ok {
		return
	}
	n, err := g.Acknowledge(ids)
	c.ReplyInt(int64(n), err)
}

// pendingArgs are the arguments of the extended form of XPENDING.
type pendingArgs struct {
	from, to types.StreamID
	count    int64
	minIdle  int64
	consumer []byte
}

func parsePending(c *command.Ctx) (o pendingArgs, ok bool) {
	at := 3
	if c.ArgIs(at, "idle") {
		if o.minIdle, ok = c.IntArg(at + 1); !ok {
			return o, false
		}
		if len(c.Args) < 8 {
			c.SyntaxError()
			return o, false
		}
		at += 2
	}
	if o.count, ok = c.IntArg(at + 2); !ok {
		return o, false
	}
	if o.from, ok = rangeStart(c, at); !ok {
		return o, false
	}
	if o.to, ok = rangeEnd(c, at+1); !ok {
		return o, false
	}
	if at+3 < len(c.Args) {
		o.consumer = c.Args[at+3]
	}
	return o, true
}

func xpending(c *command.Ctx) {
	n := len(c.Args)
	if n != 3 && (n < 6 || n > 9) {
		c.SyntaxError()
		return
	}
	var o pendingArgs
	var ok bool
	if n > 3 {
		if o, ok = parsePending(c); !ok {
			return
		}
	}
	g, ok := groupAt(c, 1)
	if !ok {
		return
	}
	at := len(c.Out.Buf)
	var err error
	if n == 3 {
		err = pendingSummary(c, g)
	} else {
		err = pendingList(c, g, &o)
	}
	if err != nil {
		c.FailAt(at, err)
	}
}

// groupAt opens the consumer group args[key+1] of the stream args[key], or replies with an error.
func groupAt(c *command.Ctx, key int) (g *types.Group, ok bool) {
	s, ok := openStream(c, key)
	if !ok {
		return nil, false
	}
	c.CountLookup(key, s.Exists())
	if g, ok = streamGroup(c, s, c.Args[key+1]); !ok {
		return nil, false
	}
	if g == nil {
		c.Out.Error(noGroup(c, key, c.Args[key+1]))
	}
	return g, g != nil
}

// noGroup returns the error reply for a missing stream at args[key] or a missing consumer group.
func noGroup(c *command.Ctx, key int, group []byte) string {
	return "NOGROUP No such key '" + string(resp.CString(c.Args[key])) + "' or consumer group '" + string(resp.CString(group)) + "'"
}

func pendingSummary(c *command.Ctx, g *types.Group) error {
	c.Out.Array(4)
	c.Out.Int(int64(g.Pending()))
	if g.Pending() == 0 {
		c.Out.Null()
		c.Out.Null()
		c.Out.NullArray()
		return nil
	}
	first, last, err := g.PendingEnds()
	if err != nil {
		return err
	}
	writeStreamID(c, first)
	writeStreamID(c, last)
	at, n := len(c.Out.Buf), 0
	err = g.EachConsumer(func(consumer *types.Consumer) bool {
		if consumer.Pending() > 0 && !consumer.IsPlaceholder() {
			c.Out.Array(2)
			c.Out.Bulk(consumer.Name)
			c.Out.BulkInt(int64(consumer.Pending()))
			n++
		}
		return true
	})
	c.InsertHeader(at, '*', n)
	return err
}

func pendingList(c *command.Ctx, g *types.Group, o *pendingArgs) error {
	var only *types.Consumer
	if o.consumer != nil {
		var err error
		if only, err = g.Consumer(o.consumer); err != nil {
			return err
		}
		if only == nil || only.IsPlaceholder() {
			c.Out.Array(0)
			return nil
		}
	}
	if o.count <= 0 {
		c.Out.Array(0)
		return nil
	}
	now := c.Txn.Now()
	at, n := len(c.Out.Buf), int64(0)
	list := func(p types.PendingEntry, consumer *types.Consumer) bool {
		c.Out.Array(4)
		writeStreamID(c, p.ID)
		c.Out.Bulk(consumer.Name)
		if p.Released() {
			c.Out.Int(-1)
		} else {
			c.Out.Int(max(p.Idle(now), 0))
		}
		c.Out.Int(int64(p.Count))
		n++
		return n < o.count
	}
	var err error
	if o.minIdle > 0 {
		err = g.EachIdle(only, o.from, o.to, o.minIdle, list)
	} else {
		err = g.EachPending(only, o.from, o.to, false, list)
	}
	c.InsertHeader(at, '*', int(n))
	return err
}
