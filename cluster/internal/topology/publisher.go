package topology

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/gate"
	"github.com/cairndb/cairn/cluster/slotmap"
)

const (
	// suspendTimeout is how long commands wait for a slot that this node may lose.
	suspendTimeout = 5 * time.Second
	// ExpectTimeout is how long commands wait for a slot that this node may gain.
	ExpectTimeout = time.Second
)

// Hold blocks commands for slots whose ownership is being decided.
type Hold struct {
	slots *slotmap.Set
	gate  *gate.Gate
}

// Slots returns the slots that are blocked.
func (h *Hold) Slots() *slotmap.Set { return h.slots }

// Publisher holds the current view. A view contains both the slots' owners and the holds on
// them, so that they are read atomically. If they were read separately, a slot could be granted
// away and its hold released in between, and a command would write to a node that no longer owns
// the slot.
type Publisher struct {
	view atomic.Pointer[View]
	mu   sync.Mutex
	// suspended holds the slots that this node may lose, and expected those that it may gain. Both
	// are copy-on-write.
	suspended, expected []*Hold
	// changed is closed and replaced when a new view is published.
	changed chan struct{}
}

// NewPublisher returns a Publisher without a view.
func NewPublisher() *Publisher { return &Publisher{changed: make(chan struct{})} }

// Changed returns a channel that is closed when the next view is published.
func (p *Publisher) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed
}

// Load returns the current view.
func (p *Publisher) Load() *View { return p.view.Load() }

// Store publishes v, which must not be shared yet.
func (p *Publisher) Store(v *View) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.publish(v)
}

func (p *Publisher) publish(v *View) {
	v.suspended, v.expected = p.suspended, p.expected
	p.view.Store(v)
	close(p.changed)
	p.changed = make(chan struct{})
}

// add publishes a hold on the slots.
func (p *Publisher) add(to *[]*Hold, set *slotmap.Set, timeout time.Duration) *Hold {
	hold := &Hold{set, gate.NewClosed(timeout)}
	p.mu.Lock()
	defer p.mu.Unlock()
	*to = append(slices.Clip(*to), hold)
	p.republish()
	return hold
}

// end removes a hold from the view and only then releases the waiting commands. It is idempotent.
func (p *Publisher) end(from *[]*Hold, hold *Hold) {
	p.mu.Lock()
	if i := slices.Index(*from, hold); i >= 0 {
		*from = slices.Delete(slices.Clone(*from), i, i+1)
		p.republish()
	}
	p.mu.Unlock()
	hold.gate.Open()
}

// republish publishes the current view with the current holds. The caller must hold mu.
func (p *Publisher) republish() {
	if v := p.view.Load(); v != nil {
		next := *v
		p.publish(&next)
	}
}

// Suspend blocks commands for some of this node's slots until Release, because another node may
// serve them afterwards. Commands read the view under their slot locks. Once the caller has
// acquired each of those locks after Suspend, no command for the slots is running.
func (p *Publisher) Suspend(set *slotmap.Set) *Hold {
	return p.add(&p.suspended, set, suspendTimeout)
}

// Release ends a suspension. It is idempotent.
func (p *Publisher) Release(hold *Hold) { p.end(&p.suspended, hold) }

// ReleaseAll ends all suspensions, for a node that leaves its cluster.
func (p *Publisher) ReleaseAll() {
	p.mu.Lock()
	all := p.suspended
	p.mu.Unlock()
	for _, hold := range all {
		p.Release(hold)
	}
}

// Suspends reports whether a suspension is still in effect.
func (p *Publisher) Suspends(hold *Hold) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.suspended, hold)
}

// Expect blocks commands for the slots until the returned function is called. The previous owner
// may learn of the grant first and redirect its clients here, and this node must not redirect them
// back.
func (p *Publisher) Expect(set *slotmap.Set) (arrived func()) {
	hold := p.add(&p.expected, set, ExpectTimeout)
	return func() { p.end(&p.expected, hold) }
}

// Suspended reports whether one of the slots, or any slot if all is set, is suspended. wait is
// closed when the caller should check again. If wait is nil for a suspended slot, the client must
// be asked to retry.
func (v *View) Suspended(slots []uint16, all bool) (wait <-chan struct{}, suspended bool) {
	for _, hold := range v.suspended {
		if !all && !slices.ContainsFunc(slots, hold.slots.Has) {
			continue
		}
		if wait = hold.gate.Wait(); wait != nil {
			return wait, true
		}
		suspended = true
	}
	return nil, suspended
}

// Expected returns a channel that is closed when the caller should retry a command for a slot that
// is being granted to this node. It returns nil if there is no such slot or the wait has timed out.
func (v *View) Expected(slots ...uint16) <-chan struct{} {
	for _, hold := range v.expected {
		if slices.ContainsFunc(slots, hold.slots.Has) {
			if wait := hold.gate.Wait(); wait != nil {
				return wait
			}
		}
	}
	return nil
}
