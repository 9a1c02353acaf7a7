package stringcmd

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/handlers/expiry"
)

func get(c *command.Ctx) {
	s, err := types.OpenString(c.Txn, c.Key(1))
	if err != nil {
		c.Fail(err)
		return
	}
	writeString(c, &s)
}

// writeString writes a string's value, or null. Chunks are written directly to the reply.
func writeString(c *command.Ctx, s *types.String) {
	if !s.Exists() {
		c.Out.Null()
		return
	}
	stringRange(c, s, 0, s.Len())
}

// streamBuffer is the most bytes of chunked values that a streamed reply buffers.
const streamBuffer = command.StreamChunk + types.ChunkSize

// stringRange writes the bytes [from, to) as a bulk string.
func stringRange(c *command.Ctx, s *types.String, from, to int64) {
	if value, ok := s.Inline(); ok {
		c.Out.Bulk(value[from:to])
		return
	}
	size := int(to - from)
	if c.StartStreaming != nil {
		size = min(size, streamBuffer)
	}
	if c.BytesSent == 0 && !c.Out.Ensure(size) { // see mgetRest for a reply that is being sent
		return
	}
	begin := len(c.Out.Buf)
	c.Out.BulkHeader(to - from)
	c.StreamReply()
	err := s.Each(from, to, func(_ int64, p []byte) bool {
		c.Out.Raw(p)
		return true
	})
	c.Out.Buf = append(c.Out.Buf, "\r\n"...)
	if err != nil {
		c.Out.Buf = c.Out.Buf[:begin]
		c.Fail(err)
	}
}

// setOptions are the options of SET and GETEX.
type setOptions struct {
	nx, xx, get, keepTTL, persist bool
	expire                        int // index of the time argument, 0 for none
	unit                          expiry.Unit
	cond                          condition // on the current value
}

// need returns what SET reads of the current value. It agrees with setNeed.
func (o *setOptions) need() engine.Need {
	switch {
	case o.get || o.cond.arg != 0:
		return engine.NeedValue
	case o.nx:
		return engine.NeedExistence
	}
	return engine.NeedExpiry
}

// parseSetOptions parses args[from:]; the options of SET and of GETEX differ.
func parseSetOptions(c *command.Ctx, from int, getex bool) (o setOptions, ok bool) {
	for i := from; i < len(c.Args); i++ {
		// Redis 8 accepts NX, XX or a repeated condition after a condition, and replicates the
		// command unchanged, so an import must accept them too.
		open := o.cond.arg == 0 || c.ImportSource() || c.Follows(config.Redis8)
		switch {
		case !getex && c.ArgIs(i, "nx") && !o.xx && open:
			o.nx = true
		case !getex && c.ArgIs(i, "xx") && !o.nx && open:
			o.xx = true
		case !getex && c.ArgIs(i, "get"):
			o.get = true
		case !getex && c.ArgIs(i, "keepttl") && o.expire == 0:
			o.keepTTL = true
		case getex && c.ArgIs(i, "persist") && o.expire == 0:
			o.persist = true
		default:
			if cond, ok := parseCondition(c, i); ok && !getex && !o.nx && !o.xx && open && (cond.mayFollow(o.cond) || c.ImportSource()) {
				o.cond = cond
				i++
				continue
			}
			// If MSETEX repeats EX, Redis 8 replicates only the last as PXAT.
			unit, known := expiry.ParseUnit(c, i)
			if !known || o.keepTTL || o.persist || i+1 == len(c.Args) || (o.expire != 0 && o.unit != unit && !c.ImportSource()) {
				c.SyntaxError()
				return o, false
			}
			i++
			o.expire, o.unit = i, unit
		}
	}
	return o, true
}

