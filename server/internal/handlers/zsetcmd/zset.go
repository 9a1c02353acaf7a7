package zsetcmd

import (
	"cmp"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
	"github.com/cairndb/cairn/server/resp"
)

// Open opens the sorted set at args[i], or replies with an error.
func Open(c *command.Ctx, i int) (z *types.ZSet, ok bool) {
	if c.Scratch == nil {
		z = &types.ZSet{}
	} else {
		z, c.Scratch = &c.Scratch.ZSet, nil
	}
	return z, c.Succeeded(z.Open(c.Txn, c.Key(i)))
}

func zadd(c *command.Ctx) { addToZSet(c, 0) }

// zincrby is ZADD with INCR. It also accepts ZADD's options in the position of the increment.
func zincrby(c *command.Ctx) { addToZSet(c, types.ZIncrement) }

// zaddOptions parses the options and returns the index of the first score.
func zaddOptions(c *command.Ctx, how *types.ZAddFlags) (scores int, changed bool) {
	for i := 2; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "nx"):
			*how |= types.ZIfAbsent
		case c.ArgIs(i, "xx"):
			*how |= types.ZIfPresent
		case c.ArgIs(i, "gt"):
			*how |= types.ZIfGreater
		case c.ArgIs(i, "lt"):
			*how |= types.ZIfLess
		case c.ArgIs(i, "ch"):
			changed = true
		case c.ArgIs(i, "incr"):
			*how |= types.ZIncrement
		default:
			return i, changed
		}
	}
	return len(c.Args), changed
}

func addToZSet(c *command.Ctx, how types.ZAddFlags) {
	first, changed := zaddOptions(c, &how)
	n := len(c.Args) - first
	conditions := how & (types.ZIfAbsent | types.ZIfGreater | types.ZIfLess)
	switch {
	case n == 0 || n%2 != 0:
		c.SyntaxError()
	case how&types.ZIfAbsent != 0 && how&types.ZIfPresent != 0:
		c.Out.Error("ERR XX and NX options at the same time are not compatible")
	case conditions&(conditions-1) != 0:
		c.Out.Error("ERR GT, LT, and/or NX options at the same time are not compatible")
	case how&types.ZIncrement != 0 && n > 2:
		c.Out.Error("ERR INCR option supports a single increment-element pair")
	default:
		elements := scoredBuffer(c, n/2)
		for i := range elements {
			at := first + 2*i
			score, ok := types.ParseDouble(c.Args[at])
			if !ok {
				c.Out.Error(resp.ErrNotFloat)
				return
			}
			elements[i] = types.Scored{Member: c.Args[at+1], Score: score}
		}
		Add(c, elements, how, changed)
	}
}

// scoredBuffer returns a slice of n elements. It reuses c.Scratch if they fit.
func scoredBuffer(c *command.Ctx, n int) []types.Scored {
	if c.Scratch == nil || n > len(c.Scratch.Scored) {
		return make([]types.Scored, n)
	}
	return c.Scratch.Scored[:n]
}

// Add adds elements to the sorted set at args[1] and replies. If changed is set, the reply
// also counts members whose score was updated.
func Add(c *command.Ctx, elements []types.Scored, how types.ZAddFlags, changed bool) {
	z, ok := Open(c, 1)
	if !ok {
		return
	}
	done, err := z.AddAll(elements, how)
	clear(elements) // drop the references to the request buffer
	if err != nil {
		c.Fail(err)
		return
	}
	event := "zadd"
	if how&types.ZIncrement != 0 {
		event = "zincr"
	}
	if done.New+done.Moved > 0 {
		c.Emit(engine.EventZSet, event, 1)
	}
	switch {
	case how&types.ZIncrement != 0 && done.Last.Met:
		c.Out.Double(done.Last.Score)
	case how&types.ZIncrement != 0:
		c.Out.Null()
	case changed:
		c.Out.Int(done.New + done.Moved)
	default:
		c.Out.Int(done.New)
	}
}

func zrem(c *command.Ctx) {
	z, ok := Open(c, 1)
	if !ok {
		return
	}
	n, err := z.RemoveAll(c.Args[2:])
	replyRemoved(c, "zrem", z, n, err)
}

