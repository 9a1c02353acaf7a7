package differences

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// byDesign are the differences from all oracles.
var byDesign = []Section{
	{Title: "Keys and expiry", From: oracle.Any, Entries: keyspace},
	{Title: "Data types", From: oracle.Any, Entries: dataTypes},
	{Title: "Limits", From: oracle.Any, Entries: limits},
	{Title: "Transactions, scripts and notifications", From: oracle.Any, Entries: execution},
	{Title: "Persistence, replication and cluster", From: oracle.Any, Entries: replication},
	{Title: "Introspection", From: oracle.Any, Entries: introspection},
}

var keyspace = []Difference{
	{
		Name:     "key order",
		Commands: "keys scan",
		Cairn:    "`SCAN` and `KEYS` return keys in a different order, and cursors differ.",
		Note:     "The order is that of the store. Redis guarantees none.",
	},
	{
		Name:     "expired keys",
		Commands: "dbsize",
		Cairn:    "A key that is given an expiry in the past is deleted immediately. Other expired keys count in `DBSIZE` until they are deleted in the background.",
		Note:     "Redis deletes an expired key on access or in its own background cycle.",
	},
	{
		Name:     "expired fields",
		Commands: "hdel hexpire hlen hset",
		Cairn:    "An expired hash field is absent for every command except `HLEN`, which counts it until it is deleted.",
		Note:     "Redis's `HSET`, `HDEL` and `HEXPIRE` can still see an expired field.",
	},
	{
		Name:     "expiring set members",
		Commands: "saddex sexpire sexpireat sexpiretime spersist spexpire spexpireat spexpiretime spttl srem sttl",
		Cairn:    "`SEXPIRE` and related commands follow Redis 8.12. An expired member is absent for every command except `SCARD`. `ZUNION` and `ZINTER` accept sets with expiring members.",
		Note:     "Set members expire like hash fields. Redis's `SREM` counts an expired member.",
	},
	{
		Name:     "idle time",
		Commands: "object|freq object|idletime restore touch",
		Cairn:    "Reads reset `OBJECT IDLETIME` (approximately) only with `maxdisk` and an LRU or LFU policy. `OBJECT FREQ` needs `maxdisk` and an LFU policy. `RESTORE` ignores `IDLETIME` and `FREQ`.",
		Note:     "Accesses are recorded in a bounded sketch in memory, because recording them on disk would cost more than the read.",
		match: func(x Exchange) bool {
			return Is(x.Args, "object", "freq") && fails(x.Oracle, "An LFU") && fails(x.Cairn, "An LFU")
		},
	},
	{
		Name:     "object size",
		Commands: "memory|usage object|refcount",
		Cairn:    "`MEMORY USAGE` returns the bytes stored. `OBJECT REFCOUNT` is 2147483647 for the integers that Redis 7 shares, otherwise 1.",
		Note:     "Values are on disk, not objects in memory.",
		match: func(x Exchange) bool {
			// If the oracle reports a shared object, Cairn must too.
			return Is(x.Args, "object", "refcount") && x.Oracle.Kind == ':' && x.Cairn.Kind == ':' && x.Oracle.Text != "2147483647"
		},
	},
	{
		Name:     "DUMP",
		Commands: "dump migrate",
		Cairn:    "`DUMP` writes the oldest RDB version from 10 that holds the value, without compressing core types. It fails above `proto-max-bulk-len`. Only Cairn restores a stream that retains `IDMP` IDs.",
		Note:     "Redis 7.0 and all later servers read version 10.",
	},
	{
		Name:     "RESTORE",
		Commands: "restore restore-asking",
		Cairn:    "`RESTORE` reads payloads of Redis 2.2 to 8.12 and Valkey up to 10. It validates them more strictly than `sanitize-dump-payload yes`, and rejects a TTL that overflows.",
		Note:     "A payload is untrusted input.",
		diverges: true,
		match: func(x Exchange) bool {
			if !x.is("restore") || x.Oracle.IsError() || !fails(x.Cairn, "invalid expire time") {
				return false
			}
			ttl, err := strconv.ParseInt(x.Args[2], 10, 64)
			return err == nil && ttl > math.MaxInt64-time.Now().UnixMilli()
		},
	},
}

