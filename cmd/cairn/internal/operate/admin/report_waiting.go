package admin

import (
	"cmp"
	"slices"
)

// waitReport describes a shard that serves nothing, because its reachable copies may lack writes.
type waitReport struct {
	Reason string `json:"reason"`
	// AcceptLoss is the command that continues with the latest reachable log.
	AcceptLoss string `json:"accept_loss"`
}

// waitOf returns nil unless a shard waits for a better copy than the reachable ones.
func (a *assessment) waitOf(s *shardReport) *waitReport {
	primary := a.byID[s.Primary.ID]
	var copies []*NodeState
	allReachable, anyBlocked := true, false
	for _, r := range s.Replicas {
		switch n := a.byID[r.ID]; {
		case n == nil:
			allReachable = false
		case n.logEpoch() == 0:
		case r.PromotionBlocked == "" && !n.Self().is("nofailover"):
			return nil // an election can promote it
		default:
			copies, anyBlocked = append(copies, n), anyBlocked || r.PromotionBlocked != ""
		}
	}
	var reason string
	switch {
	case primary == nil && anyBlocked && !a.serves(s.Primary):
		reason = "its reachable replicas may lack writes that " + s.Primary.displayName() + " has acknowledged"
	case primary == nil:
		return nil
	case primary.number("cluster_data_lost") > 0:
		copies, reason = append(copies, primary), "its primary has lost data or cannot find its store, and no reachable replica can be elected"
	case primary.MayLackWrites() && !allReachable: // otherwise the best member is elected
		copies, reason = append(copies, primary), "its primary may have lost the end of its log, and a member that could have it is down"
	default:
		return nil
	}
	best := slices.MaxFunc(copies, (*NodeState).CompareLog)
	return &waitReport{reason, "cairn cluster failover " + best.Addr + " --" + cmp.Or(best.fields["cluster_promotion_override"], "force")}
}

// warnAboutPrimary warns if a shard's primary has failed or has lost its data.
func (a *assessment) warnAboutPrimary(s *shardReport) {
	if s.Waiting = a.waitOf(s); s.Waiting != nil {
		a.warn("shard %s: unavailable, waiting for a better copy: %s", BriefSlots(s.Slots), s.Waiting.Reason)
		a.suggest("Start the members that are down, and check that their volumes are mounted. To continue without the missing writes:", "%s", s.Waiting.AcceptLoss)
		return
	}
	if s.Primary.Health != "fail" {
		return
	}
	a.warn("shard %s: unavailable, the primary has failed", BriefSlots(s.Slots))
	switch r := s.liveReplica(); {
	case s.replicasUnwritable():
		a.suggest("Its replicas cannot write to their disks. Check the storage of all its members.", "")
	case r != "":
		a.suggest("A replica is promoted automatically. If none is:", "cairn cluster failover %s --force", r)
	case s.Primary.isReplacementDue():
		a.suggest("Restart it. Only if it and all its replicas are permanently lost:", "redis-cli --cluster fix %s", a.SeenBy)
	default:
		a.suggest("Restart it.", "")
	}
}
