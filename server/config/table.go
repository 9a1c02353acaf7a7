package config

import "errors"

// table declares every Redis 7.2 directive with its Redis default, plus Cairn's own directives.
// Some that Redis can change at runtime are not Hot here (port, bind). Those that have no effect in
// Cairn are Ignored.
var table = [][]*Directive{network, general, engineDirectives, healingDirectives, purgeDirectives, persistence, clients, clusterDirectives, replication, backupDirectives, encodings, typeDirectives, searchDirectives, memoryUse, tlsDirectives, miscDirectives, laterIgnored}

var network = []*Directive{
	number("port", "6379", 0, 65535, 0).
		doc(topicNetwork, "The TCP port for clients. 0 disables it"),
	list("bind", "* -::*", parseBind, 0).
		doc(topicNetwork, "The addresses to listen on. A leading `-` marks one that may be unavailable"),
	text("bind-source-addr", "", Hot|Ignored),
	boolean("protected-mode", "yes", Hot).
		doc(topicNetwork, "Reject remote clients until a password is set"),
	number("tcp-backlog", "511", 0, maxInt, 0).
		doc(topicNetwork, "The backlog argument of listen(2)"),
	text("unixsocket", "", 0).
		doc(topicNetwork, "The path of a Unix socket to listen on as well"),
	octal("unixsocketperm", "0", 0o777, 0).
		doc(topicNetwork, "The mode of `unixsocket`"),
	text("unixsocketgroup", "", 0).
		doc(topicNetwork, "The group that owns `unixsocket`"),
	number("timeout", "0", 0, maxInt, Hot).
		doc(topicNetwork, "Disconnect a client after this many idle seconds. 0 disables it"),
	number("tcp-keepalive", "300", 0, maxInt, Hot).
		doc(topicNetwork, "The interval between keep-alive probes, in seconds. 0 disables them"),
	number("socket-mark-id", "0", 0, 1<<32-1, Ignored),
	number("io-threads", "1", 1, 256, 0).scaled(func(cores int64) int64 { return min((cores-1)*4/5, 16) }).
		doc(topicThreads, "The number of event loops. Unlike Redis's I/O threads, they execute commands"),
	number("cold-io-threads", "1", 1, 256, CairnOnly).scaled(func(cores int64) int64 { return min(max(cores/2, 2), cores, 16) }).
		doc(topicThreads, "The number of event loops if data exceeds the record cache"),
	boolean("io-threads-do-reads", "no", Ignored),
	number("worker-threads", "16", 1, 1024, CairnOnly).scaled(func(cores int64) int64 { return min(4*cores, 256) }).
		doc(topicThreads, "The maximum number of concurrent commands that are slow or wait for I/O"),
	text("pprof-address", "", CairnOnly).
		doc(topicSecurity, "The HTTP address for Go profiles"),
	text("metrics-address", "", CairnOnly).
		doc(topicSecurity, "The HTTP address for Prometheus metrics"),
}

