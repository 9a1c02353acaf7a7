package backup

import (
	"time"
)

// Values of Status.State.
const (
	StateOff    = "off"    // this node does not archive
	StateOK     = "ok"     // the archive is up to date
	StateBehind = "behind" // the archive lags, but will catch up
	StateHole   = "hole"   // part of the log was lost, and no snapshot has been taken since
)

// Status is the backup state that INFO reports for a node.
type Status struct {
	State          string
	ArchivedOffset uint64
	Lag            time.Duration // age of the newest restorable time; negative if none
	HeldBytes      uint64        // log bytes waiting for the storage
	LastSnapshot   time.Time     // zero if none
	Snapshotting   bool
	LastError      string
	// SnapshotError and CleanupError describe failures that do not stop the log archive. Cleanup
	// comprises merges of log pieces, prunes and renewals of object locks.
	SnapshotError, CleanupError string
	// Conflict describes a conflict between histories of the line that this node archives, and is
	// empty if there is none. See repo.Conflict.
	Conflict string
	// LacksLog is set on a primary if the archive may lack log that this node cannot supply. Another
	// member may then have the only copy.
	LacksLog bool
	// ClockSkew is how far the storage's clock is ahead of this node's, or 0 if they nearly agree.
	ClockSkew time.Duration
}

// lagTolerance is how far the archive may lag beyond the log interval, to allow for storage
// latency.
const lagTolerance = 5 * time.Second

// Status returns a snapshot of the manager's state.
func (m *Manager) Status() Status {
	role, store := m.o.Line.BackupRole(), m.o.Store()
	a := &m.archive
	a.mu.Lock()
	s, hold, holding, releaseReason := a.archived, a.hold, a.holding, a.releaseReason
	a.mu.Unlock()
	st := Status{State: StateOff, Lag: -1, ClockSkew: time.Duration(a.skew.Load()) * time.Millisecond}
	st.LastError, st.CleanupError = errorText(m.errs.last()), errorText(m.errs.cleanup())
	st.SnapshotError = errorText(m.errs.first(taskSnapshot))
	if role.Reason != "" {
		st.LastError = role.Reason
	}
	if hold != nil && holding == store {
		st.HeldBytes = store.Log().End() - max(hold.Offset(), min(s.at, store.Log().End()))
	}
	m.snapshots.mu.Lock()
	last := m.snapshots.last
	st.Snapshotting = m.snapshots.running != nil
	m.snapshots.mu.Unlock()
	if st.Snapshotting && st.SnapshotError == "" {
		st.SnapshotError = errorText(m.errs.stalled())
	}
	if last != nil {
		st.LastSnapshot = time.UnixMilli(last.Wall)
	}
	if role.Line == "" || !role.Archives {
		return st
	}
	st.State = StateBehind
	st.LacksLog = m.knownProgress(store).at < store.Log().Start() || m.conflicts.unfilled.Load()
	if c := m.conflicts.conflict.Load(); c != nil && c.Line == role.Line {
		st.Conflict = c.Summary()
	}
	if s.source == store {
		st.ArchivedOffset = s.at
		if s.wall > 0 && last != nil && last.Start >= s.since {
			st.Lag = max(0, time.Duration(m.now()+a.skew.Load()-s.wall)*time.Millisecond)
		}
		if releaseReason != "" && s.at < store.Log().Start() || last != nil && last.Start < s.since {
			st.State = StateHole
		} else if st.Lag >= 0 && st.Lag <= m.o.Settings().LogInterval+lagTolerance {
			st.State = StateOK
		}
	}
	return st
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