var dataTypes = []Difference{
	{
		Name:     "encoding of hashes and sets",
		Commands: "object|encoding",
		Cairn:    "A hash or set larger than `packed-max-bytes` is a `hashtable`, even within the `*-max-listpack-*` and `set-max-intset-entries` limits, and loses its insertion order.",
		Note:     "A write to such a key stores one element, not the whole value. To keep the order, set `packed-max-bytes 16kb`.",
		match: func(x Exchange) bool {
			if Is(x.Args, "config", "set", "get") && Has(x.Args, "packed-max-bytes") {
				return x.Oracle.IsError() || len(x.Oracle.Elems) < len(x.Cairn.Elems)
			}
			return x.encodings("listpack listpackex intset", "hashtable")
		},
	},
	{
		Name:     "encoding of long elements",
		Commands: "object|encoding",
		Cairn:    "If a collection is not a `listpack` only because an element is longer than 64 bytes, changing `*-max-listpack-value` can change its reported encoding.",
		Note:     "Cairn derives the encoding from the current setting each time it is reported.",
	},
	{
		Name:     "encoding of stored sets",
		Commands: "object|encoding",
		Cairn:    "If `set-max-intset-entries` is below `set-max-listpack-entries`, `SUNIONSTORE` and `SDIFFSTORE` can differ in choosing `listpack` or `hashtable`.",
		Note:     "Redis's choice depends on the random order in which it reads a `hashtable`.",
	},
	{
		Name:     "encoding of lists",
		Commands: "object|encoding",
		Cairn:    "A list that has become a `quicklist` is reported as a `listpack` again as soon as it shrinks to half of `list-max-listpack-size`.",
		Note:     "Redis also requires the quicklist to have a single node, which depends on the list's earlier writes.",
		match: func(x Exchange) bool {
			return x.encodings("quicklist", "listpack")
		},
	},
	{
		Name:     "saturation",
		Commands: "bitfield",
		Cairn:    "With `OVERFLOW SAT`, `BITFIELD SET` clamps every value below a signed field's range to its minimum.",
		Note:     "For values close to -9223372036854775808, Redis's check overflows, and it stores the maximum.",
	},
	{
		Name:     "encoding after SORT",
		Commands: "object|encoding",
		Cairn:    "`SORT` does not convert a sorted set to a `skiplist`, so a small one still stores a score of `-0` as `0`.",
		Note:     "Reads do not modify data.",
		match: func(x Exchange) bool {
			// These are the only sorted sets that the tester passes to SORT; a script can create
			// one under a list's name, and a mutated COPY under a set's.
			sorted := []string{"sz", "l0", "l1", "l2", "l3", "{t}l", "ll", "s:0", "s:1"}
			return x.encodings("skiplist", "listpack") && slices.ContainsFunc(sorted, func(name string) bool {
				return strings.HasSuffix(x.Args[2], name)
			})
		},
	},
	{
		Name:     "ties in SORT",
		Commands: "sort sort_ro",
		Cairn:    "Elements with equal `BY … ALPHA` weights, and the members of a set with `BY nosort`, can be in a different order. `LIMIT` can then select different elements, and `GET` read different keys.",
		Note:     "Redis guarantees no order for them.",
	},
	{
		Name:     "SORT with a constant GET",
		Commands: "sort sort_ro",
		Cairn:    "In a cluster, `SORT` accepts a `GET` pattern without `*`.",
		Note:     "Such a pattern names no key, so it cannot refer to another slot.",
		diverges: true, // with STORE
		match: func(x Exchange) bool {
			return x.is("sort", "sort_ro") && fails(x.Oracle, "GET option of SORT denied in Cluster mode") && hasConstantGet(x.Args)
		},
	},
	{
		Name:     "lexical ranges",
		Commands: "zlexcount zrange zrangebylex zrangestore zremrangebylex zrevrangebylex zscan",
		Cairn:    "`BYLEX` ranges can differ if the members of a `skiplist` sorted set have different scores. `ZSCAN` returns the members of a `skiplist` in a different order.",
		Note:     "Redis specifies lexical ranges only for equal scores.",
	},
	{
		Name:     "exact counts",
		Commands: "sunioncard",
		Cairn:    "`SUNIONCARD … APPROX` counts exactly; Redis 8.10 estimates within about 1%.",
		Note:     "Large sets are merged in order, which needs little memory.",
	},
	{
		Name:     "stored distances",
		Commands: "geosearchstore georadius georadiusbymember",
		Cairn:    "A distance stored by `STOREDIST` can differ in its last digits. Replies, which have four decimals, are the same.",
		Note:     "Cairn rounds sine and arcsine correctly; the C library does not always.",
	},
	{
		Name:     "consumer group lag",
		Commands: "xinfo|groups xinfo|stream",
		Cairn:    "`lag` and `entries-read` stay correct when unread entries are deleted or trimmed. The lag is unknown only if `XDEL` removed entries that the group has not read yet.",
		Note:     "Autoscalers depend on the lag. Redis miscounts it or reports it as unknown.",
	},
	{
		Name:     "stream internals",
		Commands: "xinfo|stream",
		Cairn:    "`radix-tree-keys` is the number of stream nodes that Redis would have, and `radix-tree-nodes` is that number plus one. `RESTORE` regroups entries by the current `stream-node-max-*` limits.",
		Note:     "Cairn has no radix tree. It tracks node boundaries so that trimming with `~` removes the same entries as in Redis.",
	},
}

