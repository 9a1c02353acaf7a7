package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

// Recovery is a plan to rebuild the Raft group after a loss of quorum.
type Recovery struct {
	chosen     NodeState
	answering  []string
	lost       []string
	voters     int // number of voters in the Raft group
	voting     []string
	orphans    []slotRange // slots of shards that lost all their members
	generation int64
	// rebuilt is set if an earlier run has rebuilt the Raft group, and only promotions remain.
	rebuilt    bool
	promotions []promotion
}

// PlanRecovery plans a recovery from the most up-to-date surviving node.
func PlanRecovery(answers []NodeState) (*Recovery, error) {
	p := &Recovery{}
	newest := func(a, b NodeState) int {
		return cmp.Or(cmp.Compare(a.number("cluster_group_generation"), b.number("cluster_group_generation")), cmp.Compare(lastIndex(a), lastIndex(b)), strings.Compare(b.Addr, a.Addr))
	}
	var grouped []NodeState
	for _, a := range answers {
		if a.authFailed() {
			return nil, fmt.Errorf("%s is reachable but rejects the credentials (%w): use the password that all nodes accept, or stop the process that has taken over its address", a.Addr, a.Err)
		}
		if a.rejectsQueries() { // it may have the most recent data
			return nil, fmt.Errorf("%s is reachable but does not report its state (%w): run the command again, or stop that node", a.Addr, a.Err)
		}
		if a.Err != nil {
			p.lost = append(p.lost, fmt.Sprintf("%s (%v)", a.Addr, a.Err))
			continue
		}
		if a.number("cluster_group_generation") >= 0 {
			grouped = append(grouped, a)
		}
	}
	if len(grouped) == 0 {
		return nil, errors.New("no reachable node has a Raft group: there is nothing to recover. " +
			"If primaries were lost before it formed, run CLUSTER FAILOVER TAKEOVER on their replicas")
	}
	p.chosen = slices.MaxFunc(grouped, newest)
	p.voters, p.generation = int(p.chosen.number("cluster_group_voters")), p.chosen.number("cluster_group_generation")
	for _, a := range grouped {
		if a.Votes(&p.chosen) {
			p.voting = append(p.voting, a.Addr)
		}
	}
	for _, a := range answers {
		switch {
		case a.Err != nil:
		case len(a.nodes) > 1 || a.Addr == p.chosen.Addr:
			p.answering = append(p.answering, a.Addr)
		default:
			p.lost = append(p.lost, a.Addr+" (the node at this address is not a member)")
		}
	}
	p.promotions, p.orphans = planPromotions(&p.chosen, answers)
	p.rebuilt = len(p.voting) > p.voters/2
	if p.rebuilt && (p.generation == 0 || len(p.promotions) == 0) {
		advice := ""
		if len(p.promotions) > 0 {
			advice = fmt.Sprintf(". If no replica is promoted automatically, run cairn cluster failover %s --force", p.promotions[0].candidates[0].Addr)
		}
		return nil, fmt.Errorf("%d of %d voters are reachable: there is nothing to recover%s", len(p.voting), p.voters, advice)
	}
	return p, nil
}

// rejectsQueries reports whether a node that may be a member has replied with an error.
func (answer *NodeState) rejectsQueries() bool {
	return wire.IsReply(answer.Err, "") && !withoutCluster(wire.Value{Kind: '-', Text: answer.Err.Error()})
}

// lastIndex returns the index of the last Raft entry that a node may have.
func lastIndex(a NodeState) int64 {
	return max(a.number("cluster_group_applied"), a.number("cluster_group_last"))
}

// String formats the plan for display.
func (p *Recovery) String() string {
	w := new(strings.Builder)
	fmt.Fprintf(w, "alive    %s\n", strings.Join(p.answering, " "))
	for _, l := range p.lost {
		fmt.Fprintf(w, "lost     %s\n", l)
	}
	fmt.Fprintf(w, "voters   %d of %d reachable: %s\n", len(p.voting), p.voters, strings.Join(p.voting, " "))
	fmt.Fprintf(w, "source   %s, which has Raft entries up to index %d\n", p.chosen.Addr, lastIndex(p.chosen))
	for _, m := range p.promotions {
		fmt.Fprintf(w, "promote  %s for slots %s: writes that had not reached it are lost\n", m.candidates[0].Addr, m.slots())
	}
	for _, s := range p.orphans {
		fmt.Fprintf(w, "missing  slots %d-%d: no reachable node has their data\n", s.First, s.Last)
	}
	fmt.Fprintln(w, "Decisions known only to the lost voters are lost. Do not start those voters unless they can reach the surviving nodes.")
	return w.String()
}

// Survivors returns the number of nodes that responded.
func (p *Recovery) Survivors() int { return len(p.answering) }

// recoverTimeout limits both the chosen node's search for a quorum and the wait for the new Raft
// group to form.
const recoverTimeout = 60 * time.Second

// recoverPoll is the interval at which a recovery checks its progress.
const recoverPoll = 200 * time.Millisecond

// Recover makes the chosen node rebuild the Raft group, and replaces the lost primaries. It returns
// nil only if every slot is served.
func (p *Recovery) Recover(ctx context.Context, client *Client) error {
	if !p.rebuilt {
		if err := p.begin(ctx, client.Access); err != nil {
			return fmt.Errorf("%s: %w", p.chosen.Addr, err)
		}
		if err := p.await(ctx, client); err != nil {
			return err
		}
	}
	if err := p.restoreService(ctx, client); err != nil {
		return fmt.Errorf("the Raft group is rebuilt, but %w", err)
	}
	return nil
}

func (p *Recovery) begin(ctx context.Context, access wire.Access) error {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	return remote.With(ctx, remote.Administer(access), p.chosen.Addr, func(conn *wire.Conn) error {
		conn.Timeout = recoverTimeout
		_, err := conn.Must("CLUSTER", "RECOVER")
		return err
	})
}

// await waits until all surviving nodes follow the new Raft group.
func (p *Recovery) await(ctx context.Context, client *Client) error {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	tick := time.NewTicker(recoverPoll)
	defer tick.Stop()
	for {
		missing := ""
		for _, a := range client.queryAll(ctx, p.answering) {
			if a.Err != nil || a.number("cluster_group_generation") <= p.generation {
				missing = a.Addr
			}
		}
		if missing == "" {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%s does not follow the new Raft group yet; see cairn cluster status", missing)
		}
	}
}
