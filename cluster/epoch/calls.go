package epoch

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Response codes, sent as the first byte of a response. Their values must not change.
const (
	answerDone         = 1
	answerNotLeader    = 2 // followed by the leader's ID, or zeros if unknown
	answerUnknown      = 3 // the outcome is unknown
	answerRefused      = 4
	answerNoNewerTable = 5
	answerDigest       = 6 // see askDigest
	followTimeout      = time.Second
)

// answer handles one call. It returns nil for an unknown or malformed call, which closes the
// connection.
func (g *Group) answer(ctx context.Context, k kind, body []byte) []byte {
	d := newDecoder(body)
	switch k {
	case callPropose:
		return g.answerPropose(ctx, body)
	case callFollow:
		return g.answerFollow(ctx, d)
	case callInvite:
		return g.answerInvite(d)
	case callRenew:
		return g.answerRenew(d)
	case callRelease:
		if r := d.renewal(); !d.Failed() {
			if m := g.memberOf(r.Cluster, r.Generation); m != nil {
				m.release(r)
			}
			return []byte{answerDone}
		}
	case callAgree:
		return g.answerAgree(d)
	case callOffer:
		return g.answerOffer(ctx, d)
	case callLeave:
		return g.answerLeave(d)
	case callBallot:
		return g.answerBallot(d)
	case callClaim:
		return g.answerState()
	}
	return nil
}

// memberOf returns this node's member if it belongs to the given cluster and generation, and nil
// otherwise.
func (g *Group) memberOf(cluster slotmap.NodeID, generation uint64) *member {
	if m := g.member(); m != nil && m.id.cluster == cluster && m.id.generation == generation {
		return m
	}
	return nil
}

func (g *Group) answerPropose(ctx context.Context, body []byte) []byte {
	r, err := decodeRequest(body)
	if err != nil {
		return nil
	}
	m := g.activeMember()
	if m == nil || !m.isLeader() {
		return g.notLeader(m)
	}
	// The table is for a Raft group or generation that this node has left.
	if r.Op == OpAdopt && (r.Table == nil || r.Table.Cluster != m.id.cluster || r.Table.Generation != m.id.generation) {
		return g.notLeader(nil)
	}
	res, err := g.commit(ctx, m, r, body)
	switch {
	case errors.Is(err, raft.ErrNotLeader):
		return g.notLeader(m)
	case err != nil:
		return []byte{answerUnknown}
	}
	return appendResult([]byte{answerDone}, res)
}

func (g *Group) notLeader(m *member) []byte {
	b := []byte{answerNotLeader}
	if m == nil {
		return slotmap.NodeID("").Append(b)
	}
	return m.leader().Append(b)
}

// answerFollow responds with a table newer than the caller's as soon as there is one.
func (g *Group) answerFollow(ctx context.Context, d *decoder) []byte {
	theirs := &Table{Cluster: d.id(), Generation: d.Uvarint(), Version: d.Uvarint(), Granted: d.Byte() == 1}
	if d.Failed() {
		return nil
	}
	if d.Len() > 0 {
		return g.answerDigest(d)
	}
	timer := time.NewTimer(followTimeout)
	defer timer.Stop()
	for {
		t, changed := g.changed()
		if t.Formed() && supersedes(t, theirs) && !g.diverged.Load() {
			return appendTable([]byte{answerDone}, t, false)
		}
		select {
		case <-changed:
		case <-timer.C:
			if m := g.member(); m == nil || !m.isFollowing(2*g.o.Election) {
				return g.notLeader(m) // a newer table may exist that has not reached this node
			}
			return []byte{answerNoNewerTable}
		case <-ctx.Done():
			return []byte{answerNoNewerTable}
		}
	}
}

