// Package topkcmd implements the TOPK commands.
package topkcmd

import (
	"errors"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/topk"
	"github.com/cairndb/cairn/server/command"
)

const (
	maxIncrement = 100_000
	// errIncrement contains consecutive spaces, as Redis's text does.
	errIncrement = "TopK: increment must be an integer greater or equal to 0" +
		"                            and smaller or equal to 100,000"
	// maxListedOnLoop is the largest k that the event loop lists. Each item takes a seek.
	maxListedOnLoop = 1000
)

func fail(c *command.Ctx, err error) {
	switch {
	case errors.Is(err, types.ErrNoKey):
		c.Out.Error("TopK: key does not exist")
	case errors.Is(err, topk.ErrExists):
		c.Out.Error("TopK: key already exists")
	case errors.Is(err, topk.ErrParams):
		c.Out.Error("ERR Insufficient memory to create topk data structure")
	case errors.Is(err, topk.ErrTooMuchWork):
		c.Out.Error("TopK: the items are too large for one command at this depth")
	default:
		c.Fail(err)
	}
}

// failAt replaces the reply that starts at Buf[begin] with an error.
func failAt(c *command.Ctx, begin int, err error) {
	c.Out.Buf = c.Out.Buf[:begin]
	fail(c, err)
}

func open(c *command.Ctx) (*topk.Sketch, bool) {
	s, err := topk.Open(c.Txn, c.Key(1))
	if err != nil {
		fail(c, err)
	}
	return s, err == nil
}

// moveToWorker arranges for a slow request to be rerun on a worker, and reports whether it did so.
// In EXEC or a script a request cannot move, so Command.Costly is always true for the commands that
// call this function.
func moveToWorker(c *command.Ctx, slow bool) bool {
	if !slow || c.TimeLimit == nil || c.Nested() {
		return false
	}
	c.RunAgain()
	return true
}

// probe returns Command.Probe for a command that has stride arguments for each item.
func probe(access topk.Access, stride int) func(*engine.Txn, engine.Key, *engine.Record, [][]byte, func([]byte)) bool {
	return func(t *engine.Txn, k engine.Key, rec *engine.Record, args [][]byte, cold func([]byte)) bool {
		return topk.Probe(t, k, rec, access, command.EveryNth(args[2:], stride), cold)
	}
}

func reserve(c *command.Ctx) {
	if len(c.Args) != 3 && len(c.Args) != 6 {
		c.WrongArity()
		return
	}
	// As in Redis, this error is the same for all types, and takes precedence over errors in the
	// parameters.
	if _, found, err := c.Txn.Get(c.Key(1)); err != nil {
		fail(c, err)
		return
	} else if found {
		fail(c, topk.ErrExists)
		return
	}
	p, ok := parseParams(c)
	if !ok {
		return
	}
	if err := topk.Create(c.Txn, c.Key(1), p); err != nil {
		fail(c, err)
		return
	}
	c.Emit(engine.EventModule, c.Cmd.Name, 1)
	c.Out.OK()
}

func parseParams(c *command.Ctx) (p topk.Params, ok bool) {
	positive := func(i int, name string, to *uint64) bool {
		n, ok := types.ParseInt(c.Args[i])
		if !ok || n < 1 || n > math.MaxUint32 {
			c.Out.Error("TopK: invalid " + name)
			return false
		}
		*to = uint64(n)
		return true
	}
	p = topk.Params{Width: 8, Depth: 7, Decay: 0.9}
	if ok = positive(2, "k", &p.K); !ok || len(c.Args) == 3 {
		return p, ok
	}
	if !positive(3, "width", &p.Width) || !positive(4, "depth", &p.Depth) {
		return p, false
	}
	p.Decay, ok = types.ParseDouble(c.Args[5])
	if ok = ok && p.Decay > 0 && p.Decay <= 1; !ok {
		c.Out.Error("TopK: invalid decay value. must be '<= 1' & '> 0'")
	}
	return p, ok
}

func add(c *command.Ctx) { addItems(c, c.Args[2:], nil, false) }

func incrBy(c *command.Ctx) {
	pairs := len(c.Args)/2 - 1
	if len(c.Args)%2 != 0 {
		c.WrongArity()
		return
	}
	items, increments := make([][]byte, 0, pairs), make([]uint32, 0, pairs)
	for i := 2; i < len(c.Args); i += 2 {
		n, ok := types.ParseInt(c.Args[i+1])
		if !ok || n < 0 || n > maxIncrement {
			break
		}
		items, increments = append(items, c.Args[i]), append(increments, uint32(n))
	}
	addItems(c, items, increments, len(items) < pairs)
}

// addItems adds items and replies. invalid means that an invalid increment follows them. As in
// Redis, the items before it are added, and an error ends the array.
func addItems(c *command.Ctx, items [][]byte, increments []uint32, invalid bool) {
	s, ok := open(c)
	if !ok || moveToWorker(c, s.Work(items) > command.MaxWeight) {
		return
	}
	begin, n := len(c.Out.Buf), len(items)
	if invalid {
		n++
	}
	c.Out.Array(n)
	if len(items) > 0 {
		err := s.Add(items, increments, func(expelled []byte, ok bool) {
			if ok {
				c.Out.Bulk(expelled)
			} else {
				c.Out.Null()
			}
		})
		if err != nil {
			failAt(c, begin, err)
			return
		}
		c.Emit(engine.EventModule, c.Cmd.Name, 1)
	}
	if invalid {
		c.Out.Error(errIncrement)
	}
}

func query(c *command.Ctx) {
	s, ok := open(c)
	if !ok {
		return
	}
	begin := len(c.Out.Buf)
	c.Out.Array(len(c.Args) - 2)
	for _, item := range c.Args[2:] {
		tracked, err := s.Contains(item)
		if err != nil {
			c.FailAt(begin, err)
			return
		}
		c.Out.Bool(tracked)
	}
}

func count(c *command.Ctx) {
	items := c.Args[2:]
	s, ok := open(c)
	if !ok || moveToWorker(c, s.Work(items) > command.MaxWeight) {
		return
	}
	begin := len(c.Out.Buf)
	c.Out.Array(len(items))
	if err := s.Count(items, func(count uint32) { c.Out.Int(int64(count)) }); err != nil {
		failAt(c, begin, err)
	}
}

func list(c *command.Ctx) {
	withCount := len(c.Args) == 3
	switch {
	case len(c.Args) > 3:
		c.WrongArity()
		return
	case withCount && !c.ArgIs(2, "withcount"):
		c.Out.Error("WITHCOUNT keyword expected")
		return
	}
	s, ok := open(c)
	if !ok || moveToWorker(c, s.Params().K > maxListedOnLoop) {
		return
	}
	begin := len(c.Out.Buf)
	err := s.List(func(n int) {
		if withCount {
			n *= 2
		}
		c.Out.Array(n)
		c.StreamReply()
	}, func(item []byte, count uint32) {
		c.Out.Bulk(item)
		if withCount {
			c.Out.Int(int64(count))
		}
	})
	c.FailAtOnError(begin, err)
}

func info(c *command.Ctx) {
	s, ok := open(c)
	if !ok {
		return
	}
	p := s.Params()
	c.Out.Map(4)
	c.Out.Simple("k")
	c.Out.Int(int64(p.K))
	c.Out.Simple("width")
	c.Out.Int(int64(p.Width))
	c.Out.Simple("depth")
	c.Out.Int(int64(p.Depth))
	c.Out.Simple("decay")
	c.Out.Double(p.Decay)
}