var limits = []Difference{
	{
		Name:     "element size",
		Commands: "hmset hset hsetex hsetnx linsert lpush lpushx lset restore rpush rpushx sadd xadd zadd zincrby",
		Cairn:    "An element of a large collection (a field with its value, a stream entry with all its fields) is limited to 64 MiB.",
		Note:     "An element is stored as one record. Only strings are split into chunks.",
	},
	{
		Name:     "random elements",
		Commands: "hrandfield srandmember zrandmember",
		Cairn:    "With a negative count, `HRANDFIELD`, `SRANDMEMBER` and `ZRANDMEMBER` reject a reply above 256 MiB, counting 48 extra bytes per element.",
		Note:     "Redis builds a reply of any size until it runs out of memory.",
	},
	{
		Name:     "large replies",
		Commands: "dump get getrange hgetall hkeys hvals lpop lrange mget rpop smembers spop substr xrange xread xrevrange zpopmax zpopmin zrange zrangebylex zrangebyscore zrevrange zrevrangebylex zrevrangebyscore",
		Cairn:    "A large reply is streamed if it comes from one key or from `MGET`. `client-output-buffer-limit` applies to the buffered part (256 KiB or one element), not to the whole reply.",
		Note:     "Redis holds the entire reply in memory.",
	},
	{
		Name:  "slow readers",
		Cairn: "A client is disconnected if it takes over a minute to read 256 KiB of a streamed reply. If 256 replies are already waiting for their clients, the client that has stalled longest is disconnected.",
		Note:  "A streamed reply holds resources until it is read. If `client-output-buffer-limit` sets a soft limit for normal clients, its duration replaces the minute.",
	},
	{
		Name:  "aborted replies",
		Cairn: "A client is disconnected if disk corruption or a lack of memory interrupts a streamed reply.",
		Note:  "Part of the reply has already been sent.",
	},
	{
		Name:  "client memory",
		Cairn: "`maxmemory-clients` defaults to a quarter of `total-memory`, to which percentages also refer. Large requests wait for memory. A request that needs over three quarters of the limit fails with `OOM`.",
		Note:  "Redis has no limit by default, and enforces one only by disconnecting clients.",
	},
	{
		Name:     "script size",
		Commands: "eval eval_ro script|load",
		Cairn:    "A script's source is limited to 1 MiB. A script fails with `not enough memory` if its Lua values exceed 1 GiB. If it reaches `maxmemory-clients` before that, its writes are rolled back.",
		Note:     "A script must not exhaust the memory of the process. Compiling it needs 16 bytes per byte of source.",
	},
	{
		Name:     "script cache",
		Cairn:    "A script loaded only by `EVAL` is evicted after 500 newer ones, as in Redis 7.4. Cached scripts may use an eighth of `maxmemory-clients` for their source code, and so may function libraries.",
		Note:     "The cache is bounded.",
		Commands: "eval eval_ro function|load script|load",
	},
	{
		Name:  "long options in errors",
		Cairn: "An error about an unknown option quotes at most 128 bytes of it.",
		Note:  "The error stays short.",
		match: func(x Exchange) bool {
			return x.bothFail() && len(x.Cairn.Text) > 128 && len(x.Oracle.Text) > len(x.Cairn.Text) &&
				strings.HasPrefix(x.Oracle.Text, strings.TrimSuffix(x.Cairn.Text, "'"))
		},
	},
}

