package workload

import "slices"

// shape describes a kind of value for boundary cases. In its templates, ";" separates commands. The
// placeholders refer to a run of <count> elements, with the numbers <at> to <to> and the ranks
// <rank> to <torank>. <name> and <value> are the text of element <at>. <new> is an unused number.
type shape struct {
	own bool // see IsOwn
	// thresholds are the sizes of the value, or of a run of its elements, at which Cairn or Redis
	// changes its encoding or its algorithm. chunks are the sizes of the parts that they store.
	thresholds, chunks []int

	limits []string // one of these starts a case
	setup  []string // one of these precedes each listing
	// listing returns the elements or their number. Without it, only resizing changes the elements.
	listing   string
	unordered bool // the order of the listing is unspecified
	estimated bool // the listing is not exact

	// These add a run of elements, or remove one: anywhere, at the front or at the back. They have
	// no weights. See boundaryCase.forEach.
	grow, cut, cutFront, cutBack []string

	lines []string // the commands near the focus
}

// constants holds the arguments that a template cannot contain, or whose case must not vary.
var constants = map[string]string{
	"key": "big", "other": "big2", "f": "f", "m": "m", "g": "g", "h": "h", "c": "c", "d": "d",
	"emptyarray": "[]", "emptyobject": "{}", "emptystring": `""`, "maxindex": "18446744073709551614",
}

// anyType holds commands that copy or move a value without looking into it.
var anyType = []string{
	"1 (COPY <key> <other> REPLACE|COPY <key> <other> REPLACE ; RENAME <other> <key>|OBJECT ENCODING <key>)",
	"1 (PEXPIREAT <key> 99999999999999|PERSIST <key>|DEL <other>)",
}

