package hashcmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
	"github.com/cairndb/cairn/server/internal/handlers/expiry"
)

var hashCommands = []*command.Command{
	{
		Name: "hdel", Arity: -3, Flags: command.Write | command.Fast, Run: hdel,
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the number of fields given",
		Categories: []string{"hash"},
		Summary:    "Deletes fields from a hash, and the hash itself if it becomes empty.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "delete"}, BeginIndex: 1, Step: 1}},
		History:    [][2]string{{"2.4.0", "Accepts multiple `field` arguments."}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("field").Many(),
		},
	},
	{
		Name: "hexists", Arity: 3, Flags: command.ReadOnly | command.Fast | command.OneElement, Run: hexists, ElementNeed: engine.NeedExistence,
		Group: "hash", Since: "2.0.0", Complexity: "O(1)",
		Categories: []string{"hash"},
		Summary:    "Checks whether a hash has a field.",
		Keys:       []command.KeySpec{{Flags: []string{"RO"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("field"),
		},
	},
	fieldRows.Expiry("hexpire", "Sets the TTL of hash fields in seconds.", hexpire, arg.Integer("seconds")),
	fieldRows.Expiry("hexpireat", "Sets the expiry of hash fields to a Unix time in seconds.", hexpireat, arg.UnixTime("unix-time-seconds")),
	fieldRows.Time("hexpiretime", "Returns the expiry of hash fields as Unix times in seconds.", hexpiretime),
	{
		Name: "hget", Arity: 3, Flags: command.ReadOnly | command.Fast | command.OneElement, Run: hget,
		Group: "hash", Since: "2.0.0", Complexity: "O(1)",
		Categories: []string{"hash"},
		Summary:    "Returns the value of a hash field.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("field"),
		},
	},
	{
		Name: "hgetall", Arity: 2, Flags: command.ReadOnly | command.StreamsReply, Run: hgetall,
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the size of the hash",
		Categories: []string{"hash"},
		Summary:    "Returns all fields and values of a hash.",
		Tips:       []string{"nondeterministic_output_order"},
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
	},
	{
		Name: "hgetdel", Arity: -5, Flags: command.Write | command.Fast, Run: hgetdel,
		Group: "hash", Since: "8.0.0", Complexity: fieldsComplexity,
		Categories: []string{"hash"},
		Summary:    "Returns the values of hash fields and deletes the fields.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "delete"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			fieldsArg,
		},
	},
	{
		Name: "hgetex", Arity: -5, Flags: command.Write | command.Fast, Run: hgetex,
		Group: "hash", Since: "8.0.0", Complexity: fieldsComplexity,
		Categories: []string{"hash"},
		Summary:    "Returns the values of hash fields and sets or removes their expiry.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, Notes: "RW and UPDATE because it changes the TTL", BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			expiry.OptionArg(arg.Token("persist", "PERSIST")),
			fieldsArg,
		},
	},
	{
		Name: "hincrby", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast | command.OneElement, Run: hincrby,
		Group: "hash", Since: "2.0.0", Complexity: "O(1)",
		Categories: []string{"hash"},
		Summary:    "Increments the integer in a hash field by a given amount.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("field"),
			arg.Integer("increment"),
		},
	},
	{
		Name: "hincrbyfloat", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Run: hincrbyfloat,
		Group: "hash", Since: "2.6.0", Complexity: "O(1)",
		Categories: []string{"hash"},
		Summary:    "Increments the floating-point number in a hash field by a given amount.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("field"),
			arg.Double("increment"),
		},
	},
	{
		Name: "hkeys", Arity: 2, Flags: command.ReadOnly | command.StreamsReply, Run: hkeys,
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the size of the hash",
		Categories: []string{"hash"},
		Summary:    "Returns all field names of a hash.",
		Tips:       []string{"nondeterministic_output_order"},
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
	},
	{
		Name: "hlen", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: hlen,
		Group: "hash", Since: "2.0.0", Complexity: "O(1)",
		Categories: []string{"hash"},
		Summary:    "Counts the fields of a hash.",
		Keys:       []command.KeySpec{{Flags: []string{"RO"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
	},
	{
		Name: "hmget", Arity: -3, Flags: command.ReadOnly | command.Fast, Run: hmget,
		Group: "hash", Since: "2.0.0", Complexity: fieldsComplexity,
		Categories: []string{"hash"},
		Summary:    "Returns the values of several hash fields.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("field").Many(),
		},
	},
	{
		Name: "hmset", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast, Run: hmset,
		Group: "hash", Since: "2.0.0", Complexity: fieldsComplexity,
		Categories:      []string{"hash"},
		Summary:         "Sets several hash fields.",
		DeprecatedSince: "4.0.0", ReplacedBy: "`HSET` with multiple field-value pairs",
		Keys: []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Block("field_value", arg.String("field"), arg.String("value")).Many(),
		},
	},
	fieldRows.Persist("hpersist", "Removes the expiry of hash fields.", hpersist),
	fieldRows.Expiry("hpexpire", "Sets the TTL of hash fields in milliseconds.", hpexpire, arg.Integer("milliseconds")),
	fieldRows.Expiry("hpexpireat", "Sets the expiry of hash fields to a Unix time in milliseconds.", hpexpireat, arg.UnixTime("unix-time-milliseconds")),
	fieldRows.Time("hpexpiretime", "Returns the expiry of hash fields as Unix times in milliseconds.", hpexpiretime),
	fieldRows.Time("hpttl", "Returns the remaining TTL of hash fields in milliseconds.", hpttl, "nondeterministic_output"),
	{
		Name: "hrandfield", Arity: -2, Flags: command.ReadOnly | command.Samples, Run: hrandfield, Long: collection.CountLong(2),
		Group: "hash", Since: "6.2.0", Complexity: "O(N) where N is the number of fields returned",
		Categories: []string{"hash"},
		Summary:    "Returns random fields of a hash.",
		Tips:       []string{"nondeterministic_output"},
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Block("options", arg.Integer("count"), arg.Token("withvalues", "WITHVALUES").Opt()).Opt(),
		},
	},
	{
		Name: "hscan", Arity: -3, Flags: command.ReadOnly, Run: hscan, Long: collection.ScanLong,
		Group: "hash", Since: "2.8.0", Complexity: "O(1) for each field returned",
		Categories: []string{"hash"},
		Summary:    "Iterates over the fields and values of a hash.",
		Tips:       []string{"nondeterministic_output"},
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("cursor"),
			arg.Pattern("pattern").After("MATCH").Opt(),
			arg.Integer("count").After("COUNT").Opt(),
			arg.Token("novalues", "NOVALUES").Opt(),
		},
	},
	{
		Name: "hset", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast | command.OneElement, Run: hset, ElementNeed: engine.NeedExpiry,
		Group: "hash", Since: "2.0.0", Complexity: fieldsComplexity,
		Categories: []string{"hash"},
		Summary:    "Sets fields of a hash.",
		History:    [][2]string{{"4.0.0", "Accepts multiple `field` and `value` arguments."}},
		Keys:       []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Block("field_value", arg.String("field"), arg.String("value")).Many(),
		},
	},
	{
		Name: "hsetex", Arity: -6, Flags: command.Write | command.DenyOOM | command.Fast, Run: hsetex,
		Group: "hash", Since: "8.0.0", Complexity: fieldsComplexity,
		Categories: []string{"hash"},
		Summary:    "Sets hash fields and their expiry.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.OneOf("key-condition", arg.Token("nx", "NX"), arg.Token("xx", "XX")).Opt(),
			arg.OneOf("condition", arg.Token("fnx", "FNX"), arg.Token("fxx", "FXX")).Opt(),
			expiry.OptionArg(arg.Token("keepttl", "KEEPTTL")),
			arg.Block("fields", arg.Integer("numfields"), arg.Block("data", arg.String("field"), arg.String("value")).Many()).After("FIELDS"),
		},
	},
	{
		Name: "hsetnx", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Run: hsetnx,
		Group: "hash", Since: "2.0.0", Complexity: "O(1)",
		Categories: []string{"hash"},
		Summary:    "Sets a hash field only if it does not exist.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "insert"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("field"),
			arg.String("value"),
		},
	},
	{
		Name: "hstrlen", Arity: 3, Flags: command.ReadOnly | command.Fast | command.OneElement, Run: hstrlen, ElementNeed: engine.NeedSize,
		Group: "hash", Since: "3.2.0", Complexity: "O(1)",
		Categories: []string{"hash"},
		Summary:    "Returns the length of a hash field's value.",
		Keys:       []command.KeySpec{{Flags: []string{"RO"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("field"),
		},
	},
	fieldRows.Time("httl", "Returns the remaining TTL of hash fields in seconds.", httl, "nondeterministic_output"),
	{
		Name: "hvals", Arity: 2, Flags: command.ReadOnly | command.StreamsReply, Run: hvals,
		Group: "hash", Since: "2.0.0", Complexity: "O(N) where N is the size of the hash",
		Categories: []string{"hash"},
		Summary:    "Returns all values of a hash.",
		Tips:       []string{"nondeterministic_output_order"},
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
	},
}

const fieldsComplexity = "O(N) where N is the number of fields given"

var fieldsArg = arg.Block("fields", arg.Integer("numfields"), arg.String("field").Many()).After("FIELDS")

var fieldRows = expiry.Rows{Group: "hash", Since: "7.4.0", Read: fieldsComplexity, Expire: fieldsComplexity, Adds: command.DenyOOM, Elements: fieldsArg}
