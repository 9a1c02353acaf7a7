package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// The Raft group does not promote a replica that has been disconnected for long, because its
// primary may return with newer data. A recovery asserts that the primary will not return, so it
// promotes the best survivor itself.

// promotion is the replacement of a lost primary.
type promotion struct {
	primary    NodeEntry
	wiped      bool         // the primary responds, but has lost its data
	candidates []*NodeState // the surviving replicas that have the shard's data, best first
}

func (m *promotion) slots() string { return BriefSlots(rangesText(m.primary.Slots)) }

// logEpoch returns the epoch of the primary whose log the node has. It is 0 if the node has none of
// its shard's data, and -1 if its release does not report it.
func (answer *NodeState) logEpoch() int64 { return answer.number("cluster_log_epoch") }

// planPromotions examines the shards, as base lists them, whose primary is lost. orphans are the
// slots of those without a candidate.
func planPromotions(base *NodeState, answers []NodeState) (promotions []promotion, orphans []slotRange) {
	alive := make(map[string]*NodeState)
	for i := range answers {
		if a := &answers[i]; a.Err == nil {
			alive[a.Self().ID] = a
		}
	}
	for _, n := range base.nodes {
		primary := alive[n.ID]
		if len(n.Slots) == 0 || primary != nil && primary.logEpoch() != 0 {
			continue
		}
		m := promotion{primary: n, wiped: primary != nil}
		for _, r := range base.nodes {
			if a := alive[r.ID]; r.Primary == n.ID && a != nil {
				m.candidates = append(m.candidates, a)
			}
		}
		if m.candidates = survivors(m.candidates); len(m.candidates) == 0 {
			orphans = append(orphans, n.Slots...)
			continue
		}
		promotions = append(promotions, m)
	}
	return promotions, orphans
}

// survivors returns the replicas that have their shard's data, best first.
func survivors(replicas []*NodeState) (ranked []*NodeState) {
	// Terms are comparable only if all releases report them.
	byTerm := !slices.ContainsFunc(replicas, func(a *NodeState) bool { return a.logEpoch() < 0 })
	members, byAddr := make([]cluster.Member, len(replicas)), map[string]*NodeState{}
	for i, a := range replicas {
		members[i], byAddr[a.Addr] = a.Member(), a
		if members[i].Primary = false; !byTerm {
			members[i].Term = 0
		}
	}
	addrs, _ := cluster.Successors(members, cluster.PurposeRecovery)
	for _, addr := range addrs {
		ranked = append(ranked, byAddr[addr])
	}
	return ranked
}

// promote promotes the best eligible candidate, and returns why the shard is not served yet. Unless
// that is permanent, the caller must check the outcome, and repeat the call if necessary.
func (m *promotion) promote(ctx context.Context, client *Client) (permanent bool, reason error) {
	waiting := fmt.Errorf("they have no reachable primary; run cairn cluster failover %s --force", m.candidates[0].Addr)
	if !m.wiped && !m.primary.is("fail") && !m.primary.is("fail?") {
		return false, waiting // the primary may be unreachable only for this client
	}
	for _, c := range m.candidates {
		if len(m.candidates) > 1 && c.number("master_repl_offset") < 0 {
			return false, fmt.Errorf("%s rejects INFO, so the most up-to-date replica is unknown", c.Addr)
		}
	}
	for _, c := range m.candidates {
		switch _, err := client.Call(ctx, c.Addr, "CLUSTER", "FAILOVER", "FORCE"); {
		case err == nil:
			return false, waiting
		case isAuthError(err.Error()):
			return true, fmt.Errorf("%s: %w", c.Addr, err)
		case strings.Contains(err.Error(), "missing acknowledged writes"):
			reason = cmp.Or(reason, fmt.Errorf("%s may lack acknowledged writes; to accept their loss, run cairn cluster failover %[1]s --takeover", c.Addr))
		default:
			// A transient error is no reason to promote a worse candidate.
			return false, fmt.Errorf("failed to promote %s: %w", c.Addr, err)
		}
	}
	return true, reason
}

var errNoCopy = errors.New("no reachable node has their data")

// restoreService replaces the lost primaries, and waits until all slots that can be served are.
func (p *Recovery) restoreService(ctx context.Context, client *Client) error {
	// The first three voters each wait one node timeout before they grant leases.
	nodeTimeout := time.Duration(p.chosen.sharedNumber("cluster-node-timeout")) * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout+4*nodeTimeout)
	defer cancel()
	reason := errors.New("the nodes do not respond")
	for {
		final, err := p.advance(ctx, client)
		if ctx.Err() == nil {
			if reason = err; final {
				return err
			}
		}
		if wake.Sleep(ctx, recoverPoll) != nil {
			return fmt.Errorf("%w; see cairn cluster status", reason)
		}
	}
}

// advance requests the promotions that are due, and returns why not all slots are served, or nil.
// final is set if waiting cannot change the result.
func (p *Recovery) advance(ctx context.Context, client *Client) (final bool, err error) {
	answers := client.queryAll(ctx, p.answering)
	for _, a := range answers {
		if a.Err != nil { // it may be the best candidate
			return false, fmt.Errorf("%s no longer responds: %w", a.Addr, a.Err)
		}
	}
	base := &answers[slices.Index(p.answering, p.chosen.Addr)]
	promotions, orphans := planPromotions(base, answers)
	var pending, permanent error
	for _, m := range promotions {
		isPermanent, err := m.promote(ctx, client)
		if err = fmt.Errorf("slots %s are not served: %w", m.slots(), err); isPermanent {
			permanent = errors.Join(permanent, err)
		} else {
			pending = err
		}
	}
	if len(orphans) > 0 {
		permanent = errors.Join(permanent, fmt.Errorf("slots %s are not served: %w", BriefSlots(rangesText(orphans)), errNoCopy))
	}
	report := assess(answers)
	if report.Slots < keys.Slots {
		permanent = errors.Join(permanent, fmt.Errorf("%d slots are not assigned to any node", keys.Slots-report.Slots))
	}
	if pending != nil || permanent != nil {
		return pending == nil, errors.Join(permanent, pending)
	}
	err = checkServing(base, answers)
	return err == nil, err
}

// checkServing returns nil if the nodes agree on the primaries, and these hold leases that will be
// renewed.
func checkServing(base *NodeState, answers []NodeState) error {
	for i := range answers {
		a := &answers[i]
		j := slices.IndexFunc(base.nodes, func(n NodeEntry) bool { return n.ID == a.Self().ID })
		switch {
		case j < 0:
		case a.fields["cluster_state"] != "ok":
			return fmt.Errorf("%s reports cluster_state:fail", a.Addr)
		case len(base.nodes[j].Slots) > 0 && (a.number("cluster_lease_ms") <= 0 || a.fields["role"] != "master"):
			return fmt.Errorf("%s does not serve its slots yet", a.Addr)
		}
	}
	// While the group grows from one voter to three, the second one's quiet period interrupts leases.
	if len(answers) >= 3 && base.number("cluster_group_voters") < 3 {
		return errors.New("it has fewer than three voters")
	}
	return nil
}
