package admin

import (
	"context"
	"maps"
	"net"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// A standalone node and its replicas are presented as a cluster of one shard, with addresses as
// node IDs.

// withoutCluster reports whether a reply to CLUSTER NODES comes from a standalone node.
func withoutCluster(v wire.Value) bool {
	return v.IsError() && strings.Contains(v.Text, "cluster support disabled")
}

// readStandalone parses the replies of a standalone node.
func (answer *NodeState) readStandalone(replies []wire.Value) error {
	if err := replies[2].Err(); err != nil { // INFO replication
		return err
	}
	if err := remote.RequireNode(wire.Fields(replies[2].Text)); err != nil {
		return err
	}
	answer.standalone = true
	answer.add(replies[2].Text)
	if answer.keysErr = replies[3].Err(); answer.keysErr == nil {
		answer.addKeyspace(replies[3].Text)
	}
	answer.addState(replies)
	answer.fields["cluster_state"] = "ok"
	all := []slotRange{{0, keys.Slots - 1}}
	self := NodeEntry{ID: answer.Addr, addr: answer.Addr, flags: []string{"myself"}}
	if answer.fields["role"] == "slave" {
		self.Primary = net.JoinHostPort(answer.fields["master_host"], answer.fields["master_port"])
		answer.nodes = []NodeEntry{self, {ID: self.Primary, addr: self.Primary, Slots: all}}
		return nil
	}
	self.Slots = all
	answer.nodes = []NodeEntry{self}
	for _, line := range answer.followers() {
		addr := net.JoinHostPort(line["ip"], line["port"])
		answer.nodes = append(answer.nodes, NodeEntry{ID: addr, addr: addr, Primary: self.ID})
	}
	return nil
}

// fromPrimary returns the primary's state instead of first if first is a standalone replica,
// because only the primary knows the other replicas.
func (a *Client) fromPrimary(ctx context.Context, first NodeState) NodeState {
	if !first.standalone || first.Self().Primary == "" {
		return first
	}
	if primary := a.Node(ctx, first.Self().Primary); primary.Err == nil && primary.standalone && primary.Self().Primary == "" {
		// The primary lists only the replicas that are connected, and a problem may prevent that.
		if first.fields["master_link_status"] != "up" && primary.follower(first.Addr) == nil &&
			(first.storageProblem() != "" || first.keepsLostData()) {
			primary.nodes = append(primary.nodes, NodeEntry{ID: first.Addr, addr: first.Addr, Primary: primary.Addr})
		}
		return primary
	}
	return first
}

// Fields returns a copy of the node's INFO fields.
func (answer *NodeState) Fields() map[string]string { return maps.Clone(answer.fields) }

// Standalone reports whether the node is not in cluster mode.
func (answer *NodeState) Standalone() bool { return answer.standalone }
