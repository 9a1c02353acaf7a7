package keycmd

import (
	"errors"
	"math"
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/handlers/expiry"
	"github.com/cairndb/cairn/server/resp"
)

func dump(c *command.Ctx) {
	k := c.Key(1)
	rec, found, err := c.Txn.Get(k)
	if err != nil {
		c.Fail(err)
		return
	}
	if !found {
		c.Out.Null()
		return
	}
	if c.StartStreaming != nil && streamsPayload(c, &rec) {
		streamPayload(c, k, rec)
		return
	}
	buf := payloads.Get().(*[]byte)
	payload, err := rdb.Dump((*buf)[:0], c.Txn, k, rec, c.Node.Config.ProtoMaxBulkLen())
	switch {
	case errors.Is(err, rdb.ErrAllExpired):
		c.Out.Null()
	case err != nil:
		c.Fail(err)
	default:
		c.Out.Bulk(payload)
	}
	if cap(payload) <= maxPooledPayload {
		*buf = payload
		payloads.Put(buf)
	}
}

// streamsPayload reports whether a value is worth reading twice to avoid buffering its payload.
// Only types whose payload is produced by a single iteration qualify.
func streamsPayload(c *command.Ctx, rec *engine.Record) bool {
	const share = 8
	switch rec.Type {
	case keys.TypeString, keys.TypeList, keys.TypeSet, keys.TypeHash, keys.TypeZSet:
		return rec.FieldExpireAt == 0 && rec.Spread() > uint64(c.Node.ClientMemory.Largest()/share)
	}
	return false
}

// streamPayload determines the length of a payload, and then streams it.
func streamPayload(c *command.Ctx, k engine.Key, rec engine.Record) {
	size, err := rdb.DumpSize(c.Txn, k, rec, c.MaxString())
	if err != nil {
		c.Fail(err)
		return
	}
	begin := len(c.Out.Buf)
	c.Out.BulkHeader(size)
	c.StreamReply()
	err = rdb.DumpTo(replyWriter{&c.Out}, c.Txn, k, rec)
	c.Out.Raw([]byte("\r\n"))
	c.FailAtOnError(begin, err)
}

type replyWriter struct{ out *resp.Writer }

func (w replyWriter) Write(p []byte) (int, error) {
	w.out.Raw(p)
	return len(p), nil
}

// payloads is a pool of buffers for DUMP payloads.
var payloads = sync.Pool{New: func() any { return new([]byte) }}

// maxPooledPayload is the capacity, in bytes, of the largest buffer that is returned to the pool.
const maxPooledPayload = 8 << 20

type restoreOptions struct {
	replace, absTTL, idle, freq bool
}

// parseRestoreOptions parses the options. IDLETIME and FREQ are validated but have no effect,
// because a key's idle time starts at its last write.
func parseRestoreOptions(c *command.Ctx) (o restoreOptions, ok bool) {
	for i := 4; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "replace"):
			o.replace = true
		case c.ArgIs(i, "absttl"):
			o.absTTL = true
		case c.ArgIs(i, "idletime") && more && !o.freq:
			i++
			o.idle = true
			if !intWithin(c, i, math.MaxInt64, "ERR Invalid IDLETIME value, must be >= 0") {
				return o, false
			}
		case c.ArgIs(i, "freq") && more && !o.idle:
			i++
			o.freq = true
			if !intWithin(c, i, 255, "ERR Invalid FREQ value, must be >= 0 and <= 255") {
				return o, false
			}
		default:
			c.SyntaxError()
			return o, false
		}
	}
	return o, true
}

// intWithin reports whether args[i] is an integer from 0 to limit, and replies with an error if it
// is not.
func intWithin(c *command.Ctx, i int, limit int64, text string) bool {
	n, ok := c.IntArg(i)
	if ok && (n < 0 || n > limit) {
		c.Out.Error(text)
		return false
	}
	return ok
}

// expiryAfter returns now plus ttl, which is negative on overflow. An overflow small enough to be
// due to clock skew saturates instead: MIGRATE sends the remaining TTL, so a key with the maximum
// expiry time would otherwise be rejected on arrival.
func expiryAfter(ttl, now int64) int64 {
	const difference = 3_600_000
	if over := ttl - (math.MaxInt64 - now); over > 0 && over <= difference {
		return math.MaxInt64
	}
	return ttl + now
}

