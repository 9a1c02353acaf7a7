package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

// Replace plans to put a new node in the shard of the node at oldAddr, and then to remove the old
// node. The old node may be running or lost, and the new one may have its address.
func (o *Operator) Replace(ctx context.Context, oldAddr string, with NewNode) (*Plan, error) {
	v, err := o.begin(ctx)
	if err != nil {
		return nil, err
	}
	if v.standalone {
		return nil, fmt.Errorf("%s is not in cluster mode, so it has no member list: add the new node with cairn cluster add, "+
			"promote it with cairn cluster failover if necessary, and stop the old one", o.Seed)
	}
	if err := v.checkQuorum(); err != nil {
		return nil, err
	}
	added, err := o.inspectNewNodes(ctx, v, []NewNode{with})
	if err != nil {
		if oldAddr == with.Addr {
			err = fmt.Errorf("%w\nStart an empty node at this address, or give the new node's address as the third argument", err)
		}
		return nil, err
	}
	n, p := added[0], newPlan()
	old := slices.DeleteFunc(o.at(ctx, v, oldAddr), func(m *node) bool { return m.ID == n.id() })
	if len(old) == 0 {
		if n.unassigned(v) {
			return nil, v.unknown(oldAddr)
		}
		if oldAddr != with.Addr {
			o.planForgotten(ctx, p, v, oldAddr)
		}
		p.verify = o.verifyReplaced(nil, n)
		p.Result = fmt.Sprintf("%s is a working member of the cluster, and no other member has the address %s.", n, oldAddr)
		return p.checked()
	}
	p.removes, p.members = []string{oldAddr}, v.ids()
	if slices.ContainsFunc(old, func(m *node) bool { return !m.live() }) {
		old = slices.DeleteFunc(old, (*node).live) // another member has taken over the address
	}
	return o.planReplacement(ctx, p, v, old, n)
}

func (o *Operator) verifyReplaced(old []*node, n *joiningNode) func(context.Context) error {
	return o.verifyMembers(func(v *view) error { return cmp.Or(v.checkRemoved(old), v.checkAdded([]*joiningNode{n})) })
}

// planReplacement completes a plan in which n succeeds the first of the old members, which all
// leave.
func (o *Operator) planReplacement(ctx context.Context, p *Plan, v *view, old []*node, n *joiningNode) (*Plan, error) {
	p.verify = o.verifyReplaced(old, n)
	if err := o.planSuccession(ctx, p, v, old[0], n); err != nil {
		return nil, err
	}
	o.checkEvictions(ctx, p, v, old)
	o.planEvictions(p, old, old)
	o.seeds = append(o.seeds, n.Addr)
	return p.checked()
}

// planSuccession plans to make n an in-sync member of old's shard, in which old is then a replica.
func (o *Operator) planSuccession(ctx context.Context, p *Plan, v *view, old *node, n *joiningNode) error {
	primary := v.byID(v.shardOf(old))
	if primary == nil || primary.Slots == 0 && !primary.live() { // its shard is gone
		if primary = choosePrimaries(v, []*joiningNode{n})[n]; !n.unassigned(v) {
			primary = v.byID(v.shardOf(n.member))
		}
	}
	if primary == nil {
		return errors.New("no primary with slots responds; see cairn cluster status")
	}
	if !n.unassigned(v) && v.shardOf(n.member) != primary.ID {
		// A lost node can be dropped regardless, as when its successor was added to another shard.
		if !old.live() && old.Slots == 0 {
			p.Result = fmt.Sprintf("The lost node is removed; %s keeps its role.", n)
			return nil
		}
		if v.inNoShard(old) { // an interrupted removal has detached it
			p.Result = fmt.Sprintf("%s keeps its role. You can now stop %s.", n, old)
			return nil
		}
		return n.errHasRole(v)
	}
	if primary == old && old.corrupt() { // the new node needs an intact source
		if next, err := o.successor(ctx, v, old, nil); err == nil {
			o.planPromotion(p, next.ID, next, old)
			primary = next
		}
	}
	source, name := primary, fmt.Stringer(primary)
	if !primary.live() {
		replicas := v.liveCopies(primary)
		if len(replicas) == 0 || primary != old {
			return v.errPrimaryDown(primary)
		}
		o.planAutomaticFailover(p, primary)
		source, name = replicas[0], label("the new primary")
	}
	ref, err := o.reference(ctx, source)
	if err != nil {
		return err
	}
	if n.unassigned(v) {
		o.checkNewReplica(ctx, p, n.profile, source.state)
	}
	o.planJoin(ctx, p, v, n, ref, true)
	role := "an in-sync replica of " + name.String()
	if n.member != primary {
		o.planReplica(p, n, source.ID, name)
	}
	if old == primary && old.live() {
		o.planPromotion(p, n.id(), n, old)
	}
	if n.member == primary || old == primary && old.live() {
		role = "the primary of its shard"
	}
	p.Result = fmt.Sprintf("%s has replaced the lost node, and is %s.", n, role)
	if old.live() {
		p.Result = fmt.Sprintf("%s is %s. You can now stop %s.", n, role, old)
	}
	return nil
}

// label is the display name of a node that is not known yet.
type label string

func (l label) String() string { return string(l) }
