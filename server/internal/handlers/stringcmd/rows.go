package stringcmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

var stringCommands = []*command.Command{
	{
		Name: "append", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Run: appendCommand,
		Group: "string", Since: "2.0.0", Complexity: "O(N) where N is the length of a string of up to 16 KiB or, for a longer string, the size of the 16 KiB chunks accessed",
		Categories: []string{"string"},
		Summary:    "Appends to a string, creating it if it is missing.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "insert"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("value"),
		},
	},
	{
		Name: "decr", Arity: 2, Flags: command.Write | command.DenyOOM | command.Fast, Run: decr,
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Decrements the integer at a key by one.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
	},
	{
		Name: "decrby", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Run: decrby,
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Decrements the integer at a key by a given amount.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("decrement"),
		},
	},
	{
		Name: "get", Arity: 2, Flags: command.ReadOnly | command.StreamsReply | command.Fast, Run: get, Long: alwaysLong,
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Returns the string at a key.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
	},
	{
		Name: "getdel", Arity: 2, Flags: command.Write | command.Fast, Run: getdel, Long: alwaysLong,
		Group: "string", Since: "6.2.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Returns the string at a key and deletes the key.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "delete"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
	},
	{
		Name: "getex", Arity: -2, Flags: command.Write | command.Fast, Run: getex, Long: alwaysLong,
		Group: "string", Since: "6.2.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Returns the string at a key and sets or removes its expiry.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, Notes: "RW and UPDATE because it changes the TTL", BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.OneOf("expiration", arg.Integer("seconds").After("EX"), arg.Integer("milliseconds").After("PX"), arg.UnixTime("unix-time-seconds").After("EXAT"), arg.UnixTime("unix-time-milliseconds").After("PXAT"), arg.Token("persist", "PERSIST")).Opt(),
		},
	},
	{
		Name: "getrange", Arity: 4, Flags: command.ReadOnly | command.StreamsReply, Run: getrange, Long: bytesLong,
		Group: "string", Since: "2.4.0", Complexity: "O(N) where N is the length of the substring",
		Categories: []string{"string"},
		Summary:    "Returns a substring of the string at a key.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("start"),
			arg.Integer("end"),
		},
	},
	{
		Name: "getset", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Run: getset, Long: alwaysLong,
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Categories:      []string{"string"},
		Summary:         "Sets a string and returns the old value.",
		Keys:            []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}},
		DeprecatedSince: "6.2.0", ReplacedBy: "`SET` with the `!GET` argument",
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("value"),
		},
	},
	{
		Name: "incr", Arity: 2, Flags: command.Write | command.DenyOOM | command.Fast, Run: incr,
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Increments the integer at a key by one.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
	},
	{
		Name: "incrby", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Run: incrby,
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Increments the integer at a key by a given amount.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("increment"),
		},
	},
	{
		Name: "incrbyfloat", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Run: incrbyfloat,
		Group: "string", Since: "2.6.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Increments the floating-point number at a key by a given amount.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Double("increment"),
		},
	},
	{
		Name: "increx", Arity: -2, Flags: command.Write | command.DenyOOM | command.Fast, Run: increx,
		Group: "string", Since: "8.8.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Increments the number at a key within bounds, and sets its expiry.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.OneOf("condition", arg.Token("nx", "NX"), arg.Token("xx", "XX")).Opt(),
			arg.OneOf("increment", arg.Double("float").After("BYFLOAT"), arg.Integer("integer").After("BYINT")).Opt(),
			arg.String("lowerbound").After("LBOUND").Opt(),
			arg.String("upperbound").After("UBOUND").Opt(),
			arg.Token("saturate", "SATURATE").Opt(),
			arg.OneOf("expiration", arg.Integer("seconds").After("EX"), arg.Integer("milliseconds").After("PX"), arg.UnixTime("unix-time-seconds").After("EXAT"), arg.UnixTime("unix-time-milliseconds").After("PXAT"), arg.Token("persist", "PERSIST")).Opt(),
			arg.Token("enx", "ENX").Opt(),
		},
	},
	{
		Name: "lcs", Arity: -3, Flags: command.ReadOnly | command.Slow, Run: lcs,
		Group: "string", Since: "7.0.0", Complexity: "O(N*M) where N and M are the lengths of the two strings",
		Categories: []string{"string"},
		Summary:    "Finds the longest common subsequence of two strings.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, LastKey: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key1", 0),
			arg.Key("key2", 0),
			arg.Token("len", "LEN").Opt(),
			arg.Token("idx", "IDX").Opt(),
			arg.Integer("len").After("MINMATCHLEN").Opt(),
			arg.Token("withmatchlen", "WITHMATCHLEN").Opt(),
		},
	},
	{
		Name: "mget", Arity: -2, Flags: command.ReadOnly | command.StreamsReply | command.Fast, Run: mget,
		Group: "string", Since: "1.0.0", Complexity: "O(N) where N is the number of keys to retrieve.",
		Categories: []string{"string"},
		Summary:    "Returns the strings at several keys.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, LastKey: -1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0).Many(),
		},
		Tips: []string{"request_policy:multi_shard"},
	},
	{
		Name: "mset", Arity: -3, Flags: command.Write | command.DenyOOM | command.Quick, Run: mset,
		Group: "string", Since: "1.0.1", Complexity: "O(N) where N is the number of keys to set.",
		Categories: []string{"string"},
		Summary:    "Atomically sets several keys.",
		Keys:       []command.KeySpec{{Flags: []string{"OW", "update"}, BeginIndex: 1, LastKey: -1, Step: 2}},
		Args: []arg.Doc{
			arg.Block("key_value", arg.Key("key", 0), arg.String("value")).Many(),
		},
		Tips: []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
	},
	{
		Name: "msetnx", Arity: -3, Flags: command.Write | command.DenyOOM | command.Quick, Run: msetnx,
		Group: "string", Since: "1.0.1", Complexity: "O(N) where N is the number of keys to set.",
		Categories: []string{"string"},
		Summary:    "Atomically sets several keys only if none of them exists.",
		Keys:       []command.KeySpec{{Flags: []string{"OW", "insert"}, BeginIndex: 1, LastKey: -1, Step: 2}},
		Args: []arg.Doc{
			arg.Block("key_value", arg.Key("key", 0), arg.String("value")).Many(),
		},
		Tips: []string{"request_policy:multi_shard", "response_policy:agg_min"},
	},
	{
		Name: "psetex", Arity: 4, Flags: command.Write | command.DenyOOM | command.Quick, Run: psetex,
		Group: "string", Since: "2.6.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Sets a string with an expiry in milliseconds.",
		Keys:       []command.KeySpec{{Flags: []string{"OW", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("milliseconds"),
			arg.String("value"),
		},
	},
	{
		Name: "set", Arity: -3, Flags: command.Write | command.DenyOOM, Run: set, Long: setLong, KeyFlags: setKeyFlags,
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Sets a key to a string, replacing any existing value.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "update", "variable_flags"}, Notes: "RW and ACCESS due to the optional `GET` argument", BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("value"),
			arg.OneOf("condition", append([]arg.Doc{arg.Token("nx", "NX"), arg.Token("xx", "XX")}, conditions()...)...).AddedIn("2.6.12").Opt(),
			arg.Token("get", "GET").AddedIn("6.2.0").Opt(),
			arg.OneOf("expiration", arg.Integer("seconds").After("EX").AddedIn("2.6.12"), arg.Integer("milliseconds").After("PX").AddedIn("2.6.12"), arg.UnixTime("unix-time-seconds").After("EXAT").AddedIn("6.2.0"), arg.UnixTime("unix-time-milliseconds").After("PXAT").AddedIn("6.2.0"), arg.Token("keepttl", "KEEPTTL").AddedIn("6.0.0")).Opt(),
		},
		History: [][2]string{{"2.6.12", "Added the `EX`, `PX`, `NX` and `XX` options."}, {"6.0.0", "Added the `KEEPTTL` option."}, {"6.2.0", "Added the `GET`, `EXAT` and `PXAT` option."}, {"7.0.0", "Allowed the `NX` and `GET` options to be used together."}},
	},
	{
		Name: "setex", Arity: 4, Flags: command.Write | command.DenyOOM | command.Quick, Run: setex,
		Group: "string", Since: "2.0.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Sets a string with an expiry in seconds.",
		Keys:       []command.KeySpec{{Flags: []string{"OW", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("seconds"),
			arg.String("value"),
		},
	},
	{
		Name: "setnx", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Run: setnx,
		Group: "string", Since: "1.0.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Sets a string only if the key does not exist.",
		Keys:       []command.KeySpec{{Flags: []string{"OW", "insert"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.String("value"),
		},
	},
	{
		Name: "setrange", Arity: 4, Flags: command.Write | command.DenyOOM | command.Quick, Run: setrange,
		Group: "string", Since: "2.2.0", Complexity: "O(N) where N is the length of a string of up to 16 KiB or, for a longer string, the size of the 16 KiB chunks accessed",
		Categories: []string{"string"},
		Summary:    "Overwrites part of the string at a key, padding it with zero bytes as needed.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("offset"),
			arg.String("value"),
		},
	},
	{
		Name: "strlen", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: strlen,
		Group: "string", Since: "2.2.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Returns the length of the string at a key.",
		Keys:       []command.KeySpec{{Flags: []string{"RO"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
		},
	},
	{
		Name: "substr", Arity: 4, Flags: command.ReadOnly | command.StreamsReply, Run: getrange, Long: bytesLong,
		Group: "string", Since: "1.0.0", Complexity: "O(N) where N is the length of the substring",
		Categories:      []string{"string"},
		Summary:         "Returns a substring of the string at a key.",
		Keys:            []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		DeprecatedSince: "2.0.0", ReplacedBy: "`GETRANGE`",
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.Integer("start"),
			arg.Integer("end"),
		},
	},
}
