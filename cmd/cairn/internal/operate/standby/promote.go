package standby

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// settleTime exceeds the time between two saves. A writer that saves no new position for this
	// long has applied all that it has received.
	settleTime = 2500 * time.Millisecond
	// maxSettleTime limits the wait for a writer that keeps receiving changes.
	maxSettleTime = 10 * time.Second
)

// PromoteResult describes a promotion.
type PromoteResult struct {
	Promoted bool `json:"promoted"`
	// CompleteUntil is the time after which the writes of the former active cluster may be missing.
	// It is zero if the cluster was not a standby, or if the first copy had not finished.
	CompleteUntil time.Time `json:"complete_until,omitzero"`
	// Consistent is set if no transaction is partly applied.
	Consistent bool `json:"consistent"`
}

// Promote makes a standby active without its active cluster. It also lifts the fence of a cluster
// whose standby was lost during a switchover.
func Promote(ctx context.Context, c *Cluster, o Options) (result PromoteResult, err error) {
	r, err := c.record(ctx)
	settled := ""
	switch {
	case err != nil:
		return result, err
	case r.role == epoch.RoleStandby:
		result, settled, err = checkPromotion(ctx, c, r, o)
	case r.role == epoch.RoleFenced:
		result.Consistent = true
		err = o.Losses.Check(loss.Force, "%s was fenced by a switchover or a rejoin, so its peer may be active", c)
	default:
		err = fmt.Errorf("only a standby can be promoted: %s", r.describe(c))
	}
	if err != nil {
		return PromoteResult{}, err
	}
	plan := fmt.Sprintf("%s becomes active.", c)
	if !result.CompleteUntil.IsZero() {
		plan += fmt.Sprintf(" It may lack the writes since %s.", result.CompleteUntil.Format(time.RFC3339))
	}
	if ok, err := o.Approve(plan); !ok {
		return result, err
	}
	if err := c.activate(ctx, r, r.peer, r.term+1); err != nil {
		return result, fmt.Errorf("failed to confirm the promotion; check cairn standby status: %w", err)
	}
	if r.role == epoch.RoleStandby {
		// The writer may have continued until now. Otherwise the earlier result still holds.
		if p, err := c.progress(ctx, r.peer, r.term); err == nil {
			result = promotionOf(&p, settled)
		}
	}
	result.Promoted = true
	return result, nil
}

// promotionOf describes a progress. settled is the state in which the writer has come to rest, if
// any.
func promotionOf(p *saved, settled string) (result PromoteResult) {
	if p.Complete {
		result.CompleteUntil = p.completeUntil.Truncate(time.Second).UTC()
		// A writer that is gone, or still has a source, may have applied more than it has saved.
		result.Consistent = p.Consistent && p.age < settleTime && p.State == settled
	}
	return result
}

// checkPromotion lets the writer finish, and then checks that the active cluster is lost.
func checkPromotion(ctx context.Context, c *Cluster, r record, o Options) (_ PromoteResult, settled string, _ error) {
	began := time.Now()
	changed := began
	p, err := c.progress(ctx, r.peer, r.term)
	if err != nil {
		return PromoteResult{}, "", err
	}
	responds := c.peerResponds(ctx, &p)
	for !responds && p.age < maxLiveLag && settled == "" && time.Since(began) < maxSettleTime {
		previous := p.State
		if err = wake.Sleep(ctx, settleTime/10); err == nil {
			p, err = c.progress(ctx, r.peer, r.term)
		}
		if err != nil {
			return PromoteResult{}, "", err
		}
		if p.State != previous {
			changed = time.Now()
		} else if time.Since(changed) >= settleTime {
			settled = cmp.Or(p.State, "none")
		}
		responds = p.lag < time.Since(began) // the writer may have a route that this process lacks
	}
	if responds {
		settled = ""
		err = o.Losses.Check(loss.Force, "the active cluster responds, so both would accept writes; cairn standby switchover loses none")
	}
	if err == nil && !p.Complete {
		err = o.Losses.Check(loss.Force, "the first copy has not finished, so keys of any age may be missing or outdated")
	}
	return promotionOf(&p, settled), settled, err
}

// peerResponds reports whether a node of the standby's source identifies itself, which needs no
// password.
func (c *Cluster) peerResponds(ctx context.Context, p *saved) bool {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	pin := wire.PinTo(wire.Proof{ClusterID: p.Source, AllIdentify: true})
	peer := wire.Endpoint{TLS: c.endpoint.TLS, Dialer: c.endpoint.Dialer, Pin: pin}
	var responds atomic.Bool
	var wg sync.WaitGroup
	for _, addr := range p.Nodes {
		wg.Go(func() {
			if conn, err := peer.DialUnchecked(ctx, addr); err == nil {
				_ = conn.Close()
				responds.Store(true)
				cancel()
			}
		})
	}
	wg.Wait()
	return responds.Load()
}
