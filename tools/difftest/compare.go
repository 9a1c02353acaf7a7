package main

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
)

// A rule reports whether two replies that are not byte-identical are equivalent.
type rule func(args []string, redis, cairn wire.Value) bool

// rules covers the commands whose replies depend on time, randomness or the process. Names are
// lower case, with "|" before a subcommand. Errors and nulls are always compared exactly.
var rules = map[string]rule{
	"ttl":         within(3),
	"pttl":        within(3000),
	"expiretime":  within(3),
	"pexpiretime": within(3000),

	"httl":         within(3),
	"hpttl":        within(3000),
	"hexpiretime":  within(3),
	"hpexpiretime": within(3000),

	"keys":          sameMembers,
	"config|get":    samePairs,
	"function|list": sameMembers,
	// TestCommandTableMatchesRedis in server/handlers compares each command by its name.
	"command":      sameShape,
	"command|info": sameRouting,
	"command|list": sameShape,
	"scan":         sameScan,

	"hgetall":    sameEntries(2),
	"hkeys":      sameMembers,
	"hvals":      sameMembers,
	"hscan":      sameHScan,
	"hrandfield": sameLength, // the state check validates its reply

	"sort":    sameSort,
	"sort_ro": sameSort,

	"smembers":    sameMembers,
	"sinter":      sameMembers,
	"sunion":      sameMembers,
	"sdiff":       sameMembers,
	"sscan":       sameCollectionScan(1),
	"spop":        sameLength,
	"srandmember": sameLength,

	"zscan":       sameZScan,
	"zrandmember": sameLength, // the state check validates its reply

	"xpending": samePending,

	"randomkey":       sameShape, // the state check validates its reply
	"time":            sameShape,
	"lastsave":        sameShape,
	"role":            sameShape,
	"info":            sameShape,
	"dump":            sameShape, // Cross steps compare the contents
	"hello":           sameHello,
	"client|id":       sameShape,
	"client|info":     sameShape,
	"client|list":     sameShape,
	"object|idletime": sameShape,
	"object|freq":     sameShape,
	"memory|usage":    sameShape,
	"memory|stats":    sameShape,
	"memory|doctor":   sameShape,
	"lolwut":          sameShape,
	"command|count":   sameShape,
	"command|docs":    sameDocumented,
	"commandlog|len":  sameShape,
	"commandlog|get":  sameShape,
	"waitaof":         sameAcks,
	"slowlog|len":     sameShape,
	"slowlog|get":     sameShape,
	"latency|latest":  sameShape,
	"latency|history": sameShape,
}

// oracleRules take precedence over rules.
var oracleRules = map[oracle.Oracle]map[string]rule{
	oracle.Redis7: byName(map[string]rule{scoreCommands: sameScores(seventeenDigits), xinfoCommands: sameStreamInfo(oracle.Redis7),
		"command|info": sameInfo, "command|docs": sameDocs}),
	oracle.Redis8: byName(map[string]rule{scoreCommands: sameScores(nil), xinfoCommands: sameStreamInfo(oracle.Redis8),
		geoCommands: sameCoordinates, "xreadgroup": sameClaims, "arinfo": sameArrayInfo,
		"vinfo": sameVectorSetInfo, "vsim": sameSimilar, "vlinks": sameShape, "vrandmember": sameLength}),
	oracle.Valkey: byName(map[string]rule{scoreCommands: sameScores(nil), xinfoCommands: sameStreamInfo(oracle.Valkey)}),
}

const (
	scoreCommands = "zadd zincrby zscore zmscore zrange zrangebyscore zrevrange zrevrangebyscore zpopmin zpopmax zmpop bzpopmin bzpopmax bzmpop zunion zinter zdiff"
	geoCommands   = "geopos geosearch georadius georadius_ro georadiusbymember georadiusbymember_ro"
	xinfoCommands = "xinfo|stream xinfo|groups xinfo|consumers"
)

// byName expands keys that are space-separated lists of commands.
func byName(lists map[string]rule) map[string]rule {
	expanded := make(map[string]rule)
	for names, r := range lists {
		for name := range strings.FieldsSeq(names) {
			expanded[name] = r
		}
	}
	return expanded
}

// same reports whether the two replies to args are equivalent.
func same(o oracle.Oracle, args []string, redis, cairn wire.Value) bool {
	if redis.Equal(cairn) {
		return true
	}
	if redis.Kind != cairn.Kind || redis.Null || cairn.Null || redis.IsError() {
		return false
	}
	name := strings.ToLower(args[0])
	if row := workload.Lookup(args); row != nil && strings.HasSuffix(row.Name, "|help") || differences.Is(args, "debug", "help") {
		return true
	}
	for _, table := range []map[string]rule{oracleRules[o], rules} {
		if len(args) > 1 {
			if r, ok := table[name+"|"+strings.ToLower(args[1])]; ok {
				return r(args, redis, cairn)
			}
		}
		if r, ok := table[name]; ok {
			return r(args, redis, cairn)
		}
	}
	return false
}

func sameShape(_ []string, redis, cairn wire.Value) bool {
	return redis.Kind == cairn.Kind && redis.Null == cairn.Null
}

func sameMembers(_ []string, redis, cairn wire.Value) bool {
	return redis.Sorted().Equal(cairn.Sorted())
}

// sameEntries compares entries of n elements each, in any order. The pairs of a RESP3 map are also
// consecutive elements.
func sameEntries(n int) rule {
	return func(_ []string, redis, cairn wire.Value) bool {
		return entries(redis, n).Sorted().Equal(entries(cairn, n).Sorted())
	}
}

