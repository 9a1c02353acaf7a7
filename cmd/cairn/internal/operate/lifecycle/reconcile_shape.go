package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/layout"
	"github.com/cairndb/cairn/engine/keys"
)

// This file has the stages of Reconcile that change the numbers and places of shards and replicas.

// balanceBy is the only quantity that can always be balanced: one hash tag may have most keys.
const balanceBy = "slots"

// layoutNodes describes the wanted nodes in order, and then the leaving members.
func (r *reconciliation) layoutNodes() (nodes []layout.Node) {
	states := slices.Clone(r.wanted)
	for _, m := range r.v.filter(func(m *node) bool { return !r.stays(m) }) {
		states = append(states, m.state)
	}
	for i, state := range states {
		n := layout.Node{ID: state.Self().ID, Host: state.Host(), Zone: state.Zone(), Leaving: i >= len(r.wanted)}
		if !r.hasNoRole(n.ID) {
			m := r.v.byID(n.ID)
			n.Shard, n.Slots = r.v.shardOf(m), m.Slots
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func (r *reconciliation) members(ids []string) (members []*node) {
	for _, id := range ids {
		members = append(members, r.v.byID(id))
	}
	return members
}

func (r *reconciliation) planResize(ctx context.Context) (*Plan, error) {
	switch c := layout.Resize(r.layoutNodes(), r.goal.Shards, r.goal.Replicas+1); {
	case c.Action == layout.Drain:
		drained := r.members(c.Nodes)
		p := r.newPlan("No slots remain on %s.", list(drained))
		r.planDrain(ctx, p, r.v, drained, nil)
		return p.checked()
	case c.Action == layout.Remove:
		return r.planDeparture(ctx, r.members(c.Nodes))
	case c.Action == layout.AddShards:
		return r.planAddition(ctx, c.Nodes, Addition{Replicas: r.goal.Replicas, By: balanceBy})
	case c.Action == layout.Replicate && r.hasNoRole(c.Nodes[0]):
		return r.planAddition(ctx, c.Nodes, Addition{AsReplicas: true, ReplicaOf: r.v.byID(c.Primary).state.Addr})
	case c.Action == layout.Replicate:
		replica, to := r.v.byID(c.Nodes[0]), r.v.byID(c.Primary)
		p := r.newPlan("%s is an in-sync replica of %s.", replica, to)
		r.checkDonor(ctx, p, replica)
		r.planMove(ctx, p, replica, to, r.goal.Replicas)
		return p.checked()
	}
	return nil, nil
}

func (r *reconciliation) planDeparture(ctx context.Context, leaving []*node) (*Plan, error) {
	p, err := r.planRemoval(ctx, newPlan(), r.v, leaving, Removal{KeepShards: true})
	if err == nil && slices.ContainsFunc(leaving, r.stays) {
		p.Result = fmt.Sprintf("%s can now take another role.", list(leaving))
	}
	return p, err
}

func (r *reconciliation) planAddition(ctx context.Context, ids []string, a Addition) (*Plan, error) {
	for _, id := range ids {
		a.Nodes = append(a.Nodes, NewNode{findByID(r.wanted, id).Addr, r.Access})
	}
	p, err := r.Add(ctx, a)
	if err != nil {
		return r.planJoinOnly(ctx, err)
	}
	return p, nil
}

// planJoinOnly joins new nodes that differ too much from the others to have a role. That makes them
// ready, so that a rolling restart can continue and give the others the same settings. If it would
// not help, planJoinOnly returns the rejection of the role.
func (r *reconciliation) planJoinOnly(ctx context.Context, rejection error) (*Plan, error) {
	if !errors.As(rejection, new(overridableError)) {
		return nil, rejection
	}
	var outside []NewNode
	for _, n := range r.wanted {
		if n.Err == nil && r.v.byID(n.Self().ID) == nil {
			outside = append(outside, NewNode{n.Addr, r.Access})
		}
	}
	nodes, err := r.inspectNewNodes(ctx, r.v, outside)
	ref, refErr := r.reference(ctx, r.v.base)
	if len(outside) == 0 || err != nil || refErr != nil {
		return nil, rejection
	}
	p := r.newPlan("The cluster includes %s, without a role.", list(nodes))
	for _, n := range nodes {
		r.checkContents(ctx, p, n.profile, ref, false)
		r.compareFunctions(p, n.profile, ref, false)
		r.stepJoin(p, n, nil)
	}
	if len(p.problems) > 0 {
		return nil, rejection
	}
	return p, nil
}

// checkDonor records the consequences of taking a replica from its shard.
func (r *reconciliation) checkDonor(ctx context.Context, p *Plan, replica *node) {
	if from := r.v.holder(replica); from != nil {
		r.checkRemainingReplicas(ctx, p, r.v, from, len(r.v.liveReplicas(from))-1)
	}
}

// planMove plans to move a replica to another shard. That erases its data, so the checks of a
// removal apply. The given number of replicas must remain, despite any replica migration.
func (r *reconciliation) planMove(ctx context.Context, p *Plan, replica, to *node, remaining int) {
	described, err := r.reference(ctx, replica)
	if err != nil {
		p.reject("%w", err)
		return
	}
	r.checkCopies(p, r.v, replica, []*node{replica})
	r.checkNewReplica(ctx, p, described, to.state)
	description := fmt.Sprintf("Move the replica %s to the shard of %s, and wait until it is in sync", replica, to)
	p.step("replicate", replica.Addr, description, func(ctx context.Context) error {
		barrier := syncBarrier{o: r.Operator, leaving: []*node{replica}}
		err := r.awaitView(ctx, func(v *view) error {
			n, err := v.reachableMember(replica.ID)
			switch {
			case err != nil:
				return err
			case n.Primary == to.ID: // replica migration has moved it
				return nil
			case n.Primary != replica.Primary:
				return permanentError{fmt.Errorf("%s has changed its role", n)}
			}
			if from := v.holder(n); from != nil && len(v.liveReplicas(from)) <= remaining {
				return permanentError{fmt.Errorf("the shard of %s can no longer spare %s", from, n)}
			}
			return barrier.check(ctx, v, n)
		})
		if err != nil {
			return err
		}
		return r.replicate(ctx, replica.ID, to.ID)
	})
}

var errSingleCopy = errors.New("an exchange of replicas would leave a shard with one copy for two full syncs. " +
	"Replace a replica by a node elsewhere, or accept that risk with --allow-single-copy")

// planSpread separates the members of a shard that share a zone or host. The goal does not depend
// on that, so a change that is not safe only causes a warning.
func (r *reconciliation) planSpread(ctx context.Context) (*Plan, error) {
	c := layout.Spread(r.layoutNodes())
	if c.Action == layout.None || r.goal.KeepPlacement {
		return nil, nil
	}
	nodes := r.members(c.Nodes)
	var p *Plan
	var err error
	switch takesOnlyReplica := r.goal.Replicas == 1; {
	case takesOnlyReplica && !r.goal.AllowSingleCopy: // a failover would only prepare the exchange
		err = errSingleCopy
	case c.Action == layout.Demote:
		p, err = r.Failover(ctx, Failover{Node: nodes[0].state.Addr, Demote: true})
	default:
		p = r.newPlan("Fewer members of a shard share a zone or host.")
		r.checkDonor(ctx, p, nodes[0])
		r.planMove(ctx, p, nodes[0], r.v.byID(nodes[1].Primary), r.goal.Replicas-1)
		r.planMove(ctx, p, nodes[1], r.v.byID(nodes[0].Primary), r.goal.Replicas)
		p, err = p.checked()
	}
	if err != nil {
		r.warnings = append(r.warnings, fmt.Sprintf("Members of a shard share a zone or host, and cannot be separated: %v.", withoutOverride(err)))
	}
	return p, nil
}

// planBalance completes an interrupted move of slots. A shard must be short of both slots and keys,
// so that a cluster that is balanced by either stays as it is.
func (r *reconciliation) planBalance(ctx context.Context) (*Plan, error) {
	owners, total := r.v.owners(), int64(0)
	for _, m := range owners {
		total += m.state.KeyCount()
	}
	share := (1 - r.goal.Tolerance/100) / float64(len(owners))
	if !slices.ContainsFunc(owners, func(m *node) bool {
		return float64(m.Slots) < share*keys.Slots && float64(m.state.KeyCount()) <= share*float64(total)
	}) {
		return nil, nil
	}
	p := r.newPlan("The shards are balanced.")
	if !r.preview(ctx, p, r.rebalance(r.v, balanceBy, r.goal.Tolerance)) {
		return nil, nil
	}
	p.step("rebalance", r.v.base.Addr, "Move slots until the shards have equally many", func(ctx context.Context) error {
		return r.migrate(ctx, p, func(v *view) (*admin.Rebalance, error) { return r.rebalance(v, balanceBy, r.goal.Tolerance), nil })
	})
	return p.checked()
}

// planAcks lowers replication-acks before every shard loses a replica, and raises it once every
// shard has the wanted replicas in sync. At other times, it keeps a higher value that can be met.
func (r *reconciliation) planAcks(context.Context) (*Plan, error) {
	if r.goal.Acks == nil {
		return nil, nil
	}
	want, shrinking, complete := int64(*r.goal.Acks), true, true
	for _, primary := range r.v.owners() {
		replicas := r.v.replicas(primary)
		shrinking = shrinking && len(replicas) > r.goal.Replicas
		complete = complete && len(slices.DeleteFunc(replicas, func(m *node) bool { return !m.inSync() })) >= r.goal.Replicas
	}
	nodes := r.v.filter(func(m *node) bool {
		if !m.live() {
			return false
		}
		have := admin.Number(m.state.SharedSetting("replication-acks"))
		replicas := int64(r.goal.Replicas)
		return have > replicas || shrinking && have > want && have == replicas || complete && have >= 0 && have < want
	})
	if len(nodes) == 0 {
		return nil, nil
	}
	p := r.newPlan("replication-acks is %d.", want)
	description := fmt.Sprintf("Set replication-acks to %d on %s", want, human.Count(len(nodes), "node", "nodes"))
	p.step("configure", nodes[0].Addr, description, func(ctx context.Context) error {
		for _, m := range nodes {
			if err := r.send(ctx, m.state.Addr, "CONFIG", "SET", "replication-acks", strconv.FormatInt(want, 10)); err != nil {
				return err
			}
		}
		return nil
	})
	return p, nil
}
