package epoch

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// leaseKeeper renews this node's lease while the table lists it as a primary.
type leaseKeeper struct {
	g                   *Group
	until               atomic.Int64
	renewNow, surveyNow chan struct{}

	mu     sync.Mutex
	holder *Holder
	// heldEpoch is the grant under which this node last held a lease. Until returningUntil, the
	// node counts as just restarted. The last survey is valid until surveyedUntil. See mustSurvey.
	heldEpoch                     uint64
	returningUntil, surveyedUntil time.Duration
	surveying                     bool
	// slow holds the renewal timeouts of the voters that need more than the default. See adapt.
	slow map[slotmap.NodeID]time.Duration
	// limits holds the Promise.Limit of the voters whose last promise had one.
	limits map[slotmap.NodeID]time.Duration
}

func newLeaseKeeper(g *Group) *leaseKeeper {
	k := &leaseKeeper{g: g, renewNow: make(chan struct{}, 1), holder: NewHolder(g.o.Self, g.Lease(), rand.Uint64())}
	k.surveyNow, k.slow = make(chan struct{}, 1), make(map[slotmap.NodeID]time.Duration)
	k.limits = make(map[slotmap.NodeID]time.Duration)
	if s := g.Table().ShardOf(g.o.Self); s != nil {
		k.heldEpoch, k.returningUntil = s.Epoch, g.o.Clock.Now()+g.Lease()
	}
	k.holder.SetUncleanEpoch(g.o.UncleanEpoch)
	k.holder.servesAlone = g.o.ServesAlone
	k.holder.SetDataLost(g.o.Lost)
	return k
}

// Lease returns the duration for which this node requests its leases.
func (g *Group) Lease() time.Duration { return time.Duration(g.duration.Load()) }

// SetLease changes the duration of this node's future leases. Leases stay exclusive whatever
// durations the nodes use; see longest.go.
func (g *Group) SetLease(lease time.Duration) {
	lease = min(lease, maxLease)
	if g.duration.Swap(int64(lease)) == int64(lease) {
		return
	}
	g.lease.change(func(h *Holder) { h.lease = g.Lease() })
	if m := g.member(); m != nil {
		m.voterMu.Lock()
		defer m.voterMu.Unlock()
		m.voter.lease = g.Lease()
	}
}

// Serving reports whether this node holds a valid lease as a primary. It takes no locks. Call it
// before executing a command and again before sending the reply.
func (g *Group) Serving() bool {
	return int64(g.o.Clock.Now()) < g.lease.until.Load()
}

// Leased reports whether this node has acquired a lease under its current grant, even if that lease
// has since expired.
func (g *Group) Leased() bool { return g.lease.until.Load() != 0 }

// LeaseLeft returns the remaining duration of this node's lease, or 0 if it has none.
func (g *Group) LeaseLeft() time.Duration {
	return max(0, time.Duration(g.lease.until.Load())-g.o.Clock.Now())
}

