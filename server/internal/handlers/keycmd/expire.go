package keycmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/expiry"
	"github.com/cairndb/cairn/server/resp"
)

func expire(c *command.Ctx) { expireAfter(c, expiry.InSeconds) }

func pexpire(c *command.Ctx) { expireAfter(c, expiry.InMillis) }

func expireat(c *command.Ctx) { expireAfter(c, expiry.AtSeconds) }

func pexpireat(c *command.Ctx) { expireAfter(c, expiry.AtMillis) }

// expireAfter implements the EXPIRE family. Any time is allowed; a time in the past deletes the
// key.
func expireAfter(c *command.Ctx, unit expiry.Unit) {
	cond, ok := expireCondition(c)
	if !ok {
		return
	}
	n, ok := c.IntArg(2)
	if !ok {
		return
	}
	at, ok := expiry.ToDeadline(n, unit, c.Txn.Now())
	if !ok {
		expiry.ReplyInvalid(c)
		return
	}
	at = max(at, 1) // 0 would mean never
	done, err := types.SetExpiry(c.Txn, c.Key(1), at, cond)
	if err != nil {
		c.Fail(err)
		return
	}
	if done {
		c.EmitExpiry(1, at)
	}
	c.ReplyBool(done)
}

func expireCondition(c *command.Ctx) (cond types.Condition, ok bool) {
	for i := 3; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "nx"):
			cond |= types.IfNone
		case c.ArgIs(i, "xx"):
			cond |= types.IfSome
		case c.ArgIs(i, "gt"):
			cond |= types.IfLater
		case c.ArgIs(i, "lt"):
			cond |= types.IfSooner
		default:
			c.Out.Error("ERR Unsupported option " + string(resp.CString(c.Args[i])))
			return 0, false
		}
	}
	switch {
	case cond&types.IfNone != 0 && cond != types.IfNone:
		c.Out.Error("ERR NX and XX, GT or LT options at the same time are not compatible")
	case cond&types.IfLater != 0 && cond&types.IfSooner != 0:
		c.Out.Error("ERR GT and LT options at the same time are not compatible")
	default:
		return cond, true
	}
	return 0, false
}

func ttl(c *command.Ctx) { replyExpiry(c, 1000, false) }

func pttl(c *command.Ctx) { replyExpiry(c, 1, false) }

func expiretime(c *command.Ctx) { replyExpiry(c, 1000, true) }

func pexpiretime(c *command.Ctx) { replyExpiry(c, 1, true) }

// replyExpiry replies with a key's TTL or absolute expiry time, rounded to units of unit
// milliseconds. It replies -1 if the key has no expiry and -2 if it does not exist.
func replyExpiry(c *command.Ctx, unit int64, absolute bool) {
	info, found, err := c.Txn.Stat(c.Key(1), engine.NeedExpiry)
	switch {
	case err != nil:
		c.Fail(err)
	case !found:
		c.Out.Int(-2)
	case info.ExpireAt == 0:
		c.Out.Int(-1)
	default:
		ms := info.ExpireAt
		if !absolute {
			ms = max(ms-c.Txn.Now(), 0)
		}
		c.Out.Int(int64((uint64(ms) + uint64(unit/2)) / uint64(unit)))
	}
}

func persist(c *command.Ctx) {
	done, err := types.Persist(c.Txn, c.Key(1))
	if err != nil {
		c.Fail(err)
		return
	}
	if done {
		c.EmitExpiry(1, 0)
	}
	c.ReplyBool(done)
}
