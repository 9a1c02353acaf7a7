package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// maxRoundBytes limits the size of a round of several slots, and so the age of their snapshots.
	maxRoundBytes = 1 << 20
	// primaryLockTimeout limits the wait for a slot's lock in one attempt.
	primaryLockTimeout = 100 * time.Millisecond
	// retryDelay is the delay before the second attempt. It doubles with each further one.
	retryDelay = 50 * time.Millisecond
)

var (
	errNotOnline   = errors.New("the replica is synchronizing")
	errSlotMoving  = errors.New("the slot is being migrated")
	errUnconfirmed = errors.New("the digests differed once, and could not be compared again")
)

// CompareOptions configures Compare. Its functions may be nil, and run on the caller's goroutine.
type CompareOptions struct {
	Slots []uint16
	// Skip reports whether a slot is moving, and must not be compared now.
	Skip func(slot uint16) bool
	// Progress receives increments that cover each slot once. bytes is as in Store.SlotCounts.
	Progress func(slots int, bytes int64)
	// Rate returns the bytes per second that this node and each replica may hash; 0 is unlimited.
	Rate func() int64
}

// Comparison is the result of Compare for one replica. Slots that it does not list are equal.
type Comparison struct {
	NodeID                string
	Address               string   // host:port
	Different, Uncompared []uint16 // in ascending order
	Err                   error    // why slots are uncompared
}