// Renewed waits until a quorum of voters has accepted a renewal sent after the call. This shows
// that the voters are out of their quiet periods, and so could also grant the lease to another
// node.
func (g *Group) Renewed(ctx context.Context) error {
	want := int64(g.o.Clock.Now() + g.Lease()*serveTenths/10)
	poll := time.NewTicker(firstRenewInterval)
	defer poll.Stop()
	ask := time.NewTicker(g.Lease() / 20) // each tick sends a message to every voter
	defer ask.Stop()
	g.lease.renew()
	for g.lease.until.Load() < want {
		select {
		case <-poll.C:
		case <-ask.C:
			g.lease.renew()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// ReleaseLease gives up this node's lease, so that a new primary does not have to wait for it to
// expire. The node has stopped serving when the call returns. It does not reacquire the lease until
// ResumeLease is called or it receives a new grant as primary.
func (g *Group) ReleaseLease(ctx context.Context) {
	k := g.lease
	k.mu.Lock()
	r, ok := k.holder.Release()
	voters := k.holder.table.Voters
	k.heldEpoch = 0 // the node is not away, so it needs no survey to resume
	k.publish()
	k.mu.Unlock()
	if !ok {
		return
	}
	g.broadcastRelease(ctx, voters, r)
}

// broadcastRelease notifies all voters but waits only for a quorum. That is enough for the next
// holder, and a dead voter would never respond.
func (g *Group) broadcastRelease(ctx context.Context, voters []slotmap.NodeID, r Renewal) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, g.Lease()/3)
	defer cancel()
	acked := make(chan bool, len(voters))
	for _, v := range voters {
		wg.Go(func() {
			var err error
			if v != g.o.Self {
				_, err = g.peers.call(ctx, v, callRelease, appendRenewal(nil, r))
			} else if m := g.memberOf(r.Cluster, r.Generation); m != nil {
				m.release(r)
			}
			acked <- err == nil
		})
	}
	left := majority(len(voters))
	for range voters {
		if <-acked {
			left--
		}
		if left == 0 {
			return
		}
	}
}

// ResumeLease undoes ReleaseLease.
func (g *Group) ResumeLease() {
	k := g.lease
	k.mu.Lock()
	k.holder.Resume()
	k.mu.Unlock()
	k.renew()
}

// SetUncleanEpoch prevents this node from holding a strict shard's lease under any grant up to
// epoch, because it may have lost the tail of its log since then. 0 lifts the restriction.
func (g *Group) SetUncleanEpoch(epoch uint64) {
	g.lease.change(func(h *Holder) { h.SetUncleanEpoch(epoch) })
}

// SetDataLost records whether this node has lost its data. If so, it holds no lease on a shard that
// has other members or, unless Options.ServesAlone is set, slots.
func (g *Group) SetDataLost(lost bool) { g.lease.change(func(h *Holder) { h.SetDataLost(lost) }) }

// change applies fn to the holder and makes the result take effect immediately.
func (k *leaseKeeper) change(fn func(*Holder)) {
	k.mu.Lock()
	fn(k.holder)
	k.publish()
	k.mu.Unlock()
	k.renew()
}

// refresh applies a change in the conditions that usableUntil checks.
func (k *leaseKeeper) refresh() { k.change(func(*Holder) {}) }

// usableUntil returns the time until which this node may use its lease. The caller must hold k.mu.
func (k *leaseKeeper) usableUntil() time.Duration {
	const expired = 1 // unlike 0, it keeps Leased true
	until, now, t := k.holder.Until(), k.g.o.Clock.Now(), k.holder.table
	switch {
	case until <= now:
		return until
	case k.g.diverged.Load() || t.Generation < k.g.latestGeneration(t.Cluster):
		return expired
	case k.until.Load() <= int64(now) && (k.surveying || k.mustSurvey(now)):
		if !k.surveying {
			k.surveying = true
			wake.Notify(k.surveyNow)
		}
		return expired
	}
	k.heldEpoch = k.holder.shard.Epoch
	return until
}

// renew triggers an immediate renewal.
func (k *leaseKeeper) renew() {
	wake.Notify(k.renewNow)
}

// publish makes the holder's lease expiry visible to Serving. The caller must hold k.mu.
func (k *leaseKeeper) publish() {
	until := int64(k.usableUntil())
	before := k.until.Swap(until)
	// Read the clock after the swap, so that OnLease fires whenever a caller may have seen the
	// lease as expired.
	if now := int64(k.g.o.Clock.Now()); before <= now && now < until {
		k.g.o.OnLease()
	}
}

func (k *leaseKeeper) run() {
	var wg sync.WaitGroup
	defer wg.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	var learned *Table
	due, tries := time.Duration(0), 0
	for {
		t, changed := k.g.changed()
		now := k.g.o.Clock.Now()
		k.mu.Lock()
		if t != learned {
			held := k.holder.shard
			k.holder.Learn(t)
			if learned = t; held == nil || k.holder.Until() == 0 {
				due, tries = now, 0
			}
		}
		var r Renewal
		begin := false
		if now >= due {
			if r, begin = k.holder.Begin(now); begin {
				due = now + k.interval(now, tries)
				tries++
			} else {
				due = now + k.g.Lease()
			}
		}
		k.publish()
		k.mu.Unlock()
		if begin {
			r.table = stampOf(t)
			k.send(&wg, t.Voters, r)
		}
		timer.Reset(max(due-now, time.Millisecond))
		select {
		case <-changed:
		case <-k.renewNow:
			due, tries = 0, 0
		case <-timer.C:
		case <-k.g.ctx.Done():
			return
		}
	}
}

// firstRenewInterval is the time between the first two renewals under a grant. Most voters may
// learn of the grant slightly later than this node.
const firstRenewInterval = 10 * time.Millisecond

// interval returns the time until the next renewal. Without a lease it starts short and backs off.
func (k *leaseKeeper) interval(now time.Duration, tries int) time.Duration {
	lease := k.g.Lease()
	for _, v := range k.holder.table.Voters {
		lease = min(lease, cmp.Or(k.limits[v], lease))
	}
	if now < k.holder.Until() {
		return lease / 3
	}
	return min(max(lease/20, firstRenewInterval), firstRenewInterval<<min(tries, 10))
}

func (k *leaseKeeper) send(wg *sync.WaitGroup, voters []slotmap.NodeID, r Renewal) {
	for _, v := range voters {
		wg.Go(func() {
			p := k.negotiate(v, r)
			k.mu.Lock()
			shortened := k.noteLimit(v, p)
			prevUntil := k.holder.Until()
			k.holder.Answered(v, r.Round, p)
			got := k.holder.Until()
			k.publish()
			k.mu.Unlock()
			if prevUntil == 0 && got > 0 || shortened {
				k.renew() // the interval has changed
			}
		})
	}
}

// negotiate requests a promise, or a shorter one if the voter cannot save the duration.
func (k *leaseKeeper) negotiate(voter slotmap.NodeID, r Renewal) Promise {
	p := k.ask(voter, r)
	if p.Limit == 0 {
		return p
	}
	r.Lease = p.Limit
	p = k.ask(voter, r)
	p.Limit = r.Lease
	return p
}

// noteLimit records the limit of a promise, and reports whether renewals must become more frequent.
// The caller must hold k.mu.
func (k *leaseKeeper) noteLimit(voter slotmap.NodeID, p Promise) (shortened bool) {
	if !p.Granted {
		return false
	}
	was := k.limits[voter]
	if delete(k.limits, voter); p.Limit == 0 {
		return false
	}
	k.limits[voter] = p.Limit
	return was == 0 || p.Limit < was
}

// timeout returns how long to wait for a voter's promise before reconnecting.
func (k *leaseKeeper) timeout(voter slotmap.NodeID) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return max(k.g.Lease()/3, k.slow[voter])
}

