package differences

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// byVersion are the differences from only some oracles, where the oracles disagree with each other.
var byVersion = []Section{
	{Title: "Redis 8.8 and Valkey 9.1", From: oracle.Redis8 | oracle.Valkey, Entries: fromBoth,
		Intro: "Cairn differs from both servers on the following points, where they have changed since Redis 7.2. Cairn keeps the\nbehaviour that its users rely on."},
	{Title: "Redis 8.8", From: oracle.Redis8, Entries: fromRedis8,
		Intro: "These differences apply only to Redis 8.8. In most cases, Cairn keeps the replies of its own earlier releases or also\naccepts Valkey's syntax."},
	{Title: "Valkey 9.1", From: oracle.Valkey, Entries: fromValkey,
		Intro: "These differences apply only to Valkey 9.1. Cairn behaves like Redis here, except where noted."},
	{Title: "Redis 7.0", From: oracle.Redis7, Entries: fromRedis7,
		Intro: "These differences apply only to Redis 7.0. Cairn behaves like later releases of Redis here."},
}

var fromBoth = []Difference{
	{
		Name:     "malformed cursors",
		Cairn:    "An empty or negative scan cursor is accepted, and one with a leading space is rejected.",
		Note:     "An empty or negative cursor is rejected, and one with a leading space is accepted.",
		Commands: "hscan scan sscan zscan",
		match: func(x Exchange) bool {
			return x.is("scan", "hscan", "sscan", "zscan") && (fails(x.Oracle, "invalid cursor") && cursorStartsWith(x.Args, "", "\x00", "-") || fails(x.Cairn, "invalid cursor") && cursorStartsWith(x.Args, " "))
		},
	},
	{
		Name:     "client names",
		Cairn:    "A name that contains a NUL byte is rejected.",
		Note:     "Only the bytes before the NUL are checked.",
		Commands: "client|setname hello",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is("client", "hello") && fails(x.Cairn, "cannot contain spaces") && strings.Contains(strings.Join(x.Args, ""), "\x00")
		},
	},
	{
		Name:     "empty strings in SORT",
		Cairn:    "A numeric `SORT` treats an empty string as 0, like Redis 7.",
		Note:     "It is an error.",
		Commands: "sort sort_ro",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is("sort", "sort_ro") && fails(x.Oracle, "converted into double") && !x.Cairn.IsError()
		},
	},
	{
		Name:     "encoding of strings",
		Cairn:    "A string of up to 44 bytes is an `embstr`, and a longer one is `raw`.",
		Note:     "The limit depends on the length of the key.",
		Commands: "object|encoding",
		match: func(x Exchange) bool {
			return x.encodings("embstr", "raw") || x.encodings("raw", "embstr")
		},
	},
	{
		Name:     "huge list indexes",
		Cairn:    "An index of `LSET` that exceeds 32 bits is out of range.",
		Note:     "It is truncated, and an element is overwritten.",
		Commands: "lset",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is("lset") && x.Oracle.Text == "OK" && len(x.Args[2]) > 10 && fails(x.Cairn, "index out of range")
		},
	},
	{
		Name:     "command metadata",
		Commands: "command|info",
		Cairn:    "Flags and tips in `COMMAND INFO` are mostly those of Redis 7. Arities and key positions are the same.",
		Note:     "Some commands have additional flags or tips, such as `request_policy` for `ACL SETUSER`.",
	},
	{
		Name:  "Lua clock",
		Cairn: "`os.clock` returns the time since the server started.",
		Note:  "It returns the CPU time of the process.",
	},
	{
		Name:  "insecure Lua API",
		Cairn: "`getfenv`, `setfenv` and `newproxy` are never available.",
		Note:  "`lua-enable-insecure-api` enables them.",
	},
	{
		Name:     "ignored directives",
		Commands: "config|get config|set",
		Cairn:    "`CONFIG GET` patterns do not match `primaryauth`, `primaryuser` or ignored directives that Redis 7.2 lacks; use the exact name. `CONFIG SET` accepts any value for those ignored directives.",
		Note:     "Patterns match all of these directives, and values are validated.",
	},
	{
		Name:     "ACL rules for modules",
		Cairn:    "ACL rules that name a command or category of a module that Cairn lacks are accepted, but have no effect. `ACL CAT` lists only categories that have commands.",
		Note:     "The rules apply if the module's commands exist.",
		Commands: "acl|cat acl|setuser",
	},
	{
		Name:     "passwords in ACL errors",
		Cairn:    "An error of `ACL SETUSER` shows the position of a rule that may contain a password, such as an unknown word, in place of its text.",
		Note:     "The error quotes the rule.",
		Commands: "acl|setuser",
	},
	{
		Name:  "tls-ciphers",
		Cairn: "The order of the list has no effect, and RSA key exchange must be enabled explicitly. `SUITEB…` and `@SECLEVEL` above 2 restrict only the suites of TLS 1.2.",
		Note:  "OpenSSL's full syntax applies, and also restricts certificates and curves.",
	},
	{
		Name:     "MIGRATE logins",
		Cairn:    "`MIGRATE` without `AUTH` never reuses a connection on which an earlier `MIGRATE` logged in.",
		Note:     "The cached connection stays logged in.",
		Commands: "migrate",
	},
	{
		Name:     "cluster errors",
		Cairn:    "`SORT` with a pattern for other slots, and `MOVE` or `COPY` to another database, fail with the errors of Redis 7.",
		Note:     "The texts differ.",
		Commands: "copy move sort sort_ro",
		match: func(x Exchange) bool {
			return x.bothFail() && x.is("sort", "sort_ro", "move", "copy") && fails(x.Cairn, "denied in Cluster mode", "not allowed in cluster mode")
		},
	},
	{
		Name:  "set-max-listpack-value",
		Cairn: "The value may have a unit, like that of `hash-max-listpack-value`.",
		Note:  "It must be an integer, and the errors differ.",
		match: func(x Exchange) bool {
			return Is(x.Args, "config", "set") && fails(x.Oracle, "'set-max-listpack-value'") && fails(x.Cairn, "'set-max-listpack-value'")
		},
	},
}

