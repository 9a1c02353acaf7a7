package streamcmd

import (
	"bytes"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// minIdle parses min-idle-time at args[4] of XCLAIM and XAUTOCLAIM.
func minIdle(c *command.Ctx, command string) (ms int64, ok bool) {
	ms, ok = types.ParseInt(c.Args[4])
	if !ok {
		c.Out.Error("ERR Invalid min-idle-time argument for " + command)
	}
	return max(ms, 0), ok
}

// claimArgs are the IDs and options of XCLAIM.
type claimArgs struct {
	types.Claim
	ids  []types.StreamID
	last types.StreamID
}

func parseClaim(c *command.Ctx) (o claimArgs, ok bool) {
	now := c.Txn.Now()
	o.Claim = types.Claim{Delivered: -1, Count: -1}
	if o.MinIdle, ok = minIdle(c, "XCLAIM"); !ok {
		return o, false
	}
	i := 5
	for ; i < len(c.Args); i++ {
		id, _, ok := parseStreamID(c.Args[i], 0, idStrict)
		if !ok {
			break
		}
		o.ids = append(o.ids, id)
	}
	for ; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		ok = true
		switch {
		case c.ArgIs(i, "force"):
			o.Force = true
		case c.ArgIs(i, "justid"):
			o.JustID = true
		case c.ArgIs(i, "idle") && more:
			i++
			o.Delivered, ok = claimInt(c, i, "IDLE")
			o.Delivered = now - o.Delivered
		case c.ArgIs(i, "time") && more:
			i++
			o.Delivered, ok = claimInt(c, i, "TIME")
		case c.ArgIs(i, "retrycount") && more:
			i++
			o.Count, ok = claimInt(c, i, "RETRYCOUNT")
		case c.ArgIs(i, "lastid") && more:
			i++
			o.last, ok = streamID(c, i)
		default:
			c.Out.Error("ERR Unrecognized XCLAIM option '" + string(resp.CString(c.Args[i])) + "'")
			return o, false
		}
		if !ok {
			return o, false
		}
	}
	if o.Delivered < 0 || o.Delivered > now {
		o.Delivered = now
	}
	return o, true
}

func claimInt(c *command.Ctx, i int, option string) (n int64, ok bool) {
	n, ok = types.ParseInt(c.Args[i])
	if !ok {
		c.Out.Error("ERR Invalid " + option + " option argument for XCLAIM")
	}
	return n, ok
}

func xclaim(c *command.Ctx) {
	g, ok := groupAt(c, 1)
	if !ok {
		return
	}
	o, ok := parseClaim(c)
	if !ok {
		return
	}
	if o.last.Compare(g.LastID) > 0 {
		g.SetLastID(o.last, g.Read)
	}
	at := len(c.Out.Buf)
	c.FailAtOnError(at, claim(c, g, &o))
}

// claimer returns the consumer args[3], creating it if necessary.
func claimer(c *command.Ctx, g *types.Group) (*types.Consumer, error) {
	consumer, created, err := g.CreateConsumer(c.Args[3])
	if err == nil {
		g.SetTimes(consumer, c.Txn.Now(), consumer.Active)
	}
	if created {
		c.Emit(engine.EventStream, "xgroup-createconsumer", 1)
	}
	return consumer, err
}

func claim(c *command.Ctx, g *types.Group, o *claimArgs) error {
	consumer, err := claimer(c, g)
	if err != nil {
		return err
	}
	at, n := len(c.Out.Buf), 0
	for _, id := range o.ids {
		f, claimed, err := g.Claim(consumer, id, o.Claim)
		if err != nil {
			return err
		}
		if claimed {
			writeClaimed(c, id, f, o.JustID)
			n++
		}
	}
	c.InsertHeader(at, '*', n)
	return nil
}

func writeClaimed(c *command.Ctx, id types.StreamID, f types.Fields, justID bool) {
	if justID {
		writeStreamID(c, id)
	} else {
		streamEntry(c, id, f)
	}
}

// autoclaimArgs are the arguments of XAUTOCLAIM.
type autoclaimArgs struct {
	types.Claim
	from  types.StreamID
	count int64
}

func parseAutoclaim(c *command.Ctx) (o autoclaimArgs, ok bool) {
	const defaultCount = 100
	const maxCount = math.MaxInt64 / 16 // as in Redis: IDs that fit in memory
	o = autoclaimArgs{Delivered: c.Txn.Now(), Count: -1, count: defaultCount}
	if o.MinIdle, ok = minIdle(c, "XAUTOCLAIM"); !ok {
		return o, false
	}
	if o.from, ok = rangeStart(c, 5); !ok {
		return o, false
	}
	for i := 6; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "count") && i+1 < len(c.Args):
			i++
			if o.count, ok = types.ParseInt(c.Args[i]); !ok || o.count < 1 || o.count > maxCount {
				c.Out.Error("ERR COUNT must be > 0")
				return o, false
			}
		case c.ArgIs(i, "justid"):
			o.JustID = true
		default:
			c.SyntaxError()
			return o, false
		}
	}
	return o, true
}

func xautoclaim(c *command.Ctx) {
	o, ok := parseAutoclaim(c)
	if !ok {
		return
	}
	g, ok := groupAt(c, 1)
	if !ok {
		return
	}
	at := len(c.Out.Buf)
	c.FailAtOnError(at, autoclaim(c, g, &o))
}

func autoclaim(c *command.Ctx, g *types.Group, o *autoclaimArgs) error {
	const attemptsFactor = 10 // as in Redis: entries scanned per requested entry
	consumer, err := claimer(c, g)
	if err != nil {
		return err
	}
	at, n := len(c.Out.Buf), 0
	next, deleted, err := g.AutoClaim(consumer, o.from, o.count*attemptsFactor, o.count, o.Claim, func(id types.StreamID, f types.Fields) {
		writeClaimed(c, id, f, o.JustID)
		n++
	})
	if err != nil {
		return err
	}
	c.InsertHeader(at, '*', n)
	end := len(c.Out.Buf)
	c.Out.Array(3)
	writeStreamID(c, next)
	head := bytes.Clone(c.Out.Buf[end:])
	c.Out.Buf = slices.Insert(c.Out.Buf[:end], at, head...)
	c.Out.Array(len(deleted))
	for _, id := range deleted {
		writeStreamID(c, id)
	}
	return nil
}