var execution = []Difference{
	{
		Name:     "WATCH and consumer groups",
		Commands: "watch",
		Cairn:    "A command that changes the size of a consumer group (`XREADGROUP`, `XACK`, `XCLAIM`, `XGROUP`, …) aborts a transaction that watches the stream.",
		Note:     "Consumer groups are part of the key's record.",
	},
	{
		Name:     "WATCH and SETBIT",
		Commands: "watch",
		Cairn:    "A `SETBIT` or `BITFIELD` that changes no bit aborts a watching transaction if it converts an `int` or `embstr` string to `raw`.",
		Note:     "The encoding is part of the key's record.",
	},
	{
		Name:     "AUTH in a transaction",
		Cairn:    "After many wrong passwords from one address, `AUTH` inside `MULTI` is an error.",
		Note:     "Such logins are delayed, and a transaction cannot wait.",
		Commands: "auth",
		match: func(x Exchange) bool {
			return x.Oracle.IsError() && fails(x.Cairn, "wrong passwords")
		},
	},
	{
		Name:     "blocked clients",
		Commands: "blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin xread xreadgroup",
		Cairn:    "A blocked client that is woken and finds nothing keeps its position in the queue.",
		Note:     "Clients are served in order of arrival. Redis 7.2 moves such a client to the end of the queue.",
	},
	{
		Name:     "concurrent scripts",
		Commands: "eval eval_ro evalsha evalsha_ro",
		Cairn:    "A script delays only commands that need its keys; no client gets `-BUSY`. Commands that need all keys (`FLUSHALL`, `SORT … BY`) wait for all running scripts and delay all other commands.",
		Note:     "Redis runs one command at a time.",
	},
	{
		Name:     "script errors",
		Commands: "eval eval_ro evalsha evalsha_ro fcall fcall_ro",
		Cairn:    "If a script's own error has the code `MOVED`, `ASK`, `TRYAGAIN`, `CLUSTERDOWN` or `LOADING`, `SCRIPTERROR` precedes it.",
		Note:     "Clients would run the script again, although it may have written.",
	},
	{
		Name:     "flush permissions",
		Commands: "flushall flushdb swapdb",
		Cairn:    "`FLUSHDB`, `FLUSHALL` and `SWAPDB` need write access to all keys.",
		Note:     "Redis ignores the user's key patterns, so one application can delete the keys of another.",
	},
	{
		Name:     "SCRIPT KILL",
		Commands: "script|kill",
		Cairn:    "`SCRIPT KILL` terminates all scripts that have run for `busy-reply-threshold` and rolls back their writes. A role change does the same after 5 seconds.",
		Note:     "Redis cannot roll back a script.",
	},
	{
		Name:     "library variables",
		Commands: "fcall fcall_ro",
		Cairn:    "Concurrent calls have separate copies of a library's local variables. A copy is discarded if its call is aborted, or if the idle copies together exceed a quarter of `maxmemory-clients`.",
		Note:     "Functions run in parallel, and their memory is bounded. Keep state in keys.",
	},
	{
		Name:     "script keys",
		Commands: "eval eval_ro evalsha evalsha_ro",
		Cairn:    "In a cluster a script can access any key of its node, as with the flag `allow-cross-slot-keys`.",
		Note:     "Scripts with undeclared keys keep working.",
	},
	{
		Name:     "redis.set_repl",
		Commands: "eval evalsha fcall",
		Cairn:    "`redis.set_repl` has no effect: every write of a script is logged and replicated.",
		Note:     "Replicas and recovery apply the same log as the primary's store.",
	},
	{
		Name:  "expired notifications",
		Cairn: "`expired` is published about 10 ms after the expiry (up to 500 ms under load), even if no client accesses the key. Setting an expiry in the past publishes it immediately.",
		Note:  "Expiry is driven by an index, not by sampling.",
	},
	{
		Name:     "keymiss notifications",
		Cairn:    "`keymiss` is published once per missing key. For `DELEX`, `HGETEX`, `XDELEX`, `XACKDEL` and any command that fails, Cairn and Redis or Valkey can disagree on whether to publish it.",
		Note:     "The servers look up keys at different points in these commands.",
		Commands: "delex hgetex xackdel xdelex",
	},
	{
		Name:  "other notifications",
		Cairn: "A replica uses the `notify-keyspace-events` of its primary.",
		Note:  "Events are replicated with the log.",
	},
	{
		Name:     "tracking invalidations",
		Commands: "client|tracking",
		Cairn:    "Invalidations arrive after the replies to earlier commands. A slot migration, `SWAPDB` and a full sync also send them. With `NOLOOP`, a key stays tracked after the client's own write.",
		Note:     "No client may keep a stale value.",
	},
	{
		Name:     "tracking permissions",
		Commands: "client|tracking",
		Cairn:    "`BCAST` reports only keys that the user may read. If an invalidation was withheld for that reason, a change of the user's permissions invalidates the client's entire cache.",
		Note:     "Key names are subject to the user's ACL.",
	},
}

