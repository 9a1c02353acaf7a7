package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/wire"
)

// Removal specifies nodes to remove. A primary among them is drained, unless it has the only shard.
//
// There is no way to name a whole shard by one node: a drained shard's nodes become replicas of
// another shard, which a second run would then remove.
type Removal struct {
	Nodes []string
	// KeepShards promotes a replica that stays instead of draining its primary. A primary is then
	// drained only if no replica stays, running or not.
	KeepShards bool
}

// Remove plans a removal.
func (o *Operator) Remove(ctx context.Context, r Removal) (*Plan, error) {
	for _, addr := range r.Nodes { // an earlier run may have reset them
		o.Access.Pin.ExpectEmpty(addr)
	}
	v, err := o.begin(ctx)
	// If an earlier run has removed the seed, another listed node may still be a member.
	if errors.Is(err, errNoCluster) && o.includesSeed(ctx, r.Nodes) {
		for i := 0; i < len(r.Nodes) && errors.Is(err, errNoCluster); i++ {
			o.seeds = r.Nodes[i : i+1]
			v, err = o.begin(ctx)
		}
		if errors.Is(err, errNoCluster) {
			p := newPlan()
			for _, addr := range r.Nodes {
				o.planUnfinishedErasure(ctx, p, addr)
			}
			p.Result, p.verify = "None of these nodes is part of a cluster.", func(context.Context) error { return nil }
			return p.checked()
		}
	}
	if err != nil {
		return nil, err
	}
	if v.standalone {
		return o.removeStandalone(ctx, r)
	}
	if err := v.checkQuorum(); err != nil {
		return nil, err
	}
	p := newPlan()
	p.members = v.ids()
	var leaving []*node
	for _, addr := range r.Nodes {
		found := o.at(ctx, v, addr)
		if len(found) == 0 {
			o.planForgotten(ctx, p, v, addr)
		} else {
			p.removes = append(p.removes, addr)
		}
		// If a member has taken over the address of a lost one, either could be meant.
		if lost := slices.DeleteFunc(slices.Clone(found), (*node).live); len(lost) > 0 && len(lost) < len(found) {
			p.reject("%s is the address of both a live and a lost node: first remove the lost one with cairn cluster replace %s %[1]s", addr, v.base)
		}
		leaving = append(leaving, found...)
	}
	return o.planRemoval(ctx, p, v, leaving, r)
}

// planRemoval completes a plan with the removal of some members.
func (o *Operator) planRemoval(ctx context.Context, p *Plan, v *view, leaving []*node, r Removal) (*Plan, error) {
	leaving = v.filter(func(n *node) bool { return slices.Contains(leaving, n) })
	o.checkRemainingQuorum(p, v, leaving)
	// Two nodes have one voter, and the Raft group cannot pass that role to the other node.
	if len(v.nodes) == 2 && len(leaving) == 1 && slices.Equal(v.voters(), []string{leaving[0].ID}) {
		p.reject("%s is the only voter of the Raft group: remove the other node instead, "+
			"or change to one shard with two replicas and then remove the replicas", leaving[0])
	}
	o.checkEvictions(ctx, p, v, leaving)
	drained := o.planHandover(ctx, p, v, leaving, r)
	// Lost nodes go first: they count against the quorum, and no slots can move to their shards. A
	// drained shard keeps its members until it is empty, because it needs them if the drain fails.
	running := v.filter(func(n *node) bool { return n.among(leaving) && n.live() })
	first := v.filter(func(n *node) bool {
		return n.among(leaving) && !n.live() && !slices.Contains(drained, v.byID(n.Primary))
	})
	o.planEvictions(p, first, leaving)
	if len(drained) > 0 {
		v.checkNoOpenSlot(p)
		o.planDrain(ctx, p, v, drained, first)
	}
	o.planEvictions(p, v.filter(func(n *node) bool { return n.among(leaving) && !n.live() && !n.among(first) }), leaving)
	o.planEvictions(p, running, leaving)
	p.Result = fmt.Sprintf("The cluster has %s, and all slots are served.", human.Count(len(v.nodes)-len(leaving), "node", "nodes"))
	if len(running) > 0 {
		p.Result += fmt.Sprintf(" You can now stop %s.", list(running))
	}
	p.verify = o.verifyMembers(func(v *view) error { return v.checkRemoved(leaving) })
	return p.checked()
}

// includesSeed reports whether one of the addresses leads to the seed, perhaps by another name.
func (o *Operator) includesSeed(ctx context.Context, addrs []string) bool {
	seed := o.client(o.Access).Node(ctx, o.Seed)
	return seed.Err == nil && slices.ContainsFunc(addrs, func(addr string) bool {
		n := o.client(o.Access).Node(ctx, addr)
		return n.Err == nil && n.Self().ID == seed.Self().ID
	})
}