var general = []*Directive{
	boolean("daemonize", "no", 0).
		doc(topicProcess, "Run in the background"),
	choice("supervised", "no", "upstart systemd auto no", 0).
		doc(topicProcess, "Notify systemd when the node is ready and when it stops"),
	text("pidfile", "", 0).
		doc(topicProcess, "The file to write the process ID to"),
	choice("loglevel", "notice", "debug verbose notice warning nothing", Hot).
		doc(topicProcess, "The minimum severity of logged messages"),
	text("logfile", "", 0).
		doc(topicProcess, "The log file, reopened on SIGHUP; by default, standard output"),
	boolean("syslog-enabled", "no", 0).
		doc(topicProcess, "Copy the log to syslog"),
	text("syslog-ident", "redis", 0).
		doc(topicProcess, "The tag of syslog messages"),
	choice("syslog-facility", "local0", "user local0 local1 local2 local3 local4 local5 local6 local7", 0).
		doc(topicProcess, "The facility of syslog messages"),
	databaseCount("databases", "16", 0).
		doc(topicClients, "The number of databases, at most 128"),
	boolean("always-show-logo", "no", Ignored),
	boolean("set-proc-title", "yes", Ignored),
	text("proc-title-template", "{title} {listen-addr} {server-mode}", Hot|Ignored),
	text("locale-collate", "", Hot|Ignored),
	list("dir", ".", parseDir, Protected|Unsplit).
		doc(topicStorage, "The data directory. Other relative paths are resolved against it"),
	list("hz", "10", parseHZ, Hot|Ignored|Unsplit), // only reported by INFO
	boolean("dynamic-hz", "yes", Hot|Ignored),
	number("active-expire-effort", "1", 1, 10, Hot|Ignored),
	list("shutdown-on-sigint", "default", parseShutdown, Hot|Ignored),
	list("shutdown-on-sigterm", "default", parseShutdown, Hot|Ignored),
	number("shutdown-timeout", "10", 0, maxInt, Hot).
		doc(topicProcess, "How long a shutdown may wait for replicas and pending requests, in seconds"),
	text("availability-zone", "", Hot).
		doc(topicNetwork, "The node's zone, so that clients can read from a nearby replica"),
	text("requirepass", "", Hot).
		doc(topicSecurity, "The password of the default user"),
	text("requirepass-file", "", CairnOnly).
		doc(topicSecurity, "A file that holds `requirepass`, and is reloaded when it changes"),
	text("aclfile", "", 0).
		doc(topicSecurity, "The file from which users are loaded, and to which `ACL SAVE` writes them"),
	choice("acl-pubsub-default", "resetchannels", "allchannels resetchannels", Hot).
		doc(topicSecurity, "Whether new users can access all pub/sub channels or none"),
	number("acllog-max-len", "128", 0, maxLong, Hot).
		doc(topicSecurity, "The number of entries that `ACL LOG` keeps"),
	number("login-max-wait", "1000", 0, 60_000, Hot|CairnOnly).
		doc(topicSecurity, "The maximum delay after failed logins from one address, in ms. 0 disables it"),
	text("audit-file", "", CairnOnly|Protected).
		doc(topicSecurity, "The audit log, with one JSON object per line"),
	list("audit-classes", "admin denied login", parseAudit, Hot|CairnOnly).
		doc(topicSecurity, "The events to audit: any of `admin`, `denied`, `login` and `write`"),
	choice("enable-protected-configs", "no", "no yes local", 0).
		doc(topicSecurity, "Allow `CONFIG SET` of protected directives; `local` limits it to local clients"),
	choice("enable-debug-command", "no", "no yes local", 0).
		doc(topicSecurity, "Allow `DEBUG`; `local` allows it for clients on this machine"),
	choice("enable-module-command", "no", "no yes local", Ignored),
	number("slowlog-log-slower-than", "10000", -1, maxLong, Hot).alias("commandlog-execution-slower-than").
		doc(topicDiagnostics, "Record commands that take at least this many microseconds. -1 disables it"),
	number("slowlog-max-len", "128", 0, maxLong, Hot).alias("commandlog-slow-execution-max-len").
		doc(topicDiagnostics, "The number of entries that `SLOWLOG` keeps"),
	number("slowlog-entry-max-argc", "32", 2, maxInt, Hot).
		doc(topicDiagnostics, "The number of arguments that `SLOWLOG` and `COMMANDLOG` keep"),
	number("slowlog-entry-max-string-len", "128", 1, maxLong, Hot).
		doc(topicDiagnostics, "The number of bytes per argument that `SLOWLOG` and `COMMANDLOG` keep"),
	number("commandlog-request-larger-than", "1048576", -1, maxLong, Hot).
		doc(topicDiagnostics, "Record requests of at least this many bytes in `COMMANDLOG`. -1 disables it"),
	number("commandlog-large-request-max-len", "128", 0, maxLong, Hot).
		doc(topicDiagnostics, "The number of large requests that `COMMANDLOG` keeps"),
	number("commandlog-reply-larger-than", "1048576", -1, maxLong, Hot).
		doc(topicDiagnostics, "Record replies of at least this many bytes in `COMMANDLOG`. -1 disables it"),
	number("commandlog-large-reply-max-len", "128", 0, maxLong, Hot).
		doc(topicDiagnostics, "The number of large replies that `COMMANDLOG` keeps"),
	number("latency-monitor-threshold", "0", 0, maxLong, Hot).
		doc(topicDiagnostics, "Record events that take at least this many ms in `LATENCY`. 0 disables it"),
	boolean("latency-tracking", "yes", Hot).
		doc(topicDiagnostics, "Track the latency distribution of each command"),
	list("latency-tracking-info-percentiles", "50 99 99.9", parsePercentiles, Hot).
		doc(topicDiagnostics, "The percentiles that `INFO latencystats` reports"),
	number("busy-reply-threshold", "5000", 0, maxLong, Hot).alias("lua-time-limit").
		doc(topicClients, "How long a script must run before `SCRIPT KILL` can terminate it, in ms"),
	list("notify-keyspace-events", "", parseNotify, Hot|Unsplit).
		doc(topicClients, "The keyspace notifications to publish, as a string of letters"),
}

