package backup

import (
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
)

// Line reports this node's role in the line that it backs up. A standalone node has its own line.
// In a cluster each shard is a line, and its members share the work.
type Line interface {
	// Role returns the node's current role. It does not block.
	BackupRole() Role
}

// Role describes a node's current responsibilities in its line.
type Role struct {
	// Cluster identifies the owner of the backups, Line the shard's history, and Node this node;
	// each is 40 hex digits. While Line is empty because it is not yet known, no backup work is
	// done.
	Cluster, Line, Node string
	// Lines lists all lines of the cluster. If a single node initialized the bucket, the bucket's
	// identity is one of them.
	Lines []string
	// Reason explains why Line is empty, if an operator can fix it.
	Reason string
	// Former is set for a replica outside a cluster, which has no line. It is its role as a primary.
	Former *Role
	// Archives indicates that the node is the line's primary and archives the log. The other
	// members retain their log as far back as the archive needs, in case they are promoted.
	Archives bool
	// LeaseEnd is the end of the primary's lease, before which no other node can have acknowledged
	// writes for this line. The archive never claims to be complete beyond it. Zero means no limit.
	LeaseEnd time.Time
	// Snapshots indicates that the node takes the line's snapshots.
	Snapshots bool
	// Prunes indicates that the node deletes expired objects of all lines once a day.
	Prunes bool
	// Slots lists the slot ranges that the line owns, such as "0-5460,7000". Open lists the slots
	// that are split between two lines, and Closed those that were split within the last hour.
	Slots        string
	Open, Closed []repo.OpenSlot
	// Maps holds the recent slot maps of the cluster's Raft group; the last is current. It is empty
	// if there is no Raft group.
	Maps []*repo.Map
}
