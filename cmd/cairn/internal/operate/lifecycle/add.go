package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/keys"
)

// Addition specifies nodes to add. By default they form new shards.
type Addition struct {
	Nodes []NewNode
	// Replicas is the number of replicas per shard. If it is negative, the nodes form one shard.
	Replicas int
	// AsReplicas adds the nodes to existing shards: to that of the node at ReplicaOf if it is set,
	// and otherwise to those with the fewest replicas.
	AsReplicas  bool
	ReplicaOf   string
	NoRebalance bool
	By          string // see admin.Rebalance
}

// Add plans an addition.
func (o *Operator) Add(ctx context.Context, a Addition) (*Plan, error) {
	v, err := o.begin(ctx)
	if err != nil {
		return nil, err
	}
	if v.standalone {
		return o.addStandalone(ctx, a)
	}
	if err := v.checkQuorum(); err != nil {
		return nil, err
	}
	nodes, err := o.inspectNewNodes(ctx, v, a.Nodes)
	if err != nil {
		return nil, err
	}
	p := newPlan()
	p.verify = o.verifyMembers(func(v *view) error { return v.checkAdded(nodes) })
	if a.AsReplicas {
		err = o.addReplicas(ctx, p, v, nodes, a.ReplicaOf)
	} else {
		err = o.addShards(ctx, p, v, nodes, a)
	}
	if err != nil {
		return nil, err
	}
	return p.checked()
}

func (o *Operator) addReplicas(ctx context.Context, p *Plan, v *view, nodes []*joiningNode, replicaOf string) error {
	var named *node
	if replicaOf != "" {
		m, err := o.member(ctx, v, replicaOf)
		if err != nil {
			return err
		}
		if named, err = v.primaryOf(m.ID); err != nil {
			return err
		}
		if slices.ContainsFunc(nodes, func(n *joiningNode) bool { return n.id() == m.ID }) {
			return fmt.Errorf("%s cannot be a replica of itself", m)
		}
	}
	chosen := choosePrimaries(v, nodes)
	var results []string
	for _, n := range nodes {
		primary := cmp.Or(named, chosen[n])
		if !n.unassigned(v) {
			current, err := v.primaryOf(n.id())
			if err != nil {
				return err
			}
			if named != current && (named != nil || n.member.Primary == "") {
				return n.errHasRole(v)
			}
			primary = current
		}
		ref, err := o.reference(ctx, primary)
		if err != nil {
			return err
		}
		if n.member == primary {
			results = append(results, fmt.Sprintf("%s is the primary of its shard.", n))
			continue
		}
		if n.unassigned(v) {
			o.checkNewReplica(ctx, p, n.profile, primary.state)
		}
		o.planJoin(ctx, p, v, n, ref, true)
		o.planReplica(p, n, primary.ID, primary)
		results = append(results, fmt.Sprintf("%s is an in-sync replica of %s.", n, primary))
	}
	p.Result = strings.Join(results, " ")
	return nil
}

func (n *joiningNode) errHasRole(v *view) error {
	role := "a primary"
	if primary := v.byID(n.member.Primary); primary != nil {
		role = "a replica of " + primary.String()
	}
	return fmt.Errorf("%s is already in the cluster, as %s: to give it another role, first run cairn cluster remove %s %[1]s", n, role, v.base)
}

func (o *Operator) addShards(ctx context.Context, p *Plan, v *view, nodes []*joiningNode, a Addition) error {
	if a.Replicas < 0 {
		a.Replicas = len(nodes) - 1
	}
	groups, err := groupIntoShards(v, nodes, a.Replicas)
	if err != nil {
		return err
	}
	ref, err := o.reference(ctx, v.leastReplicatedPrimary(nil))
	if err != nil {
		return err
	}
	var primaries, empty []*joiningNode
	preview := o.rebalance(v, a.By, rebalanceTolerance)
	for _, g := range groups {
		primaries = append(primaries, g.primary)
		if m := g.primary.member; m == nil || m.Slots == 0 {
			empty = append(empty, g.primary)
			o.checkNewShard(p, v, g, ref)
			if err := o.anticipate(ctx, preview, v, g); err != nil {
				return err
			}
		}
		o.planJoin(ctx, p, v, g.primary, ref, false)
		for _, r := range g.replicas {
			if m := g.primary.member; m != nil && m.Slots > 0 && r.unassigned(v) {
				o.checkNewReplica(ctx, p, r.profile, m.state)
			}
			o.planJoin(ctx, p, v, r, ref, true)
			o.planReplica(p, r, g.primary.id(), g.primary)
		}
	}
	if a.NoRebalance {
		p.note("No slots move. To move them later: cairn cluster rebalance %s", v.base)
		p.Result = fmt.Sprintf("The cluster includes %s.", list(nodes))
		return nil
	}
	p.Result = fmt.Sprintf("The cluster has %s, and all slots are served.", human.Count(len(v.owners())+len(empty), "shard", "shards"))
	if o.preview(ctx, p, preview) || len(empty) > 0 {
		o.planRebalance(p, v, primaries, empty, a.By)
	}
	return nil
}

