package engine

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/internal/logrecord"
	wal "github.com/cairndb/cairn/engine/log"
)

// The store keeps one version of each key. A reader that needs the state at one log offset, and
// cannot lock all keys that it will read, registers an Observer and copies the keys that change.
//
// Invariant: a commit either was published before Observe returned, or calls the Observer before
// any of its writes is visible.

// Observer is notified of the commits to a database before they are applied. Its methods run under
// the commit's locks, concurrently for different slots, and must not block. For the server.
type Observer interface {
	// Changing reports that a key is about to be written or deleted. t reads the key's committed
	// state, and must not lock anything. t and k are valid only during the call.
	Changing(t *Txn, k Key)
	// Replaced reports that the database is flushed or swapped, which names no keys.
	Replaced()
}

type observation struct {
	Observer
	logical  int
	physical uint8
}

type observers struct {
	// gate is shared by a commit from its notifications until it is published, so its exclusive
	// holder is between commits.
	gate sync.RWMutex

	mu      sync.Mutex // serializes changes of list
	list    atomic.Pointer[[]*observation]
	readers sync.Pool // of *Txn
}

// Observe notifies o of all later commits to a logical database, until stop is called. A
// notification that has started may end after that. t must hold the world lock in shared mode, as
// after Lock. For the server.
func (t *Txn) Observe(db int, o Observer) (stop func()) {
	all, added := &t.s.queue.observers, &observation{o, db, t.s.DB(db)}
	all.gate.Lock()
	defer all.gate.Unlock()
	all.edit(func(list []*observation) []*observation { return append(list, added) })
	return func() {
		all.edit(func(list []*observation) []*observation {
			return slices.DeleteFunc(list, func(other *observation) bool { return other == added })
		})
	}
}

func (all *observers) current() []*observation {
	if list := all.list.Load(); list != nil {
		return *list
	}
	return nil
}

func (all *observers) edit(change func([]*observation) []*observation) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.list.Store(new(change(slices.Clone(all.current()))))
}

// notifyObservers reports the keys that changes yields. changes returns whether the commit also
// flushes all databases. The caller must hold the gate and the locks of the keys.
func (s *Store) notifyObservers(changes func(yield func(Key)) (flushed bool)) {
	list := s.queue.observers.current()
	if len(list) == 0 {
		return
	}
	reader, ok := s.queue.observers.readers.Get().(*Txn)
	if !ok {
		reader = s.NewTxn()
		reader.SetNoTouch(true)
	}
	flushed := changes(func(k Key) {
		for _, o := range list {
			if o.physical == k.DB {
				o.Changing(reader, k)
			}
		}
	})
	reader.Discard()
	s.queue.observers.readers.Put(reader)
	if flushed {
		for _, o := range list {
			o.Replaced()
		}
	}
}

// notifyRemapped notifies the observers whose database has a new physical number. The caller must
// hold the world lock.
func (s *Store) notifyRemapped() {
	for _, o := range s.queue.observers.current() {
		if s.DB(o.logical) != o.physical {
			o.Replaced()
		}
	}
}

// applyObserved is apply with the notifications of the observers.
func (t *Txn) applyObserved(kind wal.Kind, slots []uint16) (Offset, error) {
	s := t.s
	s.queue.observers.gate.RLock()
	defer s.queue.observers.gate.RUnlock()
	if len(s.queue.observers.current()) > 0 {
		s.notifyObservers(t.ChangedKeys)
		if t.locks.world {
			s.notifyRemapped()
		}
	}
	return t.apply(kind, slots)
}

// commitObserved is commit with the notifications of the observers.
func (a *applier) commitObserved(batch []logrecord.Record) (done int, err error) {
	s := a.s
	s.queue.observers.gate.RLock()
	defer s.queue.observers.gate.RUnlock()
	s.notifyObservers(func(yield func(Key)) bool {
		for i := range batch {
			_ = logrecord.EachChange(&batch[i].Record, func(c logrecord.Change) error { // gather has decoded it
				if c.Kind == logrecord.KeyChanged {
					yield(Key{Slot: c.Slot, DB: c.DB, Name: c.Name})
				}
				return nil
			})
		}
		return batch[0].Kind == wal.KindFlushAll
	})
	if batch[0].World {
		defer s.notifyRemapped()
	}
	return a.commit(batch)
}
