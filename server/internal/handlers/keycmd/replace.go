package keycmd

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// CAIRN.REPLACE key from to (count argument…)… builds a value with ordinary writes. It takes the
// value of the staging key with the ID from, or no value for 0, and applies the writes. It stores
// the result in the staging key with the ID to, or for 0 in the key itself. Unlike a transaction,
// it changes nothing if any write fails.
//
// A small value is one request, 0→0. A large one is a chain such as 0→7, 7→8, 8→0. Every request
// renames the staging key, so the name proves that the value has all earlier parts. If a part was
// rejected or lost in a failover, or if the staging key has expired or was evicted, all later
// requests fail and the key keeps its old value.
//
// With EXISTED, the reply is the number of keys that were replaced, instead of OK.

var overwritesKey = []command.KeySpec{{Flags: []string{"OW", "update"}, BeginIndex: 1, Step: 1}}

var replaceCommands = []*command.Command{{
	Name: "cairn.replace", Arity: -7, Flags: command.Write | command.DenyOOM | command.Quick | command.NoScript, Run: replace,
	Group: "server", Since: "1.0.0", Complexity: "That of the writes",
	Categories: []string{"keyspace"}, Keys: overwritesKey,
	Summary: "Internal: replaces a key atomically with the value that a sequence of writes builds.",
	Args: []arg.Doc{
		arg.Key("key", 0), arg.Integer("from"), arg.Integer("to"),
		arg.Block("write", arg.Integer("count"), arg.String("argument").Many()).Many(),
		arg.Token("existed", "EXISTED").Opt(),
	},
}, {
	Name: "cairn.unstage", Arity: 3, Flags: command.Write | command.Slow | command.NoScript | command.NoWakeup, Run: unstage,
	Group: "server", Since: "1.0.0", Complexity: "O(1)",
	Categories: []string{"keyspace"}, Keys: []command.KeySpec{{Flags: []string{"RM", "delete"}, BeginIndex: 1, Step: 1}},
	Summary: "Internal: discards an incomplete value of CAIRN.REPLACE.",
	Args:    []arg.Doc{arg.Key("key", 0), arg.Integer("id")},
}, {
	Name: "cairn.loadchunk", Arity: -4, Flags: command.Write | command.DenyOOM, Run: loadChunk, Costly: command.AlwaysCostly,
	Group: "server", Since: "1.0.0", Complexity: "O(N) where N is the size of the chunk",
	Categories: []string{"keyspace"}, Keys: []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1}},
	Summary: "Internal: adds a chunk to a vector set or a sketch that is loaded in parts.",
	Args:    []arg.Doc{arg.Key("key", 0), arg.String("type"), arg.String("field").Many()},
}}

const errStagingLost = "ERR the earlier parts of the value were evicted, expired, or were lost in a failover or a slot migration"

func replace(c *command.Ctx) {
	from, fromOK := types.ParseInt(c.Args[2])
	to, toOK := types.ParseInt(c.Args[3])
	var buf [4][][]byte
	writes, options := splitWrites(buf[:0], c.Args[4:])
	if !fromOK || !toOK || writes == nil || len(options) > 0 && !command.EqualFold(options[0], "existed") {
		c.SyntaxError()
		return
	}
	if c.TimeLimit != nil && (from != 0 || to != 0 || slices.ContainsFunc(writes, needsWorker)) {
		c.RunAgain()
		return
	}
	k, events := stagingKey(c, to), c.Txn.EventCount()
	deleted, err := c.Txn.Delete(k)
	if deleted {
		c.Txn.NotifyKey(engine.EventGeneric, "del", k)
	}
	if !c.Succeeded(err) || from != 0 && !takeValue(c, from, k) {
		return
	}
	if to != 0 { // if the fields so far have expired, the staging key must not disappear with them
		defer c.Txn.IgnoreExpiry(c.Txn.IgnoreExpiry(true))
	}
	mark := c.Txn.Mark()
	for _, args := range writes {
		c.Txn.Fold(mark)
		if !runWrite(c, args, k) {
			return
		}
	}
	if to != 0 {
		_, err = types.SetExpiry(c.Txn, k, c.Txn.Now()+keys.StagingTTL.Milliseconds(), types.Always)
		c.Txn.TruncateEvents(events)
	}
	if err != nil || len(options) == 0 {
		c.ReplyOK(err)
	} else {
		c.ReplyBool(deleted)
	}
}

