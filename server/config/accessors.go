package config

import (
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster/certs"
	"github.com/cairndb/cairn/engine/notice"
)

// field finds the directive behind a getter, once, at start.
func field(name string) *Directive {
	d := byName[name]
	if d == nil {
		panic("config: unknown directive " + name)
	}
	return d
}

// getters read one directive each by its index.
type (
	intField  int
	boolField int
	textField int
)

func intOf(name string) intField   { return intField(index[field(name)]) }
func boolOf(name string) boolField { return boolField(index[field(name)]) }
func intsOf(names []string) (fields []intField) {
	for _, name := range names {
		fields = append(fields, intOf(name))
	}
	return fields
}

func textOf(name string) textField { return textField(index[field(name)]) }

func (f intField) of(c *Config) int64   { return c.values[f].Load().num }
func (f boolField) of(c *Config) bool   { return c.values[f].Load().num != 0 }
func (f textField) of(c *Config) string { return c.values[f].Load().text }
func (f textField) data(c *Config) any  { return c.values[f].Load().data }

var (
	port               = intOf("port")
	bind               = textOf("bind")
	importMode         = boolOf("import-mode")
	protectedMode      = boolOf("protected-mode")
	tcpBacklog         = intOf("tcp-backlog")
	unixSocket         = textOf("unixsocket")
	unixSocketPerm     = intOf("unixsocketperm")
	timeout            = intOf("timeout")
	tcpKeepAlive       = intOf("tcp-keepalive")
	ioThreads          = intOf("io-threads")
	workerThreads      = intOf("worker-threads")
	pprofAddress       = textOf("pprof-address")
	metricsAddress     = textOf("metrics-address")
	maxClients         = intOf("maxclients")
	queryBufferLimit   = intOf("client-query-buffer-limit")
	protoMaxBulk       = intOf("proto-max-bulk-len")
	outputLimits       = textOf("client-output-buffer-limit")
	requirePass        = textOf("requirepass")
	aclFile            = textOf("aclfile")
	aclPubsubDefault   = textOf("acl-pubsub-default")
	auditFile          = textOf("audit-file")
	auditClasses       = textOf("audit-classes")
	aclLogMaxLen       = intOf("acllog-max-len")
	loginMaxWait       = intOf("login-max-wait")
	protectedConfigs   = field("enable-protected-configs")
	enableDebug        = textOf("enable-debug-command")
	pidFile            = textOf("pidfile")
	supervised         = textOf("supervised")
	daemonize          = boolOf("daemonize")
	syslogEnabled      = boolOf("syslog-enabled")
	syslogIdent        = textOf("syslog-ident")
	syslogFacility     = textOf("syslog-facility")
	logFile            = textOf("logfile")
	logLevel           = textOf("loglevel")
	databases          = intOf("databases")
	clusterDatabases   = intOf("cluster-databases")
	dir                = textOf("dir")
	hz                 = intOf("hz")
	shutdownTimeout    = intOf("shutdown-timeout")
	slowlogSlower      = intOf("slowlog-log-slower-than")
	slowlogMaxLen      = intOf("slowlog-max-len")
	largeRequest       = intOf("commandlog-request-larger-than")
	largeRequestMaxLen = intOf("commandlog-large-request-max-len")
	largeReply         = intOf("commandlog-reply-larger-than")
	largeReplyMaxLen   = intOf("commandlog-large-reply-max-len")
	latencyThreshold   = intOf("latency-monitor-threshold")
	busyReplyThreshold = intOf("busy-reply-threshold")
	latencyTracking    = boolOf("latency-tracking")
	latencyPercentiles = textOf("latency-tracking-info-percentiles")
	maxMemory          = intOf("maxmemory")
	maxMemoryPolicy    = textOf("maxmemory-policy")
	notifyEvents       = textOf("notify-keyspace-events")
	trackingMaxKeys    = intOf("tracking-table-max-keys")

	appendFsync       = textOf("appendfsync")
	blockCacheSize    = intOf("block-cache-size")
	recordCacheSize   = intOf("record-cache-size")
	indexCacheSize    = intOf("index-cache-size")
	totalMemory       = intOf("total-memory")
	diskReads         = textOf("disk-reads")
	directIO          = textOf("direct-io")
	memtableSize      = intOf("memtable-size")
	memtableCount     = intOf("memtable-count")
	storeOpenFiles    = intOf("store-open-files")
	replBacklogSize   = intOf("repl-backlog-size")
	memoryLimit       = intOf("memory-limit")
	compactionThreads = intOf("compaction-threads")
	compression       = textOf("compression")
	logSegmentSize    = intOf("log-segment-size")
	freeSpaceReserve  = intOf("free-space-reserve")
	packing           = intsOf(PackingDirectives)

	clusterEnabled      = boolOf("cluster-enabled")
	clusterConfigFile   = textOf("cluster-config-file")
	clusterNodeTimeout  = intOf("cluster-node-timeout")
	clusterPort         = intOf("cluster-port")
	announceIP          = textOf("cluster-announce-ip")
	announcePort        = intOf("cluster-announce-port")
	announceBusPort     = intOf("cluster-announce-bus-port")
	announceHostname    = textOf("cluster-announce-hostname")
	clusterSeeds        = textOf("cluster-seeds")
	dnsServer           = textOf("cluster-dns-server")
	endpointType        = textOf("cluster-preferred-endpoint-type")
	requireFullCoverage = boolOf("cluster-require-full-coverage")
	readsWhenDown       = boolOf("cluster-allow-reads-when-down")
	crossSlot           = boolOf("cluster-allow-cross-slot")
	noFailover          = boolOf("cluster-replica-no-failover")
	validityFactor      = intOf("cluster-replica-validity-factor")
	replicaMigration    = boolOf("cluster-allow-replica-migration")
	migrationBarrier    = intOf("cluster-migration-barrier")
	clusterEvents       = boolOf("cluster-keyspace-events")
	sentinelAs          = textOf("cluster-sentinel-name")
	busSecret           = textOf("cluster-bus-secret")
	busPlaintext        = boolOf("cluster-bus-plaintext")

	tlsCluster        = boolOf("tls-cluster")
	tlsCertFile       = textOf("tls-cert-file")
	tlsKeyFile        = textOf("tls-key-file")
	tlsClientCertFile = textOf("tls-client-cert-file")
	tlsClientKeyFile  = textOf("tls-client-key-file")
	tlsCACertFile     = textOf("tls-ca-cert-file")
	tlsCACertDir      = textOf("tls-ca-cert-dir")
	tlsPort           = intOf("tls-port")
	tlsReplication    = boolOf("tls-replication")
	announceTLSPort   = intOf("cluster-announce-tls-port")
	tlsKeyPass        = textOf("tls-key-file-pass")
	tlsClientKeyPass  = textOf("tls-client-key-file-pass")
	tlsAuthClients    = textOf("tls-auth-clients")
	tlsAuthUser       = textOf("tls-auth-clients-user")
	tlsProtocols      = textOf("tls-protocols")
	tlsCiphers        = textOf("tls-ciphers")
	tlsCipherSuites   = textOf("tls-ciphersuites")
	availabilityZone  = textOf("availability-zone")
	unixSocketGroup   = textOf("unixsocketgroup")
	slowlogMaxArgs    = intOf("slowlog-entry-max-argc")
	slowlogMaxString  = intOf("slowlog-entry-max-string-len")
	tlsSessions       = boolOf("tls-session-caching")
)