var engineDirectives = []*Directive{
	memory("block-cache-size", "0", 0, maxLong, CairnOnly).checked(func(v value) error {
		if v.num != 0 && v.num < 8<<20 {
			return errors.New("argument must be 0 or at least 8mb")
		}
		return nil
	}).
		doc(topicMemory, "The cache of uncompressed blocks for scans and range reads"),
	memory("record-cache-size", "0", 0, maxLong, CairnOnly).
		doc(topicMemory, "The cache of recently read records and elements, and of undrained writes"),
	memory("memtable-size", "16mb", 1<<20, 2<<30, CairnOnly).
		doc(topicMemory, "The size of a memtable"),
	number("memtable-count", "8", 2, 64, CairnOnly).
		doc(topicMemory, "The number of memtables that can wait for a flush"),
	memory("index-cache-size", "0", 0, maxLong, CairnOnly).
		doc(topicMemory, "The memory limit for Bloom filters and block indexes"),
	memory("total-memory", "0", 0, maxLong, CairnOnly).checked(func(v value) error {
		if v.num != 0 && v.num < 256<<20 {
			return errors.New("argument must be 0 or at least 256mb")
		}
		return nil
	}).
		doc(topicMemory, "The node's memory, including the page cache. The caches are sized from it"),
	boolean("table-reader", "yes", CairnOnly).
		doc(topicStorage, "Whether point reads and large scans read the store's files directly"),
	choice("disk-reads", "auto", "auto uring aio threads sync", CairnOnly).
		doc(topicStorage, "How the disk reads of a pipeline or a multi-key command are issued"),
	choice("direct-io", "auto", "auto yes no", CairnOnly).
		doc(topicStorage, "Bypass the page cache for point reads. `auto`: for files that do not fit in it"),
	memory("memory-limit", "0", 0, maxLong, CairnOnly).
		doc(topicMemory, "The soft limit of the Go heap. It also caps the default of `total-memory`"),
	number("compaction-threads", "2", 1, 64, CairnOnly).scaled(func(cores int64) int64 { return min(cores/2, 16) }).
		doc(topicThreads, "The maximum number of concurrent compactions"),
	number("store-open-files", "1000", 64, maxInt, CairnOnly|Automatic).
		doc(topicStorage, "The number of store files to keep open. The default grows with `ulimit -n`"),
	choice("compression", "fastest", "none fastest balanced good", CairnOnly).
		doc(topicStorage, "The block compression. `balanced` and `good` use zstd"),
	memory("log-segment-size", "64mb", 1<<20, 4<<30, CairnOnly).
		doc(topicStorage, "The size of a segment of the write-ahead log"),
	memory("free-space-reserve", "256mb", 1, maxLong, Hot|CairnOnly).derived(reserveFor).
		doc(topicStorage, "Writes are rejected while free disk space is below this size"),
	memory("maxdisk", "0", -100, maxLong, Hot|CairnOnly|Percent).
		doc(topicStorage, "The [data size limit](../guides/cache.md), as in `1tb` or `60%`. 0 disables it"),
	choice("maxmemory-policy", "noeviction", "volatile-lru volatile-lfu volatile-random volatile-ttl allkeys-lru allkeys-lfu allkeys-random noeviction", Hot).
		later("volatile-lrm allkeys-lrm").
		doc(topicStorage, "Which keys are evicted at `maxdisk`. `noeviction` rejects writes instead"),
	number("maxmemory-samples", "5", 1, maxInt, Hot).
		doc(topicStorage, "Eviction precision: only the lowest-ranked 1/N of keys are evicted. Capped at 64"),
	number("lfu-log-factor", "10", 0, maxInt, Hot).
		doc(topicStorage, "How slowly the access frequency of a key grows under an LFU policy"),
	number("lfu-decay-time", "1", 0, maxInt, Hot).
		doc(topicStorage, "A key's LFU counter drops by one after this many idle minutes. 0 disables decay"),
	memory("eviction-sketch-size", "0", 0, 64<<30, Hot|CairnOnly).
		doc(topicMemory, "The memory in which LRU and LFU policies record accesses, at 8 bytes per key"),
}