// replyRemoved emits the event and replies with the number of elements removed from the sorted set
// at args[1], or replies with the error.
func replyRemoved(c *command.Ctx, event string, z *types.ZSet, n int64, err error) {
	if err == nil && n > 0 {
		c.EmitRemoval(engine.EventZSet, event, 1, z.Exists())
	}
	c.ReplyInt(n, err)
}

func zcard(c *command.Ctx) {
	if z, ok := Open(c, 1); ok {
		c.Out.Int(z.Len())
	}
}

func zscore(c *command.Ctx) {
	if z, ok := Open(c, 1); ok {
		score(c, z, c.Args[2])
	}
}

// score replies with a member's score or null. If ok is false, it has replied with an error.
func score(c *command.Ctx, z *types.ZSet, member []byte) (ok bool) {
	score, found, err := z.Score(member)
	switch {
	case err != nil:
		c.Fail(err)
	case found:
		c.Out.Double(score)
	default:
		c.Out.Null()
	}
	return err == nil
}

func zmscore(c *command.Ctx) {
	z, ok := Open(c, 1)
	if !ok {
		return
	}
	begin := len(c.Out.Buf)
	z.Preload(c.Args[2:])
	c.Out.Array(len(c.Args) - 2)
	for _, member := range c.Args[2:] {
		at := len(c.Out.Buf)
		if !score(c, z, member) {
			c.Out.Buf = append(c.Out.Buf[:begin], c.Out.Buf[at:]...)
			return
		}
	}
}

func zrank(c *command.Ctx)    { rankZSet(c, false) }
func zrevrank(c *command.Ctx) { rankZSet(c, true) }

func rankZSet(c *command.Ctx, reverse bool) {
	withScore := len(c.Args) == 4
	switch {
	case len(c.Args) > 4:
		c.Out.Error("ERR wrong number of arguments for '" + c.Cmd.Name + "' command")
		return
	case withScore && !c.ArgIs(3, "withscore"):
		c.SyntaxError()
		return
	}
	z, ok := Open(c, 1)
	if !ok {
		return
	}
	rank, score, found, err := z.Rank(c.Args[2])
	if reverse {
		rank = z.Len() - 1 - rank
	}
	switch {
	case err != nil:
		c.Fail(err)
	case found && withScore:
		c.Out.Array(2)
		c.Out.Int(rank)
		c.Out.Double(score)
	case found:
		c.Out.Int(rank)
	case withScore:
		c.Out.NullArray()
	default:
		c.Out.Null()
	}
}

func zpopmin(c *command.Ctx) { zpop(c, false) }
func zpopmax(c *command.Ctx) { zpop(c, true) }

func zpop(c *command.Ctx, greatest bool) {
	n, counted := int64(1), len(c.Args) == 3
	switch {
	case len(c.Args) > 3:
		c.SyntaxError()
		return
	case counted:
		var ok bool
		if n, ok = c.IntArgAtLeast(2, 0, "ERR value is out of range, must be positive"); !ok {
			return
		}
	}
	z, ok := Open(c, 1)
	if !ok {
		return
	}
	nested, begin := counted && c.Out.Proto3, len(c.Out.Buf)
	scoredHeader(c, min(n, z.Len()), nested)
	popScored(c, z, 1, greatest, n, nested, begin)
}

// popScored pops up to n elements from the sorted set at args[i], and adds them to the reply that
// starts at Buf[begin].
func popScored(c *command.Ctx, z *types.ZSet, i int, greatest bool, n int64, nested bool, begin int) {
	n = min(n, z.Len())
	if err := z.PopEach(greatest, n, func(e types.Scored) { scored(c, e, true, nested) }); err != nil {
		c.FailAt(begin, err)
	} else if n > 0 {
		event := "zpopmin"
		if greatest {
			event = "zpopmax"
		}
		c.EmitRemoval(engine.EventZSet, event, i, z.Exists())
	}
}

// scoredHeader starts an array of n members with their scores, either as nested pairs or flat.
func scoredHeader(c *command.Ctx, n int64, nested bool) {
	if !nested {
		n *= 2
	}
	c.Out.Array(int(n))
}