func set(c *command.Ctx) {
	if len(c.Args) == 3 { // a plain SET does not need the old value
		if err := putString(c, 1, 2, 0); err != nil {
			c.Fail(err)
			return
		}
		c.Emit(engine.EventString, "set", 1)
		c.Out.OK()
		return
	}
	if o, ok := parseSetOptions(c, 3, false); ok {
		setString(c, 1, 2, o)
	}
}

// setCounted lets an import count the keys that it replaces. SET with GET would return each old
// value, and fail for other types.
func setCounted(c *command.Ctx) {
	var expireAt int64
	if len(c.Args) == 5 && c.ArgIs(3, "pxat") {
		var ok bool
		unit, _ := expiry.ParseUnit(c, 3)
		if expireAt, ok = expiry.ParseDeadline(c, 4, unit); !ok {
			return
		}
	} else if len(c.Args) != 3 {
		c.SyntaxError()
		return
	}
	_, found, err := c.Txn.Stat(c.Key(1), engine.NeedExpiry)
	if errors.Is(err, engine.ErrCorrupt) { // SET can replace an unreadable value too
		found, err = true, nil
	}
	if c.Succeeded(err) && c.Succeeded(setAndEmit(c, 1, 2, expireAt, expireAt != 0)) {
		c.ReplyBool(found)
	}
}

// setString implements SET with options. key and value are argument indexes.
func setString(c *command.Ctx, key, value int, o setOptions) {
	var expireAt int64
	if o.expire != 0 {
		var ok bool
		if expireAt, ok = expiry.ParseDeadline(c, o.expire, o.unit); !ok {
			return
		}
	}
	k := c.Key(key)
	if o.nx || o.xx || o.get || o.keepTTL || o.cond.arg != 0 {
		old, found, err := c.Txn.Stat(k, o.need())
		if err != nil {
			c.Fail(err)
			return
		}
		met := true
		if o.cond.arg != 0 {
			if met, err = o.cond.metBy(c, key); err != nil {
				c.Fail(err)
				return
			}
		}
		if o.get && !oldValue(c, key) {
			return
		}
		if (o.nx && found) || (o.xx && !found) || !met {
			if !o.get {
				c.Out.Null()
			}
			return
		}
		if o.keepTTL {
			expireAt = old.ExpireAt
		}
	}
	if err := setAndEmit(c, key, value, expireAt, o.expire != 0); err != nil {
		c.Fail(err)
	} else if !o.get {
		c.Out.OK()
	}
}

// setAndEmit is setUntil with the events of SET. newExpiry is false for KEEPTTL.
func setAndEmit(c *command.Ctx, key, value int, expireAt int64, newExpiry bool) error {
	expired := newExpiry && expireAt <= c.Txn.ExpiryNow()
	if expired && c.Follows(config.Redis88) {
		existed, err := c.Txn.Delete(c.Key(key))
		if existed {
			c.Emit(engine.EventGeneric, "del", key)
		}
		return err
	}
	if err := setUntil(c, key, value, expireAt); err != nil {
		return err
	}
	c.Emit(engine.EventString, "set", key)
	if newExpiry {
		c.Emit(engine.EventGeneric, "expire", key)
	}
	if expired {
		c.Emit(engine.EventExpired, "expired", key)
	}
	return nil
}

// setUntil sets the key args[key] to args[value]. An expiry time in the past deletes the key
// immediately.
func setUntil(c *command.Ctx, key, value int, expireAt int64) error {
	if expireAt != 0 && expireAt <= c.Txn.ExpiryNow() {
		existed, err := c.Txn.Delete(c.Key(key))
		if err == nil && !existed {
			c.Emit(engine.EventNew, "new", key)
		}
		return err
	}
	return putString(c, key, value, expireAt)
}

// putString replaces the key args[key] with the string args[value].
func putString(c *command.Ctx, key, value int, expireAt int64) error {
	k := c.Key(key)
	old := c.Peek(k, command.OverwriteEvents)
	err := types.SetString(c.Txn, k, c.Args[value], expireAt)
	if err == nil && old.Found {
		c.EmitOverwritten(k, old, keys.TypeString)
	}
	return err
}

