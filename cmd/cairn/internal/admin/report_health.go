package admin

import (
	"cmp"
	"slices"
	"strings"
)

// corrupt is the engine_health of a node that uses a corrupt file.
const corrupt = "corrupt"

// storageProblem returns the node's engine_health, or "" if it is "ok". Earlier releases report
// only the number of corrupt files.
func (answer *NodeState) storageProblem() string {
	switch health := answer.fields["engine_health"]; {
	case health == "" && answer.number("engine_corruptions") > 0:
		return corrupt
	case health == "ok":
		return ""
	default:
		return health
	}
}

// keepsLostData reports whether the node is a replica with data that its primary has lost.
func (answer *NodeState) keepsLostData() bool {
	return answer.number("replication_primary_lost_data") > 0
}

// checkStorage warns about corrupt and unwritable stores, and about primaries that have lost data.
func (a *assessment) checkStorage() {
	for i := range a.Shards {
		s := &a.Shards[i]
		for _, n := range append([]nodeReport{s.Primary}, s.Replicas...) {
			a.checkStorageOf(n, s)
		}
	}
	for _, n := range a.Others {
		a.checkStorageOf(n, nil)
	}
}

// checkStorageOf checks a member of shard s, which is nil for a node without slots.
func (a *assessment) checkStorageOf(n nodeReport, s *shardReport) {
	answer := a.byID[n.ID]
	switch {
	case answer == nil:
		return
	case n.Storage == corrupt:
		a.warnAboutCorruption(n, s, answer.fields["engine_corrupt_files"])
	case n.Storage != "" && n.Refusal == "": // rejected writes have their own warning
		a.warn("%s: its store is %s. Free disk space, or replace the node if its disk is failing.", n.Address, n.Storage)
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

func (a *assessment) warnAboutCorruption(n nodeReport, s *shardReport, files string) {
	warn := func(advice string) {
		a.warn("%s: corrupt files (%s)%s", n.Address, cmp.Or(files, "see its log"), advice)
	}
	inStore := files == "" || strings.Contains(files, "store/")
	switch {
	case !inStore && strings.Contains(files, "log/"):
		warn(". Its keys are intact: run SAVE on it before it restarts, and check its disk.")
	case !inStore:
		warn(". Its keys are intact: stop it, delete search/ in its data directory, and start it.")
	case s != nil && s.Primary.ID == n.ID:
		i := slices.IndexFunc(s.Replicas, isIntact)
		if i < 0 {
			warn(", and no intact replica is connected. Restore a backup, or force a failover to a replica with older data.")
			return
		}
		warn("")
		a.suggest("Promote an intact replica, then replace this node:", "cairn cluster failover %s", s.Replicas[i].Address)
	case s != nil && !isIntact(s.Primary):
		warn(". Keep its data until the shard has an intact primary, then replace it.")
	case a.Standalone:
		warn(". Restart it with an empty data directory, so that it syncs from its primary.")
	default:
		warn("")
		a.suggest("Start an empty node, and replace it:", "cairn cluster replace %s %s NEW:PORT", a.SeenBy, n.Address)
	}
}

// isIntact reports whether the node is up to date and has found no corruption.
func isIntact(n nodeReport) bool {
	return (n.Health == "ok" || n.Health == "refuses writes") && n.Storage != corrupt
}

// healthText returns the node's entry in the health column.
func healthText(n nodeReport) string {
	if n.Health == "ok" {
		return cmp.Or(n.Storage, n.Health)
	}
	return n.Health
}