// Port is where clients connect by TCP; 0 for nowhere.
func (c *Config) Port() int { return int(port.of(c)) }

// Bind lists the addresses to listen on; a leading '-' marks one that may be missing on this
// machine, '*' is any IPv4 address and '::*' any IPv6 address. Empty: no TCP.
func (c *Config) Bind() []string { return bind.data(c).([]string) }

// ProtectedMode refuses remote clients while there is no password.
func (c *Config) ProtectedMode() bool { return protectedMode.of(c) }

// TCPBacklog is how many clients must be able to wait until they are accepted; more may.
func (c *Config) TCPBacklog() int { return int(tcpBacklog.of(c)) }

// UnixSocket is the path of the socket, "" for none.
func (c *Config) UnixSocket() string { return c.inDir(unixSocket.of(c)) }

// UnixSocketPerm is the socket's mode, 0 to leave it.
func (c *Config) UnixSocketPerm() uint32 { return uint32(unixSocketPerm.of(c)) }

// Timeout closes a client that was idle for so long; 0 for never.
func (c *Config) Timeout() time.Duration { return seconds(timeout.of(c)) }

// TCPKeepAlive is the time between probes; 0 for none.
func (c *Config) TCPKeepAlive() time.Duration { return seconds(tcpKeepAlive.of(c)) }

