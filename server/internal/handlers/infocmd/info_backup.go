package infocmd

import (
	"time"

	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/node"
)

// infoBackup reports the age of the latest restorable point in time, and anything that keeps it
// from advancing.
func infoBackup(n *node.Node, w *infoWriter) {
	if n.Backup == nil {
		w.field("backup_state", backup.StateOff)
		return
	}
	s := n.Backup.Status()
	w.field("backup_state", s.State)
	w.field("backup_archived_offset", s.ArchivedOffset)
	lag := int64(-1)
	if s.Lag >= 0 {
		lag = s.Lag.Milliseconds()
	}
	w.field("backup_lag_ms", lag)
	w.field("backup_held_bytes", s.HeldBytes)
	last, age := int64(0), int64(-1)
	if !s.LastSnapshot.IsZero() {
		last, age = s.LastSnapshot.Unix(), int64(max(0, time.Since(s.LastSnapshot)+s.ClockSkew).Seconds())
	}
	w.field("backup_last_snapshot", last)
	w.flag("backup_snapshot_in_progress", s.Snapshotting)
	w.field("backup_last_error", command.OneLine(s.LastError))
	w.field("backup_conflict", command.OneLine(s.Conflict))
	w.field("backup_clock_skew_ms", s.ClockSkew.Milliseconds())
	w.field("backup_snapshot_age_seconds", age)
	w.field("backup_snapshot_interval_seconds", int64(n.Config.BackupSnapshotInterval().Seconds()))
	w.field("backup_snapshot_error", command.OneLine(s.SnapshotError))
	w.field("backup_cleanup_error", command.OneLine(s.CleanupError))
	w.flag("backup_lacks_log", s.LacksLog)
}
