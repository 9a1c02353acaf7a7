// Package countmincmd implements the CMS commands.
package countmincmd

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/countmin"
	"github.com/cairndb/cairn/server/command"
)

// fail replaces the reply that starts at Buf[begin] with an error.
func fail(c *command.Ctx, begin int, err error) {
	c.Out.Buf = c.Out.Buf[:begin]
	switch {
	case errors.Is(err, types.ErrNoKey):
		c.Out.Error("CMS: key does not exist")
	case errors.Is(err, countmin.ErrExists):
		c.Out.Error("CMS: key already exists")
	case errors.Is(err, countmin.ErrSize):
		c.Out.Error("CMS: Insufficient memory to create the key")
	case errors.Is(err, countmin.ErrMismatch):
		c.Out.Error("CMS: width/depth is not equal")
	case errors.Is(err, types.ErrOverflow):
		c.Out.Error("CMS: MERGE overflow")
	case errors.Is(err, countmin.ErrTooMuchWork):
		c.Out.Error("CMS: the items are too large for one command at this depth")
	default:
		c.Fail(err)
	}
}

// finish replies to a write, and emits an event with the command's name.
func finish(c *command.Ctx, err error) {
	if err != nil {
		fail(c, len(c.Out.Buf), err)
		return
	}
	c.Emit(engine.EventModule, c.Cmd.Name, 1)
	c.Out.OK()
}

func open(c *command.Ctx) (*countmin.Sketch, bool) {
	s, err := countmin.Open(c.Txn, c.Key(1))
	if err != nil {
		fail(c, len(c.Out.Buf), err)
	}
	return s, err == nil
}

// requireAbsent reports whether the key does not exist, or else replies with an error. As in Redis,
// that error is the same for all types, and takes precedence over errors in the other arguments.
func requireAbsent(c *command.Ctx) bool {
	_, found, err := c.Txn.Get(c.Key(1))
	if found {
		err = countmin.ErrExists
	}
	if err != nil {
		fail(c, len(c.Out.Buf), err)
	}
	return err == nil
}

// moveToWorker reruns a request on a worker if the sketch's depth makes it slow. In EXEC or a
// script a request cannot move, so Command.Costly is always true for the commands that call this
// function.
func moveToWorker(c *command.Ctx, s *countmin.Sketch, items [][]byte) bool {
	if c.TimeLimit == nil || c.Nested() || s.Work(items) <= command.MaxWeight {
		return false
	}
	c.RunAgain()
	return true
}

// probe returns Command.Probe for a command that has stride arguments for each item.
func probe(stride int) func(*engine.Txn, engine.Key, *engine.Record, [][]byte, func([]byte)) bool {
	return func(t *engine.Txn, k engine.Key, rec *engine.Record, args [][]byte, cold func([]byte)) bool {
		return countmin.Probe(t, k, rec, command.EveryNth(args[2:], stride), cold)
	}
}

func initByDim(c *command.Ctx) {
	if !requireAbsent(c) {
		return
	}
	width, widthOK := types.ParseInt(c.Args[2])
	depth, depthOK := types.ParseInt(c.Args[3])
	switch {
	case !widthOK || width < 1:
		c.Out.Error("CMS: invalid width")
	case !depthOK || depth < 1:
		c.Out.Error("CMS: invalid depth")
	default:
		finish(c, countmin.Create(c.Txn, c.Key(1), uint64(width), uint64(depth)))
	}
}

func parseFraction(text []byte) (float64, bool) {
	f, ok := types.ParseDouble(text)
	return f, ok && f > 0 && f < 1
}

func initByProb(c *command.Ctx) {
	if !requireAbsent(c) {
		return
	}
	overestimate, overestimateOK := parseFraction(c.Args[2])
	probability, probabilityOK := parseFraction(c.Args[3])
	switch {
	case !overestimateOK:
		c.Out.Error("CMS: invalid overestimation value")
	case !probabilityOK:
		c.Out.Error("CMS: invalid prob value")
	default:
		width, depth := countmin.Dimensions(overestimate, probability)
		finish(c, countmin.Create(c.Txn, c.Key(1), width, depth))
	}
}

func incrBy(c *command.Ctx) {
	if len(c.Args)%2 != 0 {
		c.WrongArity()
		return
	}
	s, ok := open(c)
	if !ok {
		return
	}
	items, increments := make([][]byte, len(c.Args)/2-1), make([]int64, len(c.Args)/2-1)
	for i := range items {
		items[i] = c.Args[2+2*i]
		if increments[i], ok = types.ParseInt(c.Args[3+2*i]); !ok {
			c.Out.Error("CMS: Cannot parse number")
			return
		}
		if increments[i] < 0 {
			c.Out.Error("CMS: Number cannot be negative")
			return
		}
	}
	if moveToWorker(c, s, items) {
		return
	}
	begin := len(c.Out.Buf)
	c.Out.Array(len(items))
	err := s.Add(items, increments, func(count uint32) {
		if count == countmin.MaxCount {
			c.Out.Error("CMS: INCRBY overflow")
		} else {
			c.Out.Int(int64(count))
		}
	})
	if err != nil {
		fail(c, begin, err)
		return
	}
	c.Emit(engine.EventModule, c.Cmd.Name, 1)
}

func query(c *command.Ctx) {
	items := c.Args[2:]
	s, ok := open(c)
	if !ok || moveToWorker(c, s, items) {
		return
	}
	begin := len(c.Out.Buf)
	c.Out.Array(len(items))
	if err := s.Count(items, func(count uint32) { c.Out.Int(int64(count)) }); err != nil {
		fail(c, begin, err)
	}
}

func merge(c *command.Ctx) {
	if _, ok := open(c); !ok {
		return
	}
	n, ok := types.ParseInt(c.Args[2])
	rest := int64(len(c.Args) - 3)
	switch {
	case !ok:
		c.Out.Error("CMS: invalid numkeys")
	case n < 1:
		c.Out.Error("CMS: Number of keys must be positive")
	case n == rest || n < rest && rest == 2*n+1 && c.ArgIs(3+int(n), "weights"):
		mergeSources(c, int(n))
	case hasWeights(c):
		c.Out.Error("CMS: wrong number of keys/weights")
	default:
		c.Out.Error("CMS: wrong number of keys")
	}
}

func hasWeights(c *command.Ctx) bool {
	for i := 3; i < len(c.Args); i++ {
		if c.ArgIs(i, "weights") {
			return true
		}
	}
	return false
}

// mergeSources completes a CMS.MERGE that has n sources, and either n weights or none.
func mergeSources(c *command.Ctx, n int) {
	sources := make([]countmin.Source, n)
	for i := range sources {
		weight, ok := int64(1), true
		if len(c.Args) > 3+n {
			weight, ok = types.ParseInt(c.Args[4+n+i])
		}
		if !ok {
			c.Out.Error("CMS: invalid weight value")
			return
		}
		sources[i] = countmin.Source{Key: c.Key(3 + i), Weight: weight}
	}
	finish(c, countmin.Merge(c.Txn, c.Key(1), sources))
}

func info(c *command.Ctx) {
	s, ok := open(c)
	if !ok {
		return
	}
	width, depth, total := s.Info()
	c.Out.Map(3)
	c.Out.Simple("width")
	c.Out.Int(width)
	c.Out.Simple("depth")
	c.Out.Int(depth)
	c.Out.Simple("count")
	c.Out.Int(total)
}