var persistence = []*Directive{
	choice("appendfsync", "always", "everysec always no", Hot).
		doc(topicStorage, "When the write-ahead log is synced to disk"),
	// The log is always enabled, and the default reflects that.
	boolean("appendonly", "yes", Hot|Ignored),
	text("appendfilename", "appendonly.aof", Ignored),
	text("appenddirname", "appendonlydir", Ignored),
	boolean("no-appendfsync-on-rewrite", "no", Hot|Ignored),
	number("auto-aof-rewrite-percentage", "100", 0, maxInt, Hot|Ignored),
	memory("auto-aof-rewrite-min-size", "64mb", 0, maxLong, Hot|Ignored),
	boolean("aof-load-truncated", "yes", Hot|Ignored),
	boolean("aof-use-rdb-preamble", "yes", Hot|Ignored),
	boolean("aof-timestamp-enabled", "no", Hot|Ignored),
	boolean("aof-rewrite-incremental-fsync", "yes", Hot|Ignored),
	boolean("aof-disable-auto-gc", "no", Hot|Ignored),
	list("save", "3600 1 300 100 60 10000", parseSave, Hot|Ignored|Cumulative),
	boolean("stop-writes-on-bgsave-error", "yes", Hot|Ignored),
	boolean("rdbcompression", "yes", Hot|Ignored),
	boolean("rdbchecksum", "yes", Ignored),
	boolean("rdb-save-incremental-fsync", "yes", Hot|Ignored),
	boolean("rdb-del-sync-files", "no", Hot|Ignored),
	text("dbfilename", "dump.rdb", Hot|Ignored|Protected).checked(checkFileName("dbfilename can't be a path, just a filename")),
	choice("sanitize-dump-payload", "no", "no yes clients", Hot|Ignored),
}

var clients = []*Directive{
	number("maxclients", "10000", 1, 1<<32-1, Hot).
		doc(topicClients, "The maximum number of clients"),
	memory("client-query-buffer-limit", "1gb", 1<<20, maxLong, Hot).
		doc(topicClients, "The maximum size of a client's query buffer"),
	memory("proto-max-bulk-len", "512mb", 1<<20, maxLong, Hot).
		doc(topicClients, "The maximum size of an argument"),
	list("client-output-buffer-limit", "normal 0 0 0 slave 256mb 64mb 60 pubsub 32mb 8mb 60", parseOutputLimits, Hot|Cumulative).
		doc(topicClients, "The limits of unsent replies: class, hard limit, soft limit, seconds"),
	memory("maxmemory-clients", "0", -100, maxLong, Hot|Percent).
		doc(topicClients, "The memory for all clients, in bytes or as a % of `total-memory`. 0 means 25%"),
	list("redis-version", DefaultRedisVersion, parseRedisVersion, Hot|CairnOnly|Unsplit).
		doc(topicClients, "The [Redis version](#redis-version) that the node reports and follows"),
	boolean("import-mode", "no", Hot).
		doc(topicClients, "Keep expired data on disk, for import tools written for Valkey"),
	number("tracking-table-max-keys", "1000000", 0, maxLong, Hot).
		doc(topicClients, "The maximum number of keys tracked for client-side caching. 0 means unlimited"),
}

