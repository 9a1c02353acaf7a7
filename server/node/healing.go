package node

import (
	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/internal/heal"
)

func (n *Node) newHealer() *heal.Healer {
	o := heal.Options{
		Config: n.Config, Store: func() heal.Store { return n.CurrentStore() }, Replication: n.Replication, FS: n.fs, Logger: n.Logger,
	}
	if n.Cluster != nil {
		o.Shard = healerShard{n.Cluster, n}
	}
	return heal.New(o)
}

// StartHealer starts scrubbing, and the response to disk faults. They run until Cancel.
func (n *Node) StartHealer() {
	if n.Cluster != nil {
		n.Cluster.AttachStorageCheck(n.Healer.CheckStorage)
		n.Cluster.AttachCopyState(n.Healer.Differs, func() bool { return n.Healer.Status().Recovery.Running() })
	}
	n.Go(func() { n.Healer.Run(n.ctx) })
}

// healerShard implements heal.Shard.
type healerShard struct {
	*cluster.Cluster
	node *Node
}

func (s healerShard) Members() (self *cluster.Node, others []*cluster.Node) {
	view := s.View()
	return view.Self(), otherMembers(view)
}

func (s healerShard) Owns(slot uint16) bool {
	view := s.View()
	owner, self := view.Owner(slot), view.Self()
	return owner != nil && (owner.ShardID == self.ShardID || owner.ID == self.Primary)
}

func (s healerShard) Moving(slot uint16) bool {
	view := s.View()
	return s.node.Moves.Moving(slot) || view.Migrating(slot) != nil || view.Importing(slot)
}