var shapes = map[string]*shape{
	"strings": {
		thresholds: []int{44, 512, 1024, 16384, 32768, 49152}, chunks: []int{16384},
		listing: "STRLEN <key>",
		grow:    []string{"APPEND <key> <bytes>", "SETRANGE <key> <rank> <bytes>", "SETRANGE <key> <torank> <f>"},
		cutBack: []string{"SET <key> <before> [KEEPTTL]"},
		lines: slices.Concat(anyType, []string{
			"4 SETRANGE <key> <at> <bytes>",
			"1 APPEND <key> <bytes>",
			"4 GETRANGE <key> (<at> <to>|<backrank> -1|0 <at>)",
			"4 SETBIT <key> <atbit> (0|1)",
			"2 GETBIT <key> <atbit>",
			"4 BITFIELD <key> (GET i64 <atbit>|SET u16 <atbit> (0|65535)|INCRBY i33 <atbit> (0|-1|1))+",
			"3 BITCOUNT <key> (<at> <to>|0 <atbit> BIT|<atbit> -1 BIT)",
			"3 BITPOS <key> (0|1) (<at>|<at> <to>|<atbit> -1 BIT)",
			"2 BITOP (AND|OR|XOR) (<key>|<other>) <key> <other>",
			"1 (BITOP NOT <other> <key>|SET <other> <bytes>|GET <key>)",
		}),
	},
	"hll": {
		thresholds: []int{100, 1500, 1700, 3000}, chunks: []int{100},
		listing: "PFCOUNT <key>", estimated: true,
		grow: []string{"PFADD <key> ... <name>"},
		lines: slices.Concat(anyType, []string{
			"5 PFADD (<key>|<other>) [<name>] [<toname>]",
			"3 PFMERGE (<key> <other>|<other> <key>|<key>)",
			"3 (PFCOUNT <key> [<other>]|GET <key>)",
		}),
	},
	"lists": {
		thresholds: []int{6, 64, 128, 256, 500, 1024, 2100}, chunks: []int{128, 256},
		limits:   []string{"CONFIG SET list-max-listpack-size (-2|-2|128)"},
		listing:  "LRANGE <key> 0 -1",
		grow:     []string{"RPUSH <key> ... <value>", "RPUSH <key> ... <value>", "LPUSH <key> ... <value>"},
		cutFront: []string{"LPOP <key> <count>", "LTRIM <key> <pastrank> -1"},
		cutBack:  []string{"RPOP <key> <count>", "LTRIM <key> 0 <prevrank>"},
		lines: slices.Concat(anyType, []string{
			"6 LINSERT <key> (BEFORE|AFTER) <name> <value>",
			// Repeated insertions at one element use up the free positions next to it.
			"1 (LINSERT <key> (BEFORE|AFTER) <name> <f> ;){30} LLEN <key>",
			"6 LREM <key> (0|1|-1|<count>) (<name>|<name>|<toname>|<f>)",
			"3 LSET <key> (<rank>|<backrank>) (<value>|<f>)",
			"3 LINDEX <key> (<rank>|<backrank>)",
			"3 LRANGE <key> (<rank> <torank>|<backrank> -1)",
			"3 LTRIM <key> (<rank> -1|0 <rank>|0 -1|1 -2)",
			"2 (LPOP|RPOP) <key> [(0|<count>)]",
			"2 (LPUSH|RPUSH|LPUSHX|RPUSHX) <key> <value>",
			"2 LPOS <key> <name> [RANK -1] [COUNT 0] [MAXLEN <rest>]",
			"3 LMOVE (<key> <key>|<key> <other>|<other> <key>) (LEFT|RIGHT) (LEFT|RIGHT)",
		}),
	},
	"hashes": {
		thresholds: []int{16, 128, 256, 512, 1024, 2100}, chunks: []int{128, 512},
		listing: "HKEYS <key>", unordered: true,
		grow: []string{"HSET <key> ... <name> <value>", "@8v HSETEX <key> PXAT 9999999999999 FIELDS <count> ... <name> <value>"},
		cut: []string{"HDEL <key> ... <name>", "@8v HGETDEL <key> FIELDS <count> ... <name>",
			"@8v HPEXPIREAT <key> 1 FIELDS <count> ... <name>"},
		lines: slices.Concat(anyType, []string{
			"5 (HSET|HSETNX) <key> <name> <value>",
			"5 HDEL <key> <name> [<toname>]",
			"2 HINCRBY <key> <name> (0|1)",
			"3 (HMGET <key> <name> <toname>|HSTRLEN <key> <name>|HLEN <key>)",
			"1 (HGETALL <key>|HSCAN <key> 0 COUNT 100000|HRANDFIELD <key> <count>)",
			"4 @8v HPEXPIREAT <key> (1|9999999999998|9999999999999) [(NX|XX|GT|LT)] FIELDS 2 <name> <toname>",
			"3 @8v (HPERSIST|HPEXPIRETIME|HGETDEL) <key> FIELDS 2 <name> <toname>",
			"2 @8v HSETEX <key> [(FNX|FXX)] (KEEPTTL|PXAT 9999999999997) FIELDS 1 <name> <value>",
		}),
	},
	"sets": {
		thresholds: []int{16, 128, 256, 512, 1024, 2100}, chunks: []int{128, 512},
		listing: "SMEMBERS <key>", unordered: true,
		grow: []string{"SADD <key> ... <name>"},
		cut:  []string{"SREM <key> ... <name>"},
		lines: slices.Concat(anyType, []string{
			"5 SADD (<key>|<key>|<other>) <name> [<toname>]",
			"5 SREM <key> <name> [<toname>]",
			"2 SADD <key> <value> ; OBJECT ENCODING <key> ; SREM <key> <value> ; SMISMEMBER <key> <name> <toname>",
			"3 SMOVE (<key> <key>|<key> <other>|<other> <key>) <name>",
			"2 (SUNIONSTORE <key>|SDIFFSTORE <other>|SINTERSTORE <other>) <key> <other>",
			"1 (SINTERCARD 2 <key> <other>|SSCAN <key> 0 COUNT 100000|SRANDMEMBER <key> <count>|SPOP <key> 0)",
			// The servers pop different members.
			"2 COPY <key> <d> ; (SPOP <d> [<count>] ;)+ SCARD <d> ; SINTERCARD 2 <d> <key> ; DEL <d>",
		}),
	},
	"zsets": {
		thresholds: []int{16, 64, 128, 256, 512, 1024, 2048, 4096}, chunks: []int{16, 256, 2048},
		listing:  "ZRANGE <key> 0 -1",
		grow:     []string{"ZADD <key> ... <at> <name>", "ZADD <key> ... (0|<at>) <name>"},
		cut:      []string{"ZREMRANGEBYRANK <key> <rank> <torank>"},
		cutFront: []string{"ZPOPMIN <key> <count>", "ZREMRANGEBYRANK <key> 0 <torank>"},
		cutBack:  []string{"ZPOPMAX <key> <count>", "ZRANGESTORE <key> <key> 0 <prevrank>"},
		lines: slices.Concat(anyType, []string{
			"6 ZADD <key> [(NX|XX|GT|LT)] [CH] (<at>|<to>) (<name>|<name>|<value>)",
			"3 ZINCRBY <key> (0|1|-1|<count>) <name>",
			"5 ZREM <key> <name> [<toname>]",
			"4 ZREMRANGEBYSCORE <key> (<at>|<after>) <to>",
			"3 ZREMRANGEBYRANK <key> <rank> <torank>",
			"2 (ZPOPMIN|ZPOPMAX) <key> [(0|<count>)]",
			"4 (ZRANK|ZREVRANK|ZSCORE) <key> <name>",
			"4 ZRANGE <key> (<rank> <torank> [REV]|<after> <to> BYSCORE|-inf inf BYSCORE LIMIT <rank> <count>) WITHSCORES",
			"3 ZCOUNT <key> (<at> <to>|<after> inf|-inf <at>)",
			"1 (ZRANGESTORE <other> <key> <rank> <torank>|(ZUNIONSTORE <key>|ZINTERSTORE <other>) 2 <key> <other> AGGREGATE MAX)",
		}),
	},
	"streams": {
		thresholds: []int{8, 12, 64, 100, 200, 256, 300, 512, 1024, 2100}, chunks: []int{4, 100},
		limits:   []string{"CONFIG SET stream-node-max-entries (4|100)"},
		setup:    []string{"XGROUP CREATE <key> (<g>|<g>|<h>) 0 MKSTREAM"},
		listing:  "XRANGE <key> - <plus>",
		grow:     []string{"... XADD <key> <at> <f> <value>"},
		cut:      []string{"XDEL <key> ... <at>", "@8 XDELEX <key> DELREF IDS <count> ... <at>"},
		cutFront: []string{"XTRIM <key> MAXLEN <left>", "XTRIM <key> MINID <past>", "@8 XTRIM <key> MAXLEN <left> DELREF"},
		lines: []string{
			"6 XDEL <key> <at> [<to>]",
			"6 XTRIM <key> (MINID [~] <at>|MINID <at>|MAXLEN [~] <rest>)",
			"2 XADD <key> [(MINID [~] <at>|MAXLEN [~] <rest>)] <new> <f> <value>",
			"2 (XRANGE <key> (<at>|<after>) <to>|XREVRANGE <key> <at> - COUNT <count>|XINFO STREAM <key>)",
			"3 XREADGROUP GROUP (<g>|<g>|<h>) (<c>|<d>) [COUNT <count>] [NOACK] STREAMS <key> (>|>|<at>)",
			"2 XACK <key> <g> <at> [<to>]",
			"1 XCLAIM <key> <g> (<c>|<d>) 0 <at> <to> [FORCE] [JUSTID]",
			"1 XAUTOCLAIM <key> <g> (<c>|<d>) 0 <at> COUNT <count> [JUSTID]",
			"1 XPENDING <key> <g> [<at> <plus> <count> [<c>]]",
			"1 XGROUP (SETID <key> <g> <at>|DELCONSUMER <key> <g> <c>|DESTROY <key> <h>)",
			"2 @8 (XDELEX <key>|XACKDEL <key> <g>) (KEEPREF|DELREF|ACKED) IDS 2 <at> <to>",
			"2 @8 XTRIM <key> (MINID [~] <at>|MAXLEN [~] <rest>) (DELREF|ACKED)",
			"1 @8v COPY <key> <other> REPLACE ; RENAME <other> <key>",
		},
	},
	"arrays": {
		thresholds: []int{16, 128, 500, 1024, 4096, 8192}, chunks: []int{16, 4096},
		listing: "ARSCAN <key> 0 <maxindex>",
		grow:    []string{"@8 ARMSET <key> ... <at> <value>"},
		cut:     []string{"ARDEL <key> ... <at>", "ARDELRANGE <key> <at> <to>"},
		lines: slices.Concat(anyType, []string{
			"5 ARSET <key> <at> <value>+",
			"5 (ARDEL|ARDELRANGE) <key> <at> <to>",
			"4 (ARMGET|ARGETRANGE|ARSCAN) <key> <at> <to>",
			"2 (ARSEEK <key> <at>|ARINSERT <key> <value>+)",
			"2 (ARLEN <key>|ARCOUNT <key>|AROP <key> <at> <to> USED|ARLASTITEMS <key> <count>)",
			"1 ARRING <other> <count> <value>+",
		}),
	},
	"vectorsets": {
		thresholds: []int{16, 256, 512, 1024}, chunks: []int{16, 256},
		listing: "VRANGE <key> - <plus>", unordered: true,
		grow: []string{"@8 ... VADD <key> VALUES 3 <at> <component> 1 <name>"},
		cut:  []string{"... VREM <key> <name>"},
		lines: []string{
			"5 VADD <key> VALUES 3 (<at>|<to>) <component> 1 <name>",
			"5 VREM <key> <name>",
			"3 VSETATTR <key> <name> (<attributes>|<noattributes>)",
			"3 ((VEMB|VGETATTR|VISMEMBER) <key> <name>|VCARD <key>)",
			"2 VSIM <key> ELE <name> WITHSCORES TRUTH COUNT 3",
		},
	},
	"jsonarrays": {
		own: true, thresholds: []int{16, 128, 512, 2048, 4096}, chunks: []int{128, 512},
		setup:    []string{"JSON.SET <key> $ <emptyarray> NX"},
		listing:  "JSON.ARRLEN <key>",
		grow:     []string{"JSON.ARRAPPEND <key> $ ... <json>", "JSON.ARRINSERT <key> $ 0 ... <json>"},
		cut:      []string{"JSON.DEL <key> <byranks>"},
		cutFront: []string{"JSON.ARRTRIM <key> $ <pastrank> -1"},
		lines: slices.Concat(anyType, []string{
			"4 JSON.SET <key> <byrank> <json> [(NX|XX)]",
			"4 JSON.ARRINSERT <key> $ <rank> <json>+",
			"4 (JSON.ARRPOP <key> $ <rank>|JSON.DEL <key> <byranks>)",
			"2 JSON.ARRTRIM <key> $ (<rank> -1|0 <rank>|0 -1)",
			"3 JSON.STRAPPEND <key> <byrank> (<jsonbytes>|<emptystring>)",
			"3 JSON.GET <key> <byranks>",
		}),
	},
	"jsonobjects": {
		own: true, thresholds: []int{16, 128, 512, 1024}, chunks: []int{128, 512},
		setup:   []string{"JSON.SET <key> $ <emptyobject> NX"},
		listing: "JSON.OBJKEYS <key>",
		grow:    []string{"JSON.MSET ... <key> <byname> <json>", "... JSON.SET <key> <byname> <json>"},
		cut:     []string{"... JSON.DEL <key> <byname>"},
		lines: slices.Concat(anyType, []string{
			"5 JSON.SET <key> <byname> (<json>|<emptyobject>) [(NX|XX)]",
			"5 (JSON.DEL|JSON.CLEAR|JSON.GET) <key> <byname>",
			"3 JSON.MERGE <key> <byname> (<json>|<emptyobject>)",
			"3 JSON.STRAPPEND <key> <byname> (<jsonbytes>|<emptystring>)",
		}),
	},
	"series": {
		own: true, thresholds: []int{16, 64, 128, 256, 1024, 4096}, chunks: []int{10, 128},
		setup:   []string{"TS.CREATE <key> DUPLICATE_POLICY LAST ; TS.CREATE <other> ; TS.CREATERULE <key> <other> AGGREGATION SUM 10"},
		listing: "TS.RANGE <key> - <plus>",
		grow:    []string{"TS.MADD ... <key> <at> <component>"},
		cut:     []string{"TS.DEL <key> <at> <to>"},
		lines: []string{
			"6 TS.ADD <key> (<at>|<new>) <component> [ON_DUPLICATE (BLOCK|FIRST|SUM)]",
			"6 TS.DEL <key> <at> <to>",
			"4 (TS.RANGE|TS.REVRANGE) (<key>|<other>) <at> <to> [AGGREGATION MAX 10]",
			"1 TS.ALTER <key> LABELS [<f> <value>]",
		},
	},
	"suggestions": {
		own: true, thresholds: []int{16, 256}, chunks: []int{16},
		listing: "FT.SUGGET <key> <m> MAX 100000", unordered: true,
		grow: []string{"... FT.SUGADD <key> <word> 1"},
		cut:  []string{"... FT.SUGDEL <key> <word>"},
		lines: slices.Concat(anyType, []string{
			"5 FT.SUGADD <key> <word> (0|1|2) [INCR] [PAYLOAD <value>]",
			"5 (FT.SUGDEL <key> <word>|FT.SUGGET <key> <word> WITHSCORES WITHPAYLOADS)",
		}),
	},
	"bloom": {
		own: true, thresholds: []int{100, 300, 700, 1500, 3100}, chunks: []int{100},
		setup: []string{"BF.RESERVE <key> 0.01 100"},
		grow:  []string{"BF.MADD <key> ... <name>"},
		lines: slices.Concat(anyType, []string{"6 (BF.MADD|BF.MEXISTS) <key> <name> <toname>", "1 BF.INFO <key>"}),
	},
	"cuckoo": {
		own: true, thresholds: []int{128, 384, 896, 1920, 3968}, chunks: []int{128},
		setup: []string{"CF.RESERVE <key> 128 EXPANSION 2"},
		grow:  []string{"CF.INSERT <key> ITEMS ... <name>"},
		cut:   []string{"... CF.DEL <key> <name>"},
		lines: slices.Concat(anyType, []string{"9 (CF.ADD|CF.ADDNX|CF.DEL|CF.COUNT) <key> <name>", "2 (CF.COMPACT|CF.INFO) <key>"}),
	},
	"sketches": {
		own: true, thresholds: []int{16, 128, 512, 1024}, chunks: []int{32},
		// The top-k decay of 1 makes the replacement of an item independent of chance.
		setup: []string{"CMS.INITBYDIM <key> (127|128|129|2000) 4 ; TOPK.RESERVE <other> 20 (63|64|65|2000) 4 1 ; TDIGEST.CREATE <d>"},
		grow:  []string{"CMS.INCRBY <key> ... <name> 1", "TOPK.ADD <other> ... <name>", "TDIGEST.ADD <d> ... <at>"},
		lines: []string{
			"4 (CMS.INCRBY <key> <name> (0|<count>)|CMS.QUERY <key> <name>|CMS.MERGE <key> 1 <key>)",
			"4 (TOPK.ADD <other> <name>+|TOPK.LIST <other> WITHCOUNT)",
			"4 (TDIGEST.ADD <d> <at>|TDIGEST.RANK <d> <at>|TDIGEST.MERGE <d> 1 <d> OVERRIDE)",
			"1 (TDIGEST.RESET <d>|DEL <other>)",
		},
	},
}
