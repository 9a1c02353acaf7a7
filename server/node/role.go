package node

import (
	"errors"
	"fmt"
)

// ReplicaOf makes a standalone node a replica of the given node, or a primary if host is empty. The
// node keeps that role across restarts.
func (n *Node) ReplicaOf(host string, port int) error {
	return n.changeRole(host, port, func() error {
		if host == "" {
			return n.Replication.Promote()
		}
		return n.Replication.ReplicaOf(host, port)
	})
}

// changeRole saves a role, and then calls change to assume it. In the other order, a crash could
// turn a primary with new writes back into a replica, which would discard them.
func (n *Node) changeRole(host string, port int, change func() error) error {
	n.Failover.roleMu.Lock()
	defer n.Failover.roleMu.Unlock()
	if err := n.Config.SaveReplicaOf(host, port); err != nil {
		return fmt.Errorf("failed to save the role: %w", err)
	}
	err := change()
	if err == nil {
		n.Config.SetReplicaOf(host, port)
	} else if n.ctx.Err() == nil { // after an interrupted failover, the replica may be the primary
		host, port, _ = n.Config.ReplicaOf()
		err = errors.Join(err, n.Config.SaveReplicaOf(host, port))
	}
	return err
}
