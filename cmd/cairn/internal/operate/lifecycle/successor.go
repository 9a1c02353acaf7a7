package lifecycle

import (
	"context"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine/wake"
)

// describe returns the node's state for the rules on promotion and erasure.
func (n *node) describe(primary *node, leaving []*node) cluster.Member {
	m := cluster.Member{ID: fmt.Sprintf("%s (%.8s)", n, n.ID), Down: true} // its address may be reused
	if n.live() {
		m = n.state.Member()
	}
	m.Primary, m.Leaving = n.ID == primary.ID, n.among(leaving)
	m.Unlinked = !m.Primary && !n.inSync()
	return m
}

// successor returns the replica to promote in place of a running primary.
func (o *Operator) successor(ctx context.Context, v *view, primary *node, leaving []*node) (*node, error) {
	replicas := v.replicas(primary)
	members := make([]cluster.Member, len(replicas))
	for i, n := range replicas {
		members[i] = n.describe(primary, leaving)
	}
	i, err := o.choose(ctx, primary.describe(primary, leaving), members)
	if err != nil {
		return nil, err
	}
	return replicas[i], nil
}

// choose returns the index of the best replica for a planned failover.
func (o *Operator) choose(ctx context.Context, primary cluster.Member, replicas []cluster.Member) (int, error) {
	members := append(slices.Clone(replicas), primary)
	ranked, refusals := cluster.Successors(members, cluster.PurposePlanned)
	if len(ranked) == 0 {
		var reasons string
		for _, r := range refusals {
			reasons += fmt.Sprintf("\n%s: %s", r.ID, r.Reason)
		}
		return 0, fmt.Errorf("%s has no in-sync replica that may be promoted: "+
			"add one with cairn cluster add %[1]s NEW --replica-of %[1]s%s", primary.ID, reasons)
	}
	// A replica that lacked only the writes in flight is as up to date as the others.
	for i, m := range members {
		if len(ranked) > 1 && slices.Contains(ranked, m.ID) && m.Offset < primary.Offset && wake.Sleep(ctx, pollInterval) == nil {
			later := o.client(o.Access).Node(ctx, m.ID)
			members[i].Offset = max(m.Offset, later.Member().Offset)
		}
	}
	ranked, _ = cluster.Successors(members, cluster.PurposePlanned)
	return slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == ranked[0] }), nil
}

// refusal returns the reason why one replica must not replace its primary, or nil.
func refusal(replica, primary cluster.Member, p cluster.Purpose) error {
	replica.Primary, primary.Primary = false, true
	if _, refusals := cluster.Successors([]cluster.Member{primary, replica}, p); len(refusals) > 0 {
		return refusals[0].Reason
	}
	return nil
}
