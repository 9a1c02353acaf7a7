package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

// Goal is the state toward which Reconcile moves a cluster.
type Goal struct {
	// Nodes lists addresses. The first Size of them form the cluster, and all other members leave.
	Nodes            []string
	Shards, Replicas int
	// Acks, if set, is the replication-acks that goes with Replicas; see planAcks.
	Acks *int
	// Tolerance is how far a shard may be below the mean, in percent; see planBalance.
	Tolerance float64
	// SeparateZones forbids the creation of a cluster in which members of a shard share a zone.
	SeparateZones bool
	// Restored forms the cluster from restored nodes instead of empty ones.
	Restored bool
	// KeepPlacement leaves replicas in their shards, even if they share a host with other members.
	KeepPlacement bool
	// AllowSingleCopy permits an exchange that leaves a shard without a replica until it is complete.
	AllowSingleCopy bool
	// AwaitLeaving waits for a leaving member that is down, instead of removing it as lost.
	AwaitLeaving bool
	// Manages, if set, reports whether a member with this hostname may be removed. Each node must
	// then announce the hostname by which it is listed.
	Manages func(hostname string) bool
}

// Size returns the wanted number of nodes.
func (g Goal) Size() int { return g.Shards * (g.Replicas + 1) }

// reconciliation holds the inputs of one plan.
type reconciliation struct {
	*Operator
	*survey
	goal Goal
	v    *view

	warnings []string // for the plan without steps
}

// Reconcile plans the next operation toward a goal. A plan without steps means that the goal is
// reached, and an error that no step is safe now. The Operator needs no Seed.
func (o *Operator) Reconcile(ctx context.Context, g Goal) (*Plan, error) {
	o.Force, o.reconciling = false, true
	s, err := o.surveyNodes(ctx, g)
	if err != nil {
		return nil, err
	}
	r := &reconciliation{Operator: o, survey: s, goal: g}
	if s.seed == nil {
		return r.planCreation(ctx)
	}
	o.Seed, o.seeds = s.seed.Addr, nil
	if r.v, err = o.begin(ctx); err != nil {
		return nil, err
	}
	if err := r.v.checkQuorum(); err != nil {
		return nil, err
	}
	// Each stage returns nil, nil if it has nothing to do, and relies on the earlier ones.
	for _, stage := range []func(context.Context) (*Plan, error){
		r.planAcks, r.planLost, r.planStale, r.awaitMembers, r.planResize, r.awaitReplicas, r.planBalance, r.planSpread,
	} {
		p, err := stage(ctx)
		if p != nil && len(p.Steps) == 0 {
			return nil, unsettled(errors.New("the cluster changed while it was inspected"))
		}
		if p != nil || err != nil {
			return p, withoutOverride(err)
		}
	}
	p := r.newPlan("The cluster has %s.", r.shape())
	p.Warnings = append(p.Warnings, r.warnings...)
	return p, nil
}

// unsettledError is an obstacle that is usually transient.
type unsettledError struct{ error }

func (e unsettledError) Unwrap() error { return e.error }

// unsettled marks an error, which may be nil, as an unsettledError.
func unsettled(err error) error {
	if err == nil {
		return nil
	}
	return unsettledError{err}
}

// AwaitPlan is like Reconcile, but waits for a cluster that is still changing.
func (o *Operator) AwaitPlan(ctx context.Context, g Goal) (p *Plan, err error) {
	resumed := o.reconciling // the effects of the previous plan may not have spread yet
	announce := sync.OnceFunc(func() { o.Logf("Waiting, because %v", err) })
	failure := o.await(ctx, func() error {
		if p, err = o.Reconcile(ctx, g); err == nil {
			return nil
		}
		if !resumed && !errors.As(err, new(unsettledError)) {
			return permanentError{err}
		}
		announce()
		return err
	})
	return p, failure
}

// newPlan returns a plan whose steps verify their own results.
func (r *reconciliation) newPlan(result string, args ...any) *Plan {
	p := newPlan()
	p.Result, p.verify = fmt.Sprintf(result, args...), func(context.Context) error { return nil }
	return p
}

func (r *reconciliation) shape() string {
	return fmt.Sprintf("%s and %s per shard", human.Count(r.goal.Shards, "shard", "shards"), human.Count(r.goal.Replicas, "replica", "replicas"))
}

// stays reports whether a member is one of the wanted nodes.
func (r *reconciliation) stays(m *node) bool { return findByID(r.wanted, m.ID) != nil }

// planCreation plans a new cluster, unless a node may have the data of an earlier one.
func (r *reconciliation) planCreation(ctx context.Context) (*Plan, error) {
	if err := checkResponding(r.listed); err != nil {
		return nil, fmt.Errorf("no cluster was found, and none is formed until all nodes respond:\n%w", err)
	}
	if r.Access.Pin.Bound() {
		return nil, errors.New("no node belongs to the cluster any more: restore a backup, or restart this command to form an empty cluster")
	}
	for _, n := range r.listed[len(r.wanted):] {
		if n.KeyCount() != 0 || len(n.Peers()) > 1 {
			return nil, fmt.Errorf("no cluster is formed, because %s has keys or knows other nodes", n.Addr)
		}
	}
	if r.goal.Restored {
		return r.planRestoredJoin(ctx)
	}
	// Where hosts allow it, consecutive nodes form a shard, so that the last ones can leave together.
	var addrs []string
	for member := range r.goal.Replicas + 1 {
		for shard := range r.goal.Shards {
			addrs = append(addrs, r.goal.Nodes[shard*(r.goal.Replicas+1)+member])
		}
	}
	client := r.unpinnedClient()
	creation, err := client.PlanCreation(ctx, addrs, r.goal.Replicas)
	if err == nil && r.goal.SeparateZones {
		err = creation.CheckZones()
	}
	if err != nil {
		return nil, fmt.Errorf("no cluster is formed: %w", err)
	}
	p := r.newPlan("The cluster is formed, and all slots are served.")
	p.step("create", addrs[0], "Form a cluster with "+r.shape(), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, r.Wait)
		defer cancel()
		return creation.Form(ctx, client)
	})
	return p, nil
}

