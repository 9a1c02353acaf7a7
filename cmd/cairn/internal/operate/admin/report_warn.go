package admin

import (
	"fmt"
	"slices"
	"strings"
)

// detailsAdvice is the advice for a command that only diagnoses a problem.
const detailsAdvice = "For details:"

// maxDiskReason is the prefix of the Refusal field of a node that rejects writes with OOM.
const maxDiskReason = "its data has reached maxdisk"

// warnAboutShards adds the warnings for each shard, followed by those for its nodes.
func (a *assessment) warnAboutShards() {
	replicas := 0
	for _, s := range a.Shards {
		replicas += len(s.Replicas)
	}
	if replicas == 0 && len(a.Shards) > 0 && !a.base.standalone {
		a.Notes = append(a.Notes, "no shard has a replica: if a node fails, its slots are unavailable until it returns")
	}
	for i, s := range a.Shards {
		if replicas > 0 && len(s.Replicas) == 0 {
			a.warn("shard %s: no replica", BriefSlots(s.Slots))
			a.suggest("Start an empty node, and add it:", "cairn cluster add %s NEW:PORT --replica-of %s", a.SeenBy, s.Primary.displayName())
		}
		a.warnAboutPrimary(&a.Shards[i])
		if lease := s.Primary.LeaseMS; a.Group != nil && lease != nil && *lease == 0 {
			a.warn("%s: the primary has no lease and is not serving requests", s.Primary.Address)
		}
		for _, n := range s.members() {
			a.warnAboutNode(n)
		}
		for _, o := range s.Open {
			if !a.matched(s.Primary.ID, o) {
				a.warnTentatively(fmt.Sprintf("slot %d on %s", o.Slot, s.Primary.ID), -1,
					"slot %d: %s on %s, but not open on %s: redis-cli --cluster fix", o.Slot, o.State, s.Primary.Address, a.name(o.NodeID))
				a.suggest("", "redis-cli --cluster fix %s", a.SeenBy)
			}
		}
	}
}

// matched reports whether the peer of an open slot also has it open. It returns true if the peer
// did not respond.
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

func (a *assessment) warnAboutNode(n nodeReport) {
	if n.Refusal != "" {
		a.warnWritesRejected(n)
	}
	switch {
	case n.Health == "ok" && n.PromotionBlocked != "": // a replica joins shortly after it has connected
		a.warnTentatively("in-sync set without "+n.ID, -1, "%s: too far behind to be promoted if its primary fails", n.Address)
		a.suggest(detailsAdvice, "redis-cli -u redis://%s info replication", n.Address)
	case n.Health == "ok", n.Health == "refuses writes":
	case n.Health == "full sync" && n.Details != nil && n.Details.RepairState == repairFetching: // see checkStorage
	case n.Sync != nil:
		a.warn("%s: full sync in progress, %s", n.Address, n.Sync)
	case n.Health == "full sync":
		a.warn("%s: full sync in progress", n.Address)
	case n.Error != "" && n.Health != "unreachable":
		a.warn("%s: %s, unreachable (%s)", n.displayName(), n.Health, n.Error)
		a.suggestForLostNode(n)
	case n.Error != "":
		a.warn("%s: unreachable (%s)", n.displayName(), n.Error)
		a.suggestForLostNode(n)
	default:
		a.warn("%s: %s", n.Address, n.Health)
		a.suggest(detailsAdvice, "redis-cli -u redis://%s info replication", n.Address)
	}
}

// warnWritesRejected warns that a node rejects writes. The advice is part of the warning itself,
// because clients get errors until an operator acts on it.
func (a *assessment) warnWritesRejected(n nodeReport) {
	advice := "See its log for the cause."
	switch {
	case strings.Contains(n.Refusal, "disk is full"):
		advice = "Free disk space; writes then resume automatically."
	case strings.HasPrefix(n.Refusal, maxDiskReason):
		advice = "Delete keys, raise maxdisk, or choose a maxmemory-policy that can evict them."
	}
	a.warn("%s: refuses writes: %s. %s", n.Address, n.Refusal, advice)
	a.remedies[a.Warnings[len(a.Warnings)-1]] = Remedy{Advice: detailsAdvice, Command: "redis-cli -u redis://" + n.Address + " info engine", Urgent: true}
}

func (a *assessment) suggestForLostNode(n nodeReport) {
	switch {
	case isAuthError(n.Error):
	case n.isReplacementDue():
		advice := fmt.Sprintf("It has been down for %s. If it is permanently lost, start an empty node and replace it:", ageOf(*n.DownSeconds*1000))
		a.suggest(advice, "cairn cluster replace %s %s NEW:PORT", a.SeenBy, n.displayName())
	default:
		a.suggest("Restart it.", "")
	}
}

// replicasUnwritable reports whether replicas respond, but none of them can write to its disk.
func (s *shardReport) replicasUnwritable() bool {
	return s.liveReplica() == "" && slices.ContainsFunc(s.Replicas, func(n nodeReport) bool { return n.Storage == unwritable })
}

// liveReplica returns the address of a replica that responds, has the shard's data and can write to
// its disk, or "". It prefers a candidate in elections.
func (s *shardReport) liveReplica() (address string) {
	for _, n := range s.Replicas {
		switch {
		case n.Error != "" || n.Health == "fail" || n.noData || n.Storage == unwritable:
		case n.PromotionBlocked == "":
			return n.Address
		default:
			address = n.Address
		}
	}
	return address
}
