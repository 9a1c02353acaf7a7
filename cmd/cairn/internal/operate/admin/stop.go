package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// StopCheck describes what stopping a node would do to its cluster.
type StopCheck struct {
	// RunID identifies the node's process, and Running those of the other nodes that respond.
	RunID   string
	Running []string
	// Risk is nil if the cluster can spare the node.
	Risk error
	// Last is set if the node's shard has other members, and none of them runs.
	Last bool
}

// SafeToStop returns an error if stopping the node now would make the Raft group lose its quorum,
// or if another member of the node's shard is unavailable. A standalone node is always safe to
// stop.
func (a *Client) SafeToStop(ctx context.Context, addr string) error {
	return a.CheckStop(ctx, addr, 0).Risk
}

// CheckStop makes the checks of [Client.SafeToStop]. Clients can keep the old address of a
// restarted node for dnsCache, so a primary is also at risk while one of its replicas is younger
// than that.
func (a *Client) CheckStop(ctx context.Context, addr string, dnsCache time.Duration) StopCheck {
	client := *a
	client.AllowStandalone = true
	self := client.Node(ctx, addr)
	if self.Err != nil || self.standalone {
		return StopCheck{Risk: self.Err}
	}
	others := a.queryAll(ctx, undiscovered([]NodeState{self}, map[string]bool{self.Self().ID: true}))
	return checkStop(&self, others, dnsCache)
}

func checkStop(self *NodeState, others []NodeState, dnsCache time.Duration) StopCheck {
	check := StopCheck{RunID: self.fields["run_id"]}
	for _, o := range others {
		if id := o.fields["run_id"]; id != "" {
			check.Running = append(check.Running, id)
		}
	}
	me := self.Self()
	members := slices.DeleteFunc(slices.Clone(self.nodes), func(n NodeEntry) bool {
		return n.ID == me.ID || cmp.Or(n.Primary, n.ID) != cmp.Or(me.Primary, me.ID)
	})
	check.Last = len(members) > 0 && !slices.ContainsFunc(members, func(n NodeEntry) bool {
		return slices.ContainsFunc(others, func(o NodeState) bool { return o.is(n.ID) || o.Addr == n.addr && o.authFailed() })
	})

	// A node that answers clients but not the cluster bus can neither vote nor be promoted.
	for _, peer := range self.Peers() {
		if peer.Failing {
			others = slices.DeleteFunc(slices.Clone(others), func(o NodeState) bool { return o.is(peer.ID) })
		}
	}
	var risks []error
	for _, n := range members {
		switch i := slices.IndexFunc(others, func(o NodeState) bool { return o.is(n.ID) }); {
		case i < 0 || n.Primary != "" && others[i].fields["master_link_status"] != "up":
			risks = append(risks, fmt.Errorf("%s, of the same shard, is unreachable or not in sync", n.addr))
		case me.Primary == "" && dnsCache > 0 && others[i].number("uptime_in_seconds") < int64(dnsCache/time.Second):
			risks = append(risks, fmt.Errorf("%s has just started, so clients may still resolve its name to an old address", n.addr))
		}
	}
	check.Risk = errors.Join(append(risks, quorumRisk(self, others))...)
	return check
}

// is reports whether the answer comes from the node with the given ID.
func (answer *NodeState) is(id string) bool { return answer.Err == nil && answer.Self().ID == id }

// quorumRisk returns an error if the Raft group has no quorum without self.
func quorumRisk(self *NodeState, others []NodeState) error {
	// With fewer than three voters stopping any of them loses the quorum, so waiting cannot help.
	voters := int(self.number("cluster_group_voters"))
	if voters < 3 || !self.Votes(self) {
		return nil
	}
	left := 0
	for i := range others {
		if others[i].Votes(self) && others[i].number("cluster_group_silence_ms") <= 0 {
			left++
		}
	}
	if left <= voters/2 {
		return fmt.Errorf("only %d of %d voters would remain, which is no quorum", left, voters)
	}
	return nil
}
