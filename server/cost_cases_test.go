package server

import "strings"

// costCase is a kind of value, and the requests whose cost must not depend on its size.
type costCase struct {
	name string
	size int // of the small value
	// fill is Lua that creates the value k of size n. r is redis.call, and e(i) is element i.
	fill string
	// requests are separated by semicolons or newlines, and each runs on the original value. @ is
	// the key, and \@ an at sign. #size, #most, #mid and #next are n, n-5, n/2 and n/2+5. #first,
	// #element and #last are e(1), e(n/2) and e(n).
	requests string
}

// allRequests adds the requests that apply to every type.
func (v *costCase) allRequests() (requests []string) {
	all := v.requests + "; OBJECT ENCODING @; MEMORY USAGE @; EXPIRE @ 9999; RENAME @ @new; DEL @"
	for request := range strings.SplitSeq(strings.ReplaceAll(all, "\n", ";"), ";") {
		requests = append(requests, strings.TrimSpace(request))
	}
	return requests
}

const (
	listCostRequests = `LLEN @; LINDEX @ #mid; LRANGE @ #mid #next; LRANGE @ -10 -1; LSET @ #mid x
		LPUSH @ x; RPUSH @ x; LPUSHX @ x; RPUSHX @ x; LPOP @; RPOP @ 10; BLPOP @ 0; BRPOP @ 0
		LMPOP 1 @ LEFT COUNT 10; BLMPOP 0 1 @ RIGHT; RPOPLPUSH @ @; BRPOPLPUSH @ @new 0
		LMOVE @ @ LEFT RIGHT; BLMOVE @ @new LEFT LEFT 0; LMOVEM @ @ LEFT RIGHT COUNT 5 BULK
		BLMOVEM @ @new RIGHT LEFT 0 COUNT 5 OBO; LTRIM @ 5 -5; LPOS @ #first; LPOS @ x MAXLEN 10
		LINSERT @ AFTER #first x; LREM @ 1 #first; LREM @ -1 #last; SORT_RO @ BY nosort LIMIT 0 5`
	hashCostRequests = `HLEN @; HGET @ #element; HMGET @ #first #last x; HEXISTS @ x; HSTRLEN @ #element
		HSET @ x y; HDEL @ #element; HRANDFIELD @; HRANDFIELD @ 3 WITHVALUES; HRANDFIELD @ -3; HSCAN @ 0
		HEXPIRE @ 9999 FIELDS 1 #first; HGETDEL @ FIELDS 1 #first; HSETEX @ EX 9999 FIELDS 1 x y`
	setCostRequests = `SCARD @; SISMEMBER @ #element; SMISMEMBER @ #first x; SADD @ x; SREM @ #element
		SMOVE @ @few #element; SPOP @; SPOP @ 3; SRANDMEMBER @; SRANDMEMBER @ 3; SRANDMEMBER @ -3; SSCAN @ 0
		SINTER @ @few; SINTERSTORE @new @ @few; SINTERCARD 2 @ @few; SINTERCARD 2 @ @ LIMIT 3
		SDIFF @few @; SDIFFSTORE @new @few @; SDIFFCARD 2 @few @`
	zsetCostFill   = `for i = 1, n do r('zadd', k, i, e(i)) end r('zadd', k..'few', 1, e(1), 2, 'x')`
	streamCostFill = `for i = 1, n do r('xadd', k, i, 'f', e(i)) end `
)

