package node

import (
	"context"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication"
)

// Serving reports whether the node may serve the slots that it owns.
func (n *Node) Serving() bool { return n.Cluster == nil || n.Cluster.Serving() }

// ClusterRole is how the cluster sees the node's replication.
func (n *Node) ClusterRole() cluster.Replicator { return clusterRole{n.Replication, n} }

type clusterRole struct {
	*Replication
	node *Node
}

func (r clusterRole) End() uint64 {
	r.node.Enter()
	defer r.node.Leave()
	return r.node.Store.End()
}

func (r clusterRole) HasKeys() bool {
	r.node.Enter()
	defer r.node.Leave()
	return r.node.HasKeys() || len(r.node.Store.Importing()) > 0
}

func (r clusterRole) Push() (done func(), err error) {
	_, err = r.node.CurrentStore().Log().Flush()
	return r.Acks().Ask(replication.Written), err
}

func (r clusterRole) SetAckRule(rule replication.Rule) {
	if rule.Bound && rule.Members == 0 {
		r.mark.reset() // another term may begin, in which an offset of the last one means something else
	}
	r.Acks().SetRule(rule)
}

func (r clusterRole) AskStable() { r.Acks().AskNow() }

func (r clusterRole) AwaitScripts() { r.node.AwaitScripts() }

func (r clusterRole) Quiesce(until time.Time) (end uint64, everything, resume func()) {
	clients := r.node.Clients
	clients.PauseForHandOver(until, true)
	return r.node.endOfWrites(), func() { clients.PauseForHandOver(until, false) }, clients.LetGo
}

// emptyTimeout bounds how long a replica that was reset may take to become a primary.
const emptyTimeout = 10 * time.Second

// Empty deletes the data of a node that was a replica, as soon as it follows nobody any more.
func (n *Node) Empty() error {
	ctx, cancel := context.WithTimeout(n.ctx, emptyTimeout)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for n.CurrentStore().Following() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	n.Enter()
	defer n.Leave()
	txn := n.Store.NewTxn()
	defer txn.Discard()
	txn.LockWorld()
	if err := txn.FlushAll(); err != nil {
		return err
	}
	return txn.Commit()
}

// HasKeys reports whether there is a key in any database.
func (n *Node) HasKeys() bool { return n.Store.UsedDatabases(allSlots) > 0 }

var allSlots = func() []uint16 {
	all := make([]uint16, keys.Slots)
	for slot := range all {
		all[slot] = uint16(slot)
	}
	return all
}()

// UsedDatabases returns one more than the greatest number of a database that has keys.
func (n *Node) UsedDatabases() int { return n.Store.UsedDatabases(allSlots) }
