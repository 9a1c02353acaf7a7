package topology

import "strings"

// After a power failure, a node may have lost the tail of its log (appendfsync everysec or no),
// including writes that it acknowledged as a primary or as a replica (replication-acks). A restart
// is therefore unclean if the machine has rebooted since the node last ran and the node was not
// shut down cleanly. After an unclean restart, the primary of a shard whose writes wait for
// replicas does not serve. The Raft group must first grant the role again, to a member that has all
// writes or, if all restarted uncleanly, to the best one (epoch.Offer.Unclean). The flag is cleared
// when the node is granted the role or has caught up with its primary.
//
// A primary's restart is also unclean if its log ends in an invalid record, which may be a corrupt
// acknowledged write rather than a torn one ("boot torn"). The flag is not set on a node that ran
// and runs without replication-acks, because an election then need not find every write.
//
// nodes.conf records the boot in which the node last ran: "boot <id>", "boot <id>/always" under
// appendfsync always, which loses nothing, or "boot kept" after a clean shutdown. While the flag is
// set, nodes.conf keeps the boot that ended in the power failure, so another restart is unclean
// too.

const (
	bootAlways = "/always"
	bootClean  = "kept"
	bootTorn   = "torn"
)

// mayHaveLost reports whether a node that last ran in boot before may have lost writes by boot now.
// An empty ID means unknown.
func mayHaveLost(before, now string) bool {
	return before == bootTorn || before != "" && now != "" && before != now && before != bootClean && !strings.HasSuffix(before, bootAlways)
}

// bootMarker returns the boot marker of a running node.
func (t *Table) bootMarker() string {
	if t.bootID != "" && t.set.SyncsAlways {
		return t.bootID + bootAlways
	}
	return t.bootID
}

// savedBoot returns the boot marker for nodes.conf. It does not preserve an unclean restart on a
// node that is alone or has no Raft group. Such a node is never granted a role, so it would remain
// unclean indefinitely.
func (t *Table) savedBoot() string {
	if t.Unclean() && t.grouped && len(t.peers) > 1 {
		return t.failedBoot
	}
	return t.boot
}

// detectUncleanRestart checks at startup whether the previous run may have lost writes.
func (t *Table) detectUncleanRestart(was *Saved, tornTail bool) {
	switch {
	case was == nil:
		return
	case mayHaveLost(was.boot, t.bootID):
		t.failedBoot = was.boot
	case tornTail && !was.Replica() && t.set.ReplicationAcks > 0:
		t.failedBoot = bootTorn
	default:
		return
	}
	t.me().Unclean = !was.tracked || t.set.ReplicationAcks > 0
	t.touch()
}

// Rebooted reports whether the machine has rebooted without a clean shutdown of this node.
func (t *Table) Rebooted() bool { return t.failedBoot != "" && t.failedBoot != bootTorn }

// Unclean reports whether this node may have lost the tail of its log.
func (t *Table) Unclean() bool { return t.me().Unclean }

// ClearUnclean records that this node has all writes, and reports whether it was unclean.
func (t *Table) ClearUnclean() bool {
	if !t.Unclean() {
		return false
	}
	t.me().Unclean = false
	t.touch()
	return true
}

// MarkCleanShutdown records that the whole log is durable and that nothing more will be written.
func (t *Table) MarkCleanShutdown() {
	if !t.Unclean() {
		t.boot = bootClean
	}
}
