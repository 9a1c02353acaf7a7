package keymigrate

import (
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// StaleCopies tracks keys that MIGRATE sent but kept locally, although the target may have stored
// them, for example because it did not reply in time. It is used only for targets that do not
// accept transfers, and lasts only for this node's term as primary.
//
// The local key is authoritative. If it is deleted, however, ASK would redirect clients to the
// target, where the stale copy would reappear. So until the copy is deleted, a client that does not
// find such a key here gets an error that asks it to retry. See Manager.DeleteStaleCopies.
type StaleCopies struct {
	size atomic.Int64
	mu   sync.Mutex
	by   map[string]*staleBatch
}

// staleBatch holds the keys of one MIGRATE whose outcome on the target is unknown.
type staleBatch struct {
	names []string
	to    slotmap.NodeID // the node that their slot is migrating to
	addr  string         // the target address given to MIGRATE
	auth  []string       // arguments for AUTH; empty without a password
	// drained is closed once nothing that this MIGRATE sent can still reach the target.
	drained chan struct{}
}

// Any reports whether any key may have a stale copy.
func (s *StaleCopies) Any() bool { return s.size.Load() > 0 }

// Has reports whether the given node may have a stale copy of a key.
func (s *StaleCopies) Has(name []byte, on slotmap.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.by[string(name)]
	return d != nil && d.to == on
}

// Drained returns a channel that is closed once an earlier MIGRATE to addr can no longer deliver
// the key, or nil if none can. A value sent before then might be overwritten by the earlier one.
func (s *StaleCopies) Drained(name []byte, addr string) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.by[string(name)]
	if d == nil || d.addr != addr {
		return nil
	}
	select {
	case <-d.drained:
		return nil
	default:
		return d.drained
	}
}

// Remove stops tracking a key that a later MIGRATE has moved successfully.
func (s *StaleCopies) Remove(name []byte) {
	if !s.Any() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.by, string(name))
	s.count()
}

// add tracks d's keys, replacing any earlier entries for them.
func (s *StaleCopies) add(d *staleBatch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by == nil {
		s.by = make(map[string]*staleBatch)
	}
	for _, name := range d.names {
		s.by[name] = d
	}
	s.count()
}

// belongsTo reports whether the key is still tracked as part of d.
func (s *StaleCopies) belongsTo(d *staleBatch, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.by[name] == d
}

// remaining returns the keys of d that no later MIGRATE has moved or added to its own batch.
func (s *StaleCopies) remaining(d *staleBatch) (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range d.names {
		if s.by[name] == d {
			names = append(names, name)
		}
	}
	return names
}

// resolve stops tracking those of the keys that still belong to d.
func (s *StaleCopies) resolve(d *staleBatch, names ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		if s.by[name] == d {
			delete(s.by, name)
		}
	}
	s.count()
}

func (s *StaleCopies) count() { s.size.Store(int64(len(s.by))) }
