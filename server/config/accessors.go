package config

import (
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster/certs"
	"github.com/cairndb/cairn/engine/notice"
)

// field looks up the directive for a getter. It is called once per getter, at initialization.
func field(name string) *Directive {
	d := byName[name]
	if d == nil {
		panic("config: unknown directive " + name)
	}
	return d
}

// Each of these types reads one directive by its index.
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
	coldIOThreads      = intOf("cold-io-threads")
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
	logDeltas         = boolOf("log-deltas")
	tableReader       = boolOf("table-reader")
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
	clusterHostLabel    = textOf("cluster-host-label")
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
	sentinelServiceName = textOf("cluster-sentinel-name")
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

// Port returns the TCP port for clients, or 0 if it is disabled.
func (c *Config) Port() int { return int(port.of(c)) }

// Bind returns the addresses to listen on. A leading '-' marks an address that may be unavailable
// on this machine, '*' is any IPv4 address, and '::*' is any IPv6 address. An empty list disables
// TCP.
func (c *Config) Bind() []string { return bind.data(c).([]string) }

// ProtectedMode reports whether remote clients are rejected while no password is set.
func (c *Config) ProtectedMode() bool { return protectedMode.of(c) }

// TCPBacklog returns the minimum length of the accept queue. The actual queue may be longer.
func (c *Config) TCPBacklog() int { return int(tcpBacklog.of(c)) }

// UnixSocket returns the path of the Unix socket, or "" if it is disabled.
func (c *Config) UnixSocket() string { return c.inDir(unixSocket.of(c)) }

// UnixSocketPerm returns the socket's file mode, or 0 to keep the default.
func (c *Config) UnixSocketPerm() uint32 { return uint32(unixSocketPerm.of(c)) }

// Timeout returns the idle time after which a client is disconnected, or 0 for never.
func (c *Config) Timeout() time.Duration { return seconds(timeout.of(c)) }

// TCPKeepAlive returns the keepalive interval, or 0 if keepalive is disabled.
func (c *Config) TCPKeepAlive() time.Duration { return seconds(tcpKeepAlive.of(c)) }

// IOThreads returns the number of event loops.
func (c *Config) IOThreads() int { return int(ioThreads.of(c)) }

// ColdIOThreads returns the number of event loops while the data exceeds the record cache. It is at
// least IOThreads.
func (c *Config) ColdIOThreads() int { return max(int(coldIOThreads.of(c)), c.IOThreads()) }

// PprofAddress returns the HTTP address for Go profiles, or "" if they are disabled.
func (c *Config) PprofAddress() string { return pprofAddress.of(c) }

// MetricsAddress returns the address of the Prometheus endpoint, or "" if it is disabled. A port
// without a host binds to loopback.
func (c *Config) MetricsAddress() string {
	address := metricsAddress.of(c)
	if port := strings.TrimPrefix(address, ":"); port != "" && !strings.Contains(port, ":") {
		return "127.0.0.1:" + port
	}
	return address
}

// WorkerThreads returns the maximum number of goroutines that run slow commands.
func (c *Config) WorkerThreads() int { return int(workerThreads.of(c)) }

// MaxClients returns the maximum number of connections.
func (c *Config) MaxClients() int { return int(maxClients.of(c)) }

// ClientQueryBufferLimit returns the maximum size of an incomplete request, in bytes.
func (c *Config) ClientQueryBufferLimit() int64 { return queryBufferLimit.of(c) }

// ProtoMaxBulkLen returns the maximum length of an argument or a string value.
func (c *Config) ProtoMaxBulkLen() int64 { return protoMaxBulk.of(c) }

// ClientOutputLimit returns the output buffer limit for a client class.
func (c *Config) ClientOutputLimit(class int) OutputLimit {
	return outputLimits.data(c).([3]OutputLimit)[class]
}

// RequirePass returns the default user's password, or "" if there is none.
func (c *Config) RequirePass() string { return requirePass.of(c) }

