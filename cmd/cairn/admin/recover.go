package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// Recovery is what is to be done.
type Recovery struct {
	chosen     Answer
	answering  []string
	lost       []string
	voters     int // of the group
	voting     []string
	orphans    []slotRange // of primaries that are lost with all their replicas
	generation int64
}

// PlanRecovery chooses the node that knows most.
func PlanRecovery(answers []Answer) (*Recovery, error) {
	p := &Recovery{}
	newest := func(a, b Answer) int {
		return cmp.Or(cmp.Compare(a.number("cluster_group_generation"), b.number("cluster_group_generation")), cmp.Compare(knows(a), knows(b)), strings.Compare(b.Addr, a.Addr))
	}
	var grouped []Answer
	for _, a := range answers {
		if a.refuses() {
			return nil, fmt.Errorf("%s is not lost, but refuses to answer (%w): give the password that all nodes take, or end what answers in its place", a.Addr, a.Err)
		}
		if a.Err != nil {
			p.lost = append(p.lost, fmt.Sprintf("%s (%v)", a.Addr, a.Err))
			continue
		}
		p.answering = append(p.answering, a.Addr)
		if a.number("cluster_group_generation") >= 0 {
			grouped = append(grouped, a)
		}
	}
	if len(grouped) == 0 {
		return nil, errors.New("no node that answers has a group: there is nothing to recover. " +
			"If primaries were lost before it formed, run CLUSTER FAILOVER TAKEOVER on their replicas")
	}
	p.chosen = slices.MaxFunc(grouped, newest)
	p.voters, p.generation = int(p.chosen.number("cluster_group_voters")), p.chosen.number("cluster_group_generation")
	for _, a := range grouped {
		if a.votes(&p.chosen) {
			p.voting = append(p.voting, a.Addr)
		}
	}
	if len(p.voting) > p.voters/2 {
		return nil, fmt.Errorf("%d of %d voters answer: there is nothing to recover", len(p.voting), p.voters)
	}
	p.orphans = orphans(p.chosen.nodes, answers)
	return p, nil
}

// knows is the last decision that a node may know of.
func knows(a Answer) int64 {
	return max(a.number("cluster_group_applied"), a.number("cluster_group_last"))
}

// orphans are the slots whose owner is lost with all its replicas.
func orphans(nodes []Line, answers []Answer) (slots []slotRange) {
	alive := make(map[string]bool)
	for _, a := range answers {
		if a.Err == nil {
			alive[a.Self().ID] = true
		}
	}
	for _, n := range nodes {
		if n.Primary == "" && !alive[n.ID] && !slices.ContainsFunc(nodes, func(r Line) bool { return r.Primary == n.ID && alive[r.ID] }) {
			slots = append(slots, n.Slots...)
		}
	}
	return slots
}

// String tells people what is to be done.
func (p *Recovery) String() string {
	w := new(strings.Builder)
	fmt.Fprintf(w, "answer   %s\n", strings.Join(p.answering, " "))
	for _, l := range p.lost {
		fmt.Fprintf(w, "lost     %s\n", l)
	}
	fmt.Fprintf(w, "voters   %d of %d answer: %s\n", len(p.voting), p.voters, strings.Join(p.voting, " "))
	fmt.Fprintf(w, "by       %s, which knows of decisions up to %d\n", p.chosen.Addr, knows(p.chosen))
	for _, s := range p.orphans {
		fmt.Fprintf(w, "without  slots %d-%d: no node that answers has their data\n", s.First, s.Last)
	}
	fmt.Fprintln(w, "What only the lost voters knew is lost. They must not be started where they do not reach the nodes that are left.")
	return w.String()
}

// Left is the number of nodes that answer.
func (p *Recovery) Left() int { return len(p.answering) }

// recoverPatience bounds how long the chosen node looks for a majority, and the new group takes to
// form.
const recoverPatience = 60 * time.Second

// Recover has the chosen node form the group anew, and waits until all nodes that answer follow it.
func (p *Recovery) Recover(ctx context.Context, asker *Asker) error {
	if err := p.begin(ctx, asker.Password); err != nil {
		return fmt.Errorf("%s: %w", p.chosen.Addr, err)
	}
	return p.await(ctx, asker)
}

func (p *Recovery) begin(ctx context.Context, password string) error {
	ctx, cancel := context.WithTimeout(ctx, recoverPatience)
	defer cancel()
	conn, err := wire.DialContext(ctx, p.chosen.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	conn.Timeout = recoverPatience
	if err := conn.Login(password); err != nil {
		return err
	}
	_, err = conn.Must("CLUSTER", "RECOVER")
	return err
}

// await waits until all nodes that answer follow the new group.
func (p *Recovery) await(ctx context.Context, asker *Asker) error {
	ctx, cancel := context.WithTimeout(ctx, recoverPatience)
	defer cancel()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		missing := ""
		for _, a := range asker.all(ctx, p.answering) {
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
			return fmt.Errorf("%s does not follow the new group yet; see cairn cluster status", missing)
		}
	}
}
