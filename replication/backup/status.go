package backup

import (
	"time"
)

// The states that Status tells.
const (
	StateOff    = "off"    // this node does not archive
	StateOK     = "ok"     // the archive is as far as it should be
	StateBehind = "behind" // it is not, and will catch up
	StateHole   = "hole"   // a part of the log is lost to it, and no snapshot has been made since
)

// Status is what INFO tells of a node's backups.
type Status struct {
	State          string
	ArchivedOffset uint64
	Lag            time.Duration // age of the newest moment to restore; negative if there is none
	HeldBytes      uint64        // of the log that wait for the storage
	LastSnapshot   time.Time     // zero for none
	Snapshotting   bool
	LastError      string
	// Conflict describes a conflict between histories of the line that this node archives, and is
	// empty if there is none. See repo.Conflict.
	Conflict string
}

// behindBy is how much older than the interval the archive may be: an answer of the storage takes
// its time.
const behindBy = 5 * time.Second

// Status returns a snapshot of the manager's state.
func (m *Manager) Status() Status {
	place, store := m.o.Line.Place(), m.o.Store()
	a := &m.archive
	a.mu.Lock()
	s, hold, holding, letGo := a.archived, a.hold, a.holding, a.letGo
	a.mu.Unlock()
	st := Status{State: StateOff, Lag: -1}
	if err := m.trouble.last(); err != nil {
		st.LastError = err.Error()
	}
	if place.Why != "" {
		st.LastError = place.Why
	}
	if hold != nil && holding == store {
		st.HeldBytes = store.Log().End() - max(hold.Offset(), min(s.at, store.Log().End()))
	}
	m.shots.mu.Lock()
	last := m.shots.last
	st.Snapshotting = m.shots.now != nil
	m.shots.mu.Unlock()
	if last != nil {
		st.LastSnapshot = time.UnixMilli(last.Wall)
	}
	if place.Line == "" || !place.Archives {
		return st
	}
	st.State = StateBehind
	if c := m.conflicts.conflict.Load(); c != nil && c.Line == place.Line {
		st.Conflict = c.Summary()
	}
	if s.of == store {
		st.ArchivedOffset = s.at
		if s.wall > 0 && last != nil && last.Start >= s.since {
			st.Lag = max(0, time.Duration(m.now()+a.skew.Load()-s.wall)*time.Millisecond)
		}
		if letGo != "" && s.at < store.Log().Start() || last != nil && last.Start < s.since {
			st.State = StateHole
		} else if st.Lag >= 0 && st.Lag <= m.o.Settings().LogInterval+behindBy {
			st.State = StateOK
		}
	}
	return st
}