// checkNewShard records the problems that clients would have with keys in a new shard.
func (o *Operator) checkNewShard(p *Plan, v *view, g *group, ref *profile) {
	replicas := len(g.replicas)
	if m := g.primary.member; m != nil {
		replicas = max(replicas, len(v.liveReplicas(m)))
	}
	if need, directive := g.primary.requiredReplicas(); replicas < need {
		o.rejectUnlessForced(p, "%s has %s %d, so its shard would reject writes: list its replicas after it, or add it as a replica with --replica-of", g.primary, directive, need)
	} else if replicas == 0 && slices.ContainsFunc(v.nodes, func(n *node) bool { return n.Primary != "" }) {
		p.warn("%s will be a new shard without a replica, so its keys have no failover. To add it as a replica instead, pass --replica-of.", g.primary)
	}
	if len(v.owners()) > 1 {
		return
	}
	if ref.setting("cluster-sentinel-name") != "" {
		o.rejectUnlessForced(p, "the cluster serves Sentinel clients (cluster-sentinel-name), which need a single shard: to add a replica, pass --replica-of")
	} else if ref.setting("cluster-allow-cross-slot") == "yes" {
		p.warn("With more than one shard, cross-slot requests fail if their keys are in different shards.")
	}
}

// rebalanceTolerance is the default of cairn cluster rebalance, in percent.
const rebalanceTolerance = 2

// planRebalance plans to give the primaries their share of the slots. empty lists the primaries
// that have no slots.
func (o *Operator) planRebalance(p *Plan, v *view, primaries, empty []*joiningNode, by string) {
	rebalance := func(v *view) *admin.Rebalance {
		r := o.rebalance(v, by, rebalanceTolerance)
		for _, n := range primaries {
			if primary, err := v.primaryOf(n.id()); err == nil {
				r.Spare = slices.DeleteFunc(r.Spare, func(id string) bool { return id == primary.ID })
			}
		}
		return r
	}
	description := fmt.Sprintf("Move the remaining slots until the shards are balanced by %s", by)
	if len(empty) > 0 {
		shards, total := int64(len(v.owners())+len(empty)), int64(0)
		for _, n := range v.filter(func(n *node) bool { return n.Slots > 0 && n.live() }) {
			total += max(0, n.state.KeyCount())
		}
		share := func(n int64) int64 { return n * int64(len(empty)) / shards }
		description = fmt.Sprintf("Move about %d slots (%s) to %s, balancing by %s", share(keys.Slots), human.Count(share(total), "key", "keys"), list(empty), by)
	}
	p.step("rebalance", primaries[0].Addr, description, func(ctx context.Context) error {
		if err := o.migrate(ctx, p, func(v *view) (*admin.Rebalance, error) { return rebalance(v), nil }); err != nil {
			return err
		}
		return o.awaitView(ctx, func(v *view) error {
			for _, n := range empty {
				if primary, err := v.primaryOf(n.id()); err != nil || primary.Slots == 0 {
					return errors.Join(fmt.Errorf("%s has received no slots", n), err)
				}
			}
			return nil
		})
	})
}

// rebalance returns a rebalance that leaves out all primaries without slots.
func (o *Operator) rebalance(v *view, by string, tolerance float64) *admin.Rebalance {
	r := &admin.Rebalance{
		Seeds: slices.Clone(o.seedAddrs()), By: by, Tolerance: tolerance, Access: o.Access, Timeout: o.Timeout, Wait: o.Wait, Force: o.Force, Logf: o.Logf,
		Moving: func(slots int) (func(int64), func()) { return o.Progress("Moving", "slots", int64(slots)) },
	}
	for _, n := range v.filter(func(n *node) bool { return n.Slots == 0 && n.Primary == "" }) {
		r.Spare = append(r.Spare, n.ID)
	}
	return r
}

// migrate waits until slots can move, and then runs the rebalance that configure returns, if any.
// The wait also lets a migration that a killed command has left running finish.
func (o *Operator) migrate(ctx context.Context, p *Plan, configure func(*view) (*admin.Rebalance, error)) error {
	var r *admin.Rebalance
	var moves *admin.Plan
	err := o.awaitView(ctx, func(v *view) (err error) {
		if err := v.checkSettled(); err != nil {
			return err
		}
		if r, err = configure(v); r == nil {
			return err
		}
		moves, err = r.Plan(ctx)
		return err
	})
	if err != nil || r == nil {
		return err
	}
	warnings, _, _ := moves.Findings()
	if p.unchecked {
		for _, text := range warnings {
			p.warn("%s", text)
			o.Logf("Warning: %s", text)
		}
	}
	_, err = r.Migrate(ctx, moves)
	return err
}