var costCases = []*costCase{
	{"string", 40_000, `r('set', k, ('x'):rep(n))`,
		`STRLEN @; GETRANGE @ #mid #next; SUBSTR @ -5 -1; SETRANGE @ 100 y; APPEND @ y; GETBIT @ #mid
		SETBIT @ #mid 1; BITCOUNT @ #mid #next; BITPOS @ 1; BITPOS @ 0 #mid; BITFIELD @ INCRBY u8 #mid 1
		BITFIELD_RO @ GET u8 #mid; BITRANGEINTARRAY @ 0 -1 LIMIT 5; SET @ y; SET @ y IFEQ z; SETNX @ y
		SETEX @ 9999 y; PSETEX @ 9999999 y; CAIRN.SET @ y; MSET @ y; MSETNX @ y; MSETEX 1 @ y KEEPTTL; DELIFEQ @ y
		DELEX @ IFEQ y`},
	{"key", 40_000, `r('set', k, ('x'):rep(n), 'ex', 99999)`,
		`EXISTS @; TYPE @; TOUCH @; TTL @; PTTL @; EXPIRETIME @; PEXPIRETIME @; PERSIST @; PEXPIRE @ 9999999
		EXPIREAT @ 1; PEXPIREAT @ 9999999999999; OBJECT IDLETIME @; OBJECT REFCOUNT @; RENAMENX @ @new
		MOVE @ 1; UNLINK @; WATCH @`},
	{"list", 200, `for i = 1, n do r('rpush', k, e(i)) end`, listCostRequests + "; LTRIM @ 0 9"},
	{"irregular-list", 200, `for i = 1, n do r('rpush', k, e(i)) if i % 50 == 2 then r('rpush', k, 'x') end end
		r('lrem', k, 0, 'x')`, listCostRequests},
	{"hash", 200, `for i = 1, n do r('hset', k, e(i), i) end r('hset', k, 'long', e(1)..e(2))`, hashCostRequests + `
		HMSET @ x y; HSETNX @ x y; HINCRBY @ #element 1; HINCRBYFLOAT @ #element 0.5`},
	{"expiring-hash", 200, `for i = 1, n do r('hsetex', k, 'ex', 99999 + i, 'fields', 1, e(i), e(i)..i) end`, hashCostRequests + `
		HPEXPIRE @ 9999999 FIELDS 1 #last; HEXPIREAT @ 1 FIELDS 1 #first; HPERSIST @ FIELDS 1 #first
		HPEXPIREAT @ 9999999999999 FIELDS 1 #first; HTTL @ FIELDS 1 #last; HPTTL @ FIELDS 1 #last
		HEXPIRETIME @ FIELDS 1 #last; HPEXPIRETIME @ FIELDS 1 #last; HGETEX @ PERSIST FIELDS 1 #first`},
	{"set", 200, `for i = 1, n do r('sadd', k, e(i)) end r('sadd', k..'few', e(1), 'x')`, setCostRequests},
	{"expiring-set", 200, `for i = 1, n do r('saddex', k, 'ex', 99999 + i, 'members', 1, e(i)) end
		r('sadd', k..'few', e(1), 'x')`, setCostRequests + `
		SADDEX @ EX 9999 MEMBERS 1 x; SEXPIRE @ 9999 MEMBERS 1 #last; SPEXPIRE @ 9999999 MEMBERS 1 #last
		SEXPIREAT @ 1 MEMBERS 1 #first; SPEXPIREAT @ 9999999999999 MEMBERS 1 #first
		SPERSIST @ MEMBERS 1 #first; STTL @ MEMBERS 1 #last; SPTTL @ MEMBERS 1 #last
		SEXPIRETIME @ MEMBERS 1 #last; SPEXPIRETIME @ MEMBERS 1 #last`},
	{"zset-reads", 200, zsetCostFill,
		`ZCARD @; ZSCORE @ #element; ZMSCORE @ #first x; ZCOUNT @ #mid #next; ZRANGE @ 0 9; ZREVRANGE @ 0 9
		ZRANGEBYSCORE @ #mid #next; ZRANGEBYSCORE @ #most inf; ZREVRANGEBYSCORE @ #mid 0 LIMIT 0 5
		ZRANDMEMBER @; ZRANDMEMBER @ 3; ZRANDMEMBER @ -3; ZSCAN @ 0; ZINTER 2 @ @few
		ZINTERSTORE @new 2 @ @few; ZINTERCARD 2 @ @few; ZINTERCARD 2 @ @ LIMIT 3; ZDIFF 2 @few @
		ZDIFFSTORE @new 2 @few @; SORT @ BY nosort LIMIT 0 5`},
	{"zset-writes", 200, zsetCostFill,
		`ZADD @ #mid x; ZINCRBY @ #mid #first; ZREM @ #element; ZPOPMIN @; ZPOPMAX @ 10; BZPOPMIN @ 0
		BZPOPMAX @ 0; ZMPOP 1 @ MIN COUNT 3; BZMPOP 0 1 @ MAX; ZREMRANGEBYRANK @ 0 4
		ZREMRANGEBYSCORE @ #mid #next; ZREMRANGEBYSCORE @ -inf 5; ZMOVE @ @few MIN; BZMOVE @few @ MAX 0
		ZMOVEMEMBER @ @few MEMBERS 1 #element`},
	// A cold rank query scans one group of the order index, so the small value must fill a group.
	{"ranks", 2100, `for i = 0, n - 1, 100 do local a = {} for j = 1, 100 do a[2 * j - 1], a[2 * j] = i + j, i + j end
		r('zadd', k, unpack(a)) end`,
		`ZRANK @ #mid; ZREVRANK @ #mid; ZCOUNT @ 5 #mid; ZRANGE @ #mid #next; ZREVRANGE @ #mid #next
		ZRANGEBYSCORE @ 0 inf LIMIT #mid 5; ZRANGESTORE @new @ #mid #next; ZREMRANGEBYRANK @ #mid #next
		ZREMRANGEBYSCORE @ -inf inf; ZMOVE @ @new BYSCORE 5 #mid COUNT 3`},
	{"lex", 200, `for i = 1, n do r('zadd', k, 0, e(i)) end`,
		`ZLEXCOUNT @ [#element [#element; ZRANGEBYLEX @ [#element + LIMIT 0 5
		ZREVRANGEBYLEX @ [#element - LIMIT 0 5; ZREMRANGEBYLEX @ [#element [#element`},
	{"geo", 200, `for i = 1, n do r('geoadd', k, i % 100, math.floor(i / 100) / 4, e(i)) end`,
		`GEOADD @ 1 1 x; GEOPOS @ #element; GEOHASH @ #element; GEODIST @ #first #last; GEORADIUS @ 5 0 1 km
		GEORADIUS_RO @ 5 0 9000 km COUNT 3 ANY; GEORADIUSBYMEMBER @ #element 1 km
		GEORADIUSBYMEMBER_RO @ #element 1 km; GEOSEARCH @ FROMMEMBER #element BYBOX 1 1 km
		GEOSEARCHSTORE @new @ FROMLONLAT 5 0 BYRADIUS 1 km`},
	{"stream", 200, streamCostFill + `r('xgroup', 'create', k, 'g', n / 2)`,
		`XLEN @; XADD @ * f v; XADD @ MAXLEN #most * f v; XADD @ IDMP p i * f v; XRANGE @ #mid + COUNT 5
		XREVRANGE @ + - COUNT 5; XREAD COUNT 5 STREAMS @ #mid; XREADGROUP GROUP g a COUNT 5 STREAMS @ >
		XDEL @ #mid; XDEL @ #size; XTRIM @ MINID 5; XTRIM @ MAXLEN #most ACKED; XSETID @ 999999
		XINFO STREAM @; XINFO GROUPS @; XGROUP CREATE @ h #mid; XCFGSET @ IDMP-MAXSIZE 5; XIDMPRECORD @ p i #mid-0`},
	{"backlog", 200, streamCostFill + `r('xgroup', 'create', k, 'g', 0)
		r('xreadgroup', 'group', 'g', 'a', 'count', n - 5, 'streams', k, '>') r('xreadgroup', 'group', 'g', 'b', 'streams', k, '>')`,
		`XACK @ g #mid; XACK @ g 1; XACKDEL @ g IDS 1 #mid; XDELEX @ DELREF IDS 1 #mid; XNACK @ g FAIL IDS 1 #mid
		XPENDING @ g; XPENDING @ g #mid + 5; XPENDING @ g - + 5 b; XCLAIM @ g b 0 #mid
		XAUTOCLAIM @ g b 0 #mid COUNT 5; XAUTOCLAIM @ g b 99999999 0 COUNT 5; XTRIM @ MINID 5 DELREF
		XREADGROUP GROUP g b STREAMS @ 0; XREADGROUP GROUP g a COUNT 5 STREAMS @ #mid; XINFO CONSUMERS @ g
		XINFO STREAM @ FULL; XGROUP CREATECONSUMER @ g c; XGROUP DELCONSUMER @ g b; XGROUP SETID @ g 0
		XGROUP DESTROY @ g`},
	{"array", 200, `for i = 1, n do r('arring', k, n, e(i)) end`,
		`ARCOUNT @; ARLEN @; ARINFO @; ARNEXT @; ARGET @ #mid; ARMGET @ 1 #mid; ARGETRANGE @ #mid #next
		ARSCAN @ #mid #size LIMIT 5; ARGREP @ 0 #size MATCH 0 LIMIT 5; AROP @ #mid #next USED; ARLASTITEMS @ 5
		ARSET @ #mid x; ARMSET @ 1 x #mid y; ARINSERT @ x; ARRING @ #size x; ARSEEK @ #mid; ARDEL @ #mid
		ARDELRANGE @ #most #size`},
	{"json-array", 300, `local a = {} for i = 1, n do a[i] = e(i) end r('json.set', k, '$', cjson.encode({a = a}))`,
		`JSON.GET @ $.a[#mid]; JSON.GET @ $.a[#mid:#next]; JSON.SET @ $.a[#mid] 1; JSON.ARRLEN @ $.a
		JSON.ARRAPPEND @ $.a 1; JSON.ARRINSERT @ $.a #mid 1; JSON.ARRPOP @ $.a; JSON.ARRPOP @ $.a 0
		JSON.ARRTRIM @ $.a 5 #most; JSON.ARRINDEX @ $.a "#first"; JSON.DEL @ $.a[#mid]; JSON.OBJKEYS @ $
		JSON.STRLEN @ $.a[#mid]; JSON.STRAPPEND @ $.a[#mid] "x"; JSON.TYPE @ $.a; JSON.SET @ $ 1`},
	{"json-object", 300, `local o = {} for i = 1, n do o[i] = '"f'..i..'":{"n":2,"b":true,"s":"'..e(i)..'"}' end
		r('json.set', k, '$', '{'..table.concat(o, ',')..'}')`,
		`JSON.GET @ $.f#mid; JSON.MGET @ $.f#mid; JSON.RESP @ $.f#mid; JSON.OBJLEN @ $; JSON.SET @ $.x 1
		JSON.MSET @ $.f#mid 1; JSON.MERGE @ $ {"f#mid":{"n":3}}; JSON.FORGET @ $.f#mid; JSON.CLEAR @ $.f#mid
		JSON.NUMINCRBY @ $.f#mid.n 1; JSON.NUMMULTBY @ $.f#mid.n 2; JSON.NUMPOWBY @ $.f#mid.n 2
		JSON.TOGGLE @ $.f#mid.b; JSON.DEBUG MEMORY @ $.f#mid`},
	{"series", 1000, `for i = 1, n do r('ts.add', k, i, math.sin(i)) end r('ts.create', k..'sum') r('ts.create', k..'max')
		r('ts.createrule', k, k..'sum', 'aggregation', 'sum', 10)`,
		`TS.GET @; TS.INFO @; TS.ADD @ * 1; TS.ADD @ #mid 1 ON_DUPLICATE last; TS.MADD @ * 1; TS.INCRBY @ 1
		TS.DECRBY @ 1; TS.RANGE @ #mid #next; TS.RANGE @ - + COUNT 2 AGGREGATION avg 5; TS.REVRANGE @ - + COUNT 5
		TS.REVRANGE @ - + COUNT 2 AGGREGATION avg 5; TS.DEL @ #mid #next; TS.ALTER @ LABELS a b
		TS.CREATERULE @ @max AGGREGATION max 10; TS.DELETERULE @ @sum`},
	{"bloom", 20_000, `r('bf.reserve', k, 0.01, n) for i = 1, n / 1000 do r('bf.add', k, i) end`,
		`BF.ADD @ x; BF.MADD @ x y; BF.INSERT @ ITEMS x; BF.EXISTS @ 1; BF.MEXISTS @ 1 x; BF.CARD @; BF.INFO @
		BF.DEBUG @`},
	{"cuckoo", 20_000, `r('cf.reserve', k, n) for i = 1, n / 200 do r('cf.add', k, i) end`,
		`CF.ADD @ x; CF.ADDNX @ x; CF.INSERT @ ITEMS x; CF.INSERTNX @ ITEMS x; CF.EXISTS @ 1; CF.MEXISTS @ 1 x
		CF.COUNT @ 1; CF.DEL @ 1; CF.INFO @; CF.DEBUG @`},
	{"count-min", 2000, `r('cms.initbydim', k, n, 3) for i = 1, n / 50 do r('cms.incrby', k, i, 1) end`,
		`CMS.INCRBY @ 1 1; CMS.QUERY @ 1; CMS.INFO @`},
	{"top-k", 1000, `r('topk.reserve', k, 5, n, 3, 0.9) for i = 1, n / 25 do r('topk.add', k, i) end`,
		`TOPK.ADD @ x; TOPK.INCRBY @ 1 5; TOPK.QUERY @ 1; TOPK.COUNT @ 1; TOPK.LIST @; TOPK.INFO @`},
	{"suggestions", 200, `for i = 1, n do r('ft.sugadd', k, e(i), i) end`,
		`FT.SUGADD @ x 1; FT.SUGDEL @ #element; FT.SUGGET @ #element; FT.SUGLEN @`},
	{"vectors", 50, `for i = 1, n do r('vadd', k, 'values', 3, math.sin(i), math.cos(i), math.sin(i * i), e(i),
		'setattr', '"'..e(i)..'"') end`,
		`VCARD @; VDIM @; VINFO @; VEMB @ #element; VISMEMBER @ #element; VGETATTR @ #element
		VSETATTR @ #element {}; VRANDMEMBER @; VRANGE @ [#element + 5; VADD @ VALUES 3 1 2 3 x; VREM @ #element`},
}

