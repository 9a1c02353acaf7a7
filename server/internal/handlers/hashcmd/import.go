package hashcmd

import (
	"bytes"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// HIMPORT creates many hashes with the same fields (Redis 8.10). A connection declares the field
// names once and then sends only values.

func himportPrepare(c *command.Ctx) {
	name, fields := string(c.Args[2]), make([][]byte, 0, len(c.Args)-3)
	seen := make(map[string]struct{}, len(c.Args)-3)
	for _, field := range c.Args[3:] {
		if _, twice := seen[string(field)]; twice {
			c.Out.Error("ERR duplicate field name in fieldset")
			return
		}
		seen[string(field)] = struct{}{}
		fields = append(fields, bytes.Clone(field))
	}
	if !c.Fieldsets.Put(name, fields) {
		c.Out.Error("ERR the fieldsets of a connection can't exceed 16 MiB")
		return
	}
	c.PublishState()
	c.Out.OK()
}

func himportDiscard(c *command.Ctx) {
	c.ReplyBool(c.Fieldsets.Remove(string(c.Args[2])))
	c.PublishState()
}

func himportDiscardAll(c *command.Ctx) {
	n := c.Fieldsets.Clear()
	c.PublishState()
	c.Out.Int(int64(n))
}

// himportSet replaces the hash at args[2] with one that has the fieldset named by args[3].
func himportSet(c *command.Ctx) {
	key := c.Key(2)
	h, err := types.OpenHash(c.Txn, key)
	if err != nil {
		c.Fail(err)
		return
	}
	fields, known := c.Fieldsets.Get(c.Args[3])
	values := c.Args[4:]
	switch {
	case !known:
		c.Out.Error("ERR no such fieldset")
		return
	case len(fields) != len(values):
		c.Out.Error("ERR value count does not match fieldset field count")
		return
	}
	old := command.KeyState{Found: h.Exists(), Type: keys.TypeHash}
	if old.Found {
		if _, err = c.Txn.Delete(key); err == nil {
			h, err = types.OpenHash(c.Txn, key)
		}
	}
	h.Expect(len(fields))
	for i := 0; i < len(fields) && err == nil; i++ {
		_, err = h.Set(fields[i], values[i], false)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	c.EmitOverwritten(key, old, keys.TypeHash)
	fieldEvent(c, "hset", 2, fields)
	c.Out.OK()
}

var hashImportCommands = []*command.Command{{
	Name: "himport", Arity: -2, Group: "hash", Since: "8.10.0", Complexity: "Depends on subcommand.",
	Summary: "Creates many hashes that have the same fields.",
	Sub: []*command.Command{
		fieldsetRow("prepare", -4, himportPrepare, "Defines a named fieldset for the connection.",
			arg.String("fieldset-name"), arg.String("field").Many()),
		{
			Name: "himport|set", Arity: -5, Flags: command.Write | command.DenyOOM | command.Quick, Run: himportSet,
			Group: "hash", Since: "8.10.0", Complexity: "O(N) where N is the number of fields in the fieldset.",
			Categories: []string{"hash"},
			Summary:    "Creates a hash from a prepared fieldset and a list of values.",
			Keys:       []command.KeySpec{{Flags: []string{"OW", "update"}, BeginIndex: 2, Step: 1}},
			Args:       []arg.Doc{arg.Key("key", 0), arg.String("fieldset-name"), arg.String("value").Many()},
		},
		fieldsetRow("discard", 3, himportDiscard, "Discards a prepared fieldset.", arg.String("fieldset-name")),
		fieldsetRow("discardall", 2, himportDiscardAll, "Discards all of the connection's fieldsets."),
	},
}}

func fieldsetRow(name string, arity int, run func(*command.Ctx), summary string, args ...arg.Doc) *command.Command {
	return &command.Command{
		Name: "himport|" + name, Arity: arity, Flags: command.Unlocked, Run: run, Categories: []string{"hash"},
		Group: "hash", Since: "8.10.0", Complexity: "O(N) where N is the number of fields or fieldsets.", Summary: summary, Args: args,
		Tips: []string{"request_policy:all_shards"},
	}
}