// oldValue writes the string at a key before it is changed. If ok is false, it has replied with an
// error.
func oldValue(c *command.Ctx, key int) (ok bool) {
	s, err := types.OpenString(c.Txn, c.Key(key))
	if err != nil {
		c.Fail(err)
		return false
	}
	c.CountLookup(key, s.Exists())
	writeString(c, &s)
	return true
}

func setnx(c *command.Ctx) {
	k := c.Key(1)
	_, found, err := c.Txn.Stat(k, engine.NeedExistence)
	if err == nil && !found {
		err = types.SetString(c.Txn, k, c.Args[2], 0)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	if !found {
		c.Emit(engine.EventString, "set", 1)
	}
	c.ReplyBool(!found)
}

func setex(c *command.Ctx)  { setString(c, 1, 3, setOptions{expire: 2, unit: expiry.InSeconds}) }
func psetex(c *command.Ctx) { setString(c, 1, 3, setOptions{expire: 2, unit: expiry.InMillis}) }

func getset(c *command.Ctx) { setString(c, 1, 2, setOptions{get: true}) }

func getex(c *command.Ctx) {
	o, ok := parseSetOptions(c, 2, true)
	if !ok {
		return
	}
	k := c.Key(1)
	s, err := types.OpenString(c.Txn, k)
	if err != nil {
		c.Fail(err)
		return
	}
	c.CountLookup(1, s.Exists())
	if !s.Exists() || (o.expire == 0 && !o.persist) {
		writeString(c, &s)
		return
	}
	var expireAt int64
	if o.expire != 0 {
		if expireAt, ok = expiry.ParseDeadline(c, o.expire, o.unit); !ok {
			return
		}
	}
	begin := len(c.Out.Buf)
	writeString(c, &s)
	changed, err := types.SetExpiry(c.Txn, k, expireAt, types.Always)
	if err != nil {
		c.Out.Buf = c.Out.Buf[:begin]
		c.Fail(err)
		return
	}
	if changed {
		c.EmitExpiry(1, expireAt)
	}
}

func getdel(c *command.Ctx) {
	begin := len(c.Out.Buf)
	if !oldValue(c, 1) {
		return
	}
	found, err := c.Txn.Delete(c.Key(1))
	if err != nil {
		c.Out.Buf = c.Out.Buf[:begin]
		c.Fail(err)
		return
	}
	if found {
		c.Emit(engine.EventGeneric, "del", 1)
	}
}

func mset(c *command.Ctx) {
	if !pairs(c) {
		return
	}
	c.ReplyOK(setPairs(c))
}

func msetnx(c *command.Ctx) {
	if !pairs(c) {
		return
	}
	for i := 1; i < len(c.Args); i += 2 {
		_, found, err := c.Txn.Stat(c.Key(i), engine.NeedExistence)
		if err != nil {
			c.Fail(err)
			return
		}
		if found {
			c.Out.Int(0)
			return
		}
	}
	c.ReplyInt(1, setPairs(c))
}

// pairs checks that keys and values alternate.
func pairs(c *command.Ctx) bool {
	if len(c.Args)%2 == 1 {
		return true
	}
	c.WrongArity()
	return false
}

func setPairs(c *command.Ctx) error {
	for i := 1; i < len(c.Args); i += 2 {
		if err := putString(c, i, i+1, 0); err != nil {
			return err
		}
		c.Emit(engine.EventString, "set", i)
	}
	return nil
}

// setKeyFlags returns the key flags of a SET, which reads the key only with GET or a condition.
func setKeyFlags(args [][]byte) []string {
	for _, a := range args[min(3, len(args)):] {
		if command.EqualFold(a, "get") || len(a) > 3 && command.EqualFold(a[:2], "if") {
			return []string{"RW", "access", "update"}
		}
	}
	return []string{"OW", "update"}
}