// unmeasuredCommands lists the other commands that take keys, by the reason for omitting them.
var unmeasuredCommands = map[string]string{
	"linear: returns the whole value": `get getdel getex getset mget hgetall hkeys hvals smembers dump
		bf.scandump cf.scandump ft.get ft.mget`,
	"linear: the result depends on every element": `bitop lcs digest sunion sunioncard sunionstore zunion
		zunionstore cms.merge cf.compact copy migrate ft.add debug cairn.xrepair`,
	"linear in the request, which creates or replaces the value": `restore restore-asking himport|set
		bf.reserve bf.loadchunk cf.reserve cf.loadchunk cms.initbydim cms.initbyprob topk.reserve ts.create
		cairn.load cairn.loadchunk cairn.replace cairn.tslink`,
	"the value's size does not depend on the data added": `incr incrby incrbyfloat increx decr decrby pfadd
		pfcount pfdebug pfmerge tdigest.add tdigest.byrank tdigest.byrevrank tdigest.cdf tdigest.create
		tdigest.info tdigest.max tdigest.merge tdigest.min tdigest.quantile tdigest.rank tdigest.reset
		tdigest.revrank tdigest.trimmed_mean`,
	"grows with the square root of the size":              "vsim vlinks",
	"costs as much as the commands that it runs":          "eval eval_ro evalsha evalsha_ro fcall fcall_ro",
	"deletes a key as DEL does":                           "ft.del cairn.unstage",
	"needs an eviction policy, and reads only the record": "object|freq",
	"accesses no value":                                   "spublish ssubscribe sunsubscribe clusterscan",
}

