package cluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/gate"
	"github.com/cairndb/cairn/cluster/slotmap"
)

const (
	// suspendPatience is for how long commands for a slot that this node may lose wait, expectPatience
	// for a slot that it may get.
	suspendPatience = 5 * time.Second
	expectPatience  = time.Second
)

// undecided are slots whose owner is just being decided.
type undecided struct {
	slots *slotmap.Set
	gate  *gate.Gate
}

// board is where the view hangs. A view tells in one piece whose the slots are and about which of
// them that is being decided. If these were asked one after the other, a slot could be granted away
// and let go in between, and a command would write where nobody looks any more.
type board struct {
	view atomic.Pointer[View]
	mu   sync.Mutex
	// suspended are the slots that this node may lose, expected those that it may get. Replaced, never
	// changed.
	suspended, expected []*undecided
	// news has something when there is another view.
	news chan struct{}
}

func (b *board) Load() *View { return b.view.Load() }

// Store shows a view that nobody has seen yet.
func (b *board) Store(v *View) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.show(v)
}

func (b *board) show(v *View) {
	v.suspended, v.expected = b.suspended, b.expected
	b.view.Store(v)
	hint(b.news)
}

// add shows that slots are being decided about.
func (b *board) add(to *[]*undecided, set *slotmap.Set, patience time.Duration) *undecided {
	one := &undecided{set, gate.Shut(patience)}
	b.mu.Lock()
	defer b.mu.Unlock()
	*to = append(slices.Clip(*to), one)
	b.again()
	return one
}

// end takes back what add has shown, and only then lets the waiting commands go. Idempotent.
func (b *board) end(from *[]*undecided, one *undecided) {
	b.mu.Lock()
	if i := slices.Index(*from, one); i >= 0 {
		*from = slices.Delete(slices.Clone(*from), i, i+1)
		b.again()
	}
	b.mu.Unlock()
	one.gate.Open()
}

// again shows the present view with what is undecided now. The caller holds mu.
func (b *board) again() {
	if v := b.view.Load(); v != nil {
		next := *v
		b.show(&next)
	}
}

func (b *board) suspend(set *slotmap.Set) *undecided {
	return b.add(&b.suspended, set, suspendPatience)
}

func (b *board) letGo(one *undecided) { b.end(&b.suspended, one) }

// letAllGo ends the suspensions of a node that leaves its cluster.
func (b *board) letAllGo() {
	b.mu.Lock()
	all := b.suspended
	b.mu.Unlock()
	for _, one := range all {
		b.letGo(one)
	}
}

func (b *board) suspends(one *undecided) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Contains(b.suspended, one)
}

// expect has commands for the slots wait until the function that it returns is called. The node
// that serves them until then may know of the grant earlier and send its clients here, and this
// node must not send them back.
func (b *board) expect(set *slotmap.Set) (arrived func()) {
	one := b.add(&b.expected, set, expectPatience)
	return func() { b.end(&b.expected, one) }
}

// Suspend has commands for slots of this node wait until letGo is called, because another node may
// serve them from then on. Commands look at the view under their slots' locks. So a caller that has
// taken each of these locks once after Suspend knows that no command for the slots runs any more.
func (c *Cluster) Suspend(set *slotmap.Set) (letGo func()) {
	one := c.view.suspend(set)
	return func() { c.view.letGo(one) }
}

// Suspended reports whether one of the slots is suspended; with all, whether any slot is. wait is
// closed when it is worth looking again; if it is nil for a suspended slot, the client has to be
// told to try again.
func (v *View) Suspended(slots []uint16, all bool) (wait <-chan struct{}, suspended bool) {
	for _, one := range v.suspended {
		if !all && !slices.ContainsFunc(slots, one.slots.Has) {
			continue
		}
		if wait = one.gate.Wait(); wait != nil {
			return wait, true
		}
		suspended = true
	}
	return nil, suspended
}

// Expected returns a channel that is closed when it is worth trying again to serve one of the slots
// that is just being granted to this node; nil if none is, or was waited for long enough.
func (v *View) Expected(slots ...uint16) <-chan struct{} {
	for _, one := range v.expected {
		if slices.ContainsFunc(slots, one.slots.Has) {
			if wait := one.gate.Wait(); wait != nil {
				return wait
			}
		}
	}
	return nil
}

// Hurry is called for a command that begins to wait for a slot: a grant that is put off is asked
// for now.
func (c *Cluster) Hurry() { hint(c.wanted) }
