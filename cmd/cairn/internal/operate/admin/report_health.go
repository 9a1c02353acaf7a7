package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
)

// keepsLostData reports whether the node is a replica with data that its primary has lost.
func (answer *NodeState) keepsLostData() bool {
	return answer.number("replication_primary_lost_data") > 0
}

// checkStorage warns about corrupt and unwritable stores, differing replicas, overdue scrubs, and
// primaries that have lost data.
func (a *assessment) checkStorage() {
	first := len(a.Warnings)
	for i := range a.Shards {
		s := &a.Shards[i]
		a.checkDamage(s)
		for _, n := range s.members() {
			a.checkStorageOf(n, s)
		}
		a.checkDifferences(s)
	}
	for _, n := range a.Others {
		a.checkStorageOf(n, nil)
	}
	a.storageWarnings = slices.Clone(a.Warnings[first:])
	a.checkScrubAge()
}

// checkStorageOf checks a member of shard s, which is nil for a node without slots.
func (a *assessment) checkStorageOf(n nodeReport, s *shardReport) {
	answer := a.byID[n.ID]
	switch repair := n.Details.repairText(); {
	case answer == nil:
		return
	case n.Storage == corrupt:
		a.warnAboutCorruption(n, s, answer)
	case n.Storage != "" && answer.number("engine_disk_stall_seconds") > 0:
		a.warn("%s: its store is %s: its disk has not responded for %d s.%s Check the device or the storage service.",
			n.Address, n.Storage, answer.number("engine_disk_stall_seconds"), repair)
	case n.Storage != "" && n.Refusal == "":
		a.warn("%s: its store is %s.%s Free disk space, or replace the node if its disk is failing.", n.Address, n.Storage, repair)
	case n.Storage != "" && repair != "": // the warning about rejected writes has the remedy
		a.warn("%s: its store is %s.%s", n.Address, n.Storage, repair)
	case n.Details != nil && n.Details.RepairState == repairFetching:
		a.warn("%s: a repair is running.%s", n.Address, repair)
	}
	if !answer.keepsLostData() {
		return
	}
	promote, discard := "CLUSTER FAILOVER FORCE", "replace it with an empty node"
	if a.Standalone {
		promote, discard = "REPLICAOF NO ONE", "follow that with REPLICAOF HOST PORT"
	}
	a.warn("%s: has data that its primary has lost, and does not sync. To keep this data instead of the primary's, run %s on it. To discard it, %s.",
		n.Address, promote, discard)
}

// repairText returns a sentence, with a leading space, on the node's own response to a fault.
func (s *storageReport) repairText() string {
	if s == nil {
		return ""
	}
	reason := cmp.Or(s.RepairReason, "see CAIRN.SCRUB STATUS")
	switch s.RepairState {
	case repairHandingOver:
		return " It is failing over to a healthy replica."
	case repairFetching:
		return " It is fetching a verified copy from its primary."
	case repairWaiting:
		return " Automatic recovery is waiting: " + reason + "."
	case repairManual:
		return " No automatic recovery: " + reason + "."
	}
	return ""
}

func (a *assessment) warnAboutCorruption(n nodeReport, s *shardReport, answer *NodeState) {
	files, d := answer.fields["engine_corrupt_files"], n.Details
	text := fmt.Sprintf("%s: corrupt files (%s)", n.Address, cmp.Or(files, "see its log"))
	if !answer.hasDamagedKeys() {
		text += ", but its keys are intact"
	} else if d != nil {
		text += " affect slots " + BriefSlots(d.DamagedSlots)
	}
	warn := func(advice string) { a.warn("%s.%s%s", text, d.repairText(), advice) }
	isPrimary := s != nil && s.Primary.ID == n.ID
	switch inStore := answer.ReportsCorruption(); {
	case d != nil && (d.RepairState == repairFetching || d.RepairState == repairHandingOver):
		warn(" No action is needed.")
	case !inStore && strings.Contains(files, "log/"):
		warn(" It drops the segment once no replica or backup needs it. Check its disk.")
	case s != nil && s.Damage != nil && isPrimary, d != nil && d.RepairState != repairManual:
		warn("")
	case !inStore:
		warn(" Stop it, delete search/ in its data directory, and start it.")
	case isPrimary:
		i := slices.IndexFunc(s.Replicas, a.hasAllKeys)
		if i < 0 {
			warn(" Snapshots and full syncs can fail until a compaction replaces the files.")
			return
		}
		warn("")
		a.suggest("Promote an intact replica, then repair or replace this node:", "cairn cluster failover %s", s.Replicas[i].Address)
	case s != nil && !a.hasAllKeys(s.Primary):
		warn(" Keep its data until the shard has an intact primary.")
	case answer.Differs(): // checkDifferences has the remedy
		warn("")
	case s != nil && d != nil:
		warn(" To repair it now, run CAIRN.SCRUB REPAIR on it.")
	case a.Standalone:
		warn(" Restart it with an empty data directory, so that it syncs from its primary.")
	default:
		warn("")
		a.suggest("Start an empty node, and replace it:", "cairn cluster replace %s %s NEW:PORT", a.SeenBy, n.Address)
	}
}

// checkDifferences warns about replicas whose data differs from their primary's. Either side may
// be the only one that knows.
func (a *assessment) checkDifferences(s *shardReport) {
	primary, named := cmp.Or(s.Primary.Details, new(storageReport)), false
	for _, n := range s.Replicas {
		own := cmp.Or(n.Details, new(storageReport))
		where := human.Count(own.DifferentCount, "slot", "slots")
		if slots := cmp.Or(primary.differentReplicas[n.ID], own.DifferentSlots); slots != "" {
			where = "slots " + BriefSlots(slots)
		} else if own.DifferentCount == 0 {
			continue
		}
		if named = true; own.RepairState == repairFetching {
			continue
		}
		a.warn("%s: differs from its primary %s in %s. You must choose the copy to keep. To keep the primary's, run CAIRN.SCRUB REPAIR on %[1]s.",
			n.Address, s.Primary.Address, where)
		a.suggest("To keep the replica's, run CAIRN.SCRUB REPAIR on "+s.Primary.Address+" after:", "cairn cluster failover %s --replace", n.Address)
	}
	if !named && primary.DifferentCount > 0 {
		a.warn("%s: a replica differed from it in %s", s.Primary.Address, human.Count(primary.DifferentCount, "slot", "slots"))
		a.suggest("To compare them again:", "cairn cluster scrub %s", a.SeenBy)
	}
}

// checkScrubAge warns about nodes that have completed no pass for two intervals. The second
// interval allows for the duration of a pass.
func (a *assessment) checkScrubAge() {
	for _, n := range a.allNodes() {
		d := n.Details
		if d == nil {
			continue
		}
		if interval := a.byID[n.ID].number("scrub_interval_seconds"); interval <= 0 || d.ScrubAge <= 2*interval {
			continue
		}
		a.warn("%s: its scrub is overdue: none has completed for %s", n.Address, scrubAge(d.ScrubAge))
		if d.ScrubState == scrubIdle {
			a.suggest("Run one now:", "cairn cluster scrub %s", a.SeenBy)
		} else {
			a.suggest("One is running. To speed it up:", "cairn cluster config set %s scrub-max-bandwidth SIZE", a.SeenBy)
		}
	}
}

// healthText returns the node's entry in the health column.
func healthText(n nodeReport) string {
	switch {
	case n.Health != "ok":
		return n.Health
	case n.Storage == "" && n.Role == "replica" && n.Details != nil && n.Details.DifferentCount > 0:
		return "differs"
	}
	return cmp.Or(n.Storage, n.Health)
}