var replication = []Difference{
	{
		Name:     "saving",
		Commands: "bgrewriteaof bgsave info save",
		Cairn:    "`SAVE`, `BGSAVE` and `BGREWRITEAOF` flush the store and sync the log; they write no dump file. The `aof_*` fields of `INFO` describe the log, and `rdb_changes_since_last_save` is 0.",
		Note:     "Acknowledged writes are already in the log. `appendfsync` defaults to `always`; Redis's default is `everysec`.",
	},
	{
		Name:     "SHUTDOWN",
		Commands: "shutdown",
		Cairn:    "`NOSAVE` loses no data, and the only effect of `FORCE` is to override `SAFE`. The node waits for lagging replicas, but not for those in a full sync.",
		Note:     "There is no save that can fail.",
	},
	{
		Name:     "SHUTDOWN in a cluster",
		Commands: "shutdown",
		Cairn:    "A primary first fails over to a replica. `NOW NOSAVE` skips the failover, but `NOW` alone does not. `SHUTDOWN ABORT` is rejected during the failover.",
		Note:     "Clients do not have to wait for failure detection.",
	},
	{
		Name:     "SYNC",
		Commands: "sync psync replconf",
		Cairn:    "`SYNC` sends an RDB file (for `redis-cli --rdb`) to one client at a time and closes the connection. `PSYNC`, and `SYNC` from a Redis replica, are errors.",
		Note:     "Cairn replicates its log with its own protocol.",
	},
	{
		Name:     "FAILOVER",
		Commands: "failover",
		Cairn:    "The primary promotes the replica with `REPLICAOF NO ONE`, logging in with `masteruser` and `masterauth`.",
		Note:     "Replicas of every release support that command.",
	},
	{
		Name:     "MIGRATE in a transaction",
		Commands: "migrate",
		Cairn:    "`MIGRATE` is rejected inside `MULTI`.",
		Note:     "A transaction holds locks and must not wait for another node.",
	},
	{
		Name:     "MIGRATE",
		Commands: "migrate",
		Cairn:    "`MIGRATE` sends no keys if the target rejects `AUTH` or `SELECT`. It deletes a key only after the target has confirmed it. It can also move local keys whose slot belongs to another node.",
		Note:     "No key reaches the wrong database, and `redis-cli --cluster fix` can repair a slot whose keys are on several nodes.",
	},
	{
		Name:     "SETSLOT on the target",
		Commands: "cluster|setslot",
		Cairn:    "`CLUSTER SETSLOT … NODE` and `ADDSLOTS` are rejected if another shard has keys in the slot, or does not respond. If the slot is unassigned, the node with the most keys first receives them.",
		Note:     "The remaining keys would become unreachable. For the same reason, `SETSLOT … STABLE` first returns the migrated keys.",
	},
	{
		Name:     "SETSLOT on a replica",
		Commands: "cluster|setslot",
		Cairn:    "A replica answers `CLUSTER SETSLOT … NODE` with `OK` if the named node already owns the slot.",
		Note:     "`redis-cli --cluster reshard` continues after a source has become a replica.",
	},
	{
		Name:  "blocked clients on failover",
		Cairn: "In a cluster, a client blocked on a primary that becomes a replica gets `-MOVED` and stays connected.",
		Note:  "Redis sends `-UNBLOCKED` and disconnects, as standalone Cairn does.",
	},
}

