package admin

import (
	"fmt"
	"strings"
	"time"

	"github.com/cairndb/cairn/replication/backup"
)

// maxBackupLag is the backup lag above which a warning is added. It tolerates brief storage
// outages.
const maxBackupLag = 5 * time.Minute

// checkBackups reports the backup lag, if any node makes backups.
func (a *assessment) checkBackups() {
	oldest, known, some := int64(0), true, false
	var off []string
	for _, s := range a.Shards {
		n := a.byID[s.Primary.ID]
		if n == nil {
			known = false
			continue
		}
		if state := n.fields["backup_state"]; state == "" || state == backup.StateOff {
			off = append(off, BriefSlots(s.Slots))
			continue
		}
		some = true
		a.checkBackupTasks(s.Primary.Address, n)
		for _, r := range s.Replicas {
			switch replica := a.byID[r.ID]; {
			case replica == nil:
			case replica.lacksBackupURL():
				a.warn("%s: has no backup-url, so the backups of shard %s stop if it is promoted", r.Address, BriefSlots(s.Slots))
			default:
				a.checkBackupTasks(r.Address, replica)
			}
		}
		lag := n.number("backup_lag_ms")
		known = known && lag >= 0
		oldest = max(oldest, lag)
		a.checkShardBackup(BriefSlots(s.Slots), n, lag)
	}
	if !some {
		return // no reachable primary has backups enabled
	}
	for _, slots := range off {
		a.warn("shard %s: makes no backups, unlike other shards", slots)
	}
	if known && len(off) == 0 {
		a.BackupLagMS = &oldest
	}
}

// lacksBackupURL reports whether the node could not archive as a primary. Every replica reports the
// state off, but only a node with a backup-url reports the other fields.
func (answer *NodeState) lacksBackupURL() bool {
	return answer.fields["backup_state"] == backup.StateOff && answer.fields["backup_lag_ms"] == ""
}

// checkBackupTasks reports the failures of a member that do not show in the backup lag.
func (a *assessment) checkBackupTasks(addr string, n *NodeState) {
	if text := n.fields["backup_snapshot_error"]; text != "" {
		a.warn("%s: snapshots fail, so restores get slower and old backups cannot expire: %s", addr, text)
	}
	if text := n.fields["backup_cleanup_error"]; text != "" {
		a.warn("%s: failed to merge, prune or lock backup objects: %s", addr, text)
	}
}

// maxSnapshotIntervals is the age, in snapshot intervals, above which a snapshot is overdue.
const maxSnapshotIntervals = 2

func (a *assessment) checkShardBackup(slots string, n *NodeState, lag int64) {
	age, interval := n.number("backup_snapshot_age_seconds"), n.number("backup_snapshot_interval_seconds")
	if interval > 0 && age > maxSnapshotIntervals*interval {
		a.warn("shard %s: the latest snapshot is %s old, but one is due every %s", slots, ageOf(1000*age), ageOf(1000*interval))
	}
	if conflict := n.fields["backup_conflict"]; conflict != "" {
		a.warn("shard %s: %s; see `cairn backup resolve --help`", slots, conflict)
	}
	why := ""
	if text := n.fields["backup_last_error"]; text != "" {
		why = ": " + text
	}
	switch {
	case n.fields["backup_state"] == backup.StateHole:
		a.warn("shard %s: the backup has a gap, and nothing after it can be restored yet%s", slots, why)
		a.suggest(detailsAdvice, "redis-cli -u redis://%s info backup", n.Addr)
	case lag < 0 && why != "":
		a.warn("shard %s: there is no backup to restore%s", slots, why)
		a.suggest(detailsAdvice, "redis-cli -u redis://%s info backup", n.Addr)
	case lag < 0:
		a.Notes = append(a.Notes, fmt.Sprintf("shard %s: the first backup is in progress", slots))
	case lag > maxBackupLag.Milliseconds():
		a.warn("shard %s: the latest restorable state is %v old%s", slots, ageOf(lag), why)
		a.suggest(detailsAdvice, "redis-cli -u redis://%s info backup", n.Addr)
	}
}

// ageOf formats a duration in milliseconds for display.
func ageOf(ms int64) string {
	d := time.Duration(ms) * time.Millisecond
	if d > time.Minute {
		return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
	}
	return d.Round(time.Second).String()
}