// planForgotten handles an address that no member lists. An interrupted run may have left a node
// there that has been forgotten but not reset. Any other address is rejected as mistyped, unless
// there is evidence of its removal: an entry in the journal, or a node that has been reset.
func (o *Operator) planForgotten(ctx context.Context, p *Plan, v *view, addr string) {
	state := o.client(o.Access).Node(ctx, addr)
	n := &node{ID: state.Self().ID, Addr: addr, state: &state, fields: state.Fields()}
	switch related := slices.ContainsFunc(v.nodes, func(m *node) bool { return n.lists(m.ID) }); {
	case errors.As(state.Err, new(wire.ReplyError)) && !state.RejectsLogin():
		p.reject("%s: %w", addr, state.Err)
	case state.Err == nil && related && state.Self().Primary == "" && state.KeyCount() > 0:
		p.reject("%w. The cluster has already forgotten it", errFormerPrimary(n))
	case state.Err == nil && related:
		o.checkCopies(p, v, n, nil)
		p.step("remove", addr, fmt.Sprintf("Reset %s, which the cluster has already forgotten, %s", addr, o.planErasure(p, n)),
			func(ctx context.Context) error { return o.evict(ctx, n, []*node{n}) })
	case state.Err == nil && o.planUnfinishedErasure(ctx, p, addr):
	case o.wasRemoved(addr, v.ids()) && state.Err != nil:
		p.note("%s has already been removed. It does not respond, so its erasure cannot be confirmed.", addr)
		p.NotErased = append(p.NotErased, addr)
	case o.wasRemoved(addr, v.ids()):
		p.note("%s has already been removed.", addr)
	case state.Err == nil && (len(state.Peers()) > 1 || len(state.Self().Slots) > 0): // serves other data
		p.reject("%w", v.unknown(addr))
	case state.Err == nil || o.IgnoreMissing:
		p.note("%v.", v.unknown(addr))
	default:
		p.reject("%w: check the address, or if the node has already been removed, pass --ignore-missing", v.unknown(addr))
	}
}

// checkRemainingQuorum rejects a removal after which lost voters could outnumber the live nodes.
func (o *Operator) checkRemainingQuorum(p *Plan, v *view, leaving []*node) {
	live := v.filter(func(n *node) bool { return n.live() && !slices.Contains(leaving, n) })
	lost := v.filter(func(n *node) bool { return !n.live() && !slices.Contains(leaving, n) })
	voters := slices.DeleteFunc(slices.Clone(lost), func(n *node) bool { return !slices.Contains(v.voters(), n.ID) })
	switch {
	case len(leaving) == 0:
	case len(live) == 0:
		p.reject("no running node would remain to hold the data")
	case len(live) <= len(voters):
		p.reject("the Raft group would lose its quorum, because these voters are down: %s. Start them, or remove them too", list(voters))
	case len(live)+len(lost) < 3 && len(v.nodes) >= 3:
		p.warn("With fewer than three nodes there is no automatic failover.")
	}
}

// planHandover plans the failovers of the leaving primaries, and returns those to drain instead.
func (o *Operator) planHandover(ctx context.Context, p *Plan, v *view, leaving []*node, r Removal) (drained []*node) {
	owners := v.owners()
	for _, primary := range owners {
		staying := slices.DeleteFunc(v.liveReplicas(primary), func(n *node) bool { return slices.Contains(leaving, n) })
		leaves := slices.Contains(leaving, primary)
		switch {
		case !leaves && !slices.ContainsFunc(leaving, func(n *node) bool { return n.Primary == primary.ID }):
		case !primary.live() && (!leaves || len(staying) == 0 || len(v.liveCopies(primary)) == 0):
			p.reject("%w", v.errPrimaryDown(primary))
		case !primary.live():
			o.planAutomaticFailover(p, primary)
		case !leaves:
			o.checkRemainingReplicas(ctx, p, v, primary, len(staying))
		case r.KeepShards && len(staying) == 0 && slices.ContainsFunc(v.replicas(primary), func(n *node) bool { return !n.among(leaving) }):
			p.reject("the shard of %s cannot be kept, because no running replica would remain to promote: start or add one, "+
				"or omit --keep-shards to move its slots to the other shards", primary)
		case len(staying) > 0 && (r.KeepShards || len(owners) == 1):
			next, err := o.successor(ctx, v, primary, leaving)
			if err != nil {
				p.reject("%w", err)
				continue
			}
			o.checkRemainingReplicas(ctx, p, v, primary, len(staying)-1)
			o.recordShortages(p, o.promotionShortages(ctx, next.state, primary.state))
			o.planPromotion(p, next.ID, next, primary)
		default:
			drained = append(drained, primary)
			if r.KeepShards {
				p.warn("The shard of %s is dissolved, because all of its nodes are listed.", primary)
			} else if len(staying) > 0 {
				p.note("The shard of %s is dissolved, and its replicas (%s) move to another shard. To remove them too, list them. To keep the shard, pass --keep-shards.", primary, list(staying))
			}
		}
	}
	if len(drained) == len(owners) {
		p.reject("no shard would remain to receive the slots of %s: add a shard first, or keep a replica and pass --keep-shards", list(drained))
		return nil
	}
	return drained
}

