package admin

import (
	"cmp"

	"github.com/cairndb/cairn/cluster"
)

// Member describes a node for the rules on promotion and erasure. Its ID is the node's address.
func (answer *NodeState) Member() cluster.Member {
	self, f := answer.Self(), answer.fields
	count := func(field string) uint64 { return uint64(max(0, answer.number(field))) }
	reserve := count("engine_disk_reserve")
	m := cluster.Member{
		ID: answer.Addr, Primary: self.Primary == "", Down: answer.Err != nil,
		Term: count("cluster_log_epoch"), Offset: count("master_repl_offset"),
		NoData:     answer.logEpoch() == 0,
		Unlinked:   self.Primary != "" && !answer.LinkUp(),
		Behind:     f["cluster_promotion_blocked"] != "",
		Ahead:      answer.keepsLostData(),
		Storage:    cluster.MemberStorage(answer.health()),
		NearlyFull: count("engine_disk_available") < reserve+reserve/4,
		Repairing:  answer.Repairing(),
		Differs:    answer.Differs(),
		Priority:   cluster.DefaultPriority,
	}
	if f["slave_priority"] != "" {
		m.Priority = count("slave_priority")
	}
	m.NoFailover = self.is("nofailover") || m.Priority == 0
	if m.Unlinked && answer.logEpoch() < 0 { // a standalone node
		m.NoData = answer.keys == 0 && (f["master_repl_offset"] == "0" || f["master_sync_in_progress"] == "1")
	}
	return m
}

// MayLackWrites reports whether the node is known, or suspected, to lack acknowledged writes.
func (answer *NodeState) MayLackWrites() bool {
	return answer.fields["cluster_data_lost"] != "" || answer.fields["cluster_promotion_blocked"] != ""
}

// CompareLog returns a positive number if the node's log ends later than other's. A later epoch
// supersedes a longer log. Standalone nodes, and those that have lost data, report no epoch.
func (answer *NodeState) CompareLog(other *NodeState) int {
	if x, y := answer.logEpoch(), other.logEpoch(); x > 0 && y > 0 && x != y {
		return cmp.Compare(x, y)
	}
	return cmp.Compare(answer.number("master_repl_offset"), other.number("master_repl_offset"))
}

// LinkUp reports whether the node is a replica that streams its primary's log.
func (answer *NodeState) LinkUp() bool {
	return answer.fields["master_link_status"] == "up" && answer.fields["master_sync_in_progress"] != "1"
}

// RejectsWrites reports whether the node's store accepts no writes.
func (answer *NodeState) RejectsWrites() bool { return answer.fields[writeRejectionField] != "" }

// health returns the most serious fault of the node's storage.
func (answer *NodeState) health() cluster.Storage {
	switch problem := answer.storageProblem(); {
	case answer.ReportsCorruption():
		return cluster.StorageCorrupt
	case problem == unwritable || answer.RejectsWrites():
		return cluster.StorageUnwritable
	case problem != "":
		return cluster.StorageDegraded
	}
	return cluster.StorageOK
}
