package stringcmd

import (
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/zeebo/xxh3"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/handlers/expiry"
)

// condition is a condition of SET or DELEX on the current string: IFEQ or IFNE on its value, or
// IFDEQ or IFDNE on its digest.
type condition struct {
	arg      int // index of the operand; 0 for no condition
	digest   bool
	negative bool
}

// parseCondition parses the condition at args[i], if there is one.
func parseCondition(c *command.Ctx, i int) (cond condition, ok bool) {
	for _, known := range []struct {
		name string
		cond condition
	}{{"ifeq", condition{}}, {"ifne", condition{negative: true}}, {"ifdeq", condition{digest: true}}, {"ifdne", condition{digest: true, negative: true}}} {
		if c.ArgIs(i, known.name) && i+1 < len(c.Args) {
			known.cond.arg = i + 1
			return known.cond, true
		}
	}
	return condition{}, false
}

// mayFollow reports whether cond is the first condition, or of the same kind as the previous one.
func (cond condition) mayFollow(previous condition) bool {
	return previous.arg == 0 || cond.digest == previous.digest && cond.negative == previous.negative
}

const digestLen = 16

var errDigestLength = errors.New("must be exactly 16 hexadecimal characters")

// metBy reports whether the string at a key meets the condition. A missing key differs from every
// operand. As in Redis, a digest is validated only if there is a string to compare it with.
func (cond condition) metBy(c *command.Ctx, key int) (bool, error) {
	s, err := types.OpenString(c.Txn, c.Key(key))
	if err != nil || !s.Exists() {
		return cond.negative, err
	}
	if cond.digest && len(c.Args[cond.arg]) != digestLen {
		return false, errDigestLength
	}
	if !cond.digest && s.Len() != int64(len(c.Args[cond.arg])) {
		return cond.negative, nil
	}
	value, err := s.Bytes()
	if err != nil {
		return false, err
	}
	if cond.digest {
		want, err := strconv.ParseUint(string(c.Args[cond.arg]), 16, 64)
		return (err == nil && xxh3.Hash(value) == want) != cond.negative, nil
	}
	return string(value) == string(c.Args[cond.arg]) != cond.negative, nil
}

func digestOf(c *command.Ctx) {
	s, err := types.OpenString(c.Txn, c.Key(1))
	if err != nil {
		c.Fail(err)
		return
	}
	if !s.Exists() {
		c.Out.Null()
		return
	}
	value, err := s.Bytes()
	if err != nil {
		c.Fail(err)
		return
	}
	c.Out.BulkString(fmt.Sprintf("%0*x", digestLen, xxh3.Hash(value)))
}

// deleteKey deletes the key args[1], whatever its type.
func deleteKey(c *command.Ctx) {
	found, err := c.Txn.Delete(c.Key(1))
	if err != nil {
		c.Fail(err)
		return
	}
	if found {
		c.Emit(engine.EventGeneric, "del", 1)
	}
	c.ReplyBool(found)
}

func delex(c *command.Ctx) {
	if len(c.Args) == 2 {
		deleteKey(c)
		return
	}
	if len(c.Args) != 4 {
		c.WrongArity()
		return
	}
	cond, known := parseCondition(c, 2)
	switch rec, found, err := c.Txn.Get(c.Key(1)); {
	case err != nil:
		c.Fail(err)
	case !found:
		c.Out.Int(0)
	case rec.Type != keys.TypeString:
		c.Out.Error("ERR Key should be of string type if conditions are specified")
	case !known:
		c.Out.Error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
	default:
		deleteIf(c, cond)
	}
}

func delifeq(c *command.Ctx) { deleteIf(c, condition{arg: 2}) }

func deleteIf(c *command.Ctx, cond condition) {
	met, err := cond.metBy(c, 1)
	if err == nil && met {
		met, err = c.Txn.Delete(c.Key(1))
	}
	if err != nil {
		c.Fail(err)
		return
	}
	if met {
		c.Emit(engine.EventGeneric, "del", 1)
	}
	c.ReplyBool(met)
}

// msetex is MSET with the options of SET. It sets all keys or none.
func msetex(c *command.Ctx) {
	n, ok := types.ParseInt(c.Args[1])
	switch {
	case !ok || n <= 0 || n > math.MaxInt32:
		c.Out.Error("ERR invalid numkeys value")
		return
	case n > int64(len(c.Args)-2)/2:
		c.Out.Error("ERR wrong number of key-value pairs")
		return
	}
	end := 2 + 2*int(n)
	o, ok := parseSetOptions(c, end, false)
	if !ok {
		return
	}
	if o.get || o.cond.arg != 0 {
		c.SyntaxError()
		return
	}
	expireAt := int64(0)
	if o.expire != 0 {
		if expireAt, ok = expiry.ParseDeadline(c, o.expire, o.unit); !ok {
			return
		}
	}
	for i := 2; i < end && (o.nx || o.xx); i += 2 {
		_, found, err := c.Txn.Stat(c.Key(i), o.need())
		if err != nil {
			c.Fail(err)
			return
		}
		if found == o.nx {
			c.Out.Int(0)
			return
		}
	}
	for i := 2; i < end; i += 2 {
		if err := setOne(c, i, expireAt, o); err != nil {
			c.Fail(err)
			return
		}
	}
	c.Out.Int(1)
}

// setOne sets one key of MSETEX.
func setOne(c *command.Ctx, key int, expireAt int64, o setOptions) error {
	if o.keepTTL {
		old, _, err := c.Txn.Stat(c.Key(key), engine.NeedExpiry)
		if err != nil {
			return err
		}
		expireAt = old.ExpireAt
	}
	if err := setUntil(c, key, key+1, expireAt); err != nil {
		return err
	}
	expireFirst := o.expire != 0 && c.Follows(config.Redis8)
	if expireFirst {
		c.Emit(engine.EventGeneric, "expire", key)
	}
	c.Emit(engine.EventString, "set", key)
	if o.expire != 0 && !expireFirst {
		c.Emit(engine.EventGeneric, "expire", key)
	}
	return nil
}