var clusterDirectives = []*Directive{
	boolean("cluster-enabled", "no", 0).
		doc(topicCluster, "Run in cluster mode"),
	text("cluster-config-file", "nodes.conf", 0).
		doc(topicCluster, "The file in which the node saves its identity and its view of the cluster"),
	number("cluster-node-timeout", "15000", 0, maxLong, Hot).
		doc(topicCluster, "A node is considered failing after this many milliseconds without contact"),
	number("cluster-port", "0", 0, 65535, 0).
		doc(topicCluster, "The port of the cluster bus. 0 means the client port + 10000"),
	text("cluster-announce-ip", "", Hot).checked(address).
		doc(topicCluster, "The address to advertise, if it differs from the local one"),
	number("cluster-announce-port", "0", 0, 65535, Hot).
		doc(topicCluster, "The client port to advertise, if it differs from `port`"),
	number("cluster-announce-bus-port", "0", 0, 65535, Hot).
		doc(topicCluster, "The bus port to advertise, if it differs from the local one"),
	number("cluster-announce-tls-port", "0", 0, 65535, Hot).
		doc(topicTLS, "The TLS port to advertise to clients, if it differs from `tls-port`"),
	text("cluster-announce-hostname", "", Hot).checked(hostname).
		doc(topicCluster, "The hostname to advertise in addition to the address"),
	text("cluster-announce-human-nodename", "", Hot|Ignored).checked(nodename),
	text("cluster-host-label", "", Hot|CairnOnly).checked(hostLabel).
		doc(topicCluster, "The machine that the node runs on, if its IP address does not identify it"),
	list("cluster-seeds", "", parseSeeds, Hot|CairnOnly).
		doc(topicCluster, "The nodes to contact to rejoin the cluster after all addresses have changed"),
	text("cluster-dns-server", "", Hot|CairnOnly).checked(hostPort).
		doc(topicCluster, "The DNS server to use instead of the operating system's, as `host:port`"),
	choice("cluster-preferred-endpoint-type", "ip", "ip hostname unknown-endpoint", Hot).
		doc(topicCluster, "How redirections identify a node"),
	boolean("cluster-require-full-coverage", "yes", Hot).
		doc(topicCluster, "Reject commands for all slots while any slot has no owner"),
	boolean("cluster-allow-reads-when-down", "no", Hot).
		doc(topicCluster, "Serve reads while the cluster is down"),
	boolean("cluster-allow-pubsubshard-when-down", "yes", Hot|Ignored),
	boolean("cluster-allow-replica-migration", "yes", Hot).
		doc(topicCluster, "Move a replica to a primary that has none"),
	number("cluster-migration-barrier", "1", 0, maxInt, Hot).
		doc(topicCluster, "The number of replicas that a primary keeps when one of them migrates"),
	boolean("cluster-replica-no-failover", "no", Hot).alias("cluster-slave-no-failover").
		doc(topicCluster, "Never promote this replica automatically"),
	number("cluster-replica-validity-factor", "10", 0, maxInt, Hot).alias("cluster-slave-validity-factor").
		doc(topicCluster, "0 lets an automatic failover lose more than one second of writes; see below"),
	memory("cluster-link-sendbuf-limit", "0", 0, maxLong, Hot|Ignored),
	boolean("cluster-keyspace-events", "no", Hot|CairnOnly).
		doc(topicCluster, "Deliver keyspace notifications to subscribers on all nodes"),
	boolean("cluster-allow-cross-slot", "no", Hot|CairnOnly).
		doc(topicCluster, "Accept cross-slot requests if this node owns all of the slots"),
	databaseCount("cluster-databases", "1", CairnOnly).
		doc(topicCluster, "The number of databases in a cluster, at most 128, as in Valkey 9"),
	list("cluster-managed-directives", "", parseClusterWide, CairnOnly).
		doc(topicCluster, "The cluster-wide directives that a tool sets, so that editing them has no effect"),
	text("cluster-sentinel-name", "", Hot|CairnOnly).checked(sentinelName).
		doc(topicCluster, "The name by which Sentinel clients look up a single-shard cluster's primary"),
	text("cluster-bus-secret", "", CairnOnly).
		doc(topicCluster, "The secret that encrypts and authenticates the cluster bus"),
	text("cluster-bus-secret-file", "", CairnOnly).
		doc(topicCluster, "A file that holds `cluster-bus-secret`, and is reloaded when it changes"),
	boolean("cluster-bus-plaintext", "no", CairnOnly).
		doc(topicCluster, "Allow an unencrypted bus on addresses other than loopback"),
}