// ACLFile returns the path of the ACL file, or "" if users are stored in the configuration.
func (c *Config) ACLFile() string { return c.inDir(aclFile.of(c)) }

// ACLPubsubAllChannels reports whether new users may use all channels.
func (c *Config) ACLPubsubAllChannels() bool { return aclPubsubDefault.of(c) == "allchannels" }

// AuditFile returns the path of the audit log, or "" if it is disabled.
func (c *Config) AuditFile() string { return c.inDir(auditFile.of(c)) }

// AuditClasses returns the categories that the audit log records.
func (c *Config) AuditClasses() []string { return auditClasses.data(c).([]string) }

// LoginMaxWait returns the maximum login delay after failed attempts, or 0 for no delay.
func (c *Config) LoginMaxWait() time.Duration {
	return time.Duration(loginMaxWait.of(c)) * time.Millisecond
}

// ACLLogMaxLen returns the number of entries that ACL LOG keeps.
func (c *Config) ACLLogMaxLen() int { return int(min(aclLogMaxLen.of(c), 1<<20)) }

// EnableDebugCommand returns "no", "yes" or "local".
func (c *Config) EnableDebugCommand() string { return enableDebug.of(c) }

// PidFile returns the path of the PID file, or "" if there is none.
func (c *Config) PidFile() string { return c.inDir(pidFile.of(c)) }

// LogFile returns the path of the server log, or "" for standard output, which Redis 2.6 spells
// "stdout".
func (c *Config) LogFile() string {
	if logFile.of(c) == "stdout" {
		return ""
	}
	return c.inDir(logFile.of(c))
}

// Supervised returns the supervisor to notify: "systemd", "upstart", "auto" or "no".
func (c *Config) Supervised() string { return supervised.of(c) }

// Daemonize reports whether the node should run in the background.
func (c *Config) Daemonize() bool { return daemonize.of(c) }

// Syslog returns the identity and the facility of syslog messages, and whether to send any.
func (c *Config) Syslog() (ident, facility string, enabled bool) {
	return syslogIdent.of(c), syslogFacility.of(c), syslogEnabled.of(c)
}

// Dir returns the absolute path of the data directory.
func (c *Config) Dir() string { return dir.of(c) }

// inDir resolves a path relative to the data directory, which is Redis's working directory.
func (c *Config) inDir(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(c.Dir(), path)
}

// LogLevel converts loglevel (debug, verbose, notice or warning) to an slog level. verbose is Info.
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

// Databases returns the number of logical databases: cluster-databases in cluster mode, and
// databases otherwise.
func (c *Config) Databases() int {
	if c.ClusterEnabled() {
		return int(clusterDatabases.of(c))
	}
	return int(databases.of(c))
}

// HZ returns hz, which INFO reports for compatibility with Redis.
func (c *Config) HZ() int { return int(hz.of(c)) }

// ShutdownTimeout returns how long a graceful shutdown may wait for connections and replicas.
func (c *Config) ShutdownTimeout() time.Duration { return seconds(shutdownTimeout.of(c)) }

// SlowlogLogSlowerThan returns the slow log threshold. A negative value disables the log, and 0
// logs every command.
func (c *Config) SlowlogLogSlowerThan() time.Duration {
	return scaled(slowlogSlower.of(c), time.Microsecond)
}

// SlowlogMaxLen returns the number of entries that the slow log keeps.
func (c *Config) SlowlogMaxLen() int { return logLength(slowlogMaxLen.of(c)) }

// LargeRequest returns the threshold of the large request log, in bytes. A negative value disables
// the log, and 0 logs every command.
func (c *Config) LargeRequest() int { return int(largeRequest.of(c)) }

// LargeReply is like LargeRequest, for the large reply log.
func (c *Config) LargeReply() int { return int(largeReply.of(c)) }

// LargeRequestMaxLen returns the number of entries that the large request log keeps.
func (c *Config) LargeRequestMaxLen() int { return logLength(largeRequestMaxLen.of(c)) }