// storeCostRequests has the requests of TestCostIsIndependentOfOtherKeys that costCases lacks. Each
// request after "=>" runs after the steps before it. See otherKeys for the other keys.
const storeCostRequests = `SET @ 1 => GET @; GETDEL @; GETEX @ EX 9; GETSET @ 2; MGET @ @new; DUMP @; COPY @ @new; DIGEST @; LCS @ @
	SET @ 1 => INCR @; INCRBY @ 2; INCRBYFLOAT @ 2; INCREX @; DECR @; DECRBY @ 2; BITOP NOT @new @; DEBUG DIGEST-VALUE @
	RESTORE @ 0 #payload; RESTORE-ASKING @ 0 #payload; CAIRN.LOAD @ #payload; CAIRN.UNSTAGE @ 1; MIGRATE 127.0.0.1 1 @ 0 1
	SELECT 1; DEL @; SELECT 0; SET @ 1 => MOVE @ 1
	HSET @ f v => HGETALL @; HKEYS @; HVALS @
	HIMPORT PREPARE fields f => HIMPORT SET @ fields v
	SADD @ m => SMEMBERS @; SUNION @ @; SUNIONCARD 1 @; SUNIONSTORE @new @
	ZADD @ 1 m => ZUNION 1 @; ZUNIONSTORE @new 1 @
	XADD @ 1 f v => CAIRN.XREPAIR @
	PFADD @ a => PFADD @ b; PFCOUNT @; PFMERGE @new @; PFDEBUG ENCODING @
	BF.RESERVE @ 0.01 100; CF.RESERVE @ 100; CMS.INITBYDIM @ 9 2; CMS.INITBYPROB @ 0.1 0.1; TOPK.RESERVE @ 3; TDIGEST.CREATE @
	BF.ADD @ a => BF.SCANDUMP @ 0
	CF.ADD @ a => CF.SCANDUMP @ 0; CF.COMPACT @
	CMS.INITBYDIM @ 9 2 => CMS.MERGE @ 1 @
	TDIGEST.CREATE @; TDIGEST.ADD @ 1 2 => TDIGEST.ADD @ 3; TDIGEST.BYRANK @ 0; TDIGEST.BYREVRANK @ 0; TDIGEST.CDF @ 1; TDIGEST.INFO @
	TDIGEST.CREATE @; TDIGEST.ADD @ 1 2 => TDIGEST.MAX @; TDIGEST.MIN @; TDIGEST.MERGE @new 1 @; TDIGEST.QUANTILE @ 0.5; TDIGEST.RANK @ 1
	TDIGEST.CREATE @; TDIGEST.ADD @ 1 2 => TDIGEST.REVRANK @ 1; TDIGEST.RESET @; TDIGEST.TRIMMED_MEAN @ 0.1 0.9
	VADD @ VALUES 2 1 2 a => VSIM @ ELE a; VLINKS @ a
	TS.CREATE @; TS.MGET FILTER id=50; TS.MRANGE - + FILTER id=50; TS.MREVRANGE - + FILTER id=50; TS.QUERYINDEX id=50
	EVAL return~1 1 @; EVAL_RO return~1 1 @
	SCRIPT LOAD return~1 => EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 @; EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 @
	FUNCTION LOAD REPLACE ` + costLibrary + ` => FCALL f 1 @; FCALL_RO f 1 @; FUNCTION DELETE l; FUNCTION FLUSH; FUNCTION LOAD REPLACE ` + costLibrary + `
	MULTI; SET @ 1 => EXEC
	LOLWUT; DBSIZE; RANDOMKEY; SCAN 0; KEYS {rare}*; SPUBLISH c m; SSUBSCRIBE c; SUNSUBSCRIBE c
	SWAPDB 2 3; CAIRN.KEYS SCAN 0 99999999 COUNT 10; CAIRN.KEYS USAGE 0 99999999 COUNT 10; CAIRN.KEYS DEFINITIONS
	CAIRN.CHANGES $ PAYLOADS; CAIRN.CHANGES $ DB 0 COUNT 10 SCAN 0 99999999
	SELECT 2; SET @ 1 => FLUSHDB
	CLUSTERSCAN 0; CLUSTER COUNTKEYSINSLOT 1; CLUSTER GETKEYSINSLOT 1 5
	FT.SEARCH idx \@tag:{t1}; FT.AGGREGATE idx w1 LOAD 1 tag; FT.PROFILE idx SEARCH QUERY w1; FT.EXPLAIN idx w1; FT.EXPLAINCLI idx w1
	FT.HYBRID idx SEARCH w1 VSIM \@vector 00000001 FILTER w1; FT.INFO idx; FT._LIST; FT.SYNDUMP idx; FT.SYNUPDATE idx g a b
	FT.GET idx doc:1; FT.MGET idx doc:1; FT.ADD idx @new 1 FIELDS tag new; FT.DEL idx @new; FT.ALIASLIST idx
	FT.DICTADD words a => FT.DICTADD words b; FT.DICTDUMP words; FT.DICTDEL words a
	FT.ALIASUPDATE alias idx => FT.ALIASUPDATE alias idx; FT.ALIASDEL alias
	FT.ALIASUPDATE added idx; FT.ALIASDEL added => FT.ALIASADD added idx`

