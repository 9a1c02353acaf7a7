package backup

import (
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
)

// Line tells what this node is in the line that it backs up. A standalone node has a line of its
// own; in a cluster a shard is a line, and its members share the work.
type Line interface {
	// Place is the node's part at this moment. It waits for nobody.
	Place() Place
}

// Place is a node's part in its line at one moment.
type Place struct {
	// Cluster is whose backups these are, Line is the shard's history, Node this node: 40 hex
	// digits each. While Line is empty, because nobody knows it yet, nothing is done.
	Cluster, Line, Node string
	// Lines are all lines of the cluster. One of them has named its backups if a node was alone
	// when it began them.
	Lines []string
	// Why tells why Line is empty, if an operator can change that.
	Why string
	// Follows: the node has no cluster and is a replica, so it has no line.
	Follows bool
	// Archives: the node is the line's primary, and puts the log into the bucket. The others keep
	// theirs as far back as the archive needs it, if one of them becomes the primary.
	Archives bool
	// Until is up to when no other node can have acknowledged writes of this line: the end of the
	// primary's lease. The archive never claims to be complete beyond it. Zero: for ever.
	Until time.Time
	// Snapshots: the node makes the line's snapshots.
	Snapshots bool
	// Prunes: the node removes once a day what nothing needs any more, of all lines.
	Prunes bool
	// Slots are the ranges that the line owns, as "0-5460,7000"; Open are those that lie on two
	// lines, and Closed those that did within the last hour.
	Slots        string
	Open, Closed []repo.OpenSlot
	// Maps are who owned which slots lately, as the cluster's group has it; the last one is true
	// now. None where there is no group.
	Maps []*repo.Map
}