// LargeReplyMaxLen returns the number of entries that the large reply log keeps.
func (c *Config) LargeReplyMaxLen() int { return logLength(largeReplyMaxLen.of(c)) }

func logLength(n int64) int { return int(min(n, 1<<30)) }

// ImportMode reports whether expired keys are retained while data is imported.
func (c *Config) ImportMode() bool { return importMode.of(c) }

// TrackingTableMaxKeys returns the maximum number of keys tracked for client-side caching, or 0 for
// no limit.
func (c *Config) TrackingTableMaxKeys() int64 { return trackingMaxKeys.of(c) }

// BusyReplyThreshold returns how long a script must have run before SCRIPT KILL kills it.
func (c *Config) BusyReplyThreshold() time.Duration {
	return scaled(busyReplyThreshold.of(c), time.Millisecond)
}

// LatencyMonitorThreshold returns the minimum duration of a recorded latency event, or 0 if the
// monitor is disabled.
func (c *Config) LatencyMonitorThreshold() time.Duration {
	return scaled(latencyThreshold.of(c), time.Millisecond)
}

// LatencyTracking reports whether per-command latency histograms are kept.
func (c *Config) LatencyTracking() bool { return latencyTracking.of(c) }

// LatencyPercentiles returns the percentiles that INFO latencystats reports.
func (c *Config) LatencyPercentiles() []float64 { return latencyPercentiles.data(c).([]float64) }

// MaxMemory returns maxmemory. INFO reports it, but it limits nothing because data is stored on
// disk.
func (c *Config) MaxMemory() int64 { return maxMemory.of(c) }

// NotifyKeyspaceEvents returns the flags of the enabled keyspace notifications, or "" for none.
func (c *Config) NotifyKeyspaceEvents() string { return notifyEvents.of(c) }

// ClusterKeyspaceEvents reports whether this node's keyspace notifications are delivered to
// subscribers on all cluster nodes.
func (c *Config) ClusterKeyspaceEvents() bool { return clusterEvents.of(c) }

// ClusterSentinelName returns the Sentinel service name under which clients that are not
// cluster-aware look up the primary, or "" if such clients are not supported.
func (c *Config) ClusterSentinelName() string { return sentinelServiceName.of(c) }

// MaxMemoryPolicy returns the eviction policy that applies at maxdisk.
func (c *Config) MaxMemoryPolicy() string { return maxMemoryPolicy.of(c) }

// AppendFsync returns "always", "everysec" or "no".
func (c *Config) AppendFsync() string { return appendFsync.of(c) }

// BlockCacheSize returns the size of the block cache in bytes, or 0 to derive it from the available
// memory.
func (c *Config) BlockCacheSize() int64 { return blockCacheSize.of(c) }

// RecordCacheSize returns the size in bytes of the cache for recently read and unflushed records,
// or 0 to derive it from the available memory.
func (c *Config) RecordCacheSize() int64 { return recordCacheSize.of(c) }

// IndexCacheSize returns the memory limit for Bloom filters and block indexes in bytes, or 0 to
// derive it automatically.
func (c *Config) IndexCacheSize() int64 { return indexCacheSize.of(c) }

// TotalMemory returns the node's memory in bytes, including the page cache, or 0 to derive it.
func (c *Config) TotalMemory() int64 { return totalMemory.of(c) }

// LogDeltas reports whether small changes of large values are logged as deltas.
func (c *Config) LogDeltas() bool { return logDeltas.of(c) }

// TableReader reports whether point reads and large scans bypass Pebble's read path.
func (c *Config) TableReader() bool { return tableReader.of(c) }

// DiskReads returns "auto", "uring", "aio", "threads" or "sync".
func (c *Config) DiskReads() string { return diskReads.of(c) }

// DirectIO returns "auto", "yes" or "no".
func (c *Config) DirectIO() string { return directIO.of(c) }

// MemtableSize returns the size of one memtable, in bytes.
func (c *Config) MemtableSize() int64 { return memtableSize.of(c) }

// MemtableCount returns how many memtables may be queued for flushing before writes stall.
func (c *Config) MemtableCount() int { return int(memtableCount.of(c)) }

