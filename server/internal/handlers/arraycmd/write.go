package arraycmd

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/array"
	"github.com/cairndb/cairn/server/command"
)

// finishWrite emits the command's event and replies with n, unless err is set.
func finishWrite(c *command.Ctx, a *array.Array, n uint64, err error) {
	if err != nil {
		c.Fail(err)
		return
	}
	c.EmitRemoval(engine.EventArray, c.Cmd.Name, 1, a.Count() > 0)
	writeUnsigned(c, n)
}

// finishDelete is like finishWrite, for a command that has deleted n elements.
func finishDelete(c *command.Ctx, a *array.Array, n uint64, err error) {
	if n == 0 {
		c.ReplyInt(0, err)
		return
	}
	finishWrite(c, a, n, err)
}

func arset(c *command.Ctx, a *array.Array) {
	first, ok := parseIndex(c.Args[2])
	values := c.Args[3:]
	switch {
	case !ok:
		c.Out.Error(errIndex)
	case uint64(len(values)) > array.Exhausted-first:
		c.Out.Error("ERR array index overflow")
	case open(c, a):
		created, err := a.SetRun(first, values)
		finishWrite(c, a, uint64(created), err)
	}
}

func armset(c *command.Ctx, a *array.Array) {
	pairs := c.Args[2:]
	if len(pairs)%2 != 0 {
		c.WrongArity()
		return
	}
	if !checkIndexes(c, pairs, 2) || !open(c, a) {
		return
	}
	a.Preload(len(pairs)/2, func(i int) uint64 { return indexOf(pairs[2*i]) })
	var n uint64
	var err error
	for i := 0; i < len(pairs) && err == nil; i += 2 {
		var created bool
		if created, err = a.Set(indexOf(pairs[i]), pairs[i+1]); created {
			n++
		}
	}
	finishWrite(c, a, n, err)
}

func arinsert(c *command.Ctx, a *array.Array) {
	if !open(c, a) {
		return
	}
	last, err := a.Insert(c.Args[2:])
	if errors.Is(err, array.ErrIndexOverflow) {
		c.Out.Error("ERR insert index overflow")
		return
	}
	finishWrite(c, a, last, err)
}

func arring(c *command.Ctx, a *array.Array) {
	switch size, ok := types.ParseInt(c.Args[2]); {
	case !ok:
		c.Out.Error("ERR invalid size")
	case size <= 0:
		c.Out.Error("ERR size must be positive")
	case open(c, a):
		last, err := a.Ring(uint64(size), c.Args[3:])
		finishWrite(c, a, last, err)
	}
}

func arseek(c *command.Ctx, a *array.Array) {
	switch index, ok := parseUnsigned(c.Args[2]); {
	case !ok:
		c.Out.Error(errIndex)
	case !open(c, a):
	case a.Count() == 0:
		c.Out.Int(0)
	default:
		a.MoveCursor(index)
		finishWrite(c, a, 1, nil)
	}
}

func ardel(c *command.Ctx, a *array.Array) {
	indexes := c.Args[2:]
	if !checkIndexes(c, indexes, 1) || !open(c, a) {
		return
	}
	a.Preload(len(indexes), func(i int) uint64 { return indexOf(indexes[i]) })
	var n uint64
	var err error
	for i := 0; i < len(indexes) && err == nil; i++ {
		var found bool
		if found, err = a.Delete(indexOf(indexes[i])); found {
			n++
		}
	}
	finishDelete(c, a, n, err)
}

func ardelrange(c *command.Ctx, a *array.Array) {
	bounds := c.Args[2:]
	if len(bounds)%2 != 0 {
		c.WrongArity()
		return
	}
	if !checkIndexes(c, bounds, 1) || !open(c, a) {
		return
	}
	var total uint64
	var err error
	for i := 0; i < len(bounds) && err == nil; i += 2 {
		var n uint64
		n, err = a.DeleteRange(array.Range{First: indexOf(bounds[i]), Last: indexOf(bounds[i+1])})
		total += n
	}
	finishDelete(c, a, total, err)
}