// scored writes a member, followed by its score if score is set. If nested is also set, the two
// form an array.
func scored(c *command.Ctx, e types.Scored, score, nested bool) {
	if score && nested {
		c.Out.Array(2)
	}
	c.Out.Bulk(e.Member)
	if score {
		c.Out.Double(e.Score)
	}
}

func zmpop(c *command.Ctx) {
	if p, ok := collection.ParseMultiPop(c, 1, "min", "max"); ok && !multiPop(c, p) {
		c.Out.NullArray()
	}
}

// multiPop pops from the first key that exists, and reports whether it has replied.
func multiPop(c *command.Ctx, p collection.MultiPop) bool {
	for i := p.From; i < p.To; i++ {
		z, ok := Open(c, i)
		if !ok {
			return true
		}
		if z.Exists() {
			popZSet(c, i, z, p.Back, p.Count)
			return true
		}
	}
	return false
}

// popZSet pops from the sorted set at args[i] and replies in the format of ZMPOP.
func popZSet(c *command.Ctx, i int, z *types.ZSet, greatest bool, n int64) {
	begin := len(c.Out.Buf)
	c.Out.Array(2)
	c.Out.Bulk(c.Args[i])
	scoredHeader(c, min(n, z.Len()), true)
	popScored(c, z, i, greatest, n, true, begin)
}

func zrandmember(c *command.Ctx) {
	if len(c.Args) == 2 {
		z, ok := Open(c, 1)
		switch {
		case !ok:
		case !z.Exists():
			c.Out.Null()
		default:
			zrandom(c, z, 1, true, func(e types.Scored) { c.Out.Bulk(e.Member) })
		}
		return
	}
	n, ok := c.IntArg(2)
	if !ok {
		return
	}
	withScores := len(c.Args) == 4 && c.ArgIs(3, "withscores")
	switch {
	case n == math.MinInt64:
		c.Out.Error("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
		return
	case len(c.Args) > 3 && !withScores:
		c.SyntaxError()
		return
	case withScores && (n < -(math.MaxInt64/2) || n > math.MaxInt64/2):
		c.Out.Error("ERR value is out of range")
		return
	}
	z, ok := Open(c, 1)
	if !ok {
		return
	}
	if n == 0 || !z.Exists() {
		c.Out.Array(0)
		return
	}
	distinct := n > 0
	if distinct {
		n = min(n, z.Len())
	} else if n = -n; collection.TooMany(n) {
		c.Fail(collection.ErrLongReply)
		return
	}
	nested := c.Out.Proto3 || !withScores
	zrandom(c, z, n, distinct, func(e types.Scored) { scored(c, e, withScores, nested) }, func() { scoredHeader(c, n, nested) })
}

// zrandom calls header and then writes random elements, or replies with an error.
func zrandom(c *command.Ctx, z *types.ZSet, n int64, distinct bool, write func(types.Scored), header ...func()) {
	begin, size := len(c.Out.Buf), collection.RandomSize(0)
	for _, h := range header {
		h()
	}
	err := z.Random(n, distinct, func(e types.Scored) bool {
		if !size.Fits(len(e.Member)) {
			return false
		}
		write(e)
		return true
	})
	if err = cmp.Or(err, size.Err()); err != nil {
		c.FailAt(begin, err)
	}
}

func zscan(c *command.Ctx) {
	s, ok := collection.StartScan(c)
	if !ok {
		return
	}
	z, ok := Open(c, 1)
	if !ok {
		return
	}
	if !z.Exists() {
		s.Empty()
		return
	}
	if ok := s.Options(); !ok {
		return
	}
	var text [32]byte
	long := z.Encoding() != "listpack" // for a listpack, Redis returns the stored text
	next, err := z.Scan(s.Cursor, s.Count, func(e types.Scored) {
		if !s.Selects(e.Member) {
			return
		}
		s.Add(e.Member)
		if s.NoValues {
			return
		}
		if long && !math.IsInf(e.Score, 0) {
			s.Add(strconv.AppendFloat(text[:0], e.Score, 'g', 17, 64))
			return
		}
		s.Add(resp.AppendDouble(text[:0], e.Score))
	})
	s.Reply(next, err)
}