// planLost replaces or removes a member that will not return: another node runs in its place, or it
// is not wanted. A wanted node that is merely down is never replaced.
func (r *reconciliation) planLost(ctx context.Context) (p *Plan, problems error) {
	for _, m := range r.v.filter(func(m *node) bool { return !m.live() && m.Failing && !r.stays(m) }) {
		place := r.placeOf(ctx, r.survey, m)
		// A wanted node that does not respond may be this member at a new address.
		unwanted := place == nil && checkResponding(r.wanted) == nil && !r.goal.AwaitLeaving && r.checkManaged(m) == nil
		if !unwanted && (place == nil || place.Err != nil) {
			continue
		}
		var err error
		if heir := r.heir(m, place); heir != nil {
			p, err = r.planHeir(ctx, m, heir)
		} else {
			p, err = r.planDeparture(ctx, []*node{m})
		}
		if err == nil {
			return p, nil
		}
		problems = errors.Join(problems, withoutOverride(err)) // other shards may still be repairable
	}
	return nil, problems
}

// heir returns the node without a role that should replace a lost member, or nil.
func (r *reconciliation) heir(lost *node, place *admin.NodeState) *admin.NodeState {
	candidates := []*admin.NodeState{place}
	if len(r.v.filter(func(m *node) bool { return r.stays(m) && r.v.shardOf(m) == r.v.shardOf(lost) })) <= r.goal.Replicas {
		candidates = append(candidates, r.wanted...)
	}
	for _, n := range candidates {
		if n != nil && n.Err == nil && r.hasNoRole(n.Self().ID) {
			return n
		}
	}
	return nil
}

func (r *reconciliation) hasNoRole(id string) bool {
	m := r.v.byID(id)
	return m == nil || r.v.inNoShard(m)
}

func (r *reconciliation) planHeir(ctx context.Context, lost *node, heir *admin.NodeState) (*Plan, error) {
	added, err := r.inspectNewNodes(ctx, r.v, []NewNode{{heir.Addr, r.Access}})
	if err != nil {
		return nil, err
	}
	p, err := r.planReplacement(ctx, newPlan(), r.v, []*node{lost}, added[0])
	if err != nil {
		return r.planJoinOnly(ctx, err)
	}
	return p, nil
}

// planStale completes the removal of nodes that some or all members have forgotten.
func (r *reconciliation) planStale(ctx context.Context) (*Plan, error) {
	if leaving := r.v.filter(r.partlyForgotten); len(leaving) > 0 && checkResponding(r.wanted) == nil {
		return r.planDeparture(ctx, leaving)
	}
	for _, n := range r.listed {
		if n.Err != nil || r.v.byID(n.Self().ID) != nil {
			continue
		}
		switch reason := n.Fields()["cluster_excluded"]; {
		case reason == "forgotten", reason == "" && n.Self().Primary != "":
			p := r.newPlan("%s is empty.", n.Addr)
			r.planForgotten(ctx, p, r.v, n.Addr)
			return p.checked()
		case reason != "":
			return nil, fmt.Errorf("%s is %s, and may have keys that the cluster lacks: see cairn cluster status %[1]s", n.Addr, reason)
		}
	}
	return nil, nil
}

func (r *reconciliation) checkManaged(m *node) error {
	if r.goal.Manages == nil || r.goal.Manages(m.Hostname) {
		return nil
	}
	return fmt.Errorf("the member %s is not one of the managed nodes: remove it with cairn cluster remove", m)
}

// awaitMembers returns an error unless all nodes respond and agree, and no slots are moving.
func (r *reconciliation) awaitMembers(context.Context) (*Plan, error) {
	if err := checkResponding(r.wanted); err != nil {
		return nil, err
	}
	for _, m := range r.v.nodes {
		_, err := r.v.reachableMember(m.ID)
		if err := cmp.Or(unsettled(err), r.checkManaged(m)); err != nil {
			return nil, err
		}
		if m.state.Exporting() {
			return nil, unsettled(fmt.Errorf("%s is migrating slots", m))
		}
	}
	p := newPlan()
	r.v.checkNoOpenSlot(p)
	return nil, cmp.Or(errors.Join(p.problems...), unsettled(r.v.checkSettled()))
}

// partlyForgotten reports whether the removal of a running member has begun.
func (r *reconciliation) partlyForgotten(m *node) bool {
	if !m.live() || m.Slots > 0 || r.checkManaged(m) != nil {
		return false
	}
	if r.stays(m) { // a node that has just returned may not have learned of it yet
		return m.fields["cluster_excluded"] == "forgotten" || m.state.Self().Primary != "" && !r.v.base.lists(m.ID)
	}
	return slices.ContainsFunc(r.v.nodes, func(other *node) bool { return other.live() && !r.v.inNoShard(other) && !other.lists(m.ID) })
}

// awaitReplicas returns an error unless the cluster has all the redundancy that its nodes can give.
func (r *reconciliation) awaitReplicas(context.Context) (*Plan, error) {
	if behind := r.v.filter(func(m *node) bool { return m.Primary != "" && !m.inSync() }); len(behind) > 0 {
		return nil, unsettled(fmt.Errorf("these replicas are not in sync: %s", list(behind)))
	}
	return nil, unsettled(cmp.Or(r.v.checkEnoughVoters(), r.v.checkGroupSettled()))
}
