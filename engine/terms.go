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
)

// BeganWithRestart reports whether a term began when its primary opened its store or resumed its
// own log, rather than with the promotion of a replica. It is meant for the server.
func BeganWithRestart(t wal.Term) bool { return strings.HasSuffix(t.ID, restartSuffix) }

// BeganWithLogRepair reports whether a term is the first after a LogRepair, or after a start that
// found the store ahead of its log. It is meant for the server.
func BeganWithLogRepair(t wal.Term) bool { return strings.HasSuffix(t.ID, repairSuffix) }

func newReplicationID(suffix string) string {
	var id [20]byte
	_, _ = rand.Read(id[:])
	return hex.EncodeToString(id[:])[len(suffix):] + suffix
}

// beginTerm durably starts a term whose ID ends with suffix.
func (s *Store) beginTerm(suffix string) error {
	if s.logRepaired.Load() {
		return s.beginRepairTerm()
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