// IOThreads is the number of event loops.
func (c *Config) IOThreads() int { return int(ioThreads.of(c)) }

// PprofAddress is where Go's profiles are served by HTTP; empty for nowhere.
func (c *Config) PprofAddress() string { return pprofAddress.of(c) }

// MetricsAddress is where Prometheus finds the node's metrics; empty for nowhere. A port without an
// address is on this machine only.
func (c *Config) MetricsAddress() string {
	address := metricsAddress.of(c)
	if port := strings.TrimPrefix(address, ":"); port != "" && !strings.Contains(port, ":") {
		return "127.0.0.1:" + port
	}
	return address
}

// WorkerThreads bounds the goroutines that run slow commands.
func (c *Config) WorkerThreads() int { return int(workerThreads.of(c)) }

// MaxClients bounds the connections.
func (c *Config) MaxClients() int { return int(maxClients.of(c)) }

// ClientQueryBufferLimit bounds the bytes of one incomplete request.
func (c *Config) ClientQueryBufferLimit() int64 { return queryBufferLimit.of(c) }

// ProtoMaxBulkLen bounds one argument, and a string's length.
func (c *Config) ProtoMaxBulkLen() int64 { return protoMaxBulk.of(c) }

// ClientOutputLimit bounds the waiting replies of a client of the class.
func (c *Config) ClientOutputLimit(class int) OutputLimit {
	return outputLimits.data(c).([3]OutputLimit)[class]
}

// RequirePass is the password, "" for none.
func (c *Config) RequirePass() string { return requirePass.of(c) }

// ACLFile is where the users are kept, "" for the configuration itself.
func (c *Config) ACLFile() string { return c.inDir(aclFile.of(c)) }

// ACLPubsubAllChannels reports whether new users may use all channels.
func (c *Config) ACLPubsubAllChannels() bool { return aclPubsubDefault.of(c) == "allchannels" }

// AuditFile is where the audit log is written, "" for nowhere.
func (c *Config) AuditFile() string { return c.inDir(auditFile.of(c)) }

// AuditClasses are what the audit log tells of.
func (c *Config) AuditClasses() []string { return auditClasses.data(c).([]string) }

// LoginMaxWait is how long a login waits at most after wrong passwords, 0 for never.
func (c *Config) LoginMaxWait() time.Duration {
	return time.Duration(loginMaxWait.of(c)) * time.Millisecond
}

// ACLLogMaxLen is how many entries ACL LOG keeps.
func (c *Config) ACLLogMaxLen() int { return int(min(aclLogMaxLen.of(c), 1<<20)) }

// EnableDebugCommand is "no", "yes" or "local".
func (c *Config) EnableDebugCommand() string { return enableDebug.of(c) }

// PidFile is where the process number is written, "" for nowhere.
func (c *Config) PidFile() string { return c.inDir(pidFile.of(c)) }

// LogFile is where the server's messages go, "" for standard output, which Redis 2.6 calls stdout.
func (c *Config) LogFile() string {
	if logFile.of(c) == "stdout" {
		return ""
	}
	return c.inDir(logFile.of(c))
}

// Supervised is "systemd", "upstart", "auto" or "no": to whom the node tells its state.
func (c *Config) Supervised() string { return supervised.of(c) }

// Daemonize reports whether the node should run in the background.
func (c *Config) Daemonize() bool { return daemonize.of(c) }

// Syslog returns the identity and the facility of syslog messages, and whether to send any.
func (c *Config) Syslog() (ident, facility string, enabled bool) {
	return syslogIdent.of(c), syslogFacility.of(c), syslogEnabled.of(c)
}

// Dir is the absolute path of the data folder.
func (c *Config) Dir() string { return dir.of(c) }

// inDir resolves a path against the data folder, which is Redis's working directory.
func (c *Config) inDir(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(c.Dir(), path)
}

// LogLevel is loglevel in slog's terms: debug, verbose (Info), notice and warning.
func (c *Config) LogLevel() slog.Level {
	switch logLevel.of(c) {
	case "debug":
		return slog.LevelDebug
	case "verbose":
		return slog.LevelInfo
	case "notice":
		return notice.Level
	case "warning":
		return slog.LevelWarn
	default:
		return slog.LevelError + 100
	}
}

