package streamcmd

import (
	"math"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// nackArgs are the arguments of XNACK after the mode.
type nackArgs struct {
	ids   []types.StreamID
	force bool
	retry int64 // new delivery count; -1 derives it from the mode
}

func parseNack(c *command.Ctx) (o nackArgs, ok bool) {
	o.retry = -1
	block := idBlock{max: math.MaxInt32, number: "ERR numids must be a positive integer", few: "ERR number of IDs doesn't match numids"}
	for i := 4; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "force"):
			o.force = true
		case c.ArgIs(i, "retrycount") && more:
			i++
			if o.retry, ok = c.IntArg(i); !ok {
				return o, false
			}
			if o.retry < 0 {
				c.Out.Error("ERR Invalid RETRYCOUNT value, must be >= 0")
				return o, false
			}
		case c.ArgIs(i, "ids") && more && block.count == 0:
			if i, ok = block.parse(c, i); !ok {
				return o, false
			}
		default:
			c.Out.Error("ERR Unrecognized XNACK option '" + string(resp.CString(c.Args[i])) + "'")
			return o, false
		}
	}
	if block.count == 0 {
		c.Out.Error("ERR syntax error, expected IDS keyword")
		return o, false
	}
	o.ids, ok = block.ids(c)
	return o, ok
}

// deliveries returns the function that updates the delivery count for the mode at args[3], or nil
// if the mode is invalid.
func (o *nackArgs) deliveries(c *command.Ctx) func(was uint64) uint64 {
	var count func(was uint64) uint64
	switch {
	case c.ArgIs(3, "silent"): // as if it had not been delivered
		count = func(was uint64) uint64 { return max(was, 1) - 1 }
	case c.ArgIs(3, "fail"):
		count = func(was uint64) uint64 { return was }
	case c.ArgIs(3, "fatal"):
		count = func(uint64) uint64 { return math.MaxInt64 }
	}
	if count != nil && o.retry >= 0 {
		return func(uint64) uint64 { return uint64(o.retry) }
	}
	return count
}

func xnack(c *command.Ctx) {
	g, ok := groupAt(c, 1)
	if !ok {
		return
	}
	if (&nackArgs{}).deliveries(c) == nil {
		c.Out.Error("ERR mode must be SILENT, FAIL, or FATAL")
		return
	}
	o, ok := parseNack(c)
	if !ok {
		return
	}
	c.ReplyInt(release(g, &o, o.deliveries(c)))
}

func release(g *types.Group, o *nackArgs, count func(was uint64) uint64) (n int64, err error) {
	for _, id := range o.ids {
		ok, err := g.Release(id, o.force, count)
		if err != nil {
			return n, err
		}
		if ok {
			n++
		}
	}
	return n, nil
}
