package clients

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Watches is the registry of watched keys. It is notified of every written key (engine.OnModify)
// and marks the connections that watch it. While no keys are watched, that costs one atomic load
// per key. Otherwise only writes to the slots of watched keys take the mutex.
//
// Keys are indexed by name only, and the database is compared on each write. So SWAPDB and FLUSHDB,
// which remap logical databases, need no reindexing.
type Watches struct {
	active  atomic.Int64             // watches in byName
	perSlot [keys.Slots]atomic.Int32 // the same, by slot

	mu       sync.Mutex
	physical func(logical int) uint8 // engine.Store.DB
	byName   map[string][]*Watch
}

// WatchKey names a watched key.
type WatchKey struct {
	DB   int // logical
	Name string
}

// Watch is one key that one connection watches.
type Watch struct {
	WatchKey
	Client *Client
	// Existed and ExpireAt are the key's state at the time of WATCH. They remain accurate while the
	// connection is not dirty, except that the key may expire.
	Existed  bool
	ExpireAt int64 // Unix milliseconds; 0 for no expiry
	// Swapped is set if the database was flushed or swapped while the key was absent. EXEC must
	// then check whether the key exists now.
	Swapped atomic.Bool
}

// MayHaveChangedElsewhere reports whether the key may have been modified on another node: either
// its slot has moved there, or the slot is being migrated key by key and the key was not here.
func (w *Watch) MayHaveChangedElsewhere(view *cluster.View) bool {
	slot := keys.Slot([]byte(w.Name))
	if view.Migrating(slot) != nil {
		return !w.Existed
	}
	return !view.ServesReads(slot) && !view.Importing(slot)
}

// StoreReplaced marks all watchers dirty, because the store has been replaced and any key may
// differ.
func (w *Watches) StoreReplaced(physical func(logical int) uint8) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.physical = physical
	for _, ks := range w.byName {
		for _, k := range ks {
			k.Client.Dirty.Store(true)
		}
	}
}

// Add registers a watch.
func (w *Watches) Add(k *Watch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byName == nil {
		w.byName = make(map[string][]*Watch)
	}
	w.byName[k.Name] = append(w.byName[k.Name], k)
	w.perSlot[keys.Slot([]byte(k.Name))].Add(1)
	w.active.Add(1)
}

// Remove unregisters a watch.
func (w *Watches) Remove(k *Watch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	rest := slices.DeleteFunc(w.byName[k.Name], func(o *Watch) bool { return o == k })
	if len(rest) == 0 {
		delete(w.byName, k.Name)
	} else {
		w.byName[k.Name] = rest
	}
	w.perSlot[keys.Slot([]byte(k.Name))].Add(-1)
	w.active.Add(-1)
}

// KeyModified is the engine.OnModify callback. It runs with the key's slot locked, or with all
// slots locked if name is nil.
func (w *Watches) KeyModified(db uint8, name []byte) {
	if w.active.Load() == 0 || name != nil && w.perSlot[keys.Slot(name)].Load() == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if name == nil {
		w.databaseChanged(db)
		return
	}
	for _, k := range w.byName[string(name)] {
		if w.physical(k.DB) == db {
			k.Client.Dirty.Store(true)
		}
	}
}

// SlotsChanged is the engine.OnSlotsChange callback. A slot that moves away and back may have been
// written elsewhere in between.
func (w *Watches) SlotsChanged(slots []uint16) {
	if w.active.Load() == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, ks := range w.byName {
		if _, in := slices.BinarySearch(slots, keys.Slot([]byte(name))); !in {
			continue
		}
		for _, k := range ks {
			k.Client.Dirty.Store(true)
		}
	}
}

// databaseChanged marks the sessions that watch a key in a flushed or swapped database.
func (w *Watches) databaseChanged(db uint8) {
	for _, ks := range w.byName {
		for _, k := range ks {
			if w.physical(k.DB) != db {
				continue
			}
			if k.Existed {
				k.Client.Dirty.Store(true)
			} else {
				k.Swapped.Store(true)
			}
		}
	}
}

// Len returns the number of watches.
func (w *Watches) Len() int { return int(w.active.Load()) }

// Key returns the watched key in the given store.
func (w *Watch) Key(store *engine.Store) engine.Key {
	name := []byte(w.Name)
	return engine.Key{Slot: keys.Slot(name), DB: store.DB(w.DB), Name: name}
}