// Databases is the number of numbered databases: databases, or in cluster mode cluster-databases.
func (c *Config) Databases() int {
	if c.ClusterEnabled() {
		return int(clusterDatabases.of(c))
	}
	return int(databases.of(c))
}

// HZ is how often background work runs in a second.
func (c *Config) HZ() int { return int(hz.of(c)) }

// ShutdownTimeout is how long a graceful stop may wait for connections and replicas.
func (c *Config) ShutdownTimeout() time.Duration { return seconds(shutdownTimeout.of(c)) }

// SlowlogLogSlowerThan is the time from which a command is logged: negative for never, 0 for every
// command.
func (c *Config) SlowlogLogSlowerThan() time.Duration {
	return scaled(slowlogSlower.of(c), time.Microsecond)
}

// SlowlogMaxLen is the number of entries kept.
func (c *Config) SlowlogMaxLen() int { return logLength(slowlogMaxLen.of(c)) }

// LargeRequest and LargeReply are from how many bytes on a command is logged for its request or its
// reply: negative for never, 0 for every command.
func (c *Config) LargeRequest() int { return int(largeRequest.of(c)) }

// LargeReply: see LargeRequest.
func (c *Config) LargeReply() int { return int(largeReply.of(c)) }

// LargeRequestMaxLen and LargeReplyMaxLen are the numbers of entries kept.
func (c *Config) LargeRequestMaxLen() int { return logLength(largeRequestMaxLen.of(c)) }

// LargeReplyMaxLen: see LargeRequestMaxLen.
func (c *Config) LargeReplyMaxLen() int { return logLength(largeReplyMaxLen.of(c)) }

func logLength(n int64) int { return int(min(n, 1<<30)) }

// ImportMode reports whether expired keys are kept, for a connection that imports them.
func (c *Config) ImportMode() bool { return importMode.of(c) }

// TrackingTableMaxKeys is of how many keys it is known which clients keep copies, 0 for any number.
func (c *Config) TrackingTableMaxKeys() int64 { return trackingMaxKeys.of(c) }

// BusyReplyThreshold is how long a script runs before SCRIPT KILL ends it.
func (c *Config) BusyReplyThreshold() time.Duration {
	return scaled(busyReplyThreshold.of(c), time.Millisecond)
}

// LatencyMonitorThreshold is the time from which an event is kept; 0 for off.
func (c *Config) LatencyMonitorThreshold() time.Duration {
	return scaled(latencyThreshold.of(c), time.Millisecond)
}

// LatencyTracking keeps a histogram a command.
func (c *Config) LatencyTracking() bool { return latencyTracking.of(c) }

// LatencyPercentiles are those that INFO latencystats shows.
func (c *Config) LatencyPercentiles() []float64 { return latencyPercentiles.data(c).([]float64) }

// MaxMemory is shown by INFO; it limits nothing, since the data lies on disk.
func (c *Config) MaxMemory() int64 { return maxMemory.of(c) }

// NotifyKeyspaceEvents are the letters of the events that are told, "" for none.
func (c *Config) NotifyKeyspaceEvents() string { return notifyEvents.of(c) }

// ClusterKeyspaceEvents: clients that listen on any node of the cluster hear this node's events.
func (c *Config) ClusterKeyspaceEvents() bool { return clusterEvents.of(c) }

// ClusterSentinelName is the name by which clients that know no cluster ask for the primary, as
// they ask Sentinel; "" when they are not served.
func (c *Config) ClusterSentinelName() string { return sentinelAs.of(c) }

// MaxMemoryPolicy is shown by INFO.
func (c *Config) MaxMemoryPolicy() string { return maxMemoryPolicy.of(c) }

// AppendFsync is "always", "everysec" or "no".
func (c *Config) AppendFsync() string { return appendFsync.of(c) }

// BlockCacheSize is the memory for blocks of the store's files, in bytes; 0 if it is to follow from
// the machine's.
func (c *Config) BlockCacheSize() int64 { return blockCacheSize.of(c) }

// RecordCacheSize is the memory for whole records, read lately or not in the store's files yet, in
// bytes; 0 if it is to follow from the machine's.
func (c *Config) RecordCacheSize() int64 { return recordCacheSize.of(c) }

// IndexCacheSize bounds the Bloom filters and block indexes in memory, in bytes; 0 to derive it.
func (c *Config) IndexCacheSize() int64 { return indexCacheSize.of(c) }

// TotalMemory is the memory of the node in bytes, page cache included; 0 to derive it.
func (c *Config) TotalMemory() int64 { return totalMemory.of(c) }

