package clients

import (
	"fmt"
	"sync"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
)

// newWatches returns a registry and a database mapping that the test may swap.
func newWatches() (*Watches, []uint8) {
	table := []uint8{0, 1, 2}
	return &Watches{physical: func(db int) uint8 { return table[db] }}, table
}

func watchOne(w *Watches, db int, name string, existed bool) *Watch {
	k := &Watch{WatchKey: WatchKey{db, name}, Client: &Client{}, Existed: existed}
	w.Add(k)
	return k
}

func TestWatchSeesItsKeyOnly(t *testing.T) {
	t.Parallel()
	w, _ := newWatches()
	a, b := watchOne(w, 0, "a", true), watchOne(w, 1, "a", true)
	w.KeyModified(0, []byte("b"))
	w.KeyModified(2, []byte("a"))
	if a.Client.Dirty.Load() || b.Client.Dirty.Load() {
		t.Fatal("an unwatched key made a connection dirty")
	}
	w.KeyModified(1, []byte("a"))
	if a.Client.Dirty.Load() || !b.Client.Dirty.Load() {
		t.Fatal("only the watch of database 1 must be dirty")
	}
}

func TestWatchFollowsSwappedDatabases(t *testing.T) {
	t.Parallel()
	w, table := newWatches()
	held, absent := watchOne(w, 0, "held", true), watchOne(w, 0, "absent", false)
	elsewhere := watchOne(w, 2, "held", true)
	table[0], table[1] = table[1], table[0]
	w.KeyModified(1, nil)
	w.KeyModified(0, nil)
	if !held.Client.Dirty.Load() {
		t.Error("a key that existed in a swapped database must be dirty")
	}
	if absent.Client.Dirty.Load() || !absent.Swapped.Load() {
		t.Error("an absent key of a swapped database must be rechecked by EXEC")
	}
	if elsewhere.Client.Dirty.Load() {
		t.Error("a watch on an unswapped database is dirty")
	}
	w.KeyModified(1, []byte("absent")) // database 0 is physical 1 now
	if !absent.Client.Dirty.Load() {
		t.Error("a write to the swapped database must be detected")
	}
}

func TestUnwatchRemovesWatch(t *testing.T) {
	t.Parallel()
	w, _ := newWatches()
	a, b := watchOne(w, 0, "k", true), watchOne(w, 0, "k", true)
	w.Remove(a)
	w.KeyModified(0, []byte("k"))
	if a.Client.Dirty.Load() || !b.Client.Dirty.Load() {
		t.Fatal("only the connection that still watches must be dirty")
	}
	w.Remove(b)
	if w.Len() != 0 || len(w.byName) != 0 {
		t.Fatalf("%d watches and %d names are left", w.Len(), len(w.byName))
	}
}

func TestWatchesFromManyConnections(t *testing.T) {
	t.Parallel()
	w, _ := newWatches()
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			for j := range 200 {
				k := watchOne(w, 0, fmt.Sprint("k", j%5), true)
				w.KeyModified(0, fmt.Append(nil, "k", (i+j)%5))
				w.Remove(k)
			}
		})
	}
	all.Wait()
	if w.Len() != 0 {
		t.Fatalf("%d watches are left", w.Len())
	}
}

func TestNoAllocationsWithoutWatches(t *testing.T) {
	w, _ := newWatches()
	name := []byte("some:key")
	if n := testing.AllocsPerRun(100, func() { w.KeyModified(0, name) }); n != 0 {
		t.Fatalf("%v allocations", n)
	}
}

func TestWatchesOfSlotsThatChange(t *testing.T) {
	t.Parallel()
	w, _ := newWatches()
	slot := keys.Slot([]byte("b"))
	w.SlotsChanged([]uint16{slot})
	here, absent, other := watchOne(w, 0, "{b}x", true), watchOne(w, 1, "{b}y", false), watchOne(w, 0, "a", true)
	w.SlotsChanged([]uint16{slot - 1, slot, slot + 1})
	if !here.Client.Dirty.Load() || !absent.Client.Dirty.Load() || other.Client.Dirty.Load() {
		t.Error("exactly the clients that watch a key of the slot must be dirty")
	}
}
