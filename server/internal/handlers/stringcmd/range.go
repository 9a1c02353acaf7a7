package stringcmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

func appendCommand(c *command.Ctx) {
	k := c.Key(1)
	s, err := types.OpenString(c.Txn, k)
	if err != nil {
		c.Fail(err)
		return
	}
	if s.Len()+int64(len(c.Args[2])) > c.MaxString() {
		c.Fail(types.ErrTooLong)
		return
	}
	if s.Exists() {
		err = s.WriteAt(s.Len(), c.Args[2])
	} else {
		err = types.SetString(c.Txn, k, c.Args[2], 0)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	c.Emit(engine.EventString, "append", 1)
	c.Out.Int(lengthAfter(c, &s, c.Args[2]))
}

// lengthAfter returns the length of s after added has been appended.
func lengthAfter(c *command.Ctx, s *types.String, added []byte) int64 {
	if s.Exists() {
		return s.Len()
	}
	return int64(len(added))
}

func strlen(c *command.Ctx) { c.ReplyInt(types.StringLen(c.Txn, c.Key(1))) }

func setrange(c *command.Ctx) {
	off, ok := c.IntArg(2)
	if !ok {
		return
	}
	if off < 0 {
		c.Out.Error(resp.ErrOffset)
		return
	}
	s, err := types.OpenString(c.Txn, c.Key(1))
	value := c.Args[3]
	switch {
	case err != nil:
	case len(value) == 0:
	case off > c.MaxString()-int64(len(value)):
		err = types.ErrTooLong
	default:
		err = s.WriteAt(off, value)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	if len(value) > 0 {
		c.Emit(engine.EventString, "setrange", 1)
	}
	c.Out.Int(s.Len())
}

func getrange(c *command.Ctx) {
	start, ok := c.IntArg(2)
	if !ok {
		return
	}
	end, ok := c.IntArg(3)
	if !ok {
		return
	}
	s, err := types.OpenString(c.Txn, c.Key(1))
	if err != nil {
		c.Fail(err)
		return
	}
	from, to := clampRange(start, end, s.Len())
	stringRange(c, &s, from, to)
}

// clampRange converts Redis's inclusive range, in which negative indexes count from the end, to
// [from, to).
func clampRange(start, end, length int64) (from, to int64) {
	if start < 0 && end < 0 && start > end {
		return 0, 0
	}
	if start < 0 {
		start = max(start+length, 0)
	}
	if end < 0 {
		end = max(end+length, 0)
	}
	end = min(end, length-1)
	if start > end || length == 0 {
		return 0, 0
	}
	return start, end + 1
}