// DiskReads is "auto", "uring", "aio", "threads" or "sync".
func (c *Config) DiskReads() string { return diskReads.of(c) }

// DirectIO is "auto", "yes" or "no".
func (c *Config) DirectIO() string { return directIO.of(c) }

// MemtableSize is the size of one memtable, in bytes.
func (c *Config) MemtableSize() int64 { return memtableSize.of(c) }

// MemtableCount is how many memtables may wait to be flushed before writes have to wait.
func (c *Config) MemtableCount() int { return int(memtableCount.of(c)) }

// StoreOpenFiles bounds the files of the store that are kept open.
func (c *Config) StoreOpenFiles() int { return int(storeOpenFiles.of(c)) }

// ReplBacklogSize is how much of the log is kept although a restart does not need it, in bytes.
func (c *Config) ReplBacklogSize() int64 { return replBacklogSize.of(c) }

// MemoryLimit is the soft limit of the Go heap, in bytes; 0 derives one from the caches.
func (c *Config) MemoryLimit() int64 { return memoryLimit.of(c) }

// CompactionThreads bounds concurrent compactions.
func (c *Config) CompactionThreads() int { return int(compactionThreads.of(c)) }

// Compression is "none", "fastest", "balanced" or "good".
func (c *Config) Compression() string { return compression.of(c) }

// LogSegmentSize is the size of one file of the log, in bytes.
func (c *Config) LogSegmentSize() int64 { return logSegmentSize.of(c) }

// FreeSpaceReserve is the free space on the disk below which writes are refused, in bytes.
func (c *Config) FreeSpaceReserve() int64 { return freeSpaceReserve.of(c) }

// PackingDirectives are those that limit what is stored of collections, in the order of Packing.
var PackingDirectives = []string{
	"hash-max-listpack-entries",
	"hash-max-listpack-value",
	"list-max-listpack-size",
	"set-max-intset-entries",
	"set-max-listpack-entries",
	"set-max-listpack-value",
	"zset-max-listpack-entries",
	"zset-max-listpack-value",
	"hll-sparse-max-bytes",
	"stream-node-max-bytes",
	"stream-node-max-entries",
	"packed-max-bytes",
	"stream-idmp-duration",
	"stream-idmp-maxsize",
}

// Packing returns the values of PackingDirectives.
func (c *Config) Packing() (v [14]int) {
	for i, f := range packing {
		v[i] = int(f.of(c))
	}
	return v
}

// ClusterEnabled makes the node a member of a cluster.
func (c *Config) ClusterEnabled() bool { return clusterEnabled.of(c) }

// ClusterConfigFile is the path of nodes.conf.
func (c *Config) ClusterConfigFile() string { return c.inDir(clusterConfigFile.of(c)) }

// ClusterNodeTimeout is how long a node may be unreachable before it counts as failing.
func (c *Config) ClusterNodeTimeout() time.Duration {
	return scaled(clusterNodeTimeout.of(c), time.Millisecond)
}

// busOffset is what Redis Cluster adds to the client port.
const busOffset = 10000

// ClusterPort is the bus port: cluster-port, or the client port plus 10000.
func (c *Config) ClusterPort() int {
	if p := clusterPort.of(c); p != 0 {
		return int(p)
	}
	if c.Port() == 0 {
		return c.TLSPort() + busOffset
	}
	return c.Port() + busOffset
}

// ClusterAnnounceIP, ClusterAnnouncePort and ClusterAnnounceBusPort are told to others instead of
// what the node knows about itself; empty or 0 for not.
func (c *Config) ClusterAnnounceIP() string   { return announceIP.of(c) }
func (c *Config) ClusterAnnouncePort() int    { return int(announcePort.of(c)) }
func (c *Config) ClusterAnnounceBusPort() int { return int(announceBusPort.of(c)) }

// ClusterAnnounceHostname is told beside the address; "" for none.
func (c *Config) ClusterAnnounceHostname() string { return announceHostname.of(c) }

// ClusterSeeds are where other nodes of the cluster may be, as host:port of the bus.
func (c *Config) ClusterSeeds() []string {
	seeds, _ := clusterSeeds.data(c).([]string)
	return seeds
}

// ClusterDNSServer is the server to ask for the addresses of nodes, as host:port; "" for the one
// that the operating system names.
func (c *Config) ClusterDNSServer() string { return dnsServer.of(c) }