// payloadHasLinks reports whether the payload of a RESTORE is of a type that can have links.
func payloadHasLinks(args [][]byte) bool { return mayHaveLinks(args[3]) }

// valuesHaveLinks is like payloadHasLinks, for CAIRN.LOAD.
func valuesHaveLinks(args [][]byte) bool {
	for i := 2; i < len(args); i += 2 {
		if mayHaveLinks(args[i]) {
			return true
		}
	}
	return false
}

func mayHaveLinks(payload []byte) bool {
	const headBytes = 16 // includes the module ID
	module, _ := rdb.ModuleOf(string(payload[:min(len(payload), headBytes)]))
	for d := range types.All() {
		if d.Links != nil && d.RDB.Module == module {
			return true
		}
	}
	return false
}

func restore(c *command.Ctx) {
	o, ok := parseRestoreOptions(c)
	if !ok {
		return
	}
	k := c.Key(1)
	rec, found, err := c.Txn.Get(k)
	if err != nil {
		c.Fail(err)
		return
	}
	if found && !o.replace {
		c.Out.Error(resp.ErrBusyKey)
		return
	}
	expireAt, ok := c.IntArg(2)
	if !ok {
		return
	}
	if expireAt < 0 {
		c.Out.Error("ERR Invalid TTL value, must be >= 0")
		return
	}
	value, err := rdb.LoadToStore(c.Txn, c.Args[3], c.Node.Config.ProtoMaxBulkLen())
	if err != nil {
		c.Fail(err)
		return
	}
	if expireAt != 0 && !o.absTTL {
		if expireAt = expiryAfter(expireAt, c.Txn.Now()); expireAt < 0 {
			expiry.ReplyInvalid(c)
			return
		}
	}
	c.ReplyOK(restoreValue(c, k, command.KeyState{Found: found, Type: rec.Type}, &value, expireAt))
}

// restoreValue replaces the value of k, or deletes k if the value has expired, and emits the
// events.
func restoreValue(c *command.Ctx, k engine.Key, old command.KeyState, value *rdb.Value, expireAt int64) error {
	if expireAt != 0 && expireAt <= c.Txn.ExpiryNow() {
		deleted, err := c.Txn.Delete(k)
		if deleted {
			c.Txn.NotifyKey(engine.EventGeneric, "del", k)
		}
		return err
	}
	if old.Found && c.Txn.WantsEvents(engine.EventNew) { // as in Redis, a replaced key is new
		if _, err := c.Txn.Delete(k); err != nil {
			return err
		}
	}
	if err := rdb.Store(c.Txn, k, value, expireAt); err != nil {
		return err
	}
	c.Txn.NotifyKey(engine.EventGeneric, "restore", k)
	c.EmitOverwritten(k, old, value.Type)
	return nil
}

// dumpCommands are specific to Cairn. DUMP and RESTORE are among the generic commands.
var dumpCommands = []*command.Command{{
	Name: "cairn.load", Arity: -3, Flags: command.Write | command.DenyOOM | command.Quick | command.Dense, Run: load, ImportsLinks: valuesHaveLinks,
	Group: "server", Since: "1.0.0", Complexity: "O(N) where N is the size of the values",
	Categories: []string{"keyspace", "dangerous"},
	Summary:    "Creates or replaces keys. Used internally by cairn load.",
	Keys:       []command.KeySpec{{Flags: []string{"OW", "update"}, BeginIndex: 1, LastKey: -1, Step: 2}},
	Args:       []arg.Doc{{Name: "data", Type: "block", Multiple: true, Args: []arg.Doc{arg.Key("key", 0), arg.String("value")}}},
}}

// load atomically stores values from an RDB file.
func load(c *command.Ctx) {
	if len(c.Args)%2 == 0 {
		c.WrongArity()
		return
	}
	var value rdb.Value
	longest := c.Node.Config.ProtoMaxBulkLen()
	for i := 1; i < len(c.Args); i += 2 {
		k, expireAt, err := c.Key(i), int64(0), error(nil)
		c.Txn.RefundCharges()
		value, expireAt, err = rdb.OpenBareToStore(c.Txn, c.Args[i+1], longest)
		if err == nil {
			err = restoreValue(c, k, c.Peek(k, command.OverwriteEvents|engine.EventNew), &value, expireAt)
		}
		if err != nil {
			c.Fail(err)
			return
		}
	}
	c.Out.Int(int64(len(c.Args) / 2))
}
