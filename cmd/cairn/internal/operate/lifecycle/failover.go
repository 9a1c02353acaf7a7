package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/wire"
)

// Failover specifies a change of a shard's primary. It names the end state instead of swapping
// roles, so a second run changes nothing.
type Failover struct {
	// Node becomes the primary of its shard or, if Demote is set, a replica.
	Node   string
	Demote bool
	// Mode is empty for a planned failover, or the option of CLUSTER FAILOVER: FORCE or TAKEOVER.
	Mode string
}

// Failover plans a failover.
func (o *Operator) Failover(ctx context.Context, f Failover) (*Plan, error) {
	v, err := o.begin(ctx)
	if err != nil {
		return nil, err
	}
	if v.standalone {
		return o.failoverStandalone(ctx, f)
	}
	if err := v.checkQuorum(); err != nil && f.Mode != "TAKEOVER" {
		return nil, err
	}
	named, err := o.member(ctx, v, f.Node)
	if err != nil {
		return nil, err
	}
	primary, next := v.byID(v.shardOf(named)), named
	if primary == nil {
		return nil, fmt.Errorf("the primary of %s is not in the cluster", named)
	}
	if f.Demote {
		if next = primary; named == primary && !primary.live() {
			return nil, v.errPrimaryDown(primary)
		} else if named == primary {
			if next, err = o.successor(ctx, v, primary, nil); err != nil {
				return nil, err
			}
		}
	}
	if _, err := v.reachableMember(next.ID); err != nil {
		return nil, err
	}
	p := newPlan()
	p.Result = fmt.Sprintf("%s is the primary of its shard.", next)
	p.verify = func(ctx context.Context) error {
		return o.awaitView(ctx, func(v *view) error { return v.checkPromoted(next.ID) })
	}
	switch {
	case next == primary && f.Mode != "" && next.state.MayLackWrites():
		p.warn("%s may have lost data. Its shard continues with the keys that it still has.", next)
		v.checkForcedPromotion(p, next, primary)
		p.step("failover", next.Addr, fmt.Sprintf("Let %s serve without its lost data", next),
			func(ctx context.Context) error { return o.send(ctx, next.state.Addr, "CLUSTER", "FAILOVER", f.Mode) })
	case next == primary && !f.Demote:
		p.note("%s is already a primary. To promote one of its replicas, name that replica, or pass --demote.", next)
	case next == primary:
	case !primary.live() && len(v.liveCopies(primary)) == 0:
		return nil, v.errPrimaryDown(primary)
	case f.Mode != "":
		p.warn("Writes that %s has not received from %s are lost.", next, primary)
		v.checkForcedPromotion(p, next, primary)
		if next.corrupt() {
			p.warn("%s reports corruption, so some of its keys may be unreadable.", next)
		}
		p.step("failover", next.Addr, fmt.Sprintf("Promote %s without contacting its primary %s", next, primary),
			func(ctx context.Context) error { return o.promote(ctx, next.ID, f.Mode) })
	case !primary.live():
		return nil, fmt.Errorf("the primary %s does not respond (%w): wait for the automatic failover, "+
			"or pass --force and lose the writes that %s has not received", primary, primary.err, next)
	default:
		o.checkFailover(ctx, p, next.state, primary.state)
		o.planPromotion(p, next.ID, next, primary)
	}
	return p.checked()
}

// checkFailover records the consequences of a planned failover.
func (o *Operator) checkFailover(ctx context.Context, p *Plan, next, primary *admin.NodeState) {
	switch reason := refusal(next.Member(), primary.Member(), cluster.PurposeRequested); {
	case errors.Is(reason, cluster.ReasonRepairing):
		p.reject("%s is being repaired: promote another replica, or wait until the repair has finished", next.Addr)
	case errors.Is(reason, cluster.ReasonCorrupt):
		p.reject("%s reports corruption: promote another replica, or repair or replace this one", next.Addr)
	case reason != nil:
		p.reject("%s cannot be promoted: %w", next.Addr, reason)
	case next.Differs():
		if err := o.Policy.Check(loss.Replace, "%s differs from its primary, so clients would see its data instead", next.Addr); err != nil {
			p.reject("%w", err)
		}
		p.note("To keep the data of %s, then run CAIRN.SCRUB REPAIR on %s.", next.Addr, primary.Addr)
	}
	for _, s := range o.promotionShortages(ctx, next, primary) {
		p.warn("%s.", s.Text)
	}
}

// planPromotion plans a failover that loses no writes.
func (o *Operator) planPromotion(p *Plan, id string, name fmt.Stringer, primary *node) {
	description := fmt.Sprintf("Promote %s; %s pauses writes briefly and becomes its replica", name, primary)
	p.step("failover", name.String(), description, func(ctx context.Context) error { return o.promote(ctx, id, "") })
}

// planAutomaticFailover plans to wait until the cluster has replaced a lost primary. Only the Raft
// group knows which replica has all acknowledged writes.
func (o *Operator) planAutomaticFailover(p *Plan, lost *node) {
	p.step("failover", lost.Addr, fmt.Sprintf("Wait until a replica of the lost primary %s is promoted", lost), func(ctx context.Context) error {
		return o.awaitView(ctx, func(v *view) error {
			if n := v.byID(lost.ID); n != nil && n.Slots > 0 {
				return v.errPrimaryDown(n)
			}
			return nil
		})
	})
}

// promote makes a replica the primary. A planned failover is repeated until the replica has caught
// up and has joined the in-sync set.
func (o *Operator) promote(ctx context.Context, id, mode string) error {
	var request resender
	leastLag := int64(math.MaxInt64)
	return o.awaitView(ctx, func(v *view) error {
		n, err := v.reachableMember(id)
		switch {
		case err != nil:
			return err
		case n.state.Self().Primary == "":
			return v.checkPromoted(id)
		case mode != "":
			// A rejection is final, unless the request has lost a race with an automatic failover.
			err = request.try(func() error { return o.send(ctx, n.state.Addr, "CLUSTER", "FAILOVER", mode) })
			if err != nil && !wire.IsReply(err, "TRYAGAIN") {
				return permanentError{err}
			}
		case !n.inSync():
			return fmt.Errorf("%s is not in sync with its primary", n)
		default:
			if err := request.try(func() error { return o.send(ctx, n.state.Addr, "CLUSTER", "FAILOVER") }); err != nil {
				if admin.IsForbidden(err) {
					return permanentError{err}
				}
				return err
			}
			if primary, err := v.primaryOf(id); err == nil {
				if lag := primary.offset() - n.offset(); lag > 0 && lag < leastLag {
					leastLag = lag
					return errProgress
				}
			}
		}
		return fmt.Errorf("%s has not been promoted: see its log", n)
	})
}

// checkPromoted returns an error unless a node serves as a primary, its live replicas follow it,
// and all live nodes know that. Other shards may be down.
func (v *view) checkPromoted(id string) error {
	n, err := v.reachableMember(id)
	switch {
	case err != nil:
		return err
	case n.Primary != "" || n.fields["role"] != "master":
		return fmt.Errorf("%s is not a primary", n)
	case n.Slots > 0 && n.fields["cluster_lease_ms"] == "0":
		return fmt.Errorf("%s has no lease", n)
	}
	for _, other := range v.filter((*node).live) {
		if err := v.checkAgrees(other); err != nil {
			return err
		}
		if other.Primary == id && !other.inSync() && other.fields["master_sync_in_progress"] != "1" {
			return fmt.Errorf("%s is not connected to its new primary", other)
		}
	}
	return nil
}
