package engine

import (
	"crypto/rand"
	"encoding/hex"
	"strings"

	wal "github.com/cairndb/cairn/engine/log"
)

// A replication ID is random, except that its last digits record why its term began, unless that
// was a promotion. A replica whose log continues beyond the start of a term can thus distinguish a
// failover from a primary that has lost data. Earlier releases treat the ID as opaque.
const (
	restartSuffix = "5e57a271"
	repairSuffix  = "5e9a12ed"
	// lostTailMark precedes the suffix of a restart or a promotion, which every release must still
	// recognize, if the store has writes that its log has lost.
	lostTailMark = "1057a11e"
	// marksLabel is at marksLabelAt in the ID if the term's records have the marks of logmarks.go.
	marksLabel   = "feed"
	marksLabelAt = 16
)

// BeganWithRestart reports whether a term began when its primary opened its store or resumed its
// own log, rather than with the promotion of a replica. It is meant for the server.
func BeganWithRestart(t wal.Term) bool { return strings.HasSuffix(t.ID, restartSuffix) }

// BeganWithLogRepair reports whether a term is the first after a LogRepair. It is meant for the
// server.
func BeganWithLogRepair(t wal.Term) bool { return strings.HasSuffix(t.ID, repairSuffix) }

// isRepairTerm reports whether a term is the first after a LogRepair or a lost tail.
func isRepairTerm(t wal.Term) bool {
	return BeganWithLogRepair(t) || strings.HasSuffix(strings.TrimSuffix(t.ID, restartSuffix), lostTailMark)
}

// HidesChanges reports whether the change feed cannot follow the log into a term: the store may have
// writes that the log lacks, or an earlier release has written the term. It is meant for the server.
func HidesChanges(t wal.Term) bool {
	return isRepairTerm(t) || !strings.HasPrefix(t.ID[min(marksLabelAt, len(t.ID)):], marksLabel)
}

func newReplicationID(suffix string) string {
	var random [20]byte
	_, _ = rand.Read(random[:])
	id := hex.EncodeToString(random[:])
	return id[:marksLabelAt] + marksLabel + id[marksLabelAt+len(marksLabel):len(id)-len(suffix)] + suffix
}

// beginTerm durably starts a term whose ID ends with suffix.
func (s *Store) beginTerm(suffix string) error {
	switch {
	case s.logRepaired.Load():
		return s.beginRepairTerm(repairSuffix)
	case s.AheadOfLog() || s.dir.HasUnlogged():
		return s.beginRepairTerm(lostTailMark + suffix)
	}
	return s.log.BeginTerm(newReplicationID(suffix))
}

// clearLogRepaired records that the log has been continued since its repair.
func (s *Store) clearLogRepaired() {
	if s.logRepaired.CompareAndSwap(true, false) {
		if err := s.dir.ClearLogRepaired(); err != nil {
			s.o.Logger.Warn("store: failed to remove the marker of a log repair", "err", err)
		}
	}
}
