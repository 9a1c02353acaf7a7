// Package differences is the list of what Cairn answers otherwise than Redis on purpose.
package differences

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// Difference is one from Debian's Redis 7.0 that Cairn has on purpose.
// docs/differences.md is generated from this list.
type Difference struct {
	Name, What, Why string
	// Commands are those that differ in this way from Redis 7.2 as well: docs/commands.md refers to it. "config|*" is each subcommand, "*|help" each of
	// that name.
	Commands string
	// match reports whether the replies differ in this way. It is nil where the
	// tester does not look (see rules).
	match func(args []string, redis, cairn wire.Value) bool
}

// All is the list.
var All = []Difference{
	{
		Name: "messages to oneself",
		What: "A connection that listens to what it publishes gets the message behind the reply, and behind that of `EXEC`. Redis 7.0 sends it in front, and in the midst of a transaction's replies.",
		Why:  "This is the order of Redis 7.2.",
	},
	{
		Name: "commands of 7.2",
		What: "`CLIENT SETINFO`, `CLIENT NO-TOUCH` and what else Redis 7.2 added are served; Redis 7.0 reports unknown subcommands.",
		Why:  "Cairn follows Redis 7.2, the last release under a free licence; 7.0 is what Debian ships for comparison.",
		match: func(args []string, redis, _ wire.Value) bool {
			return redis.IsError() && Is(args, "client", "setinfo", "no-touch")
		},
	},
	{
		Name:     "later hash commands",
		Commands: "hexpire hexpireat hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hscan hsetex httl",
		What:     "`HEXPIRE` and its kin are served as in Redis 7.4, with `HSCAN … NOVALUES`, and `HGETEX`, `HSETEX` and `HGETDEL` as in Redis 8. A field that has expired is absent for every command but `HLEN`, which counts it until it is removed.",
		Why:      "Expiry of fields belongs to a durable store. Redis's `HSET`, `HDEL` and `HEXPIRE` still see an expired field that it has not removed yet.",
		match: func(args []string, redis, _ wire.Value) bool {
			return Is(args, "hscan") && redis.IsError() && slices.ContainsFunc(args, func(a string) bool { return strings.EqualFold(a, "novalues") })
		},
	},
	{
		Name:     "members that expire",
		Commands: "saddex sexpire sexpireat sexpiretime spersist spexpire spexpireat spexpiretime spttl sttl",
		What:     "`SEXPIRE` and its kin are served as in Redis 8.12. A member that has expired is absent for every command but `SCARD`, which counts it until it is removed. `ZUNION` and its like take such sets, too.",
		Why:      "As with fields of hashes. Redis's `SREM` still counts an expired member, and its sorted sets refuse such sets.",
	},
	{
		Name:     "hot keys",
		Commands: "hotkeys|get",
		What:     "On a busy node `HOTKEYS` counts some commands for all, so that what it tells are estimates.",
		Why:      "So a search takes less than 1% of the processors' time, and can run whenever it is needed.",
	},
	{
		Name:     "failover",
		Commands: "failover",
		What:     "`FAILOVER` has the replica take over by `REPLICAOF NO ONE`, for which the primary logs in there with its `masteruser` and `masterauth`.",
		Why:      "Replicas of every release know that request.",
	},
	{
		Name:     "many random fields",
		Commands: "hrandfield srandmember zrandmember",
		What:     "`HRANDFIELD`, `SRANDMEMBER` and `ZRANDMEMBER` with a negative count refuse a reply of more than 256 MiB, counting 48 bytes around each element.",
		Why:      "Redis builds it in memory, however long, until the process is killed.",
	},
	{
		Name:     "exact counts",
		Commands: "sunioncard",
		What:     "`SUNIONCARD … APPROX` counts exactly. Redis 8.10 estimates, within about 1%.",
		Why:      "Large sets are merged in order, so that an exact count needs little memory, too.",
	},
	{
		Name:     "large replies",
		Commands: "get getrange hgetall hkeys hvals lpop lrange rpop smembers spop substr xrange xread xrevrange zpopmax zpopmin zrange zrangebylex zrangebyscore zrevrange zrevrangebylex zrevrangebyscore",
		What:     "A large reply of a read of one key is sent while it is written: `client-output-buffer-limit` bounds what waits of it, 256 KiB or an element, not its length. A client that takes less than 256 KiB in a minute, or in the seconds of its soft limit, is closed, and so is the one that has waited longest when 256 others wait, too; so is one whose reply can't be finished because of damage on the disk, and one with more than 1 GiB of replies that could not be sent yet: what it has popped by such a command is gone.",
		Why:      "Redis has the whole reply in memory.",
	},
	{
		Name: "small sets",
		What: "A small set is a `listpack` also when its members are no integers, with the directives `set-max-listpack-entries` and `set-max-listpack-value`, as in Redis 7.2; in Redis 7.0 it is a `hashtable`.",
		Why:  "Cairn follows Redis 7.2.",
		match: func(args []string, redis, cairn wire.Value) bool {
			switch {
			case Is(args, "object", "encoding"):
				// An SADD that names a member twice may have more arguments than an intset takes: that counts in 7.2.
				return redis.Text == "hashtable" && cairn.Text == "listpack" || redis.Text == "intset" && slices.Contains([]string{"listpack", "hashtable"}, cairn.Text)
			case Is(args, "config", "set", "get") && len(args) > 2: // GET where a SET was damaged
				directive := strings.ToLower(args[2])
				return (strings.HasPrefix(directive, "set-max-listpack-") || directive == "packed-max-bytes") && (redis.IsError() || len(redis.Elems) == 0)
			}
			return false
		},
	},
	{
		Name: "arguments about absent keys",
		What: "`BITCOUNT` and `BITPOS` refuse illegal arguments before they look at the key, as Redis 7.2; Redis 7.0 answers 0 or -1 when it does not exist, and `WRONGTYPE` when it is no string.",
		Why:  "Cairn follows Redis 7.2.",
		match: func(args []string, redis, cairn wire.Value) bool {
			return (Is(args, "bitcount") || Is(args, "bitpos")) && (redis.Kind == ':' || strings.HasPrefix(redis.Text, "WRONGTYPE")) && cairn.IsError()
		},
	},
	{
		Name:     "encoding of lists",
		Commands: "object|encoding",
		What:     "`OBJECT ENCODING` of a list is `listpack` or `quicklist`, as in Redis 7.2; in Redis 7.0 it is always `quicklist`. A quicklist is called listpack again when it takes half of `list-max-listpack-size`; Redis also waits until it is one node.",
		Why:      "Cairn follows Redis 7.2. Where a quicklist's nodes end depends on the order of all changes.",
		match: func(args []string, redis, cairn wire.Value) bool {
			return Is(args, "object", "encoding") && redis.Text == "quicklist" && cairn.Text == "listpack"
		},
	},
	{
		Name:     "lag of consumer groups",
		Commands: "xinfo|groups xinfo|stream",
		What:     "The lag of a group, and how many entries it has read, are right also when entries were deleted or trimmed before they came to it; the lag is unknown only in the middle of a stream from which entries further on were deleted by name.",
		Why:      "Redis 7.2 miscounts them, and later versions know the lag less often. Autoscalers go by it.",
	},
	{
		Name:     "encoding of small hashes and sets",
		Commands: "object|encoding",
		What:     "A hash or a set that takes more than `packed-max-bytes` is a `hashtable`, also within the `*-max-listpack-*` and `set-max-intset-entries` of Redis, where it is a `listpack` or an `intset`. As long as it is one of these its order is Redis's. Where an element of more than 64 bytes alone decides, the name follows a change of `*-max-listpack-value`.",
		Why:      "A larger one has a record for each element, in the order of their hashes, so that a change writes one of them. `CONFIG SET packed-max-bytes 16kb` keeps the order of all.",
		match: func(args []string, redis, cairn wire.Value) bool {
			return Is(args, "object", "encoding") && slices.Contains([]string{"listpack", "intset"}, redis.Text) && cairn.Text == "hashtable"
		},
	},
	{
		Name:     "encoding after SORT",
		Commands: "object|encoding",
		What:     "`SORT` leaves the encoding of a sorted set as it is; Redis makes it a `skiplist`.",
		Why:      "What reads changes nothing.",
		match: func(args []string, redis, cairn wire.Value) bool {
			// The tester sorts only sorted sets whose names end so, and those that a script has made in the place of a list.
			sorted := func(key string) bool {
				return slices.ContainsFunc([]string{"sz", "l0", "l1", "ll"}, func(end string) bool { return strings.HasSuffix(key, end) })
			}
			return Is(args, "object", "encoding") && len(args) > 2 && sorted(args[2]) && redis.Text == "skiplist" && cairn.Text == "listpack"
		},
	},
	{
		Name: "the least integer",
		What: "`LREM` with a count, and `LPOS` with a rank, of -9223372036854775808 are errors.",
		Why:  "Its opposite is no 64-bit integer. Redis 7.2 refuses it, too; 7.0 does not.",
		match: func(args []string, _, cairn wire.Value) bool {
			return (Is(args, "lrem") || Is(args, "lpos")) && strings.HasPrefix(cairn.Text, "ERR value is out of range, value must between")
		},
	},
	{
		Name:     "long elements",
		Commands: "hmset hset hsetex hsetnx linsert lpush lpushx lset restore rpush rpushx sadd xadd zadd zincrby",
		What:     "An element of a large collection (a field with its value, an entry of a stream with all its fields) may take up to 64 MiB, in Redis each part `proto-max-bulk-len`.",
		Why:      "An element lies in the store as a whole; a string is divided into chunks.",
	},
	{
		Name: "scores",
		What: "Numbers in replies have as few digits as tell them from others, as in Redis 7.2 (`0.1`); Redis 7.0 prints 17 (`0.10000000000000001`). `ZRANK` and `ZREVRANK` take `WITHSCORE`. `ZADD` and `GEOADD` of more members at once than fit into a listpack make a skiplist even when they turn out to be the same ones.",
		Why:  "Cairn follows Redis 7.2.",
		match: func(args []string, redis, cairn wire.Value) bool {
			return Is(args, "object", "encoding") && redis.Text == "listpack" && cairn.Text == "skiplist"
		},
	},
	{
		Name:     "ranges by members",
		Commands: "zlexcount zrange zrangebylex zrangestore zremrangebylex zrevrangebylex zscan",
		What:     "`ZRANGEBYLEX` and its kin may find others than Redis in a skiplist whose members are neither of one score nor ordered by name. `ZSCAN` returns the members of a skiplist in another order.",
		Why:      "What Redis finds there depends on chance; it specifies ranges of members for one score only.",
	},
	{
		Name:     "distances",
		Commands: "geosearchstore georadius georadiusbymember",
		What:     "A distance that `STOREDIST` stores may differ in the 17th digit. Replies of distances have four decimals, and are the same.",
		Why:      "Redis takes sine and arcsine from the C library, which does not always round to the nearest number. Cairn does.",
	},
	{
		Name: "order of HELLO",
		What: "`HELLO` checks its syntax before it authenticates, as Redis 7.2; Redis 7.0 the other way round.",
		Why:  "Cairn follows Redis 7.2.",
		match: func(args []string, redis, cairn wire.Value) bool {
			return Is(args, "hello") && strings.HasPrefix(redis.Text, "WRONGPASS") && cairn.IsError()
		},
	},
	{
		Name:     "versions",
		Commands: "command command|count command|list hello info",
		What:     "`INFO` and `HELLO` report `redis_version` 7.2.4 beside `cairn_version`; `COMMAND COUNT` and `COMMAND LIST` hold the commands that are served.",
		Why:      "Clients choose their commands by the version; an honest list keeps them from calling what is not there.",
	},
	{
		Name:     "descriptions",
		Commands: "*|help command|docs lolwut memory|doctor",
		What:     "`COMMAND DOCS`, the `HELP` subcommands, `MEMORY DOCTOR` and `LOLWUT` say the same in other words.",
		Why:      "The texts are Cairn's own; names, arguments and their structure are compared exactly.",
	},
	{
		Name:     "order",
		Commands: "keys scan",
		What:     "`SCAN` and `KEYS` return keys in another order, `SCAN` with other cursors.",
		Why:      "Redis's order is that of its hash table; Cairn's that of its store. Redis promises neither.",
	},
	{
		Name:     "sizes and idle times",
		Commands: "memory|usage object|freq object|idletime object|refcount restore touch",
		What:     "`MEMORY USAGE` gives the bytes stored for a key; `OBJECT IDLETIME` counts from the last write of the key, and `TOUCH`, reads and `RESTORE … IDLETIME` do not change it. `OBJECT FREQ` is an error under every `maxmemory-policy`, and says why. `OBJECT REFCOUNT` depends on the value alone: 2147483647 for the integers that Redis shares, else 1.",
		Why:      "Data is on disk: there is no object in memory to measure, and a clock write for each read would cost more than the read.",
		match: func(args []string, redis, cairn wire.Value) bool {
			if Is(args, "object", "refcount") {
				// What Redis shares, Cairn must call shared too.
				return redis.Kind == ':' && cairn.Kind == ':' && redis.Text != "2147483647"
			}
			return Is(args, "object", "freq") && strings.HasPrefix(redis.Text, "ERR An LFU") && strings.HasPrefix(cairn.Text, "ERR An LFU")
		},
	},
	{
		Name:     "expired keys",
		Commands: "dbsize",
		What:     "A key that is set with, or given, an expiry that has passed is gone at once; other expired keys are removed in the background. `DBSIZE` may differ in between.",
		Why:      "Redis counts an expired key until something touches it or its background cycle finds it.",
	},
	{
		Name: "consumers of streams",
		What: "`XREADGROUP`, `XCLAIM` and `XAUTOCLAIM` create the consumer also when it gets nothing, and `XINFO` tells `inactive` and `active-time`, as Redis 7.2; in 7.0 there is no such consumer.",
		Why:  "Cairn follows Redis 7.2.",
		match: func(args []string, redis, cairn wire.Value) bool {
			return Is(args, "xgroup", "createconsumer") && redis.Text == "1" && cairn.Text == "0"
		},
	},
	{
		Name: "errors of streams",
		What: "`XADD` with `<ms>-*` says that the id is too small when `<ms>` has no sequence left; `XSETID` refuses an id before the greatest deleted one; an unbalanced list of streams is told with the command's name; `+` is an id for `XREAD` only, and `XREADGROUP` says so.",
		Why:  "So does Redis 7.2; 7.0 says that the elements are too large, sets the id, and always says `XREAD`.",
		match: func(args []string, redis, cairn wire.Value) bool {
			return Is(args, "xsetid") && strings.Contains(cairn.Text, "max_deleted_entry_id") || Is(args, "xadd") && redis.Text == "ERR Elements are too large to be stored" && strings.Contains(cairn.Text, "equal or smaller") ||
				strings.HasPrefix(cairn.Text, "ERR The + ID is meaningless") ||
				Is(args, "xread") && slices.Contains(args, "+") && strings.HasPrefix(redis.Text, "ERR Invalid stream ID") ||
				strings.HasPrefix(redis.Text, "ERR Unbalanced XREAD list") && strings.HasPrefix(cairn.Text, "ERR Unbalanced '"+strings.ToLower(args[0])+"' list")
		},
	},
	{
		Name:     "inside of streams",
		Commands: "xinfo|stream",
		What:     "In `XINFO STREAM`, `radix-tree-keys` is what Redis would have, and `radix-tree-nodes` one more. What it tells of producers' marks (`XADD … IDMP`) is there once the stream has had any, or limits of its own, and counts those that are too old until the next one comes.",
		Why:      "Entries lie one by one in the store. Their grouping is kept, so that approximate trimming deletes what Redis deletes; there is no tree above it. `RESTORE` groups them anew by the present limits.",
	},
	{
		Name: "keyspace events",
		What: "`expired` comes some 10 ms after the expiry, under load up to half a second, whether or not anybody asks for the key, and right behind `set` and `expire` for a key that is set with an expiry that has passed. " +
			"`keymiss` comes once for each key that a command looks for in vain, and not for one whose arguments are refused; Redis's `XREAD` tells it twice, and `BITCOUNT`, `BITPOS`, `LCS` and `XAUTOCLAIM` in Redis 7.0 before they look at their arguments. " +
			"`xgroup-createconsumer` comes with the consumers that Redis 7.2 makes. Nothing is evicted, so there is no `evicted`. On a replica the `notify-keyspace-events` of its primary counts.",
		Why: "Redis deletes an expired key when somebody asks for it, or when its cycle finds it.",
	},
	{
		Name:     "WATCH",
		Commands: "watch",
		What:     "What makes the consumer groups of a stream larger or smaller (`XREADGROUP`, `XACK`, `XCLAIM`, `XGROUP`, …) fails an `EXEC` that watches the key; in Redis only what changes entries does. So does `SETBIT` of a bit that has the value already when it makes a raw string of an integer or of a short (`embstr`) one.",
		Why:      "A watched key is one whose record is written, and the group and the encoding belong to it.",
	},
	{
		Name: "AUTH in a transaction",
		What: "After many wrong passwords from one address, `AUTH` within `MULTI` is an error that says to log in outside of it.",
		Why:  "Logins from such an address have to wait, and a transaction cannot.",
		match: func(_ []string, redis, cairn wire.Value) bool {
			return redis.IsError() && strings.HasPrefix(cairn.Text, "ERR after so many wrong passwords")
		},
	},
	{
		Name:     "DUMP and RESTORE",
		Commands: "dump restore restore-asking",
		What:     "`DUMP` writes RDB version 10 and compresses nothing. `RESTORE` reads what Redis 2.2 to 8.12 and Valkey up to 10 have written, and checks payloads as with `sanitize-dump-payload yes`, and somewhat more: scores in listpacks are numbers, a stream's entries are in order and counted. A time to live that overflows is an error, as in Redis 8.12. `DUMP` of what has no payload within `proto-max-bulk-len` is an error, and a stream's payload has no marks of producers, so after `MIGRATE` an entry that is sent again is added again.",
		Why:      "Redis 7.0 and 7.2 both read version 10. A payload comes from outside.",
		match: func(args []string, redis, cairn wire.Value) bool {
			if !Is(args, "restore") || redis.IsError() || !strings.HasPrefix(cairn.Text, "ERR invalid expire time") {
				return false
			}
			ttl, err := strconv.ParseInt(args[2], 10, 64)
			return err == nil && ttl > math.MaxInt64-time.Now().UnixMilli()
		},
	},
	{
		Name: "keys of PFMERGE",
		What: "`COMMAND GETKEYS PFMERGE key` and `GETKEYSANDFLAGS` name the key; Redis 7.0 calls the arguments invalid.",
		Why:  "Redis itself runs `PFMERGE` without a source.",
		match: func(args []string, redis, cairn wire.Value) bool {
			return Is(args, "command", "getkeys", "getkeysandflags") && len(args) == 4 && Is(args[2:], "pfmerge") &&
				redis.IsError() && len(cairn.Elems) == 1
		},
	},
	{
		Name:     "SYNC",
		Commands: "sync psync replconf",
		What:     "`SYNC` sends an RDB file, as `redis-cli --rdb` and `redis-cli --cluster backup` ask for, one client after the other, and closes. `PSYNC`, and `SYNC` from a replica of Redis, are errors.",
		Why:      "Cairn's replicas get its log, by a protocol of their own. It has no stream of Redis's commands.",
	},
	{
		Name:     "MIGRATE",
		Commands: "migrate",
		What:     "`MIGRATE` is refused inside `MULTI`. It sends nothing to a target that refuses `AUTH` or `SELECT`, deletes only what was answered by `+OK`, and may take keys out of a slot that another node owns.",
		Why:      "A transaction holds locks, which must not wait for another node. Redis restores into the database before where `SELECT` fails, and `redis-cli --cluster fix` cannot gather the keys of a slot from several of its nodes.",
	},
	{
		Name:     "client-side caching",
		Commands: "client|tracking",
		What:     "Clients are also told when a slot leaves, when `SWAPDB` or a full sync may have changed every key, and, with `NOLOOP`, when others change what they have written themselves. What a script reads counts, whatever keys its request has named, as in Redis 7.2. A change is told behind the replies of the client's earlier commands. `BCAST` names only keys that the connection's user may read; when those rights change, a client that has missed a change is told that any key may have changed.",
		Why:      "No client keeps a value that is no longer the key's, or learns of keys that are not its own.",
	},
	{
		Name:     "saving",
		Commands: "bgrewriteaof bgsave info save",
		What:     "`SAVE`, `BGSAVE` and `BGREWRITEAOF` flush the store and sync the log; no dump file is written. INFO's `aof_*` fields describe the log, and `rdb_changes_since_last_save` is 0.",
		Why:      "What is acknowledged is in the log already, within `appendfsync`.",
	},
	{
		Name:     "stopping",
		Commands: "shutdown",
		What: "`SHUTDOWN NOSAVE` loses nothing, and no save that fails keeps the node from ending: `FORCE` only overrides `SAFE`, which is Valkey's. Replicas that lag are waited for as in Redis, but not those in a full sync. " +
			"In a cluster a primary first hands its place over to a replica, for which `NOW` waits, too, unless `NOSAVE` stands beside it; `SHUTDOWN ABORT` says meanwhile that it is too late.",
		Why: "The log has what a save would bring to disk. A replica that has taken over serves at once, and clients need not wait for a failover.",
	},
	{
		Name:     "CLUSTER SETSLOT NODE",
		Commands: "cluster|setslot",
		What:     "It is refused on the target when the slot is imported from a node that is not its owner any more. A replica answers `OK` when the slot is the named node's.",
		Why:      "A replica that has taken the source's place does not know of the move, and may have taken new keys, which would be lost. `redis-cli --cluster reshard` from several primaries goes on when one of them has lost its last slot and become a replica.",
	},
	{
		Name:     "waiting for keys",
		Commands: "blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin xread xreadgroup",
		What: "In a cluster, who waits for a key on a primary that becomes a replica gets `-MOVED` and stays connected; standalone it gets `-UNBLOCKED …` and is closed, as in Redis, which does so in a cluster, too. " +
			"Who is looked at and finds nothing keeps its place; Redis 7.2 puts it behind those who came later. Of several keys that a transaction makes ready the first that the command names is taken, as in Redis 7.2; in Redis 7.0 the one that was written first. A time-out beyond any clock is out of range, as in Redis 7.2; 7.0 calls it negative.",
		Why: "A redirect says where to wait now.",
		match: func(_ []string, redis, cairn wire.Value) bool {
			return redis.Text == "ERR timeout is negative" && cairn.Text == "ERR timeout is out of range"
		},
	},
	{
		Name:     "scripts",
		Commands: "eval eval_ro evalsha evalsha_ro script|flush script|kill",
		What: "Scripts run beside each other and beside everything else that needs none of their keys: nobody gets `-BUSY`, others wait. (A command that needs all keys, as `FLUSHALL` or `SORT … BY` a pattern, waits for all scripts, and all others for it.) `SCRIPT KILL` ends all that have run for `busy-reply-threshold`, also when they have written, and what they have written is undone. So does a node after 5 seconds when its role changes. " +
			"Scripts that only `EVAL` has brought are forgotten when 500 others came after them, as in Redis 7.4. A script is at most 1 MiB long, and fails with `not enough memory` when its values take more than 1 GiB. There is no debugger. In a cluster a script may reach any key of its node, as if it had the flag `allow-cross-slot-keys`.",
		Why: "Redis runs one command at a time, and cannot take back what a script has done; a script without end, or without measure, ends the process there.",
	},
	{
		Name:     "DEBUG",
		Commands: "debug",
		What:     "`DEBUG` has `SLEEP` (stops its own connection only), `SET-ACTIVE-EXPIRE`, `DIGEST-VALUE`, `ERROR`, `PROTOCOL` and `HELP`; everything else is an unknown subcommand.",
		Why:      "The others look into structures that do not exist here, or crash the server on purpose.",
	},
	{
		Name:     "INFO and MEMORY",
		Commands: "info memory|malloc-stats memory|purge memory|stats",
		What:     "`used_memory` is what the Go runtime has in use and the record cache; `allocator_*` are the runtime's figures. CPU time of a main thread, memory of scripts' interpreters, eviction, defragmentation and forks are 0. The section `Engine`, `cairn_version` and `go_version` are Cairn's own.",
		Why:      "What has no meaning here has Redis's neutral value instead of an invented one.",
	},
	{
		Name:     "LATENCY",
		Commands: "latency|doctor latency|graph latency|latest latency|history",
		What:     "The monitor knows the events `command` and `fast-command`. `GRAPH` and `DOCTOR` look and read differently.",
		Why:      "Redis's other events are steps of its own event loop, of forks and of eviction.",
	},
}

// Intended reports whether the difference between two replies to a command stands in the list.
func Intended(args []string, redis, cairn wire.Value) bool {
	for _, d := range All {
		if d.match != nil && d.match(args, redis, cairn) {
			return true
		}
	}
	return false
}

// Is reports whether args call the command, with one of the subcommands if any are given.
func Is(args []string, name string, subcommands ...string) bool {
	if !strings.EqualFold(args[0], name) {
		return false
	}
	for _, s := range subcommands {
		if len(args) > 1 && strings.EqualFold(args[1], s) {
			return true
		}
	}
	return len(subcommands) == 0
}

// Has reports whether one of the arguments of a command is one of the options, ignoring case.
func Has(args []string, options ...string) bool {
	return slices.ContainsFunc(args[1:], func(a string) bool {
		return slices.ContainsFunc(options, func(option string) bool { return strings.EqualFold(a, option) })
	})
}