// checkRemainingReplicas records the consequences of leaving a shard with the given number of live
// replicas.
func (o *Operator) checkRemainingReplicas(ctx context.Context, p *Plan, v *view, primary *node, left int) {
	if left == len(v.liveReplicas(primary)) {
		return
	}
	ref, err := o.reference(ctx, primary)
	if err == nil && ref.config.IsError() {
		o.rejectUnlessForced(p, "failed to check how many replicas %s needs to accept writes: %v", primary, ref.config.Err())
	}
	if err != nil {
		p.reject("%w", err)
	} else if need, directive := ref.requiredReplicas(); left < need {
		o.rejectUnlessForced(p, "the shard of %s would have %s, and reject writes because of %s %d: add a replica first, or use cairn cluster replace",
			primary, human.Count(left, "replica", "replicas"), directive, need)
	} else if left == 0 {
		p.warn("The shard of %s will have no replica, so its keys have no failover.", primary)
	}
}

// errPrimaryDown explains why the nodes of a shard without a running primary must stay.
func (v *view) errPrimaryDown(primary *node) error {
	if replicas := v.liveCopies(primary); len(replicas) > 0 {
		return fmt.Errorf("the primary %s does not respond, so its replicas have the only copy of its data: wait for the failover, "+
			"or run cairn cluster failover %s --force", primary, replicas[0])
	}
	return fmt.Errorf("%s owns %s and has no running replica with a copy, so its data would be lost: start it, or if its disk is lost, "+
		`follow "Recover from loss of a shard" in the manual`, primary, human.Count(primary.Slots, "slot", "slots"))
}

// checkNoOpenSlot rejects a plan that would stop halfway, because no slots can move during a
// key-by-key migration.
func (v *view) checkNoOpenSlot(p *Plan) {
	for _, n := range v.filter((*node).live) {
		if open := n.state.Self().Open; n.Primary == "" && len(open) > 0 {
			p.reject("slot %d is %s on %s: first finish that migration with redis-cli --cluster fix. "+
				"If a member of its source or target shard is down, start or replace it first", open[0].Slot, open[0].State, n)
			return
		}
	}
}

// drainTolerance is so large that no slots move between the shards that stay.
const drainTolerance = 1e5

// planDrain plans to move all slots off some primaries, after some lost nodes have been removed.
func (o *Operator) planDrain(ctx context.Context, p *Plan, before *view, drained, lost []*node) {
	preview := o.rebalance(before, "keys", drainTolerance)
	slots, total := 0, int64(0)
	for _, n := range drained {
		slots, total = slots+n.Slots, total+max(0, n.state.KeyCount())
		preview.Drain = append(preview.Drain, n.ID)
	}
	for _, n := range lost {
		preview.Removed = append(preview.Removed, n.ID)
	}
	o.preview(ctx, p, preview)
	description := fmt.Sprintf("Move %s (%s) from %s to the other shards", human.Count(slots, "slot", "slots"), human.Count(total, "key", "keys"), list(drained))
	p.step("drain", drained[0].Addr, description, func(ctx context.Context) error {
		return o.migrate(ctx, p, func(v *view) (*admin.Rebalance, error) {
			r := o.rebalance(v, "keys", drainTolerance)
			for _, planned := range drained {
				// A replica may have been promoted, or an earlier run's last migration may have ended.
				for _, member := range append(before.replicas(planned), planned) {
					if n := v.byID(member.ID); n != nil && n.Slots > 0 {
						r.Drain = append(r.Drain, n.ID)
					}
				}
			}
			if len(r.Drain) == 0 {
				return nil, nil
			}
			return r, nil
		})
	})
}

