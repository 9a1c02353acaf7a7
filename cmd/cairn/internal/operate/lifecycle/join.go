package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

// joiningNode is a node to add, which an earlier run may have added in part.
type joiningNode struct {
	*profile
	member *node // nil if it has not joined
}

// unassigned reports whether the node has no role in a shard yet.
func (n *joiningNode) unassigned(v *view) bool {
	return n.member == nil || v.inNoShard(n.member)
}

// inspectNewNodes queries the nodes to add, and checks that each is empty or already a member.
func (o *Operator) inspectNewNodes(ctx context.Context, v *view, nodes []NewNode) (all []*joiningNode, err error) {
	p := newPlan()
	for _, given := range nodes {
		described, err := o.describeNew(ctx, given)
		if err != nil {
			p.reject("%w", err)
			continue
		}
		n := &joiningNode{profile: described}
		if m := v.byID(n.id()); m != nil && m.live() {
			n.member = m
		}
		peers := n.state.Peers()
		related := slices.ContainsFunc(peers, func(p admin.Peer) bool { return p.ID != n.id() && v.byID(p.ID) != nil })
		switch {
		case n.state.Standalone():
			p.reject("%s is not in cluster mode: start it with cluster-enabled yes", n)
		case slices.ContainsFunc(all, func(other *joiningNode) bool { return other.id() == n.id() }):
			p.reject("%s is listed twice", n)
		case n.member != nil:
		case len(peers) > 1 && !related:
			p.reject("%s belongs to another cluster: remove it from that one first", n)
		case n.state.KeyCount() != 0:
			p.reject("%w", n.errNotEmpty())
		case len(n.state.Self().Slots) > 0:
			p.reject("%s already has slots: run CLUSTER RESET on it", n)
		}
		all = append(all, n)
	}
	_, err = p.checked()
	return all, err
}

// reference returns the profile of a member, with which new nodes are compared.
func (o *Operator) reference(ctx context.Context, n *node) (*profile, error) {
	if n == nil {
		return nil, errors.New("no primary with slots responds; see cairn cluster status")
	}
	return o.describe(ctx, NewNode{n.state.Addr, o.Access})
}

// planJoin checks a node that has no role yet, and plans its introduction to the cluster.
func (o *Operator) planJoin(ctx context.Context, p *Plan, v *view, n *joiningNode, ref *profile, replica bool) {
	if !n.unassigned(v) {
		return
	}
	o.checkContents(ctx, p, n.profile, ref, !replica)
	o.compare(p, n.profile, ref, replica)
	if differ, _ := admin.DifferentUsers(ref.users, n.users); n.member != nil && len(differ) == 0 {
		return
	}
	o.stepJoin(p, n, ref)
}

// stepJoin plans to join a node, which must then have the users of ref unless that is nil.
func (o *Operator) stepJoin(p *Plan, n *joiningNode, ref *profile) {
	p.step("join", n.Addr, fmt.Sprintf("Join %s to the cluster", n), func(ctx context.Context) error { return o.join(ctx, n, ref) })
}

// join waits until all live nodes know the new one, and it has the cluster's users.
func (o *Operator) join(ctx context.Context, n *joiningNode, ref *profile) error {
	var meet resender
	return o.awaitView(ctx, func(v *view) error {
		m := v.byID(n.id())
		if m == nil || errors.Is(m.err, errSuperseded) {
			if err := meet.try(func() error { return o.meet(ctx, n, v.base) }); err != nil {
				return err
			}
			return fmt.Errorf("%s has not reached the cluster: open the bus ports (the client port + 10000, TCP and UDP) between the nodes", n)
		}
		if _, err := v.reachableMember(m.ID); err != nil {
			return err
		}
		for _, other := range v.filter((*node).live) {
			if !other.lists(m.ID) || !m.lists(other.ID) {
				return fmt.Errorf("%s and %s do not know each other", m, other)
			}
		}
		return o.checkUsers(ctx, m.Addr, ref)
	})
}

func (o *Operator) meet(ctx context.Context, n *joiningNode, member *node) error {
	host, port, _ := net.SplitHostPort(member.Addr)
	// MEET needs an IP address. The member's address is a host name only if the cluster has a
	// single node.
	ips := o.lookup(ctx, host)
	if len(ips) == 0 {
		return fmt.Errorf("failed to resolve %q", host)
	}
	ipv4 := slices.IndexFunc(ips, func(ip string) bool { return net.ParseIP(ip).To4() != nil })
	command := []string{"CLUSTER", "MEET", ips[max(0, ipv4)], port}
	if member.BusPort != "" {
		command = append(command, member.BusPort)
	}
	if _, err := o.client(n.Access).Call(ctx, n.Addr, command...); err != nil {
		return fmt.Errorf("%s: CLUSTER MEET: %w", n, err)
	}
	return nil
}

// planReplica plans to make a node an in-sync replica in the shard of the member with the ID shard.
func (o *Operator) planReplica(p *Plan, n *joiningNode, shard string, primary fmt.Stringer) {
	if m := n.member; m != nil && m.inSync() {
		return
	}
	p.step("replicate", n.Addr, fmt.Sprintf("Make %s a replica of %s, and wait until it is in sync", n, primary),
		func(ctx context.Context) error { return o.replicate(ctx, n.id(), shard) })
}

// replicate makes a node a replica in the shard of another member, whichever node is its primary.
func (o *Operator) replicate(ctx context.Context, id, shard string) error {
	var request resender
	transfer := syncProgress{o: o}
	defer transfer.finish()
	return o.awaitView(ctx, func(v *view) error {
		n, err := v.reachableMember(id)
		if err != nil {
			return err
		}
		primary, err := v.primaryOf(shard)
		switch {
		case err != nil:
			return err
		case n == primary: // a failover has promoted it
			return nil
		case n.Primary != primary.ID:
			if err := request.try(func() error { return o.send(ctx, n.state.Addr, "CLUSTER", "REPLICATE", primary.ID) }); err != nil {
				return err
			}
			return fmt.Errorf("%s has not become a replica of %s", n, primary)
		case n.inSync():
			return nil
		}
		return transfer.observe(n.Addr, n.fields)
	})
}

// syncProgress displays a replica's full sync.
type syncProgress struct {
	o    *Operator
	read int64
	set  func(int64)
	end  func()
}

// observe returns the error for a replica that is not in sync, or errProgress if it has received
// more data since the last call.
func (s *syncProgress) observe(addr string, fields map[string]string) error {
	read, total := admin.Number(fields["master_sync_read_bytes"]), admin.Number(fields["master_sync_total_bytes"])
	if read <= s.read {
		if fields["master_sync_in_progress"] == "1" {
			return fmt.Errorf("the full sync of %s has stopped after %s: see its log", addr, human.Bytes(s.read))
		}
		return fmt.Errorf("%s is not connected to its primary: see its log, and check masterauth and tls-replication", addr)
	}
	if s.set == nil && total >= 1<<20 {
		s.set, s.end = s.o.Progress("Syncing", "MiB", total>>20)
	}
	if s.read = read; s.set != nil {
		s.set(read >> 20)
	}
	return errProgress
}

func (s *syncProgress) finish() {
	if s.end != nil {
		s.end()
	}
}

// checkAdded returns an error unless each node is a live primary or an in-sync replica.
func (v *view) checkAdded(nodes []*joiningNode) error {
	for _, added := range nodes {
		n, err := v.reachableMember(added.id())
		if err != nil {
			return err
		}
		if n.Primary != "" && !n.inSync() {
			return fmt.Errorf("%s is not in sync with its primary", n)
		}
	}
	return v.checkSettled()
}