// StoreOpenFiles returns the maximum number of files that the store keeps open.
func (c *Config) StoreOpenFiles() int { return int(storeOpenFiles.of(c)) }

// ReplBacklogSize returns how many bytes of log are retained even if recovery does not need them.
func (c *Config) ReplBacklogSize() int64 { return replBacklogSize.of(c) }

// MemoryLimit returns the soft limit of the Go heap in bytes, or 0 to derive it from the cache
// sizes.
func (c *Config) MemoryLimit() int64 { return memoryLimit.of(c) }

// CompactionThreads returns the maximum number of concurrent compactions.
func (c *Config) CompactionThreads() int { return int(compactionThreads.of(c)) }

// Compression returns "none", "fastest", "balanced" or "good".
func (c *Config) Compression() string { return compression.of(c) }

// LogSegmentSize returns the size of a log segment, in bytes.
func (c *Config) LogSegmentSize() int64 { return logSegmentSize.of(c) }

// FreeSpaceReserve returns the free disk space, in bytes, below which writes are rejected.
func (c *Config) FreeSpaceReserve() int64 { return freeSpaceReserve.of(c) }

// PackingDirectives lists the directives that limit how collections are stored, in the order that
// Packing returns their values.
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

// ClusterEnabled reports whether the node runs in cluster mode.
func (c *Config) ClusterEnabled() bool { return clusterEnabled.of(c) }

// ClusterConfigFile returns the path of nodes.conf.
func (c *Config) ClusterConfigFile() string { return c.inDir(clusterConfigFile.of(c)) }

// ClusterNodeTimeout returns how long a node may be unreachable before it is considered failing.
func (c *Config) ClusterNodeTimeout() time.Duration {
	return scaled(clusterNodeTimeout.of(c), time.Millisecond)
}

// busOffset is the default offset of the cluster bus port from the client port, as in Redis
// Cluster.
const busOffset = 10000

// ClusterPort returns the bus port: cluster-port, or the client port plus 10000.
func (c *Config) ClusterPort() int {
	if p := clusterPort.of(c); p != 0 {
		return int(p)
	}
	if c.Port() == 0 {
		return c.TLSPort() + busOffset
	}
	return c.Port() + busOffset
}

// ClusterAnnounceIP returns the address to advertise instead of the local one, or "".
func (c *Config) ClusterAnnounceIP() string { return announceIP.of(c) }

// ClusterAnnouncePort returns the client port to advertise instead of the local one, or 0.
func (c *Config) ClusterAnnouncePort() int { return int(announcePort.of(c)) }

// ClusterAnnounceBusPort returns the bus port to advertise instead of the local one, or 0.
func (c *Config) ClusterAnnounceBusPort() int { return int(announceBusPort.of(c)) }

// ClusterAnnounceHostname returns the hostname advertised in addition to the address, or "".
func (c *Config) ClusterAnnounceHostname() string { return announceHostname.of(c) }

// ClusterHostLabel returns the name of the machine that the node runs on, or "".
func (c *Config) ClusterHostLabel() string { return clusterHostLabel.of(c) }

// ClusterSeeds returns the bus addresses (host:port) at which to discover other cluster nodes.
func (c *Config) ClusterSeeds() []string {
	seeds, _ := clusterSeeds.data(c).([]string)
	return seeds
}

// ClusterDNSServer returns the DNS server (host:port) for resolving node addresses, or "" for the
// system's resolver.
func (c *Config) ClusterDNSServer() string { return dnsServer.of(c) }

// ClusterPreferredEndpointType returns "ip", "hostname" or "unknown-endpoint".
func (c *Config) ClusterPreferredEndpointType() string { return endpointType.of(c) }

// ClusterRequireFullCoverage reports whether the node stops serving while any slot is unassigned.
func (c *Config) ClusterRequireFullCoverage() bool { return requireFullCoverage.of(c) }