// planEvictions plans to remove some of the leaving nodes. Replicas precede primaries, because a
// replica cannot forget its primary.
func (o *Operator) planEvictions(p *Plan, nodes, leaving []*node) {
	rank := func(n *node) int {
		if n.Primary != "" {
			return 0
		}
		return 1
	}
	for _, n := range slices.SortedStableFunc(slices.Values(nodes), func(a, b *node) int { return rank(a) - rank(b) }) {
		name := n.String()
		if !n.live() {
			name = fmt.Sprintf("the lost node %s (%.8s)", n, n.ID)
		}
		description := fmt.Sprintf("Remove %s from the cluster, %s", name, o.planErasure(p, n))
		p.step("remove", n.Addr, description, func(ctx context.Context) error { return o.evict(ctx, n, leaving) })
	}
}

// checkEvictions records the problems of removing nodes, and stops using them as seeds.
func (o *Operator) checkEvictions(ctx context.Context, p *Plan, v *view, leaving []*node) {
	for _, n := range leaving {
		o.checkCopies(p, v, n, leaving)
		o.checkErasable(ctx, p, n)
		o.checkArchived(p, v, n)
	}
	if down := v.filter(func(n *node) bool { return !n.live() && !slices.Contains(leaving, n) }); len(down) > 0 && len(leaving) > 0 {
		p.warn("Not responding: %s. If cairn cluster status lists a removed node after they return, remove it again.", list(down))
	}
	o.reseed(v, leaving)
}

// evict makes all nodes forget a node, which also removes it from the voters, and then resets it.
func (o *Operator) evict(ctx context.Context, planned *node, leaving []*node) error {
	barrier := syncBarrier{o: o, leaving: leaving}
	last := planned // the node's state when it was last a member
	err := o.awaitView(ctx, func(v *view) error {
		n := v.byID(planned.ID)
		switch {
		case n == nil && planned.live():
			return barrier.check(ctx, v, last)
		case n == nil:
			return nil
		case n.live() && !planned.live():
			return permanentError{fmt.Errorf("%s was to be removed as a lost node, but has returned", n)}
		}
		last = n
		if err := o.release(ctx, v, n, leaving); err != nil {
			return err
		}
		if err := barrier.check(ctx, v, n); err != nil {
			return err
		}
		for _, other := range v.filter(func(other *node) bool { return other != n && other.lists(n.ID) }) {
			if err := o.forget(ctx, other, n); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || !planned.live() {
		return err
	}
	if err := o.reset(ctx, planned); err != nil || !o.reconciling {
		return err
	}
	// The node may be wanted again, and its libraries would be outdated by then. With
	// replication-acks, it applies the command but has no replica to acknowledge it.
	if err := o.send(ctx, planned.state.Addr, "FUNCTION", "FLUSH"); !wire.IsReply(err, "NOREPLICAS") {
		return err
	}
	return nil
}

// release returns nil once the cluster no longer depends on a node. It moves the replicas of a
// primary without slots to other shards.
func (o *Operator) release(ctx context.Context, v *view, n *node, leaving []*node) error {
	switch {
	case n.Slots > 0 || n.live() && len(n.state.Self().Slots) > 0:
		return fmt.Errorf("%s still owns slots", n)
	case !n.live() && !n.lost():
		return fmt.Errorf("%s does not respond to this machine (%w), but the cluster does not report it as failed", n, n.err)
	case n.Primary == "" && n.live() && n.state.KeyCount() != 0:
		return fmt.Errorf("%s has no slots, but still has keys", n)
	}
	for _, r := range v.liveReplicas(n) {
		if !n.live() && r.state.KeyCount() != 0 && v.holder(r) == nil && !o.Force {
			return permanentError{fmt.Errorf("%s may have the only copy of the keys of its lost primary %s: to erase them, pass --force", r, n)}
		}
		stays := v.leastReplicatedPrimary(v.filter(func(m *node) bool { return m.among(leaving) }))
		if stays == nil {
			return fmt.Errorf("no shard can take %s, a replica of %s", r, n)
		}
		if err := o.send(ctx, r.state.Addr, "CLUSTER", "REPLICATE", stays.ID); err != nil {
			return err
		}
	}
	if replicas := v.liveReplicas(n); len(replicas) > 0 {
		return fmt.Errorf("%s still has replicas: %s", n, list(replicas))
	}
	return nil
}

// checkRemoved returns an error if one of the nodes is still a member.
func (v *view) checkRemoved(nodes []*node) error {
	for _, n := range nodes {
		if v.byID(n.ID) != nil {
			return fmt.Errorf("%s is still listed by a node", n)
		}
	}
	return errors.Join(v.checkQuorum(), v.checkSettled())
}
