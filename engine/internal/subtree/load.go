package subtree

import (
	"sync"

	"github.com/cairndb/cairn/engine/internal/btree"
)

// A collection that is read from Pebble repeatedly is made resident, once its iterations have cost
// as much as loading it would. Stepping over a tombstone counts the same as reading a live sub-key.

const (
	// minLoadSteps is the number of steps that iterations must have made before a load is
	// attempted.
	minLoadSteps = 1024
	// loadShare limits one collection to 1/loadShare of the trees' memory budget.
	loadShare     = 8
	iterCostCells = 1024
)

// iterCosts is a direct-mapped table of the steps that iterations have made in Pebble, by id.
// Colliding ids replace each other.
type iterCosts struct {
	loading sync.Mutex // held by the one load that may run at a time

	mu    sync.Mutex
	cells [iterCostCells]struct {
		ValueID
		steps         int
		loadThreshold int // steps required before the next attempt
	}
}

// AddSteps records that an iteration over an id has made n steps in Pebble. It returns the number
// of sub-keys that a load may now read, or 0 if no load is due. Unless mayLoad is set, the load
// remains due.
func (t *Set) AddSteps(v ValueID, n int, mayLoad bool) (budget int) {
	p := &t.iterCosts
	p.mu.Lock()
	defer p.mu.Unlock()
	c := &p.cells[(uint64(v.Slot)<<32+v.ID)*0x9e3779b97f4a7c15>>(64-10)]
	if c.ValueID != v {
		c.ValueID, c.steps, c.loadThreshold = v, 0, minLoadSteps
	}
	if c.steps += n; c.steps < c.loadThreshold {
		return 0
	}
	if budget = c.steps; mayLoad {
		c.steps, c.loadThreshold = 0, 2*c.loadThreshold
	}
	return budget
}

// TryBeginLoad reports whether a load may start. If so, call EndLoad afterwards. Only one load runs
// at a time, because its tree is not counted until it is complete, and dirty trees cannot be
// evicted for it.
func (t *Set) TryBeginLoad() bool { return t.iterCosts.loading.TryLock() }

// EndLoad lets the next load start.
func (t *Set) EndLoad() { t.iterCosts.loading.Unlock() }

// MaxResidentBytes returns the size of the largest collection that may be loaded to make it
// resident.
func (t *Set) MaxResidentBytes() int64 { return t.limit / loadShare }

// Collect copies all sub-keys of an unpositioned iterator into a tree for Set.MakeResident.
// complete is false if they exceed one of the limits, or if a value is unreadable.
func (w *Iter) Collect(maxSubs int, maxBytes int64) (tree *btree.Tree, complete bool) {
	tree = &btree.Tree{}
	ok := w.First()
	for n := 0; ok && n <= maxSubs && tree.Bytes() <= maxBytes; ok = w.Next() {
		value, err := w.Value()
		if err != nil {
			break
		}
		m := w.mark()
		tree.Put(w.Key(), value, m, m)
		n++
	}
	return tree, !ok
}

// MakeResident installs a tree with all sub-keys of an id. The slot's lock and the publish lock
// must be held.
func (t *Set) MakeResident(v ValueID, live *btree.Tree) {
	x := t.of(v)
	if x == nil {
		x = t.add(v, false)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.Layers.resident {
		return // another reader has already loaded it
	}
	x.Layers.resident, x.live, x.gaps = true, live, nil
	t.bytes.Add(x.resize())
}
