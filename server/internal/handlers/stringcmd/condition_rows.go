package stringcmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// conditions returns the comparison arguments of SET and DELEX.
func conditions() []arg.Doc {
	return []arg.Doc{arg.String("ifeq-value").After("IFEQ"), arg.String("ifne-value").After("IFNE"),
		arg.String("ifdeq-digest").After("IFDEQ"), arg.String("ifdne-digest").After("IFDNE")}
}

var conditionCommands = []*command.Command{
	{
		Name: "delex", Arity: -2, Flags: command.Write | command.Fast, Run: delex, Need: delexNeed, Long: conditionLong,
		Group: "string", Since: "8.4.0", Complexity: "O(1), or O(N) for a digest where N is the length of the string.",
		Categories: []string{"string"},
		Summary:    "Deletes a key if its value equals, or differs from, a given value or digest.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "delete"}, BeginIndex: 1, Step: 1}},
		Args:       []arg.Doc{arg.Key("key", 0), arg.OneOf("condition", conditions()...).Opt()},
	},
	{
		Name: "delifeq", Arity: 3, Flags: command.Write | command.Fast, Run: delifeq, Long: alwaysLong,
		Group: "string", Since: "9.0.0", Complexity: "O(1)",
		Categories: []string{"string"},
		Summary:    "Deletes a key if its value equals a given string.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "access", "delete"}, BeginIndex: 1, Step: 1}},
		Args:       []arg.Doc{arg.Key("key", 0), arg.String("value")},
	},
	{
		Name: "digest", Arity: 2, Flags: command.ReadOnly | command.Fast, Run: digestOf, Long: alwaysLong,
		Group: "string", Since: "8.4.0", Complexity: "O(N) where N is the length of the string.",
		Categories: []string{"string"},
		Summary:    "Returns the XXH3 digest of a string in hexadecimal.",
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args:       []arg.Doc{arg.Key("key", 0)},
	},
	{
		Name: "msetex", Arity: -4, Flags: command.Write | command.DenyOOM | command.Quick, Run: msetex, Need: command.NeedsExpiry,
		Group: "string", Since: "8.4.0", Complexity: "O(N) where N is the number of keys to set.",
		Categories: []string{"string"},
		Summary:    "Atomically sets several keys with a shared expiry, optionally only if none or all of them exist.",
		Keys:       []command.KeySpec{{Flags: []string{"OW", "update"}, BeginIndex: 1, ByKeyNum: true, FirstKey: 1, Step: 2}},
		Args: []arg.Doc{
			arg.Integer("numkeys"),
			arg.Block("data", arg.Key("key", 0), arg.String("value")).Many(),
			arg.OneOf("condition", arg.Token("nx", "NX"), arg.Token("xx", "XX")).Opt(),
			arg.OneOf("expiration", arg.Integer("seconds").After("EX"), arg.Integer("milliseconds").After("PX"), arg.UnixTime("unix-time-seconds").After("EXAT"),
				arg.UnixTime("unix-time-milliseconds").After("PXAT"), arg.Token("keepttl", "KEEPTTL")).Opt(),
		},
	},
}