// Compare compares slots with each directly connected replica while writes continue, and sends the
// replicas their results (Options.OnCompared). A slot is different if its digests differ twice. It
// fails only if a slot is invalid, ctx is done or the store closes. Calls run one at a time.
func (m *Manager) Compare(ctx context.Context, o CompareOptions) ([]Comparison, error) {
	slots := slices.Compact(slices.Sorted(slices.Values(o.Slots)))
	if n := len(slots); n > 0 && slots[n-1] >= keys.Slots {
		return nil, fmt.Errorf("replication: no slot %d", slots[n-1])
	}
	select {
	case m.comparing <- struct{}{}:
		defer func() { <-m.comparing }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	c := m.newComparer(o, slots)
	ctx, cancel := untilClosing(ctx, c.store)
	defer cancel()
	for ; len(slots) > 0 && c.attempt < digestAttempts; c.attempt++ {
		if c.attempt > 0 {
			_ = wake.Sleep(ctx, retryDelay<<(c.attempt-1))
		}
		for rest := slots; len(rest) > 0 && ctx.Err() == nil; {
			n, bytes := c.roundSize(rest)
			c.runRound(ctx, rest[:n])
			if rest = rest[n:]; c.attempt == 0 && o.Progress != nil {
				o.Progress(n, bytes)
			}
		}
		slots = slices.DeleteFunc(slots, func(slot uint16) bool { return !c.wants(slot) })
	}
	return c.finish(ctx)
}

// comparer is the state of one call of Compare.
type comparer struct {
	o       CompareOptions
	store   *engine.Store
	peers   []*comparedPeer
	pace    func(context.Context, int) error
	attempt byte
}

// comparedPeer is a replica's part of that state.
type comparedPeer struct {
	s                *session
	err              error // why the replica takes no further part
	undecided        map[uint16]undecidedSlot
	equal, different []uint16
}

type undecidedSlot struct {
	err      error // of the last attempt
	failed   bool  // another attempt is useless
	differed bool
}

func (m *Manager) newComparer(o CompareOptions, slots []uint16) *comparer {
	if o.Rate == nil {
		o.Rate = func() int64 { return 0 }
	}
	m.mu.Lock()
	c, sessions := &comparer{o: o, store: m.store}, slices.Collect(maps.Keys(m.sessions))
	m.mu.Unlock()
	c.pace = newDigestPacer(o.Rate, c.shareRate)
	slices.SortFunc(sessions, func(a, b *session) int { return cmp.Compare(a.hello.nodeID, b.hello.nodeID) })
	for _, s := range sessions {
		p := &comparedPeer{s: s, undecided: make(map[uint16]undecidedSlot, len(slots))}
		switch {
		case s.ctx.Err() != nil: // a newer session may have replaced it
			continue
		case !s.online():
			p.err = errNotOnline
		}
		for _, slot := range slots {
			p.undecided[slot] = undecidedSlot{}
		}
		c.peers = append(c.peers, p)
	}
	return c
}

// active iterates over the replicas that still take part.
func (c *comparer) active(yield func(*comparedPeer) bool) {
	for _, p := range c.peers {
		if p.err == nil && !yield(p) {
			return
		}
	}
}

func (c *comparer) shareRate() {
	for p := range c.active {
		p.s.digests.setRate(c.o.Rate())
	}
}

func (c *comparer) wants(slot uint16) bool {
	return slices.ContainsFunc(c.peers, func(p *comparedPeer) bool { return p.wants(slot) })
}

// roundSize returns how many of the slots form the next round, and their size.
func (c *comparer) roundSize(slots []uint16) (n int, bytes int64) {
	for cost := int64(0); n < min(len(slots), maxRoundSlots); n++ {
		counts := c.store.SlotCounts(slots[n])
		if cost += max(counts.Bytes, counts.Keys*engine.MinDigestCost); cost > maxRoundBytes && n > 0 {
			break
		}
		bytes += counts.Bytes
	}
	return n, bytes
}

// runRound makes one attempt to compare the slots. It releases its snapshots before it waits for
// the replicas, which hash at the same time.
func (c *comparer) runRound(ctx context.Context, slots []uint16) {
	for p := range c.active {
		p.s.digests.begin(c.attempt, c.o.Rate(), nil)
	}
	batch, digests := newDigestBatch(c.attempt, primaryLockTimeout), make([]*engine.SlotDigest, len(slots))
	for i, slot := range slots {
		if ctx.Err() == nil && c.wants(slot) {
			digests[i] = c.snapshot(batch, slot)
		}
	}
	_, _ = c.store.Log().Flush() // if it fails, the replicas do not reach the marks, and time out
	for p := range c.active {
		wake.Notify(p.s.digests.ready)
	}
	sums := make(map[uint16]string, len(slots))
	for i, d := range digests {
		if d == nil {
			continue
		}
		if sum, err := d.Sum(ctx, c.pace); err != nil {
			c.noteError(slots[i], err)
		} else {
			sums[slots[i]] = string(sum[:])
		}
	}
	for p := range c.active {
		var results []digestResult
		results, p.err = p.s.awaitDigests(ctx, c.shareRate)
		for _, r := range results {
			if sum, ok := sums[r.slot]; ok && p.wants(r.slot) {
				p.record(r, sum)
			}
		}
	}
}

// snapshot takes a snapshot of a slot and queues its marks. It returns nil if that is not possible.
func (c *comparer) snapshot(batch *engine.DigestBatch, slot uint16) *engine.SlotDigest {
	if c.o.Skip != nil && c.o.Skip(slot) {
		c.noteError(slot, errSlotMoving)
		return nil
	}
	d, err := c.store.BeginDigest(batch, slot, func(at engine.Offset) {
		for _, p := range c.peers {
			if p.wants(slot) {
				p.s.digests.mark(slot, at)
			}
		}
	})
	if err != nil {
		c.noteError(slot, err)
	}
	return d
}

// noteError records that this node has no digest of a slot.
func (c *comparer) noteError(slot uint16, err error) {
	failed := !errors.Is(err, engine.ErrSlotBusy) && !errors.Is(err, errSlotMoving)
	for _, p := range c.peers {
		if p.wants(slot) {
			p.undecided[slot] = undecidedSlot{err, failed, p.undecided[slot].differed}
		}
	}
}

// finish sends the verdicts, which also cancel any unfinished round, and returns the results.
func (c *comparer) finish(ctx context.Context) (results []Comparison, err error) {
	for _, p := range c.peers {
		if p.s.online() {
			p.s.digests.begin(0, 0, engine.AppendSlotSet(engine.AppendSlotSet(nil, p.equal), p.different))
			wake.Notify(p.s.digests.ready)
		}
		results = append(results, p.result())
	}
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	for p := range c.active {
		_, _ = p.s.awaitDigests(ctx, func() {}) // the results hold even if a replica misses them
	}
	return results, nil
}

func (p *comparedPeer) wants(slot uint16) bool {
	u, ok := p.undecided[slot]
	return ok && !u.failed && p.err == nil
}

// record compares the replica's result with this node's digest.
func (p *comparedPeer) record(r digestResult, sum string) {
	switch differed := p.undecided[r.slot].differed; {
	case r.status != digestOK:
		p.undecided[r.slot] = undecidedSlot{fmt.Errorf("error from the replica: %q", r.value), r.status == digestFailed, differed}
	case r.value == sum:
		p.equal = append(p.equal, r.slot)
		delete(p.undecided, r.slot)
	case differed:
		p.different = append(p.different, r.slot)
		delete(p.undecided, r.slot)
	default:
		p.undecided[r.slot] = undecidedSlot{err: errUnconfirmed, differed: true}
	}
}

func (p *comparedPeer) result() Comparison {
	st := p.s.status()
	slices.Sort(p.different)
	r := Comparison{
		NodeID: st.NodeID, Address: net.JoinHostPort(st.Address, strconv.Itoa(st.Port)),
		Different: p.different, Uncompared: slices.Sorted(maps.Keys(p.undecided)),
	}
	if len(r.Uncompared) > 0 {
		slot := r.Uncompared[0]
		r.Err = cmp.Or(p.err, fmt.Errorf("slot %d: %w", slot, cmp.Or(p.undecided[slot].err, errFrame)))
	}
	return r
}