var replication = []*Directive{
	list("replicaof", "", parseReplicaOf, 0).alias("slaveof").
		doc(topicReplication, "The host and port of the primary to replicate from"),
	text("masteruser", "", Hot).
		doc(topicReplication, "The user as which this node authenticates to its primary"),
	text("masterauth", "", Hot).
		doc(topicReplication, "The password with which this node authenticates to its primary"),
	text("masterauth-file", "", CairnOnly).
		doc(topicReplication, "A file that holds `masterauth`, and is reloaded when it changes"),
	boolean("replica-serve-stale-data", "yes", Hot).alias("slave-serve-stale-data").
		doc(topicReplication, "Serve reads while disconnected from the primary"),
	boolean("replica-read-only", "yes", Hot).alias("slave-read-only").checked(func(v value) error {
		if v.num == 0 {
			return errors.New("writable replicas are not supported: a replica rejects writes with READONLY")
		}
		return nil
	}).orElse("yes").
		doc(topicReplication, "Replicas are always read-only, so only `yes` is supported"),
	boolean("replica-lazy-flush", "no", Hot|Ignored).alias("slave-lazy-flush"),
	boolean("replica-ignore-maxmemory", "yes", Hot|Ignored).alias("slave-ignore-maxmemory"),
	boolean("replica-ignore-disk-write-errors", "no", Hot|Ignored),
	boolean("replica-announced", "yes", Hot).
		doc(topicReplication, "Has no effect, except that `INFO` reports its value"),
	text("replica-announce-ip", "", Hot).alias("slave-announce-ip").
		doc(topicReplication, "The replica's address, if it is not the one that its primary sees"),
	number("replica-announce-port", "0", 0, 65535, Hot).alias("slave-announce-port").
		doc(topicReplication, "The replica's port, if it is not the one that its primary sees"),
	number("replica-priority", "100", 0, maxInt, Hot).alias("slave-priority").
		doc(topicReplication, "The lowest value wins among equally up-to-date replicas. 0 prevents promotion"),
	number("min-replicas-to-write", "0", 0, maxInt, Hot).alias("min-slaves-to-write").
		doc(topicReplication, "Reject writes unless this many replicas respond. 0 disables the check"),
	number("min-replicas-max-lag", "10", 0, maxInt, Hot).alias("min-slaves-max-lag").
		doc(topicReplication, "`min-replicas-to-write` counts replicas that responded within this many seconds"),
	memory("repl-backlog-size", "1mb", 1, maxLong, Hot).
		doc(topicReplication, "The amount of log to keep so that a replica can resume"),
	number("log-retention", "10800", 0, maxInt, Hot|CairnOnly|Automatic).
		doc(topicReplication, "Seconds of log to keep for replicas and change feeds to resume. 0 disables it"),
	boolean("log-deltas", "yes", Hot|CairnOnly).
		doc(topicReplication, "Log only the changed part of a large value, which needs data format 4"),
	number("repl-backlog-ttl", "3600", 0, maxLong, Hot|Ignored),
	number("repl-timeout", "60", 1, maxInt, Hot).
		doc(topicReplication, "Close a replication link that has received nothing for this many seconds"),
	number("repl-ping-replica-period", "10", 1, maxInt, Hot).alias("repl-ping-slave-period").
		doc(topicReplication, "The interval at which a primary pings its replicas, in seconds"),
	boolean("repl-disable-tcp-nodelay", "no", Hot|Ignored),
	boolean("repl-diskless-sync", "yes", Hot|Ignored),
	number("repl-diskless-sync-delay", "5", 0, maxInt, Hot|Ignored),
	number("repl-diskless-sync-max-replicas", "0", 0, maxInt, Hot|Ignored),
	choice("repl-diskless-load", "disabled", "disabled on-empty-db swapdb", Hot|Ignored).later("flushdb flush-before-load"),
	number("replication-acks", "0", 0, 64, Hot|CairnOnly).
		doc(topicReplication, "The number of replicas that must have a write before it is acknowledged"),
	number("replication-acks-timeout", "1000", 1, maxInt, Hot|CairnOnly).
		doc(topicReplication, "The timeout of `replication-acks`, in milliseconds"),
	number("replica-max-staleness", "0", 0, maxInt, Hot|CairnOnly).
		doc(topicReplication, "Reject reads if the data may be older than this, in ms. 0 means unlimited"),
	memory("replication-sync-bandwidth", "0", 0, maxLong, Hot|CairnOnly).
		doc(topicReplication, "Bytes per second and per replica for a full sync. 0 means unlimited"),
	memory("slot-migration-max-bandwidth", "0", 0, maxLong, Hot|CairnOnly).
		doc(topicCluster, "Bytes per second for all outgoing slot migrations. 0 means unlimited"),
	choice("rdb-export-format", "redis", "redis valkey cairn", Hot|CairnOnly).
		doc(topicReplication, "The format of the RDB file that `redis-cli --rdb` downloads"),
	boolean("rdb-export-partial", "no", Hot|CairnOnly).
		doc(topicReplication, "Omit from that file what its format cannot hold, instead of failing"),
	choice("replication-compression", "auto", "auto yes no", Hot|CairnOnly).
		doc(topicReplication, "Compress the replication stream. `auto`: only for replicas on other machines"),
	memory("replication-max-held", "16gb", 0, maxLong, Hot|CairnOnly).derived(heldLogFor).
		doc(topicReplication, "The maximum log to retain for a lagging replica or feed. 0 means unlimited"),
	memory("rollback-max-size", unlimited, 0, maxLong, Hot|CairnOnly).
		doc(topicReplication, "Disk space for saving the writes that a rollback discards. 0 only counts them"),
	number("rollback-max-age", "0", 0, maxInt, Hot|CairnOnly).
		doc(topicReplication, "Seconds to keep and report the files of a rollback. 0 means unlimited"),
	choice("propagation-error-behavior", "ignore", "ignore panic panic-on-replicas", Hot|Ignored),
}

