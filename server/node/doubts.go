package node

import (
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Doubts are keys that MIGRATE has sent and that have stayed here, although the target may have
// them: it has not answered in time, for instance.
//
// The key here counts. But when that key is deleted, ASK would send clients to the target, where
// the old copy would be back. So a client that doesn't find a doubtful key here is told to try
// again, until the copy is deleted: see Node.Doubt.
type Doubts struct {
	size atomic.Int64
	mu   sync.Mutex
	by   map[string]*doubt
}

// doubt are the keys that one MIGRATE has left in doubt.
type doubt struct {
	names []string
	to    slotmap.NodeID // the node that their slot is on its way to
	addr  string         // as MIGRATE has named the target
	auth  []string       // the arguments of AUTH, none if there is no password
	// over is closed when nothing that this MIGRATE has sent can reach the target any more.
	over chan struct{}
}

// Any reports whether any key is doubtful.
func (s *Doubts) Any() bool { return s.size.Load() > 0 }

// Has reports whether a node may have an old copy of a key.
func (s *Doubts) Has(name []byte, on slotmap.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.by[string(name)]
	return d != nil && d.to == on
}

// Late returns a channel that is closed when an earlier MIGRATE to addr can't deliver the key any
// more, nil if none can. A value that is sent before then might be overwritten by the earlier
// MIGRATE's.
func (s *Doubts) Late(name []byte, addr string) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.by[string(name)]
	if d == nil || d.addr != addr {
		return nil
	}
	select {
	case <-d.over:
		return nil
	default:
		return d.over
	}
}

// End is called when a key has been moved after all.
func (s *Doubts) End(name []byte) {
	if !s.Any() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.by, string(name))
	s.count()
}

// add notes the keys of d, also those that were doubtful before.
func (s *Doubts) add(d *doubt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by == nil {
		s.by = make(map[string]*doubt)
	}
	for _, name := range d.names {
		s.by[name] = d
	}
	s.count()
}

// leftTo reports whether a key is among those that left returns.
func (s *Doubts) leftTo(d *doubt, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.by[name] == d
}

// left returns the keys of d that no later MIGRATE has moved, or left in doubt again.
func (s *Doubts) left(d *doubt) (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range d.names {
		if s.by[name] == d {
			names = append(names, name)
		}
	}
	return names
}

// resolve ends the doubt about keys, as far as they are left to d.
func (s *Doubts) resolve(d *doubt, names ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		if s.by[name] == d {
			delete(s.by, name)
		}
	}
	s.count()
}

func (s *Doubts) count() { s.size.Store(int64(len(s.by))) }
