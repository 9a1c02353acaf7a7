package zsetcmd

import (
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
)

// zcombine holds the operation, inputs and options of a union, intersection or difference.
type zcombine struct {
	union, diff, count, store bool

	sources    []types.Source
	how        types.Aggregate
	withScores bool
	limit      int64
}

func zunion(c *command.Ctx)      { combineZSets(c, 1, zcombine{union: true}) }
func zinter(c *command.Ctx)      { combineZSets(c, 1, zcombine{}) }
func zdiff(c *command.Ctx)       { combineZSets(c, 1, zcombine{diff: true}) }
func zintercard(c *command.Ctx)  { combineZSets(c, 1, zcombine{count: true}) }
func zunionstore(c *command.Ctx) { combineZSets(c, 2, zcombine{union: true, store: true}) }
func zinterstore(c *command.Ctx) { combineZSets(c, 2, zcombine{store: true}) }
func zdiffstore(c *command.Ctx)  { combineZSets(c, 2, zcombine{diff: true, store: true}) }

// combineZSets runs the operation whose numkeys argument is args[at].
func combineZSets(c *command.Ctx, at int, o zcombine) {
	n, ok := c.IntArg(at)
	if !ok {
		return
	}
	if n < 1 {
		c.Out.Error("ERR at least 1 input key is needed for '" + c.Cmd.Name + "' command")
		return
	}
	if n > int64(len(c.Args)-at-1) {
		c.SyntaxError()
		return
	}
	first := at + 1
	rest := first + int(n)
	for i := first; i < rest; i++ {
		s, err := types.OpenSource(c.Txn, c.Key(i))
		if err != nil {
			c.Fail(err)
			return
		}
		c.CountLookup(i, s.Len() > 0)
		o.sources = append(o.sources, s)
	}
	if !zcombineOptions(c, rest, &o) {
		return
	}
	if o.count {
		c.ReplyInt(types.IntersectCount(o.sources, o.limit))
		return
	}
	if o.store {
		stored := types.NewZSetBuilder(c.Txn, c.Key(1), false)
		Store(c, c.Cmd.Name, 1, stored, o.run(stored.Add))
		return
	}
	elements, err := types.InOrder(func(emit func(types.Scored) error) error {
		return o.run(func(e types.Scored) error {
			if err := c.Txn.Charge(len(e.Member) + types.ElementOverhead); err != nil {
				return err
			}
			return emit(e)
		})
	})
	if err != nil {
		c.Fail(err)
		return
	}
	nested := c.Out.Proto3 || !o.withScores
	scoredHeader(c, int64(len(elements)), nested)
	for _, e := range elements {
		scored(c, e, o.withScores, nested)
	}
}

func (o *zcombine) run(emit func(types.Scored) error) error {
	switch {
	case o.diff:
		return types.Difference(o.sources, emit)
	case o.union:
		return types.Union(o.sources, o.how, emit)
	}
	return types.Intersect(o.sources, o.how, emit)
}

func zcombineOptions(c *command.Ctx, from int, o *zcombine) (ok bool) {
	weighs := !o.diff && !o.count
	for i := from; i < len(c.Args); i++ {
		more := len(c.Args) - i - 1
		switch {
		case weighs && more >= len(o.sources) && c.ArgIs(i, "weights"):
			for j := range o.sources {
				i++
				if o.sources[j].Weight, ok = types.ParseDouble(c.Args[i]); !ok {
					c.Out.Error("ERR weight value is not a float")
					return false
				}
			}
		case weighs && more >= 1 && c.ArgIs(i, "aggregate"):
			i++
			if o.how, ok = aggregate(c, i); !ok {
				c.SyntaxError()
				return false
			}
		case !o.store && !o.count && c.ArgIs(i, "withscores"):
			o.withScores = true
		case o.count && more >= 1 && c.ArgIs(i, "limit"):
			i++
			if o.limit, ok = c.IntArgAtLeast(i, 0, "ERR LIMIT can't be negative"); !ok {
				return false
			}
		default:
			c.SyntaxError()
			return false
		}
	}
	return true
}

func aggregate(c *command.Ctx, i int) (types.Aggregate, bool) {
	switch {
	case c.ArgIs(i, "sum"):
		return types.Sum, true
	case c.ArgIs(i, "min"):
		return types.Min, true
	case c.ArgIs(i, "count"):
		return types.Count, true
	}
	return types.Max, c.ArgIs(i, "max")
}