var fromRedis8 = []Difference{
	{
		Name:     "array slices",
		Commands: "arinfo",
		Cairn:    "Arrays are not stored in slices. `ARINFO` computes its slice fields from the indexes in use, assuming 4,096 positions per slice. Above 500 elements, `slices` is only an upper bound without `FULL`.",
		Note:     "The fields describe allocated memory, and depend on the `array-*` directives.",
	},
	{
		Name:     "regular expressions",
		Commands: "argrep",
		Cairn:    "`ARGREP … RE` uses the syntax of Go's `regexp` and matches bytes. It rejects unknown escapes, an unmatched `)` and a leading `*`. A backslash is an escape character even inside brackets.",
		Note:     "The syntax is that of the TRE library, in which `$` also matches before a NUL byte, and a `{` that does not start a count is an error.",
		match: func(x Exchange) bool {
			brace := func(arg string) bool { return strings.HasPrefix(arg, "{") }
			return x.is("argrep") && (fails(x.Oracle, "Invalid contents of {}") && slices.ContainsFunc(x.Args[2:], brace) ||
				fails(x.Cairn, "missing argument to repetition", "invalid escape", "unexpected )"))
		},
	},
	{
		Name:     "vector set graph",
		Commands: "vadd vinfo vlinks vsim",
		Cairn:    "There is no graph. Above 4,096 elements, `VSIM` scans only the nearest partitions. Ties are ordered by name. `VLINKS` returns the nearest elements as one layer. `max-level` and `vset-uid` are 0.",
		Note:     "`VSIM` searches an HNSW graph in memory, and is approximate without `TRUTH`.",
	},
	{
		Name:     "vector set arguments",
		Commands: "vadd vsim",
		Cairn:    "Vector components must be finite. `SETATTR` with an empty string stores no attributes. `FILTER` also accepts `true`, `false`, `!!`, signed exponents and escapes in strings. Some error texts differ.",
		Note:     "An infinite component is accepted and makes the stored vector NaN. A vector longer than about 1.8e19 loses its direction. For a new element, an empty `SETATTR` is stored as an empty string.",
		match: func(x Exchange) bool {
			const syntax = "syntax error in FILTER"
			return fails(x.Oracle, syntax) && fails(x.Cairn, syntax) ||
				fails(x.Oracle, "arguments for 'V") && strings.EqualFold(x.Oracle.Text, x.Cairn.Text)
		},
	},
	{
		Name:     "vector set payloads",
		Cairn:    "Cairn can restore Redis's `DUMP` payload of a vector set, but Redis cannot restore Cairn's. An RDB file for Redis cannot hold vector sets. `DEBUG DIGEST-VALUE` returns a different digest.",
		Note:     "The payload contains the HNSW graph.",
		Commands: "dump",
	},
	{
		Name:     "array payloads",
		Cairn:    "`RESTORE` rejects an array payload with indexes out of order, or with an infinite or NaN double. `DEBUG DIGEST-VALUE` returns a different digest for an array, which also covers its cursor.",
		Note:     "`RESTORE` accepts such payloads, although `DUMP` never produces them.",
		Commands: "restore",
	},
	{
		Name:     "BITCOUNT without an end",
		Cairn:    "`BITCOUNT key start` counts to the end of the string, as in Valkey.",
		Note:     "It is a syntax error.",
		Commands: "bitcount",
		match: func(x Exchange) bool {
			return x.is("bitcount") && len(x.Args) == 3 && fails(x.Oracle, "syntax error")
		},
	},
	{
		Name:     "coordinates",
		Cairn:    "`GEOPOS` and `WITHCOORD` return up to 17 decimals, like Redis 7 and Valkey.",
		Note:     "They format the same number like a score.",
		Commands: "geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch",
	},
	{
		Name:  "unknown commands",
		Cairn: "The error ends in `with args beginning with:` even if there are no arguments, like Redis 7 and Valkey.",
		Note:  "Without arguments, the error omits that ending.",
		match: func(x Exchange) bool {
			return strings.Contains(x.Cairn.Text, "unknown command") &&
				strings.TrimSuffix(strings.TrimSuffix(x.Cairn.Text, "\r\n"), ", with args beginning with: ") == strings.TrimSuffix(x.Oracle.Text, "\r\n")
		},
	},
	{
		Name:     "pipelined AUTH",
		Cairn:    "A failed `AUTH` always gets an error reply.",
		Note:     "The error is dropped if earlier replies are still unsent.",
		Commands: "auth",
	},
	{
		Name:     "XNACK in RDB files",
		Commands: "xnack",
		Cairn:    "An export assigns entries released by `XNACK` to a consumer with an empty name. An import keeps them released or, if the group has a consumer with an empty name, assigns them to `(released)`.",
		Note:     "Released entries have no consumer.",
	},
	{
		Name:  "SET with a past expiry",
		Cairn: "For a missing key, `SET` publishes `new`, `set`, `expire` and `expired`, as in Redis 7.0.",
		Note:  "It publishes nothing.",
	},
	{
		Name:     "Valkey's options",
		Cairn:    "`HSETEX … NX` or `XX`, `HEXPIRE … XX` with `GT` or `LT`, and the other commands and options of Valkey are accepted, as is `INCREX … NX` or `XX`.",
		Note:     "They are errors.",
		Commands: "hexpire hexpireat hpexpire hpexpireat hsetex increx",
		diverges: true,
		match: func(x Exchange) bool {
			if x.is(fieldCommands...) && fails(x.Oracle, "Multiple condition") {
				return Has(x.Args, "xx") && Has(x.Args, "gt", "lt")
			}
			return x.is("hsetex", "increx") && Has(x.Args, "nx", "xx") && fails(x.Oracle, "unknown argument", "syntax error")
		},
	},
	{
		Name:     "conditions of SET",
		Cairn:    "Two conditions in one `SET` are a syntax error, as in Valkey.",
		Note:     "Some combinations are accepted, depending on their order.",
		Commands: "set",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is("set") && Has(x.Args, "ifeq", "ifne", "ifdeq", "ifdne") && fails(x.Cairn, "syntax error")
		},
	},
	{
		Name:     "invalid digests",
		Cairn:    "`SET … GET` with an invalid digest returns the error.",
		Note:     "It sends two replies: the old value and the error.",
		Commands: "set",
	},
	{
		Name:     "ACKED and missing entries",
		Commands: "xdelex",
		Cairn:    "`XDELEX … ACKED` returns -1 for an ID that is not in the stream.",
		Note:     "It returns 2 if a group has not acknowledged that ID.",
		match: func(x Exchange) bool {
			return x.is("xdelex") && Has(x.Args, "acked") && slices.EqualFunc(x.Oracle.Elems, x.Cairn.Elems, func(a, b wire.Value) bool {
				return a.Equal(b) || a.Text == "2" && b.Text == "-1"
			}) && x.Oracle.Kind == '*' && x.Cairn.Kind == '*'
		},
	},
	{
		Name:     "XNACK and empty names",
		Commands: "xnack",
		Cairn:    "A consumer whose name is the empty string owns the entries that `XNACK` has released.",
		Note:     "Released entries have no consumer.",
	},
	{
		Name:     "new XINFO fields",
		Commands: "xinfo|stream",
		Cairn:    "`XINFO STREAM` shows the `IDMP` fields and `nacked-count` only after the stream has used `IDMP` or `XNACK`, respectively. Expired idempotent IDs are counted until the next one is added.",
		Note:     "The fields are always present, which breaks older clients that reject unknown fields.",
	},
	{
		Name:     "notification order",
		Cairn:    "`SET` with an expiry in the past publishes `set`, `expire` and `expired`. `MSETEX` publishes `set` before `expire`.",
		Note:     "Such a `SET` publishes `del`. `MSETEX` publishes `expire` before `set`.",
		Commands: "msetex set",
	},
	{
		Name:     "notification classes",
		Cairn:    "`CONFIG GET notify-keyspace-events` lists the classes `n`, `o` and `c` even if its reply contains `A`.",
		Note:     "They are omitted if the reply contains `A`.",
		Commands: "config|get",
	},
	{
		Name:  "acl_check_cmd",
		Cairn: "`redis.acl_check_cmd` checks permissions even if the number of arguments is wrong, like Valkey.",
		Note:  "It raises an error.",
	},
	{
		Name:     "encoding with field expiry",
		Commands: "object|encoding",
		Cairn:    "A small hash becomes a `listpackex` when one of its fields gets an expiry.",
		Note:     "A command that sets no expiry, such as `HEXPIRE` of a missing field, can also convert it.",
		match: func(x Exchange) bool {
			return x.encodings("listpackex", "listpack")
		},
	},
	{
		Name:     "CLIENT LIST filters",
		Cairn:    "Filters can be combined, as in Valkey.",
		Note:     "It is a syntax error.",
		Commands: "client|list",
		match: func(x Exchange) bool {
			return Is(x.Args, "client", "list") && len(x.Args) > 4 && fails(x.Oracle, "syntax error")
		},
	},
	{
		Name:     "CLIENT KILL with several IDs",
		Cairn:    "`ID` may be followed by several IDs, as in Valkey.",
		Note:     "It is a syntax error.",
		Commands: "client|kill",
		match:    hasSeveralClientIDs,
	},
}

