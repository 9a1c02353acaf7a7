package lifecycle

import (
	"context"
	"errors"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

// shortages applies check to the capacities of a node and of the primary whose data it is to hold.
func (o *Operator) shortages(ctx context.Context, n NewNode, primary string, check func(n, primary admin.Capacity) []admin.Shortage) []admin.Shortage {
	have, err := o.client(n.Access).Capacity(ctx, n.Addr)
	need, primaryErr := o.client(o.Access).Capacity(ctx, primary)
	if err := errors.Join(err, primaryErr); err != nil {
		return []admin.Shortage{{Text: err.Error(), Severe: true}}
	}
	return check(have, need)
}

func (o *Operator) recordShortages(p *Plan, shortages []admin.Shortage) {
	for _, s := range shortages {
		if s.Severe {
			o.rejectUnlessForced(p, "%s", s.Text)
		} else {
			p.warn("%s.", s.Text)
		}
	}
}

// checkNewReplica records the reasons why an empty node cannot hold a copy of source's data.
func (o *Operator) checkNewReplica(ctx context.Context, p *Plan, n *profile, source *admin.NodeState) {
	if source.ReportsCorruption() {
		o.rejectUnlessForced(p, "%s reports corruption, so %s cannot get an intact copy from it: %s", source.Addr, n, corruptPrimaryAdvice)
	}
	o.recordShortages(p, o.shortages(ctx, n.NewNode, source.Addr, admin.Capacity.CheckReplica))
}

// promotionShortages returns the consequences of a replica's limits once it replaces its primary.
func (o *Operator) promotionShortages(ctx context.Context, replica, primary *admin.NodeState) []admin.Shortage {
	return o.shortages(ctx, NewNode{replica.Addr, o.Access}, primary.Addr, admin.Capacity.CheckPromotion)
}

// preview records the consequences of a rebalance that a later step runs, and reports whether it
// may move any slots. The step checks them again, so the cluster need not be ready for it yet.
func (o *Operator) preview(ctx context.Context, p *Plan, r *admin.Rebalance) bool {
	moves, err := r.Plan(ctx)
	if err != nil {
		p.warn("The shards' maxdisk and free disk space cannot be checked until the slots are about to move: %v.", err)
		p.unchecked = true
		return true
	}
	warnings, losses, unavailable := moves.Findings()
	for _, text := range warnings {
		p.warn("%s", text)
	}
	for _, text := range losses {
		o.rejectUnlessForced(p, "%s", text)
	}
	for _, text := range unavailable {
		p.reject("%s", text)
	}
	return moves.Slots() > 0
}

// anticipate adds a shard that has no slots yet to the preview of a rebalance.
func (o *Operator) anticipate(ctx context.Context, r *admin.Rebalance, v *view, g *group) error {
	if m := g.primary.member; m != nil && !slices.ContainsFunc(g.replicas, func(n *joiningNode) bool { return n.unassigned(v) }) {
		r.Spare = slices.DeleteFunc(r.Spare, func(id string) bool { return id == m.ID })
		return nil
	}
	var members []admin.Capacity
	for _, n := range append([]*joiningNode{g.primary}, g.replicas...) {
		c, err := o.client(n.Access).Capacity(ctx, n.Addr)
		if err != nil {
			return err
		}
		members = append(members, c)
	}
	r.Planned = append(r.Planned, members)
	return nil
}