func (g *Group) answerInvite(d *decoder) []byte {
	cluster, generation, round := d.id(), d.Uvarint(), uint64(0)
	if d.Len() > 0 {
		round = d.Uvarint()
	}
	if d.Failed() || cluster == "" {
		return nil
	}
	var incarnation uint64
	var err error
	if round > 0 {
		incarnation, err = g.joinAsFirstVoter(ballot{round, cluster})
	} else {
		incarnation, err = g.join(cluster, generation)
	}
	if err != nil {
		if !errors.Is(err, errOtherGroup) && g.ctx.Err() == nil {
			g.o.Logger.Error("failed to become a voter", "err", err)
		}
		return []byte{answerRefused}
	}
	return binary.AppendUvarint([]byte{answerDone}, incarnation)
}

func appendRenewal(b []byte, r Renewal) []byte {
	b = r.Cluster.Append(b)
	for _, v := range []uint64{r.Generation, r.Session, r.Round, r.Epoch, uint64(r.Lease)} {
		b = binary.AppendUvarint(b, v)
	}
	b = r.Shard.Append(b)
	return r.table.append(r.Node.Append(b))
}

func (d *decoder) renewal() Renewal {
	return Renewal{
		Cluster: d.id(), Generation: d.Uvarint(), Session: d.Uvarint(), Round: d.Uvarint(), Epoch: d.Uvarint(),
		Lease: d.duration(), Shard: d.id(), Node: d.id(), table: d.stamp(),
	}
}

func (d *decoder) duration() time.Duration {
	v := d.Uvarint()
	if v > uint64(maxLease) {
		d.Fail()
		return 0
	}
	return time.Duration(v)
}

func (g *Group) answerRenew(d *decoder) []byte {
	r := d.renewal()
	if d.Failed() {
		return nil
	}
	p := g.renew(r)
	b := []byte{answerRefused}
	if p.Granted {
		b[0] = answerDone
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, p.Index), uint64(p.Limit))
	return append(b, g.o.Settings.Text()...)
}

// renew handles a renewal as a voter, including this node's own renewals.
func (g *Group) renew(r Renewal) Promise {
	m := g.memberOf(r.Cluster, r.Generation)
	if m == nil || r.Generation < g.latestGeneration(r.Cluster) || g.disputes(m, r.table) {
		return Promise{}
	}
	now := g.o.Clock.Now()
	if limit := g.promiseLimit(now, r.Lease); limit < r.Lease {
		return Promise{Limit: limit} // a holder of 1.0.0-rc.1 would not notice a shorter promise
	}
	return m.renew(now, r)
}

func (g *Group) answerAgree(d *decoder) []byte {
	cluster, generation, shard, epoch := d.id(), d.Uvarint(), d.id(), d.Uvarint()
	if d.Failed() {
		return nil
	}
	m := g.memberOf(cluster, generation)
	if m == nil {
		return []byte{answerRefused}
	}
	wait := m.agree(g.o.Clock.Now(), shard, epoch)
	return binary.AppendUvarint([]byte{answerDone}, uint64(min(wait, maxLease)))
}

func (g *Group) answerOffer(ctx context.Context, d *decoder) []byte {
	shard, epoch := d.id(), d.Uvarint()
	if d.Failed() {
		return nil
	}
	return appendOffer([]byte{answerDone}, g.offer(ctx, shard, epoch))
}

func (g *Group) offer(ctx context.Context, shard ShardID, epoch uint64) Offer {
	if g.o.Offer == nil {
		return Offer{Node: g.o.Self}
	}
	o := g.o.Offer(ctx, shard, epoch)
	o.Node = g.o.Self
	return o
}

func appendOffer(b []byte, o Offer) []byte {
	b = append(b, bit(o.Willing, 1)|bit(o.Unclean, 2))
	for _, v := range []uint64{o.Term, o.Offset, o.Priority} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func (d *decoder) offer(node slotmap.NodeID) Offer {
	flags := d.Byte()
	return Offer{Node: node, Willing: flags&1 != 0, Unclean: flags&2 != 0, Term: d.Uvarint(), Offset: d.Uvarint(), Priority: d.Uvarint()}
}