var fromValkey = []Difference{
	{
		Name:  "server name",
		Cairn: "`HELLO` reports the server as `redis`. In Lua, `server.SERVER_NAME` is `valkey`.",
		Note:  "Both are `valkey`.",
	},
	{
		Name:  "script errors",
		Cairn: "Errors name Redis and the SHA-1 of the script; `NOSCRIPT` suggests `EVAL`.",
		Note:  "Errors omit the name Redis, the SHA-1 and the suggestion.",
		match: func(x Exchange) bool {
			return x.is("eval", "eval_ro", "evalsha", "evalsha_ro", "script", "fcall", "fcall_ro") && sameErrorCodes(x.Oracle, x.Cairn)
		},
	},
	{
		Name:  "argument errors",
		Cairn: "Errors of `MSETEX`, `BITCOUNT`, `XREAD`, client filters, geospatial searches and hash field expiry are those of Redis.",
		Note:  "The texts, and the order of the checks, differ.",
		match: func(x Exchange) bool {
			return x.bothFail() && (x.is(fieldCommands...) || x.is("msetex", "bitcount") || fails(x.Oracle, "Unbalanced 'xread'") || Is(x.Args, "client", "kill", "list") ||
				x.is("geosearch", "geosearchstore") && (Has(x.Args, "bypolygon") || fails(x.Oracle, "BYPOLYGON")) ||
				fails(x.Oracle, "does not exist") && fails(x.Cairn, "could not decode"))
		},
	},
	{
		Name:     "nested transactions",
		Cairn:    "`MULTI` and `WATCH` inside a transaction fail without aborting it. `CLIENT REPLY` is queued.",
		Note:     "All three abort the transaction.",
		diverges: true,
		match: func(x Exchange) bool {
			return fails(x.Oracle, "not allowed inside a transaction") && !fails(x.Cairn, "not allowed inside a transaction")
		},
	},
	{
		Name:     "floating-point syntax",
		Cairn:    "Scores, coordinates and distances can be hexadecimal, and range limits can start with a space.",
		Note:     "They are rejected.",
		diverges: true,
		match: func(x Exchange) bool {
			return fails(x.Oracle, "not a valid float", "not a float", "need numeric") && slices.ContainsFunc(x.Args, lenientFloat)
		},
	},
	{
		Name:  "extra pause arguments",
		Cairn: "`CLIENT PAUSE` rejects more than two arguments.",
		Note:  "It accepts them.",
		match: func(x Exchange) bool {
			return Is(x.Args, "client", "pause") && len(x.Args) > 4 && fails(x.Cairn, "wrong number of arguments")
		},
	},
	{
		Name:  "digest with field expiry",
		Cairn: "`DEBUG DIGEST-VALUE` includes whether a hash field has an expiry.",
		Note:  "Field expiry is ignored.",
		match: func(x Exchange) bool {
			return Is(x.Args, "debug", "digest-value") && slices.ContainsFunc(x.Args, func(key string) bool { return strings.Contains(key, "h") }) && len(x.Oracle.Elems) == len(x.Cairn.Elems)
		},
	},
	{
		Name:     "import mode",
		Commands: "client|import-source",
		Cairn:    "`CLIENT IMPORT-SOURCE ON` works without `import-mode yes`. Expiry is paused while a connection that has sent it is open.",
		Note:     "The directive must be set first.",
	},
	{
		Name:     "field options",
		Cairn:    "`HEXPIRE`, `HSETEX` and `HGETEX` accept options after the fields, but `HSETEX` and `HGETEX` accept only one condition and one expiry. `FIELDS` is required.",
		Note:     "Options come first, and can be repeated.",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is(fieldCommands...) && (fails(x.Cairn, "Only one of", "Multiple condition", "FIELDS") || fails(x.Oracle, "numfields should be"))
		},
	},
	{
		Name:     "field expiry range",
		Cairn:    "An expiry time is between 0 and 2^46-1 ms, and is validated even if a condition fails.",
		Note:     "Any time up to 2^63-1 ms is accepted.",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is(fieldCommands...) && fails(x.Cairn, "invalid expire time", "not an integer")
		},
	},
	{
		Name:  "encoding with field expiry",
		Cairn: "A small hash with expiring fields is a `listpackex`.",
		Note:  "It is a `hashtable`.",
		match: func(x Exchange) bool {
			return x.encodings("hashtable", "listpackex listpack") && !strings.Contains(x.Args[2], "s:")
		},
	},
	{
		Name:  "GETEX",
		Cairn: "A missing key returns null before the expiry is validated.",
		Note:  "The expiry is validated first.",
		match: func(x Exchange) bool {
			return x.is("getex") && fails(x.Oracle, "not an integer", "invalid expire time") && (x.Cairn.Null || fails(x.Cairn, "WRONGTYPE"))
		},
	},
	{
		Name:     "negative offsets",
		Cairn:    "A negative `LIMIT` offset returns an empty range.",
		Note:     "It can return members.",
		diverges: true,
		match: func(x Exchange) bool {
			return strings.HasPrefix(strings.ToLower(x.Args[0]), "z") && NegativeOffset(x.Args) && !x.Cairn.IsError() && !x.Oracle.IsError()
		},
	},
	{
		Name:     "protocol errors",
		Cairn:    "Text directly after a closing quote is an error in an inline command. The two bytes after a bulk string are not checked.",
		Note:     "Text after a closing quote is accepted. A bulk string that is not followed by CRLF is an error.",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is(RawRequest) && (strings.Contains(x.Oracle.Text, "invalid CRLF") || strings.Contains(x.Args[1], "'a'b"))
		},
	},
	{
		Name:  "client filters",
		Cairn: "`CLIENT LIST` and `CLIENT KILL` with a `DB` that does not exist match no client, as does `CLIENT LIST` with an `ID` below 1.",
		Note:  "It is an error.",
		match: func(x Exchange) bool {
			return Is(x.Args, "client", "list") && fails(x.Oracle, "client-id should be greater than 0") && !x.Cairn.IsError()
		},
	},
	{
		Name:  "database permissions",
		Cairn: "`MOVE`, `COPY`, `DEBUG` and the `CLUSTER` subcommands for keys require the user to have access to the selected database. `ACL LIST` and `ACL GETUSER` omit `alldbs`, which is the default.",
		Note:  "These commands do not require access to the selected database, and `alldbs` is shown.",
	},
	{
		Name:     "Valkey's options for operators",
		Commands: "bgsave cluster|replicate cluster|setslot shutdown",
		Cairn:    "`BGSAVE CANCEL`, `CLUSTER REPLICATE NO ONE`, `CLUSTER SETSLOT … TIMEOUT` and `SHUTDOWN FAILOVER` are errors.",
		Note:     "They are supported.",
		match: func(x Exchange) bool {
			return Is(x.Args, "command", "info") && Has(x.Args, "cluster|replicate")
		},
	},
	{
		Name:  "expiry in the past",
		Cairn: "`EXPIRE` and `HEXPIRE` with a time in the past publish `del` and `hdel`.",
		Note:  "They publish `expired` and `hexpired`. `HSETEX` publishes `hexpire` before `hexpired`.",
	},
	{
		Name:     "DUMP with field expiry",
		Commands: "dump migrate",
		Cairn:    "A hash with expiring fields is dumped in Redis's format. To move it to Valkey, export an RDB file with `rdb-export-format valkey`.",
		Note:     "`RESTORE` rejects that payload.",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is("restore") && fails(x.Oracle, "payload version") && !x.Cairn.IsError() && strings.HasSuffix(x.Args[1], "crossed")
		},
	},
	{
		Name:  "unknown types in SCAN",
		Cairn: "An unknown `TYPE` matches no key.",
		Note:  "It is an error.",
		match: func(x Exchange) bool {
			return x.is("scan") && fails(x.Oracle, "unknown type name") &&
				(fails(x.Cairn, "syntax error", "not an integer") || len(x.Cairn.Elems) == 2 && len(x.Cairn.Elems[1].Elems) == 0)
		},
	},
	{
		Name:  "keys of PFMERGE",
		Cairn: "`COMMAND GETKEYS` returns the destination of a `PFMERGE` that has no sources.",
		Note:  "It is an error.",
		match: func(x Exchange) bool {
			return Is(x.Args, "command", "getkeys", "getkeysandflags") && len(x.Args) == 4 && Has(x.Args[:3], "pfmerge") &&
				x.Oracle.IsError() && len(x.Cairn.Elems) == 1
		},
	},
	{
		Name:  "wide polygons",
		Cairn: "`BYPOLYGON` finds every member inside the polygon.",
		Note:  "It can miss members if the corners span more than 180 degrees of longitude.",
		match: func(x Exchange) bool {
			missing := func(v wire.Value) bool { return !slices.ContainsFunc(x.Cairn.Elems, v.Equal) }
			return x.is("geosearch") && !x.Oracle.IsError() && len(x.Oracle.Elems) < len(x.Cairn.Elems) && polygonWidth(x.Args) > 180 &&
				(Has(x.Args, "count") || !slices.ContainsFunc(x.Oracle.Elems, missing))
		},
	},
	{
		Name:  "LOLWUT",
		Cairn: "Unknown arguments are ignored.",
		Note:  "They are errors.",
		match: func(x Exchange) bool {
			return x.is("lolwut") && x.Oracle.IsError()
		},
	},
	{
		Name:  "other encodings",
		Cairn: "An integer that a script stores is an `int`. `ZADD … XX` with a long member that is not in the set does not convert a `listpack`.",
		Note:  "The integer is an `embstr`, and the sorted set becomes a `skiplist`.",
		match: func(x Exchange) bool {
			return x.encodings("embstr", "int") || x.encodings("skiplist", "listpack")
		},
	},
	{
		Name:     "negative zero",
		Cairn:    "A small sorted set stores a score of `-0` as `0`, even if a later member of the same `ZADD` makes it a `skiplist`.",
		Note:     "The set is converted first, so the score stays `-0`.",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is(storedScoreCommands...) && equalButForNegativeZero(x.Oracle, x.Cairn)
		},
	},
	{
		Name:  "last entry",
		Cairn: "`XREAD` with the ID `+` returns the last entry that exists.",
		Note:  "It omits a stream if no entry has its last ID, as after `XDEL` or `XSETID`.",
		match: omitsLastEntry,
	},
}

