package epoch

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// failover drives one Failover to completion, sending its requests and feeding it the responses.
func (g *Group) failover(m *member, t *Table, s *Shard) {
	ctx, cancel := context.WithTimeout(g.ctx, 4*g.longestLease())
	var asked sync.WaitGroup
	defer asked.Wait()
	defer cancel()
	f := NewFailover(t, s, g.grace(), 3*g.longestLease(), g.o.Clock.Now())
	events := make(chan func(now time.Duration), len(t.Voters)+len(s.Members))
	r := &replacement{g: g, m: m, t: t, s: s, events: events, ctx: ctx}
	for {
		now := g.o.Clock.Now()
		for _, step := range f.Steps(now) {
			switch {
			case step.Grant != "":
				g.grantPrimary(ctx, m, s, step.Grant)
				return
			case step.GiveUp:
				g.o.Logger.Warn("failover failed: no replica can be promoted", "shard", s.ID, "primary", s.Primary)
				return
			case step.Agree != "":
				asked.Go(func() { r.agree(f, step.Agree) })
			case step.Offer != "":
				asked.Go(func() { r.offer(f, step.Offer) })
			}
		}
		timer := time.NewTimer(max(f.Wake(now)-now, time.Millisecond))
		select {
		case fn := <-events:
			fn(g.o.Clock.Now())
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return
		}
		timer.Stop()
		if !m.isLeader() || m.fsm.table.Load().Shard(s.ID) != s || !g.mustReplace(s) {
			return // leadership was lost, the shard changed, or failover is no longer needed
		}
	}
}

// mustReplace reports whether a shard needs a new grant, because its primary has failed, has lost
// its data, or may have lost acknowledged writes in an unclean restart.
func (g *Group) mustReplace(s *Shard) bool {
	n := g.view.Load().node(s.Primary)
	return n == nil || !n.Alive || n.Lost && len(s.Members) > 1 || n.Unclean && s.Strict && !g.grantedRecently(s.ID)
}

// grantedRecently reports whether this leader has just replaced the shard's primary. Gossip may
// still show the new primary's unclean restart.
func (g *Group) grantedRecently(id ShardID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	at, ok := g.mu.replaced[id]
	return ok && g.o.Clock.Now()-at < g.Lease()+replacedFor
}

// replacedFor, plus one lease, is how long a grant counts as recent; see grantedRecently.
const replacedFor = 2 * time.Second

// grace returns how long a failover waits for unresponsive members once others have responded.
func (g *Group) grace() time.Duration { return max(g.Lease()/10, 20*time.Millisecond) }

// replacement sends a Failover's requests. Canceling ctx aborts those in flight.
type replacement struct {
	g      *Group
	m      *member
	t      *Table
	s      *Shard
	ctx    context.Context
	events chan func(now time.Duration)
}

func (r *replacement) deliver(fn func(now time.Duration)) {
	select {
	case r.events <- fn:
	case <-r.ctx.Done():
	}
}

// agree asks a voter whether the old primary's lease has expired, and passes the response to f.
func (r *replacement) agree(f *Failover, voter slotmap.NodeID) {
	if voter == r.g.o.Self {
		wait := r.m.agree(r.g.o.Clock.Now(), r.s.ID, r.s.Epoch)
		r.deliver(func(now time.Duration) { f.Agreed(now, voter, wait) })
		return
	}
	body := r.t.Cluster.Append(nil)
	body = binary.AppendUvarint(body, r.t.Generation)
	body = r.s.ID.Append(body)
	body = binary.AppendUvarint(body, r.s.Epoch)
	d, ok := r.ask(voter, callAgree, body)
	if wait := d.duration(); ok && !d.Failed() {
		r.deliver(func(now time.Duration) { f.Agreed(now, voter, wait) })
	}
}

// offer asks a shard member for its log position and whether it may be promoted, and passes the
// response to f.
func (r *replacement) offer(f *Failover, node slotmap.NodeID) {
	if node == r.g.o.Self {
		o := r.g.offer(r.ctx, r.s.ID, r.s.Epoch)
		r.deliver(func(time.Duration) { f.Offered(o) })
		return
	}
	d, ok := r.ask(node, callOffer, binary.AppendUvarint(r.s.ID.Append(nil), r.s.Epoch))
	if o := d.offer(node); ok && !d.Failed() {
		r.deliver(func(time.Duration) { f.Offered(o) })
	}
}

func (r *replacement) ask(to slotmap.NodeID, k kind, body []byte) (*decoder, bool) {
	ctx, cancel := context.WithTimeout(r.ctx, r.g.grace())
	defer cancel()
	b, err := r.g.peers.call(ctx, to, k, body)
	d := newDecoder(b)
	return d, err == nil && d.Byte() == answerDone
}

func (g *Group) grantPrimary(ctx context.Context, m *member, s *Shard, to slotmap.NodeID) {
	r := &Request{ID: NewRequestID(), Op: OpPrimary, Shard: s.ID, Node: to, Expect: s.Epoch, Strict: true, Seen: g.o.Seen()}
	res, err := g.commit(ctx, m, r, appendRequest(nil, r))
	if err == nil {
		err = res.Err()
	}
	if err != nil {
		g.o.Logger.Warn("failover not granted", "shard", s.ID, "to", to, "err", err)
		return
	}
	g.mu.Lock()
	g.mu.replaced[s.ID] = g.o.Clock.Now()
	g.mu.Unlock()
	g.o.Logger.Info("failover granted", "shard", s.ID, "from", s.Primary, "to", to, "epoch", res.Epoch)
}