// entries groups the elements of v into arrays of n.
func entries(v wire.Value, n int) wire.Value {
	grouped := wire.Value{Kind: '*'}
	for chunk := range slices.Chunk(v.Elems, n) {
		grouped.Elems = append(grouped.Elems, wire.Value{Kind: '*', Elems: chunk})
	}
	return grouped
}

// sameCollectionScan is sameScan for HSCAN, SSCAN and ZSCAN, whose entries are n elements each.
func sameCollectionScan(n int) rule {
	return func(args []string, redis, cairn wire.Value) bool {
		if len(redis.Elems) != 2 || len(cairn.Elems) != 2 || redis.Elems[1].Kind != cairn.Elems[1].Kind {
			return false
		}
		if args[2] != "0" || redis.Elems[0].Text != "0" || cairn.Elems[0].Text != "0" {
			return redis.Elems[0].Kind == cairn.Elems[0].Kind
		}
		return sameEntries(n)(args, redis.Elems[1], cairn.Elems[1])
	}
}

func sameHScan(args []string, redis, cairn wire.Value) bool {
	if differences.Has(args, "novalues") {
		return sameCollectionScan(1)(args, redis, cairn)
	}
	return sameCollectionScan(2)(args, redis, cairn)
}

// sameAcks compares the number of replicas in the reply of WAITAOF. Whether the local log has been
// synced depends on timing.
func sameAcks(_ []string, redis, cairn wire.Value) bool {
	return len(redis.Elems) == 2 && len(cairn.Elems) == 2 && redis.Elems[0].Kind == cairn.Elems[0].Kind && redis.Elems[1].Equal(cairn.Elems[1])
}

// sameSort compares replies to SORT whose order is unspecified.
func sameSort(args []string, redis, cairn wire.Value) bool {
	return differences.SortOrderUnspecified(args) && len(redis.Elems) == len(cairn.Elems) &&
		(differences.Has(args, "limit") || redis.Sorted().Equal(cairn.Sorted()))
}

// sameLength compares randomly chosen replies, which must have the same length and structure.
func sameLength(_ []string, redis, cairn wire.Value) bool {
	if redis.Kind != cairn.Kind || redis.Null != cairn.Null || len(redis.Elems) != len(cairn.Elems) {
		return false
	}
	for i := range redis.Elems {
		if !sameLength(nil, redis.Elems[i], cairn.Elems[i]) {
			return false
		}
	}
	return true
}

// samePairs compares names and values in any order. The reply for "*" is not compared, because the
// servers have different directives.
func samePairs(args []string, redis, cairn wire.Value) bool {
	if slices.Contains(args, "*") {
		return true
	}
	a, b := pairs(redis), pairs(cairn)
	for name, v := range a {
		if !v.Equal(b[name]) {
			return false
		}
	}
	return len(a) == len(b)
}

// within returns a rule that tolerates the delay between the two servers' executions. The special
// values -1 and -2 must match exactly.
func within(tolerance int64) rule {
	return func(_ []string, redis, cairn wire.Value) bool {
		return sameLeaves(redis, cairn, func(redis, cairn wire.Value) bool {
			a, b := redis.Int(), cairn.Int()
			return a > 0 && b > 0 && a-b <= tolerance && b-a <= tolerance
		})
	}
}

// sameLeaves reports whether two replies have the same structure, and whether the function alike
// accepts each pair of scalars that are not equal.
func sameLeaves(redis, cairn wire.Value, alike func(redis, cairn wire.Value) bool) bool {
	return redis.Kind == cairn.Kind && redis.Null == cairn.Null && (redis.Text == cairn.Text || alike(redis, cairn)) &&
		slices.EqualFunc(redis.Elems, cairn.Elems, func(a, b wire.Value) bool { return sameLeaves(a, b, alike) })
}

// sameScan compares the keys if a single call returned all of them on both servers. Cursors and
// batch sizes are implementation details.
func sameScan(args []string, redis, cairn wire.Value) bool {
	if len(redis.Elems) != 2 || len(cairn.Elems) != 2 {
		return false
	}
	if args[1] != "0" || redis.Elems[0].Text != "0" || cairn.Elems[0].Text != "0" {
		return redis.Elems[0].Kind == cairn.Elems[0].Kind && redis.Elems[1].Kind == cairn.Elems[1].Kind
	}
	return redis.Elems[1].Sorted().Equal(cairn.Elems[1].Sorted())
}

// sameHello ignores the product, the connection ID and the cluster mode.
func sameHello(_ []string, redis, cairn wire.Value) bool {
	if len(redis.Elems) != len(cairn.Elems) {
		return false
	}
	for i := 0; i+1 < len(redis.Elems); i += 2 {
		if !redis.Elems[i].Equal(cairn.Elems[i]) {
			return false
		}
		switch key := redis.Elems[i].Text; key {
		case "server", "version", "id", "mode", "modules":
			if redis.Elems[i+1].Kind != cairn.Elems[i+1].Kind {
				return false
			}
		default:
			if !redis.Elems[i+1].Equal(cairn.Elems[i+1]) {
				return false
			}
		}
	}
	return true
}

// pairs parses a RESP3 map or a RESP2 array of names and values.
func pairs(v wire.Value) map[string]wire.Value {
	m := make(map[string]wire.Value, len(v.Elems)/2)
	for i := 0; i+1 < len(v.Elems); i += 2 {
		m[v.Elems[i].Text] = v.Elems[i+1]
	}
	return m
}
