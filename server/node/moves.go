package node

import (
	"context"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication"
)

// Moving slots (CLUSTER MIGRATESLOTS) is cluster/migrate's; here is what it needs of the node.

// startMoves has the node give and take slots, and look after what an earlier process has left
// behind.
func (n *Node) startMoves() {
	n.Moves = migrate.New(migrate.Options{
		Self: n.Cluster.View().Self().ID, Cluster: n.Cluster, Store: n.CurrentStore, Reign: n.Replication.Reign,
		WaitSafe: n.waitSafe, Busy: n.Migrations.UnderWay.Any, Bandwidth: n.Config.SlotMigrationMaxBandwidth, Logger: n.Logger,
	})
	n.Cluster.HandleMoves(n.Moves.Serve)
}

const (
	// closeBehind is how old the last acknowledgement of a replica may be that is waited for
	// although replication-acks does not ask for it, and followPatience for how long.
	closeBehind    = 2 * time.Second
	followPatience = 100 * time.Millisecond
)

// waitSafe returns when the log up to an offset is safe here, and on the replicas that
// replication-acks asks for. Those that follow closely are given a moment in any case: a slot
// should survive a failover that comes just after its move.
func (n *Node) waitSafe(ctx context.Context, off engine.Offset) error {
	store := n.CurrentStore()
	if _, err := store.FlushLog(); err != nil {
		return err
	}
	if err := store.WaitStable(ctx, off); err != nil {
		return err
	}
	if n.Replication.NeedsAcks() {
		return n.Replication.WaitAcked(ctx, off)
	}
	replicas := 0
	for _, r := range n.Replication.Status().Replicas {
		if r.State == replication.Online && r.Lag < closeBehind {
			replicas++
		}
	}
	ctx, cancel := context.WithTimeout(ctx, followPatience)
	defer cancel()
	_, _ = n.Replication.Acks().Wait(ctx, off, replicas, replication.Written)
	return nil
}

// Arriving reports whether any of the slots is just being imported: what is there shows only when
// all is. The caller has the slots' locks.
func (n *Node) Arriving(slots []uint16) bool {
	return n.Moves != nil && slices.ContainsFunc(slots, n.Store.IsImporting)
}

// Moving reports whether a slot is part of a migration.
func (n *Node) Moving(slot uint16) bool { return n.Moves != nil && n.Moves.Moving(slot) }

// KeysServed counts the keys of a slot in a logical database, without what is left of one that was
// handed over.
func (n *Node) KeysServed(slot uint16, db int) int64 {
	if n.View().Left(slot) {
		return 0
	}
	return n.Store.SlotDBCounts(slot, n.Store.DB(db)).Keys
}

// LeftSlots returns a function that reports whether a key is of a slot that was handed over, and
// has yet to be dropped.
func (n *Node) LeftSlots() func(name []byte) bool {
	left := n.View().Remains()
	return func(name []byte) bool { return left != nil && left.Has(keys.Slot(name)) }
}

// LeftBehind counts, in a physical database, what this node has of slots that were handed over, and
// has yet to drop.
func (n *Node) LeftBehind(db uint8) (sum engine.Counts) {
	left := n.View().Remains()
	if left == nil {
		return sum
	}
	for _, r := range left.Ranges() {
		for slot := int(r.First); slot <= int(r.Last); slot++ {
			c := n.Store.SlotDBCounts(uint16(slot), db)
			sum.Keys, sum.Expires, sum.Bytes = sum.Keys+c.Keys, sum.Expires+c.Expires, sum.Bytes+c.Bytes
		}
	}
	return sum
}
