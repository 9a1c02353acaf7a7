package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// sameRouting compares the fields of COMMAND INFO that validate and route a request: the name,
// the arity, and the positions of the keys. Flags and tips differ between releases.
func sameRouting(args []string, redis, cairn wire.Value) bool {
	return len(args) == 2 || slices.EqualFunc(redis.Elems, cairn.Elems, func(a, b wire.Value) bool {
		if len(a.Elems) != 10 || len(b.Elems) != 10 {
			return a.Equal(b)
		}
		for _, i := range []int{1, 3, 4, 5} {
			if !a.Elems[i].Equal(b.Elems[i]) {
				return false
			}
		}
		// Redis names the commands of vector sets in upper case.
		return strings.EqualFold(a.Elems[0].Text, b.Elems[0].Text) && slices.EqualFunc(a.Elems[8].Elems, b.Elems[8].Elems, func(a, b wire.Value) bool {
			return pairs(a)["begin_search"].Equal(pairs(b)["begin_search"]) && pairs(a)["find_keys"].Equal(pairs(b)["find_keys"])
		})
	})
}

// sameDocumented compares which commands COMMAND DOCS describes. TestCoverage compares their
// options.
func sameDocumented(args []string, redis, cairn wire.Value) bool {
	return len(args) == 2 || slices.EqualFunc(slices.Sorted(maps.Keys(pairs(redis))), slices.Sorted(maps.Keys(pairs(cairn))), strings.EqualFold)
}

// sameInfo compares the rows of COMMAND INFO. Flags, categories and tips are compared as sets. A
// container may lack some of Redis's subcommands and may add those of later releases, but the
// subcommands that both have must match.
func sameInfo(args []string, redis, cairn wire.Value) bool {
	if len(args) == 2 {
		// The reply lists all commands, and the lists differ. TestCommandTableMatchesRedis in
		// server/handlers checks each command.
		return true
	}
	if len(redis.Elems) != len(cairn.Elems) {
		return false
	}
	for i := range redis.Elems {
		if !slices.Contains(changedIn72, strings.ToLower(args[2+i])) && !sameInfoRow(redis.Elems[i], cairn.Elems[i]) {
			return false
		}
	}
	return true
}

func sameInfoRow(redis, cairn wire.Value) bool {
	if redis.Null || cairn.Null || len(redis.Elems) != 10 || len(cairn.Elems) != 10 {
		return redis.Equal(cairn)
	}
	for i := range 9 {
		if !deepSorted(redis.Elems[i]).Equal(deepSorted(cairn.Elems[i])) {
			return false
		}
	}
	known := make(map[string]wire.Value)
	for _, sub := range redis.Elems[9].Elems {
		known[sub.Elems[0].Text] = sub
	}
	for _, sub := range cairn.Elems[9].Elems {
		if other, ok := known[sub.Elems[0].Text]; ok && !slices.Contains(changedIn72, sub.Elems[0].Text) && !sameInfoRow(other, sub) {
			return false
		}
	}
	return true
}

func deepSorted(v wire.Value) wire.Value {
	elems := make([]wire.Value, len(v.Elems))
	for i, e := range v.Elems {
		elems[i] = deepSorted(e)
	}
	v.Elems = elems
	return v.Sorted()
}

// changedIn72 lists the commands that Redis 7.2 added, and those that 7.2 or a later release
// describes differently from 7.0.
var changedIn72 = []string{"client|setinfo", "client|no-touch", "cluster|myshardid", "client|list", "client|kill", "waitaof",
	"bitcount", "blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin", "wait", "command|getkeys", "command|getkeysandflags",
	"hscan", "set", "zinter", "zinterstore", "zrank", "zrevrank", "zscan", "zunion", "zunionstore",
	"xadd", "xtrim", "xread", "xreadgroup", "bitop", "geosearch", "geosearchstore"}

// sameDocs compares the structure of COMMAND DOCS: the commands and their arguments. It ignores
// descriptions, which Cairn words differently, and histories, which refer to Redis releases.
func sameDocs(args []string, redis, cairn wire.Value) bool {
	if len(args) == 2 {
		return true
	}
	a, b := pairs(redis), pairs(cairn)
	if len(a) != len(b) {
		return false
	}
	for name, doc := range a {
		if slices.Contains(changedIn72, name) {
			continue
		}
		other, ok := b[name]
		if !ok || !sameArguments(pairs(doc)["arguments"], pairs(other)["arguments"]) {
			return false
		}
	}
	return true
}

func sameArguments(redis, cairn wire.Value) bool {
	if len(redis.Elems) != len(cairn.Elems) {
		return false
	}
	for i := range redis.Elems {
		a, b := pairs(redis.Elems[i]), pairs(cairn.Elems[i])
		// Names are ignored: Redis 7.2 renamed many, and clients rely on types and tokens.
		if a["type"].Text != b["type"].Text || a["token"].Text != b["token"].Text {
			return false
		}
		if !a["flags"].Sorted().Equal(b["flags"].Sorted()) || !sameArguments(a["arguments"], b["arguments"]) {
			return false
		}
	}
	return true
}