const costLibrary = `#!lua~name=l|redis.register_function{function_name='f',callback=function()end,flags={'no-writes'}}`

// storeCostExemptions lists the commands that TestCostIsIndependentOfOtherKeys omits, by reason.
var storeCostExemptions = map[string]string{
	"processes all data, or starts work that does": `flushall save bgsave bgrewriteaof sync psync cairn.sync cairn.keys|snapshot
		cairn.backup|start cairn.purge|start cairn.scrub|start cairn.scrub|repair memory|bigkeys memory|purge`,
	"processes all documents or terms of an index": "ft.create ft.alter ft.drop ft.dropindex ft.tagvals ft.spellcheck",
	"visits each slot that has keys":               "cairn.keys|slots cluster|slot-stats",
	"changes the node's role or slots, or stops it": `shutdown replicaof slaveof failover client|pause cairn.cut|begin
		cluster|delslots cluster|delslotsrange cluster|flushslots cluster|flushslot cluster|reset cluster|meet cluster|recover
		cairn.standby|set cairn.standby|sync cairn.standby|writer cairn.standby|save`,
	"waits for another node":             "wait waitaof cairn.waitsync",
	"has no reply, or does not use keys": "client|reply replconf pfselftest",
	"needs the output of another command, and writes one key": `bf.loadchunk cf.loadchunk cairn.loadchunk cairn.replace
		cairn.tslink function|restore ft.cursor|read ft.cursor|del`,
	"needs an eviction policy, and reads only the record": "object|freq",
}
