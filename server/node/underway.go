package node

import (
	"sync"
	"sync/atomic"
)

// UnderWay are the keys that MIGRATE is sending to another node.
//
// MIGRATE must lose no write that comes between reading a value and deleting it, and must hold no
// slot's lock while it waits for the other node. So it notes the key here under the slot's lock
// (shared, which keeps writers out while the value is read) and lets go of the lock. As long as the
// key is under way, dispatch holds back, outside all locks,
//
//   - every write to the key, so that the value that was sent is the one that is deleted;
//   - every read that does not find it, because it expired or was flushed: ASK would send the read
//     on to a node that the key has not reached yet, and what a client creates there would be
//     replaced when the key arrives.
//
// A read that finds the key is served: no other value exists. At the end the key is gone, and the
// waiting requests are sent on by ASK, or the key is still here, and they run.
//
// To compare the value before the deletion, and to send it again if it has changed, would not do:
// of a key that was deleted here meanwhile the target would have a copy that readers are sent to.
//
// This is no gate (cluster/gate), because it must not lose patience: a write that was let go before
// the end would be lost. The timeout of MIGRATE is what bounds it.
//
// Names alone count: that a key of the same name in another database waits too does no harm, and it
// spares following SELECT inside a transaction.
type UnderWay struct {
	size atomic.Int64
	mu   sync.Mutex
	by   map[string]*Batch
}

// Batch are keys that are sent together; done is closed when all are decided.
type Batch struct {
	done  chan struct{}
	names []string
}

// NewBatch returns a batch without keys.
func NewBatch() *Batch { return &Batch{done: make(chan struct{})} }

// Any reports whether any key is under way. A caller that has a slot's lock exclusively, or has
// taken the lock after a key of the slot was noted, sees that key.
func (s *UnderWay) Any() bool { return s.size.Load() > 0 }

// On returns a channel that is closed when a key is under way no more, nil if it is not.
func (s *UnderWay) On(name []byte) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.by[string(name)]; b != nil {
		return b.done
	}
	return nil
}

// Add notes a key of a batch; it returns what to wait for if the key is in another one. The caller
// has the slot's lock.
func (s *UnderWay) Add(b *Batch, name []byte) (wait <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other := s.by[string(name)]; other != nil && other != b {
		return other.done
	} else if other == b {
		return nil
	}
	if s.by == nil {
		s.by = make(map[string]*Batch)
	}
	key := string(name)
	s.by[key] = b
	b.names = append(b.names, key)
	s.size.Add(1)
	return nil
}

// End is called when a batch is decided. The caller has no lock.
func (s *UnderWay) End(b *Batch) {
	s.mu.Lock()
	for _, name := range b.names {
		delete(s.by, name)
	}
	s.size.Add(-int64(len(b.names)))
	s.mu.Unlock()
	close(b.done)
}