var fromRedis7 = []Difference{
	{
		Name:  "newer commands",
		Cairn: "Commands and options of Redis 7.2 and later, and of Valkey, are supported.",
		Note:  "They are errors.",
		match: func(x Exchange) bool {
			return x.Oracle.IsError() && (Is(x.Args, "client", "setinfo", "no-touch") || x.is("hscan") && Has(x.Args, "novalues"))
		},
	},
	{
		Name:  "scores",
		Cairn: "Numbers have a short exact form, as in Redis 8: `0.1`. A script passes a negative zero to a command as `0`.",
		Note:  "They have 17 digits: `0.10000000000000001`. A negative zero is passed as `-0`.",
	},
	{
		Name:  "small sets",
		Cairn: "A small set of strings is a `listpack`, limited by `set-max-listpack-*`.",
		Note:  "It is a `hashtable`, and the directives do not exist.",
		match: func(x Exchange) bool {
			if Is(x.Args, "config", "set", "get") && len(x.Args) > 2 {
				return strings.HasPrefix(strings.ToLower(x.Args[2]), "set-max-listpack-") && (x.Oracle.IsError() || len(x.Oracle.Elems) == 0)
			}
			// Since Redis 7.2, the encoding depends on the number of arguments of SADD, even if
			// members are repeated.
			return x.encodings("hashtable", "listpack") || x.encodings("intset", "listpack hashtable")
		},
	},
	{
		Name:  "small lists",
		Cairn: "A small list is a `listpack`.",
		Note:  "Every list is a `quicklist`.",
	},
	{
		Name:  "small sorted sets",
		Cairn: "`ZADD` and `GEOADD` with more arguments than fit in a `listpack` create a `skiplist`.",
		Note:  "Only distinct members count toward the limit.",
		match: func(x Exchange) bool {
			return x.encodings("listpack", "skiplist")
		},
	},
	{
		Name:  "BITCOUNT and BITPOS",
		Cairn: "Arguments are validated before the key is read. The end of `BITCOUNT` is optional.",
		Note:  "The key is read first: a missing key returns 0 or -1, and `WRONGTYPE` takes precedence over argument errors.",
		match: func(x Exchange) bool {
			return x.is("bitcount", "bitpos") && (x.Oracle.Kind == ':' || fails(x.Oracle, "WRONGTYPE")) && x.Cairn.IsError() ||
				x.is("bitcount") && len(x.Args) == 3 && fails(x.Oracle, "syntax error")
		},
	},
	{
		Name:  "TIME",
		Cairn: "`TIME` does not advance within a script or a transaction.",
		Note:  "It reads the clock on each call.",
	},
	{
		Name:     "smallest integer",
		Cairn:    "-9223372036854775808 is out of range for the count of `LREM` and the rank of `LPOS`.",
		Note:     "It is accepted.",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is("lrem", "lpos") && fails(x.Cairn, "value is out of range, value must between")
		},
	},
	{
		Name:  "HELLO",
		Cairn: "The syntax is checked before the password.",
		Note:  "The password is checked first.",
		match: func(x Exchange) bool {
			return x.is("hello") && fails(x.Oracle, "WRONGPASS") && x.Cairn.IsError()
		},
	},
	{
		Name:  "stream consumers",
		Cairn: "`XREADGROUP`, `XCLAIM` and `XAUTOCLAIM` create the consumer even if it gets no entry. `XINFO` reports `inactive` and `active-time`.",
		Note:  "No consumer is created, and the fields are missing.",
		match: func(x Exchange) bool {
			return Is(x.Args, "xgroup", "createconsumer") && x.Oracle.Text == "1" && x.Cairn.Text == "0"
		},
	},
	{
		Name:     "XSETID",
		Cairn:    "An ID below the greatest deleted one is rejected.",
		Note:     "It is accepted.",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is("xsetid") && fails(x.Cairn, "max_deleted_entry_id")
		},
	},
	{
		Name:  "stream errors",
		Cairn: "`XREAD` accepts the ID `+`. Errors about unbalanced stream lists and exhausted sequence numbers name the cause.",
		Note:  "`+` is invalid, and the texts differ.",
		match: func(x Exchange) bool {
			return x.is("xadd") && fails(x.Oracle, "Elements are too large") && fails(x.Cairn, "equal or smaller") ||
				fails(x.Cairn, "The + ID is meaningless") ||
				x.is("xread") && Has(x.Args, "+") && fails(x.Oracle, "Invalid stream ID") ||
				fails(x.Oracle, "Unbalanced XREAD list") && fails(x.Cairn, "Unbalanced '"+strings.ToLower(x.Args[0])+"' list")
		},
	},
	{
		Name:  "blocking on several keys",
		Cairn: "If a transaction makes several keys ready, a blocked command uses the one that comes first in its arguments.",
		Note:  "It uses the key that was written first.",
	},
	{
		Name:  "huge timeouts",
		Cairn: "A timeout that overflows is \"out of range\".",
		Note:  "It is \"negative\".",
		match: func(x Exchange) bool {
			return fails(x.Oracle, "timeout is negative") && fails(x.Cairn, "timeout is out of range")
		},
	},
	{
		Name:  "COMMAND GETKEYS",
		Cairn: "The command to be analyzed may have no arguments. For `PFMERGE` without a source, the destination key is returned.",
		Note:  "Both are errors.",
		match: func(x Exchange) bool {
			return Is(x.Args, "command", "getkeys", "getkeysandflags") && x.Oracle.IsError() &&
				(len(x.Args) == 3 && x.Cairn.IsError() || len(x.Args) == 4 && Is(x.Args[2:], "pfmerge") && len(x.Cairn.Elems) == 1)
		},
	},
	{
		Name:     "COPY in a cluster",
		Cairn:    "`COPY` fails at the first `DB` option that is not 0, before it checks the range or the remaining options.",
		Note:     "All options are validated first, and only the last `DB` must be 0.",
		diverges: true,
		match: func(x Exchange) bool {
			return x.is("copy") && fails(x.Cairn, "Copying to another database") &&
				(fails(x.Oracle, "out of range", "syntax error") || lastDB(x.Args) == "0")
		},
	},
	{
		Name:  "own messages",
		Cairn: "If a client publishes to a channel to which it is subscribed, it receives the message after the reply to `PUBLISH` or `EXEC`.",
		Note:  "The message arrives before the reply, even in the middle of a transaction's replies.",
	},
	{
		Name:  "permission errors",
		Cairn: "`NOPERM` and `ACL DRYRUN` name the user and the key or channel. New users have the flag `sanitize-payload`.",
		Note:  "The texts are generic.",
	},
	{
		Name:  "scripts",
		Cairn: "Blocking commands, `WAIT` and `WAITAOF` run in scripts without blocking. Lua has `os.clock` and the global `server`.",
		Note:  "The commands are rejected, and the names are undefined.",
	},
	{
		Name:  "CLIENT LIST filters",
		Cairn: "Filters can be combined, as in Valkey.",
		Note:  "It is a syntax error.",
		match: func(x Exchange) bool {
			return Is(x.Args, "client", "list") && len(x.Args) > 4 && fails(x.Oracle, "syntax error")
		},
	},
	{
		Name:  "CLIENT KILL with several IDs",
		Cairn: "`ID` may be followed by several IDs, as in Valkey.",
		Note:  "It is a syntax error.",
		match: hasSeveralClientIDs,
	},
}
