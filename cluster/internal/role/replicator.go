package role

import (
	"context"
	"time"

	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication"
)

// Replicator is the interface through which the cluster controls the node's replication.
type Replicator interface {
	// ReplicaOf starts replicating a primary, and Promote makes this node a primary. Halt stops
	// replication and leaves the node a replica without a primary.
	ReplicaOf(host string, port int) error
	Promote() error
	Halt() error
	// Freeze is like Halt but does not wait for the disk. It must be followed by one of the methods
	// above.
	Freeze() error
	Status() replication.Status
	// End returns the offset of the end of the node's log.
	End() uint64
	// HasKeys reports whether the node's store has any keys or is importing slots.
	HasKeys() bool
	// Push sends the whole log to the replicas immediately and makes them acknowledge without delay
	// until done is called.
	Push() (done func(), err error)
	// WaitAcked waits until the replicas allow the replies up to off, or a timeout passes.
	WaitAcked(ctx context.Context, off uint64) error
	// Acks returns the replicas' acknowledgements, and the gate of the node's replies.
	Acks() *replication.Acks
	// Progress returns the progress of the replica with the given node ID.
	Progress(id string) replication.Progress
	// AwaitScripts waits for running scripts and kills those that take too long, because Quiesce
	// would block all clients while waiting for them.
	AwaitScripts()
	// AwaitIndexes waits until the search indexes have reached the current end of the log.
	AwaitIndexes(ctx context.Context) error
	// Quiesce pauses writes until resume is called or the deadline passes. It waits for the writes
	// in flight and returns the end of the log. pauseAll extends the pause to all commands.
	Quiesce(until time.Time) (end uint64, pauseAll, resume func())
}

// logSyncer is a Replicator whose log is on a disk.
type logSyncer interface {
	// SyncLog makes the entire log durable.
	SyncLog() error
	// Synced returns the end of its durable part.
	Synced() uint64
}

// logHistory is a Replicator that can compare its log with those of other members.
type logHistory interface {
	logSyncer
	Terms() []wal.Term
	// LastWritten and FinalOffset are the methods of replication.Manager.
	LastWritten(nodeID string) uint64
	FinalOffset() uint64
}