var encodings = []*Directive{
	number("hash-max-listpack-entries", "512", 0, maxLong, Hot).alias("hash-max-ziplist-entries").
		doc(topicEncodings, "The maximum number of fields of a packed hash"),
	memory("hash-max-listpack-value", "64", 0, maxLong, Hot).alias("hash-max-ziplist-value").
		doc(topicEncodings, "The maximum size of a field or value of a packed hash"),
	number("list-max-listpack-size", "-2", -1<<31, maxInt, Hot).alias("list-max-ziplist-size").
		doc(topicEncodings, "The maximum length of a packed list. -1 to -5 limit its size to 4 to 64 KiB"),
	number("list-compress-depth", "0", 0, maxInt, Hot|Ignored),
	number("set-max-intset-entries", "512", 0, maxLong, Hot).
		doc(topicEncodings, "The maximum number of members of a packed set of integers"),
	number("set-max-listpack-entries", "128", 0, maxLong, Hot).
		doc(topicEncodings, "The maximum number of members of any other packed set"),
	memory("set-max-listpack-value", "64", 0, maxLong, Hot).
		doc(topicEncodings, "The maximum size of a member of a packed set"),
	number("zset-max-listpack-entries", "128", 0, maxLong, Hot).alias("zset-max-ziplist-entries").
		doc(topicEncodings, "The maximum number of members of a packed sorted set"),
	memory("zset-max-listpack-value", "64", 0, maxLong, Hot).alias("zset-max-ziplist-value").
		doc(topicEncodings, "The maximum size of a member of a packed sorted set"),
	memory("hll-sparse-max-bytes", "3000", 0, maxLong, Hot).
		doc(topicEncodings, "The size above which a HyperLogLog is converted to the dense encoding"),
	memory("stream-node-max-bytes", "4096", 0, maxLong, Hot).
		doc(topicEncodings, "The maximum size of a stream node"),
	number("stream-node-max-entries", "100", 0, maxLong, Hot).
		doc(topicEncodings, "The maximum number of entries of a stream node"),
	number("stream-idmp-duration", "100", 1, 86400, Hot).
		doc(topicEncodings, "How long a stream retains the IDs of `XADD IDMP`, in seconds"),
	number("stream-idmp-maxsize", "100", 1, 10000, Hot).
		doc(topicEncodings, "The number of IDs of `XADD IDMP` that a stream keeps per producer"),
	memory("packed-max-bytes", "2kb", 0, 32<<10, Hot|CairnOnly).
		doc(topicEncodings, "The maximum size of a collection that is packed into one record"),
}

// memoryUse holds the directives for Redis's in-memory dataset. Cairn stores its data on disk.
var memoryUse = []*Directive{
	memory("maxmemory", "0", 0, maxLong, Hot|Ignored),
	number("maxmemory-eviction-tenacity", "10", 0, 100, Hot|Ignored),
	boolean("lazyfree-lazy-eviction", "no", Hot|Ignored),
	boolean("lazyfree-lazy-expire", "no", Hot|Ignored),
	boolean("lazyfree-lazy-server-del", "no", Hot|Ignored),
	boolean("lazyfree-lazy-user-del", "no", Hot|Ignored),
	boolean("lazyfree-lazy-user-flush", "no", Hot|Ignored),
	boolean("activedefrag", "no", Hot|Ignored),
	memory("active-defrag-ignore-bytes", "100mb", 1, maxLong, Hot|Ignored),
	number("active-defrag-threshold-lower", "10", 0, 1000, Hot|Ignored),
	number("active-defrag-threshold-upper", "100", 0, 1000, Hot|Ignored),
	number("active-defrag-cycle-min", "1", 1, 99, Hot|Ignored),
	number("active-defrag-cycle-max", "25", 1, 99, Hot|Ignored),
	number("active-defrag-max-scan-fields", "1000", 1, maxLong, Hot|Ignored),
	boolean("activerehashing", "yes", Hot|Ignored),
	boolean("jemalloc-bg-thread", "yes", Hot|Ignored),
}