// adapt sets a voter's timeout from the duration of a call. With a fixed timeout, a primary behind
// a slow link would never see a promise, and would not be replaced either, because it is alive.
// The limit leaves time for the round trips of a new connection.
func (k *leaseKeeper) adapt(voter slotmap.NodeID, took time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if delete(k.slow, voter); 2*took > k.g.Lease()/3 {
		k.slow[voter] = min(2*took, 3*k.g.Lease())
	}
}

func (k *leaseKeeper) ask(voter slotmap.NodeID, r Renewal) Promise {
	if voter == k.g.o.Self {
		return k.g.renew(r)
	}
	ctx, cancel := context.WithTimeout(k.g.ctx, k.timeout(voter))
	defer cancel()
	began := k.g.o.Clock.Now()
	b, err := k.g.peers.call(ctx, voter, callRenew, appendRenewal(nil, r))
	if err == nil || ctx.Err() != nil {
		k.adapt(voter, k.g.o.Clock.Now()-began)
	}
	if err != nil {
		return Promise{}
	}
	d := newDecoder(b)
	p := Promise{Granted: d.Byte() == answerDone, Index: d.Uvarint()}
	if d.Len() > 0 { // absent in 1.0.0-rc.1
		p.Limit = d.duration()
	}
	if d.Failed() || !k.g.o.Settings.Applied(string(d.Rest())) {
		return Promise{}
	}
	return p
}