// ClusterPreferredEndpointType is "ip", "hostname" or "unknown-endpoint".
func (c *Config) ClusterPreferredEndpointType() string { return endpointType.of(c) }

// ClusterRequireFullCoverage stops serving while any slot has no owner.
func (c *Config) ClusterRequireFullCoverage() bool { return requireFullCoverage.of(c) }

// ClusterAllowReadsWhenDown serves reads while the cluster is down.
func (c *Config) ClusterAllowReadsWhenDown() bool { return readsWhenDown.of(c) }

// ClusterAllowCrossSlot serves requests whose keys lie in several slots of this node.
func (c *Config) ClusterAllowCrossSlot() bool { return crossSlot.of(c) }

// ClusterAllowReplicaMigration lets the node, as a replica, move to a primary that has none.
func (c *Config) ClusterAllowReplicaMigration() bool { return replicaMigration.of(c) }

// ClusterMigrationBarrier is how many replicas its primary keeps at least.
func (c *Config) ClusterMigrationBarrier() int { return int(migrationBarrier.of(c)) }

// ClusterReplicaNoFailover keeps the node from becoming a primary by itself.
func (c *Config) ClusterReplicaNoFailover() bool { return noFailover.of(c) }

// ClusterReplicaValidityFactor bounds, in node timeouts, for how long a replica may have been
// without its primary to take its place; 0 for no bound.
func (c *Config) ClusterReplicaValidityFactor() int { return int(validityFactor.of(c)) }

// ClusterBusSecret encrypts and authenticates the bus; "" for none.
func (c *Config) ClusterBusSecret() string { return busSecret.of(c) }

// TLSCluster encrypts the bus with certificates.
func (c *Config) TLSCluster() bool { return tlsCluster.of(c) }

// TLSPort is where clients connect with TLS, 0 for nowhere.
func (c *Config) TLSPort() int { return int(tlsPort.of(c)) }

// ClusterAnnounceTLSPort is where clients reach the node with TLS, 0 for tls-port.
func (c *Config) ClusterAnnounceTLSPort() int { return int(announceTLSPort.of(c)) }

// TLSReplication has the node connect to its primary with TLS.
func (c *Config) TLSReplication() bool { return tlsReplication.of(c) }

// TLSFiles are the certificates of clients' connections, and of the bus with tls-cluster.
func (c *Config) TLSFiles() certs.Files {
	return certs.Files{
		Cert: c.inDir(tlsCertFile.of(c)), Key: c.inDir(tlsKeyFile.of(c)), KeyPass: tlsKeyPass.of(c),
		ClientCert: c.inDir(tlsClientCertFile.of(c)), ClientKey: c.inDir(tlsClientKeyFile.of(c)), ClientKeyPass: tlsClientKeyPass.of(c),
		CACert: c.inDir(tlsCACertFile.of(c)), CADir: c.inDir(tlsCACertDir.of(c)),
	}
}

// TLSRules are the values of tls-auth-clients, tls-auth-clients-user and tls-session-caching.
type TLSRules struct {
	AuthClients, AuthUser string
	Sessions              bool
}

// TLSRules are the rules of clients' connections.
func (c *Config) TLSRules() TLSRules {
	return TLSRules{tlsAuthClients.of(c), tlsAuthUser.of(c), tlsSessions.of(c)}
}

// AvailabilityZone is the zone that the node reports to clients, or "".
func (c *Config) AvailabilityZone() string { return availabilityZone.of(c) }

// UnixSocketGroup is the group that owns the Unix socket, or "" for the process's group.
func (c *Config) UnixSocketGroup() string { return unixSocketGroup.of(c) }

// SlowlogEntryLimits returns how many arguments, and how many bytes of each, a log entry keeps.
func (c *Config) SlowlogEntryLimits() (args, bytes int) {
	return int(slowlogMaxArgs.of(c)), int(min(slowlogMaxString.of(c), maxInt))
}

// ClusterBusPlaintext allows a bus without a secret or TLS on other addresses than loopback.
func (c *Config) ClusterBusPlaintext() bool { return busPlaintext.of(c) }

func seconds(n int64) time.Duration { return scaled(n, time.Second) }

// scaled is n units, or the longest time there is.
func scaled(n int64, unit time.Duration) time.Duration {
	return time.Duration(min(n, maxLong/int64(unit))) * unit
}
