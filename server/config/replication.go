package config

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

var (
	replicaOf          = textOf("replicaof")
	masterUser         = textOf("masteruser")
	masterAuth         = textOf("masterauth")
	serveStaleData     = boolOf("replica-serve-stale-data")
	replicaPriority    = intOf("replica-priority")
	replicaAnnounced   = boolOf("replica-announced")
	replicaAnnounceIP  = textOf("replica-announce-ip")
	replicaAnnPort     = intOf("replica-announce-port")
	minReplicas        = intOf("min-replicas-to-write")
	minReplicasLag     = intOf("min-replicas-max-lag")
	replTimeout        = intOf("repl-timeout")
	replPing           = intOf("repl-ping-replica-period")
	replSyncRate       = intOf("replication-sync-bandwidth")
	slotMigrationRate  = intOf("slot-migration-max-bandwidth")
	replCompression    = textOf("replication-compression")
	rdbExportFormat    = textOf("rdb-export-format")
	rdbExportPartial   = boolOf("rdb-export-partial")
	replMaxHeld        = intOf("replication-max-held")
	replAcks           = intOf("replication-acks")
	replAcksTimeout    = intOf("replication-acks-timeout")
	replicaMaxStale    = intOf("replica-max-staleness")
	replicaOfDirective = field("replicaof")
)

// ReplicaOf returns the address of the node's primary. ok is false if it has none.
func (c *Config) ReplicaOf() (host string, port int, ok bool) {
	host, digits, ok := strings.Cut(replicaOf.of(c), " ")
	if ok {
		port, _ = strconv.Atoi(digits)
	}
	return host, port, ok
}

// SetReplicaOf records the effect of REPLICAOF, for CONFIG GET and CONFIG REWRITE. An empty host
// means NO ONE.
func (c *Config) SetReplicaOf(host string, port int) {
	c.values[index[replicaOfDirective]].Store(&value{text: roleText(host, port)})
}

// SaveReplicaOf durably sets the role that the node has after a restart, without changing its
// current one. An empty host means NO ONE.
func (c *Config) SaveReplicaOf(host string, port int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.record(map[*Directive]entry{replicaOfDirective: {value: roleText(host, port)}})
}

func roleText(host string, port int) string {
	if host == "" {
		return ""
	}
	return host + " " + strconv.Itoa(port)
}

// MasterUser returns the user name for authenticating to the primary.
func (c *Config) MasterUser() string { return masterUser.of(c) }

// MasterAuth returns the password for authenticating to the primary.
func (c *Config) MasterAuth() string { return masterAuth.of(c) }

// ReplicaServeStaleData reports whether a replica serves reads while its link to the primary is
// down.
func (c *Config) ReplicaServeStaleData() bool { return serveStaleData.of(c) }

// ReplicaPriority returns replica-priority, which the node reports in INFO.
func (c *Config) ReplicaPriority() int { return int(replicaPriority.of(c)) }

// ReplicaAnnounced returns replica-announced, which the node reports in INFO.
func (c *Config) ReplicaAnnounced() bool { return replicaAnnounced.of(c) }

// ReplicaAddress returns the client address that the node advertises to its primary. An empty host
// means the source address of its connection.
func (c *Config) ReplicaAddress() (host string, port int) {
	if port = int(replicaAnnPort.of(c)); port == 0 {
		port = c.Port()
	}
	if port == 0 {
		port = c.TLSPort()
	}
	if host = replicaAnnounceIP.of(c); !isValidHostText(host) {
		host = "" // Redis accepts anything
	}
	return host, port
}

// MinReplicas returns how many replicas must be connected, with at most maxLag, for writes to be
// accepted. n is 0 if there is no minimum.
func (c *Config) MinReplicas() (n int, maxLag time.Duration) {
	return int(minReplicas.of(c)), seconds(minReplicasLag.of(c))
}

// ReplTimeout returns how long a replication link may be silent before it is closed.
func (c *Config) ReplTimeout() time.Duration { return seconds(replTimeout.of(c)) }

// ReplPingPeriod returns the maximum interval between a primary's messages to a replica.
func (c *Config) ReplPingPeriod() time.Duration { return seconds(replPing.of(c)) }

// ReplSyncBandwidth returns the full sync rate limit in bytes per second, or 0 for no limit.
func (c *Config) ReplSyncBandwidth() int64 { return replSyncRate.of(c) }

// SlotMigrationMaxBandwidth returns the slot migration rate limit in bytes per second, or 0 for no
// limit.
func (c *Config) SlotMigrationMaxBandwidth() int64 { return slotMigrationRate.of(c) }

// RDBExportFormat returns "redis", "valkey" or "cairn": the server for which RDB files are written.
func (c *Config) RDBExportFormat() string { return rdbExportFormat.of(c) }

// RDBExportPartial reports whether an RDB file may omit what its format cannot hold.
func (c *Config) RDBExportPartial() bool { return rdbExportPartial.of(c) }

// ReplCompression returns "auto", "yes" or "no".
func (c *Config) ReplCompression() string { return replCompression.of(c) }

// ReplMaxHeld returns how many bytes of log may be retained for a lagging replica, or 0 for no
// limit.
func (c *Config) ReplMaxHeld() int64 { return replMaxHeld.of(c) }

// ReplicationAcks returns how many replicas must acknowledge a write before its reply is sent.
func (c *Config) ReplicationAcks() int { return int(replAcks.of(c)) }

// ReplicationAcksTimeout returns how long a reply waits for those acknowledgments.
func (c *Config) ReplicationAcksTimeout() time.Duration {
	return time.Duration(replAcksTimeout.of(c)) * time.Millisecond
}

// ReplicaMaxStaleness returns the maximum age of the data that a replica serves, or 0 for no limit.
func (c *Config) ReplicaMaxStaleness() time.Duration {
	return time.Duration(replicaMaxStale.of(c)) * time.Millisecond
}

func parseReplicaOf(args []string, _ value) (value, error) {
	if len(args) == 1 && args[0] == "" || len(args) == 2 && strings.EqualFold(args[0], "no") && strings.EqualFold(args[1], "one") {
		return value{}, nil
	}
	if len(args) != 2 {
		return value{}, errArgs
	}
	host, port := args[0], args[1]
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return value{}, message("Invalid master port")
	}
	if host == "" || strings.ContainsAny(host, " \x00") {
		return value{}, errors.New("invalid host name or address")
	}
	return value{text: host + " " + port}, nil
}