// splitWrites appends the commands in args to writes, and also returns the option after them, if
// any. It returns nil if a count is invalid.
func splitWrites(writes [][][]byte, args [][]byte) (_ [][][]byte, options [][]byte) {
	for len(args) > 1 {
		n, ok := types.ParseInt(args[0])
		if !ok || n < 2 || n >= int64(len(args)) {
			return nil, nil
		}
		writes, args = append(writes, args[1:1+n]), args[1+n:]
	}
	return writes, args
}

// needsWorker reports whether a write to a new key may take longer than its size suggests.
func needsWorker(args [][]byte) bool {
	switch string(args[0]) {
	case "HSET", "RPUSH", "SADD", "ZADD", "PEXPIREAT":
		return false
	case "JSON.SET":
		return len(args) < 3 || string(args[2]) != "$"
	}
	return true
}

// stagingKey returns the staging key with an ID, or the request's key for 0.
func stagingKey(c *command.Ctx, id int64) engine.Key {
	k := c.Key(1)
	if id != 0 {
		k.Name = keys.StagingName(k.Name, uint64(id))
	}
	return k
}

// takeValue moves the staged value from to k, without its TTL. If it fails, it has replied.
func takeValue(c *command.Ctx, from int64, k engine.Key) bool {
	found, err := c.Txn.Move(stagingKey(c, from), k)
	if err == nil && !found {
		c.Out.Error(errStagingLost)
		return false
	}
	if err == nil {
		_, err = types.Persist(c.Txn, k)
		c.Txn.NotifyKey(engine.EventGeneric, "restore", k)
	}
	return c.Succeeded(err)
}

// runWrite applies a write to k. If it fails, its error is the reply, which rolls the request back.
func runWrite(c *command.Ctx, args [][]byte, k engine.Key) bool {
	begin := len(c.Out.Buf)
	if c.CallOnKey(args, k.Name); c.Memory.Err() != nil {
		return false
	}
	reply := c.Out.Buf[begin:]
	c.Out.Buf = c.Out.Buf[:begin]
	switch {
	case command.EqualFold(args[0], "ts.madd"): // it reports rejected samples inside an array
		reply = reply[bytes.Index(reply, []byte("\n-"))+1:]
	case command.EqualFold(args[0], "xidmprecord") && bytes.HasPrefix(reply, []byte("-ERR No such message")):
		return true // the entry has been trimmed, so its idempotency ID is no longer needed
	}
	text, failed := bytes.CutPrefix(reply, []byte("-"))
	if failed {
		text, _, _ = bytes.Cut(text, []byte("\r\n"))
		c.Out.Error(string(text))
	}
	return !failed
}

// unstage is separate from CAIRN.REPLACE because it must also work above maxdisk.
func unstage(c *command.Ctx) {
	id, ok := types.ParseInt(c.Args[2])
	if !ok || id == 0 {
		c.SyntaxError()
		return
	}
	_, err := c.Txn.Delete(stagingKey(c, id))
	c.ReplyOK(err)
}

func loadChunk(c *command.Ctx) {
	if c.TimeLimit != nil && !c.Nested() {
		c.RunAgain()
		return
	}
	for d := range types.All() {
		if d.Name == string(c.Args[2]) && d.RDB.LoadChunk != nil {
			err := d.RDB.LoadChunk(c.Txn, c.Key(1), c.Args[3:])
			if err == nil {
				c.Emit(engine.EventModule, "loadchunk", 1)
			}
			c.ReplyOK(err)
			return
		}
	}
	c.Out.Error("ERR this type is not loaded in chunks")
}