var introspection = []Difference{
	{
		Name:     "version",
		Commands: "command command|count command|list hello info",
		Cairn:    "`INFO` and `HELLO` report Redis 7.2.4 and the built-in modules `ReJSON`, `bf`, `search`, `timeseries` and `vectorset`; `INFO` adds `cairn_version`. `COMMAND LIST` lists only the supported commands.",
		Note:     "Clients select commands by version. `redis-version` changes it.",
	},
	{
		Name:     "help texts",
		Commands: "*|help command|docs lolwut memory|doctor",
		Cairn:    "`COMMAND DOCS`, `HELP` subcommands, `MEMORY DOCTOR` and `LOLWUT` use different wording.",
		Note:     "The texts are Cairn's own. Argument structures are the same.",
	},
	{
		Name:     "memory figures",
		Commands: "info memory|malloc-stats memory|purge memory|stats",
		Cairn:    "`used_memory` is the Go heap in use plus the record cache; `allocator_*` describe the Go runtime. Main-thread CPU, Lua memory, defragmentation and fork figures are 0.",
		Note:     "Fields that do not apply to Cairn have neutral values. `INFO engine` describes the store.",
	},
	{
		Name:     "LATENCY",
		Commands: "latency|doctor latency|graph latency|latest latency|history",
		Cairn:    "The only events are `command` and `fast-command`. `GRAPH` and `DOCTOR` have a different layout.",
		Note:     "The other events belong to the event loop, forks and eviction of Redis.",
	},
	{
		Name:     "HOTKEYS",
		Commands: "hotkeys|get",
		Cairn:    "A busy node samples commands, so the figures are estimates.",
		Note:     "Tracking uses less than 1% of the CPU time.",
	},
	{
		Name:     "DEBUG",
		Commands: "debug",
		Cairn:    "The subcommands are `SLEEP` (which blocks only its own connection), `SET-ACTIVE-EXPIRE`, `DIGEST-VALUE`, `ERROR`, `PROTOCOL` and `HELP`.",
		Note:     "The others inspect structures that Cairn lacks, or crash the server.",
	},
	{
		Name:     "Sentinel mode",
		Commands: "info",
		Cairn:    "`INFO` reports `redis_mode:sentinel` to a connection that has sent `SENTINEL` and no data commands.",
		Note:     "StackExchange.Redis requires it, and Cairn has no separate Sentinel process.",
	},
}

// hasConstantGet reports whether a SORT command has a GET pattern without '*'.
func hasConstantGet(args []string) bool {
	for i := 2; i+1 < len(args); i++ {
		if strings.EqualFold(args[i], "get") && !strings.Contains(args[i+1], "*") {
			return true
		}
	}
	return false
}
