package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/engine/keys"
)

// The source of a migration drops its copy, so every member of the target shard must be running and
// intact, and have the capacity for the keys.

// replicaStates returns the addresses of a primary's replicas that respond, and the names of those
// that are down. A replica that only this machine cannot reach is in neither list.
func (c *Rebalance) replicaStates(primary *NodeState, answers []NodeState) (live, down []string) {
	id := primary.Self().ID
	replicas := slices.DeleteFunc(primary.Peers(), func(p Peer) bool { return p.Primary != id || slices.Contains(c.Removed, p.ID) })
	connected := primary.number("connected_slaves")
	for _, r := range replicas {
		switch i := slices.IndexFunc(answers, func(n NodeState) bool { return n.Err == nil && n.Self().ID == r.ID }); {
		case i >= 0:
			live = append(live, answers[i].Addr)
		case !r.Failing && connected >= int64(len(replicas)):
		case r.Addr == "":
			down = append(down, r.ID)
		default:
			down = append(down, r.Addr)
		}
	}
	return live, down
}

// readCapacity queries the capacity of a shard's members.
func (c *Rebalance) readCapacity(ctx context.Context, s *shardLoad) error {
	client := Client{Access: c.Access, Timeout: c.Timeout}
	for _, addr := range append([]string{s.addr}, s.liveReplicas...) {
		member, err := client.Capacity(ctx, addr)
		if err != nil {
			return err
		}
		s.members = append(s.members, member)
	}
	return nil
}

// footprint returns the size of the keys that move. sizes holds the stored bytes of each slot; if
// they are unknown, all slots count equally.
func (m *slotMove) footprint(sizes *[keys.Slots]int64) footprint {
	sum := func(slots []int) (bytes float64) {
		for _, slot := range slots {
			bytes += float64(sizes[slot])
		}
		return bytes
	}
	share := float64(len(m.slots)) / float64(len(m.from.slots))
	if total := sum(m.from.slots); total > 0 {
		share = sum(m.slots) / total
	}
	return m.from.members[0].used.times(share)
}

// checkTargets records the reasons why shards should not receive their slots.
func (p *Plan) checkTargets(sizes *[keys.Slots]int64) {
	for _, s := range p.shards {
		if !slices.ContainsFunc(p.moves, func(m *slotMove) bool { return m.to == s }) {
			continue
		}
		for _, name := range s.downReplicas {
			p.unavailable = append(p.unavailable, fmt.Sprintf("slots cannot move to %s while its replica %s is down: start the replica, or run: cairn cluster remove %[1]s %[2]s",
				s.addr, name))
		}
		if len(s.members)+len(s.downReplicas) <= s.replicas {
			p.warn("A replica of %s does not respond, so its capacity was not checked.", s.addr)
		}
		for i, member := range s.members {
			if member.corrupt {
				p.unavailable = append(p.unavailable, fmt.Sprintf("slots cannot move to the shard of %s, which reports corruption: %s", member.addr, member.advice))
			}
			for _, short := range p.memberShortages(s, i, sizes) {
				if short.Severe {
					p.rejectUnlessForced("%s", short.Text)
				} else {
					p.warn("%s.", short.Text)
				}
			}
		}
	}
}

// memberShortages checks member i of a target shard. Slots that leave the shard are not deducted,
// because they may leave last.
func (p *Plan) memberShortages(s *shardLoad, i int, sizes *[keys.Slots]int64) []Shortage {
	primary, member := s.members[0], s.members[i]
	var incoming footprint
	var protected int64
	for _, m := range p.moves {
		if m.to == s {
			f := m.footprint(sizes)
			incoming, protected = incoming.plus(f), protected+max(0, member.evictable(f)-m.from.members[0].evictable(f))
		}
	}
	if incoming.data == 0 {
		return member.diskShortage(0)
	}
	after := primary.used.plus(incoming)
	evicted, _ := primary.atLimit(after)
	shortages := member.diskShortage(incoming.times(max(0, 1-float64(evicted)/float64(incoming.data))).disk)
	if i > 0 {
		if member.limit == primary.limit && member.policy == primary.policy {
			return shortages // the primary's shortage covers it
		}
		after.data, after.volatile = after.data-evicted, max(0, after.volatile-evicted)
	}
	return append(shortages, member.limitShortage(after, protected, i > 0)...)
}

// Findings returns the plan's warnings, the losses that prevent it unless Rebalance.Force is set,
// and the problems of nodes that prevent it in any case.
func (p *Plan) Findings() (warnings, losses, unavailable []string) {
	return p.warnings, p.losses, p.unavailable
}

// Err returns the reasons why the plan must not run, or nil.
func (p *Plan) Err() error {
	var errs []error
	for _, text := range p.unavailable {
		errs = append(errs, errors.New(text))
	}
	if len(p.losses) > 0 {
		errs = append(errs, &loss.Error{Cause: strings.Join(p.losses, "\n"), Option: loss.Force})
	}
	return errors.Join(errs...)
}