// tlsDirectives secure client connections, replication links (with tls-replication) and the cluster
// bus (with tls-cluster). The bus always uses mutual TLS.
var tlsDirectives = []*Directive{
	number("tls-port", "0", 0, 65535, 0).
		doc(topicTLS, "The TCP port for TLS clients. 0 disables it"),
	boolean("tls-cluster", "no", 0).
		doc(topicTLS, "Use mutual TLS on the cluster bus"),
	boolean("tls-replication", "no", Hot).
		doc(topicTLS, "Replicate from the primary's TLS port"),
	choice("tls-auth-clients", "yes", "no yes optional", Hot).
		doc(topicTLS, "Whether clients must present a certificate"),
	choice("tls-auth-clients-user", "off", "off cn uri", Hot|CairnOnly).
		doc(topicSecurity, "Authenticate a client as the user named in its certificate"),
	text("tls-cert-file", "", Hot|Volatile).
		doc(topicTLS, "The node's certificate"),
	text("tls-key-file", "", Hot|Volatile).
		doc(topicTLS, "The private key of `tls-cert-file`"),
	text("tls-key-file-pass", "", Hot).
		doc(topicTLS, "The passphrase of `tls-key-file`"),
	text("tls-client-cert-file", "", Hot|Volatile).
		doc(topicTLS, "The certificate for connections to other nodes; by default, `tls-cert-file`"),
	text("tls-client-key-file", "", Hot|Volatile).
		doc(topicTLS, "The private key of `tls-client-cert-file`"),
	text("tls-client-key-file-pass", "", Hot).
		doc(topicTLS, "The passphrase of `tls-client-key-file`"),
	text("tls-dh-params-file", "", Hot|Ignored),
	text("tls-ca-cert-file", "", Hot|Volatile).
		doc(topicTLS, "The CAs that must have issued the certificates of clients and other nodes"),
	text("tls-ca-cert-dir", "", Hot|Volatile).
		doc(topicTLS, "A directory of CA certificates, used like `tls-ca-cert-file`"),
	text("tls-protocols", "", Hot).
		doc(topicTLS, "The allowed versions; by default, `TLSv1.2 TLSv1.3`"),
	text("tls-ciphers", "", Hot).
		doc(topicTLS, "The allowed cipher suites of TLS 1.2"),
	text("tls-ciphersuites", "", Hot).
		doc(topicTLS, "The allowed cipher suites of TLS 1.3"),
	boolean("tls-prefer-server-ciphers", "no", Hot|Ignored),
	boolean("tls-session-caching", "yes", Hot).
		doc(topicTLS, "Allow clients to resume TLS sessions"),
	number("tls-session-cache-size", "20480", 0, maxInt, Hot|Ignored),
	number("tls-session-cache-timeout", "300", 0, maxInt, Hot|Ignored),
}

var miscDirectives = []*Directive{
	boolean("crash-log-enabled", "yes", Hot|Ignored),
	boolean("crash-memcheck-enabled", "yes", Hot|Ignored),
	boolean("disable-thp", "yes", Ignored),
	choice("oom-score-adj", "no", "no yes relative absolute", Hot|Ignored),
	list("oom-score-adj-values", "0 200 800", parseOOMValues, Hot|Ignored),
	text("ignore-warnings", "", Hot|Ignored),
	text("server_cpulist", "", Ignored),
	text("bio_cpulist", "", Ignored),
	text("aof_rewrite_cpulist", "", Ignored),
	text("bgsave_cpulist", "", Ignored),
}

// byName indexes the directives by name and alias.
var byName = func() map[string]*Directive {
	m := map[string]*Directive{}
	for _, d := range all {
		m[d.Name] = d
		if d.Alias != "" {
			m[d.Alias] = d
		}
	}
	return m
}()

// all is the flattened table. A directive's position in it is its index in Config.values.
var all, index = func() (flat []*Directive, index map[*Directive]int) {
	index = map[*Directive]int{}
	for _, group := range table {
		for _, d := range group {
			index[d] = len(flat)
			flat = append(flat, d)
		}
	}
	return
}()

// Directives returns the rows of the table, for documentation and tests.
func Directives() []Directive {
	out := make([]Directive, len(all))
	for i, d := range all {
		out[i] = *d
	}
	return out
}
