package admin

import (
	"fmt"
	"strings"
)

// seeMore goes with a command that only tells why something is so.
const seeMore = "See why:"

// warnOfShards warns of what is wrong with a shard as a whole, then of its nodes.
func (a *assessment) warnOfShards() {
	replicas := 0
	for _, s := range a.Shards {
		replicas += len(s.Replicas)
	}
	if replicas == 0 && len(a.Shards) > 0 && !a.base.alone {
		a.Notes = append(a.Notes, "no shard has a replica: the slots of a node that fails are not served until it is back")
	}
	for _, s := range a.Shards {
		if replicas > 0 && len(s.Replicas) == 0 {
			a.warn("shard %s: no replica", s.Slots)
			a.mend("Start an empty node, and add it:", "redis-cli --cluster add-node NEW:PORT %s --cluster-slave --cluster-master-id %s", a.SeenBy, s.Primary.ID)
		}
		if s.Primary.Health == "fail" {
			a.warn("shard %s: the primary has failed, not served", s.Slots)
			if r := s.alive(); r != "" {
				a.mend("A replica takes its place by itself. If none does:", "redis-cli -u redis://%s cluster failover force", r)
			} else {
				a.mend("Start it again. Only if it is lost for good, with all replicas:", "redis-cli --cluster fix %s", a.SeenBy)
			}
		}
		if lease := s.Primary.LeaseMS; a.Group != nil && lease != nil && *lease == 0 {
			a.warn("%s: primary without a lease, does not serve", s.Primary.Address)
		}
		for _, n := range append([]nodeReport{s.Primary}, s.Replicas...) {
			a.warnOfNode(n)
		}
		for _, o := range s.Open {
			if !a.matched(s.Primary.ID, o) {
				a.doubtful(fmt.Sprintf("slot %d on %s", o.Slot, s.Primary.ID), -1,
					"slot %d: %s on %s, but not open on %s: redis-cli --cluster fix", o.Slot, o.State, s.Primary.Address, a.name(o.NodeID))
				a.mend("", "redis-cli --cluster fix %s", a.SeenBy)
			}
		}
	}
}

// matched reports whether the other side of an open slot has it open, too. A side that does not
// answer is not blamed.
func (a *assessment) matched(id string, o openSlot) bool {
	other := a.byID[o.NodeID]
	if other == nil {
		return true
	}
	for _, x := range other.Self().Open {
		if x.Slot == o.Slot && x.NodeID == id && x.State != o.State {
			return true
		}
	}
	return false
}

func (a *assessment) warnOfNode(n nodeReport) {
	if n.Refusal != "" {
		a.warnOfRefusal(n)
	}
	switch {
	case n.Health == "ok", n.Health == "refuses writes":
	case n.Sync != nil:
		a.warn("%s: full sync under way, %s", n.Address, n.Sync)
	case n.Health == "full sync":
		a.warn("%s: full sync under way", n.Address)
	case n.Error != "" && n.Health != "unreachable":
		a.warn("%s: %s, unreachable (%s)", n.shown(), n.Health, n.Error)
		a.mendLost(n)
	case n.Error != "":
		a.warn("%s: unreachable (%s)", n.shown(), n.Error)
		a.mendLost(n)
	default:
		a.warn("%s: %s", n.Address, n.Health)
		a.mend(seeMore, "redis-cli -u redis://%s info replication", n.Address)
	}
}

// warnOfRefusal says what to do in the warning itself, because clients get errors until then.
func (a *assessment) warnOfRefusal(n nodeReport) {
	advice := "Its log says why."
	if strings.Contains(n.Refusal, "disk is full") {
		advice = "Make room on its disk: writes go on by themselves then."
	}
	a.warn("%s: refuses writes: %s. %s", n.Address, n.Refusal, advice)
	a.mends[a.Warnings[len(a.Warnings)-1]] = Mend{Advice: seeMore, Command: "redis-cli -u redis://" + n.Address + " info engine", Now: true}
}

func (a *assessment) mendLost(n nodeReport) {
	switch {
	case isRefusal(n.Error):
		return
	case a.base.alone:
		a.mend("Start it again.", "")
		return
	}
	a.mend("Start it again. Only if it is lost for good:", "redis-cli --cluster call %s cluster forget %s", a.SeenBy, n.ID)
}

// alive is the address of a replica that answers, empty if none does.
func (s *shardReport) alive() string {
	for _, n := range s.Replicas {
		if n.Error == "" && n.Health != "fail" {
			return n.Address
		}
	}
	return ""
}
