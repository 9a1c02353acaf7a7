package topology

import "time"

// Settings holds the options that can change while the node is running.
type Settings struct {
	// NodeTimeout is cluster-node-timeout; 0 means 15 s.
	NodeTimeout time.Duration
	// RequireFullCoverage is cluster-require-full-coverage (Redis's default is yes).
	RequireFullCoverage bool
	// AllowReadsWhenDown is cluster-allow-reads-when-down.
	AllowReadsWhenDown bool
	// AllowCrossSlot is cluster-allow-cross-slot.
	AllowCrossSlot bool
	// ReplicaNoFailover is cluster-replica-no-failover, ValidityFactor
	// cluster-replica-validity-factor, ReplicaPriority replica-priority.
	ReplicaNoFailover bool
	ValidityFactor    int
	ReplicaPriority   uint64
	// ReplicationAcks and AcksTimeout are replication-acks and replication-acks-timeout.
	// SyncsAlways is set for appendfsync always, under which a power failure loses no acknowledged
	// writes.
	ReplicationAcks int
	AcksTimeout     time.Duration
	SyncsAlways     bool
	// ReplicaMigration is cluster-allow-replica-migration, MigrationBarrier
	// cluster-migration-barrier.
	ReplicaMigration bool
	MigrationBarrier int
	// AnnounceIP, AnnounceHostname and the ports are cluster-announce-*. If empty or 0, the node
	// uses the values that it detects.
	AnnounceIP, AnnounceHostname  string
	AnnouncePort, AnnounceBusPort int
	AnnounceTLSPort               int
	// Zone is availability-zone, and HostLabel is cluster-host-label. Each is announced only if it
	// is valid as a name in a record.
	Zone, HostLabel string
	// Seeds is cluster-seeds, each a bus host:port. DNSServer is cluster-dns-server; if empty, the
	// system resolver is used.
	Seeds     []string
	DNSServer string
	// TLSReplication makes replicas connect to their primary's TLS port.
	TLSReplication bool
	// Endpoint is cluster-preferred-endpoint-type.
	Endpoint EndpointType
}

// EndpointType specifies which of a node's addresses is given to clients.
type EndpointType uint8

// The values of cluster-preferred-endpoint-type.
const (
	EndpointIP EndpointType = iota
	EndpointHostname
	EndpointUnknown
)