// ClusterAllowReadsWhenDown reports whether reads are served while the cluster is down.
func (c *Config) ClusterAllowReadsWhenDown() bool { return readsWhenDown.of(c) }

// ClusterAllowCrossSlot reports whether a request may use keys in several of this node's slots.
func (c *Config) ClusterAllowCrossSlot() bool { return crossSlot.of(c) }

// ClusterAllowReplicaMigration reports whether this replica may migrate to a primary that has no
// replicas.
func (c *Config) ClusterAllowReplicaMigration() bool { return replicaMigration.of(c) }

// ClusterMigrationBarrier returns the minimum number of replicas that must remain with a primary
// when one migrates away.
func (c *Config) ClusterMigrationBarrier() int { return int(migrationBarrier.of(c)) }

// ClusterReplicaNoFailover reports whether automatic promotion of this node is disabled.
func (c *Config) ClusterReplicaNoFailover() bool { return noFailover.of(c) }

// ClusterReplicaValidityFactor returns 0 if an automatic failover may lose any number of writes.
func (c *Config) ClusterReplicaValidityFactor() int { return int(validityFactor.of(c)) }

// ClusterBusSecret returns the secret that encrypts and authenticates the bus, or "".
func (c *Config) ClusterBusSecret() string { return busSecret.of(c) }

// TLSCluster reports whether the cluster bus uses TLS.
func (c *Config) TLSCluster() bool { return tlsCluster.of(c) }

// TLSPort returns the TLS port for clients, or 0 if it is disabled.
func (c *Config) TLSPort() int { return int(tlsPort.of(c)) }

// ClusterAnnounceTLSPort returns the advertised TLS port, or 0 to advertise tls-port.
func (c *Config) ClusterAnnounceTLSPort() int { return int(announceTLSPort.of(c)) }

// TLSReplication reports whether the node connects to its primary with TLS.
func (c *Config) TLSReplication() bool { return tlsReplication.of(c) }

// TLSFiles returns the certificate files for client connections and, with tls-cluster, for the bus.
func (c *Config) TLSFiles() certs.Files {
	return certs.Files{
		Cert: c.inDir(tlsCertFile.of(c)), Key: c.inDir(tlsKeyFile.of(c)), KeyPass: tlsKeyPass.of(c),
		ClientCert: c.inDir(tlsClientCertFile.of(c)), ClientKey: c.inDir(tlsClientKeyFile.of(c)), ClientKeyPass: tlsClientKeyPass.of(c),
		CACert: c.inDir(tlsCACertFile.of(c)), CADir: c.inDir(tlsCACertDir.of(c)),
	}
}

// TLSRules holds the values of tls-auth-clients, tls-auth-clients-user and tls-session-caching.
type TLSRules struct {
	AuthClients, AuthUser string
	Sessions              bool
}

// TLSRules returns the TLS settings for client connections.
func (c *Config) TLSRules() TLSRules {
	return TLSRules{tlsAuthClients.of(c), tlsAuthUser.of(c), tlsSessions.of(c)}
}

// AvailabilityZone returns the zone that the node reports to clients, or "".
func (c *Config) AvailabilityZone() string { return availabilityZone.of(c) }

// UnixSocketGroup returns the group that owns the Unix socket, or "" for the process's group.
func (c *Config) UnixSocketGroup() string { return unixSocketGroup.of(c) }

// SlowlogEntryLimits returns how many arguments, and how many bytes of each, a log entry keeps.
func (c *Config) SlowlogEntryLimits() (args, bytes int) {
	return int(slowlogMaxArgs.of(c)), int(min(slowlogMaxString.of(c), maxInt))
}

// ClusterBusPlaintext reports whether the bus may run without a secret or TLS on non-loopback
// addresses.
func (c *Config) ClusterBusPlaintext() bool { return busPlaintext.of(c) }

func seconds(n int64) time.Duration { return scaled(n, time.Second) }

// scaled returns n units as a duration, saturating instead of overflowing.
func scaled(n int64, unit time.Duration) time.Duration {
	return time.Duration(min(n, maxLong/int64(unit))) * unit
}
