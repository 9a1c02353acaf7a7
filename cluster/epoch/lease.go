package epoch

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Renewal asks one voter for a lease.
type Renewal struct {
	Cluster    slotmap.NodeID
	Generation uint64
	// Session is chosen at random each time a node starts, and Round counts its renewals. Together
	// they distinguish a delayed release from a current one.
	Session, Round uint64
	Shard          ShardID
	Node           slotmap.NodeID
	// Epoch is the epoch of the node's grant as primary.
	Epoch uint64
	// Lease is the duration for which the node requests the lease.
	Lease time.Duration

	table stamp // of the node's table
}

// Promise is a voter's response to a Renewal.
type Promise struct {
	// Granted is set if the voter will let no other node hold the lease for the requested duration
	// from now.
	Granted bool
	// Index is the last index in the voter's log. The promise counts once the holder's table has
	// reached it.
	Index uint64
	// Limit, if not 0, is the longest lease that the voter can promise, which is shorter than the
	// Renewal's. A granted promise then lasts only that long.
	Limit time.Duration
}

// serveTenths is the fraction of a lease, in tenths, during which its holder serves. Voters wait
// for the full lease, which tolerates any clock drift rate r with 9/10 <= (1-r)/(1+r), that is, up
// to 5%.
const serveTenths = 9

// foundingGrace is how long a newly formed Raft group waits before replacing a primary that has not
// renewed yet. Such a primary may keep serving briefly after it learns of the group.
const foundingGrace = 5 * time.Second

// maxLease limits how long a request can make a voter wait.
const maxLease = time.Hour

// Holder is the primary's side of its shard's lease. It reads no clock and does no I/O.
type Holder struct {
	node    slotmap.NodeID
	lease   time.Duration
	session uint64
	round   uint64
	rounds  map[uint64]round // the recent ones
	table   *Table
	shard   *Shard // nil if there is no lease to hold
	acks    map[slotmap.NodeID]*ack
	until   time.Duration
	// released is the epoch of the grant whose lease was released, or 0. uncleanEpoch is the
	// greatest grant epoch under which this node may not hold a strict shard's lease, because it
	// may have lost the tail of its log since.
	released, uncleanEpoch uint64
	// lost is set if this node has lost its data. It then holds no lease while its shard has other
	// members, which may have the data, or has slots, unless servesAlone is set.
	lost, servesAlone bool
}

// round is the start of a round of renewals, and the duration that they request.
type round struct{ began, lease time.Duration }

// expires returns the end of the lease that a promise with the given Limit supports.
func (r round) expires(limit time.Duration) time.Duration {
	return r.began + min(r.lease, cmp.Or(limit, r.lease))*serveTenths/10
}

// ack records one voter's promises. until is the expiry time of the last renewal that counts. next
// is that of a later renewal, which counts once the table reaches index.
type ack struct {
	until, next time.Duration
	index       uint64
	counts      bool
}

// NewHolder returns the Holder for a node that has just started. session must be random.
func NewHolder(node slotmap.NodeID, lease time.Duration, session uint64) *Holder {
	h := &Holder{node: node, lease: lease, session: session}
	h.Learn(empty())
	return h
}

// Learn installs a newer table. Promises made for a different grant are discarded.
func (h *Holder) Learn(t *Table) {
	s := t.ShardOf(h.node)
	if s != nil && (s.Primary != h.node || s.Epoch == h.released || s.Strict && s.Epoch <= h.uncleanEpoch || h.awaitsData(t, s)) || t.YieldedTo != "" {
		s = nil
	}
	same := h.shard != nil && s != nil && h.shard.ID == s.ID && h.shard.Epoch == s.Epoch &&
		h.table.Cluster == t.Cluster && h.table.Generation == t.Generation
	h.table, h.shard = t, s
	if !same {
		h.drop()
	}
	h.extend()
}

func (h *Holder) awaitsData(t *Table, s *Shard) bool {
	return h.lost && (len(s.Members) > 1 || !h.servesAlone && t.SlotsOf(s.ID).Len() > 0)
}

func (h *Holder) drop() {
	h.rounds = make(map[uint64]round)
	h.acks = make(map[slotmap.NodeID]*ack)
	h.until = 0
}

// Begin starts a round of renewals. The caller sends the result to all of the table's voters. Begin
// returns false if there is no lease to hold.
func (h *Holder) Begin(now time.Duration) (Renewal, bool) {
	if h.shard == nil {
		return Renewal{}, false
	}
	maps.DeleteFunc(h.rounds, func(_ uint64, r round) bool { return r.expires(0) < now })
	h.round++
	h.rounds[h.round] = round{began: now, lease: h.lease}
	return h.renewal(), true
}

func (h *Holder) renewal() Renewal {
	return Renewal{
		Cluster: h.table.Cluster, Generation: h.table.Generation, Session: h.session, Round: h.round,
		Shard: h.shard.ID, Node: h.node, Epoch: h.shard.Epoch, Lease: h.lease,
	}
}

// Answered records a voter's promise for a round. Late, duplicate and lost responses are harmless.
func (h *Holder) Answered(voter slotmap.NodeID, round uint64, p Promise) {
	r, ok := h.rounds[round]
	if !ok || !p.Granted {
		return
	}
	a := h.acks[voter]
	if a == nil {
		a = &ack{}
		h.acks[voter] = a
	}
	if expires := r.expires(p.Limit); expires > a.next || a.index == 0 {
		a.next, a.index = expires, p.Index
	}
	h.extend()
}

// extend advances the lease to the latest time that a quorum has promised.
func (h *Holder) extend() {
	var promised []time.Duration
	for _, v := range h.table.Voters {
		a := h.acks[v]
		if a == nil {
			continue
		}
		if a.index <= h.table.Version {
			a.until, a.counts = a.next, true
		}
		if a.counts {
			promised = append(promised, a.until)
		}
	}
	need := majority(len(h.table.Voters))
	if h.shard == nil || need == 0 || len(promised) < need {
		return
	}
	slices.Sort(promised)
	h.until = max(h.until, promised[len(promised)-need])
}

// Until returns the lease's expiry time. The lease is valid strictly before it.
func (h *Holder) Until() time.Duration { return h.until }

// Release gives up the lease immediately, until the next grant or a call to Resume. The node must
// not serve from this point on. The caller sends the result to all voters.
func (h *Holder) Release() (Renewal, bool) {
	if h.shard == nil {
		return Renewal{}, false
	}
	h.round++
	r := h.renewal()
	h.drop()
	h.released, h.shard = h.shard.Epoch, nil
	return r, true
}

// Resume undoes Release.
func (h *Holder) Resume() {
	h.released = 0
	h.Learn(h.table)
}

// SetUncleanEpoch prevents holding a strict shard's lease under any grant up to epoch. 0 lifts the
// restriction.
func (h *Holder) SetUncleanEpoch(epoch uint64) {
	h.uncleanEpoch = epoch
	h.Learn(h.table)
}

// SetDataLost records whether this node has lost its data.
func (h *Holder) SetDataLost(lost bool) {
	h.lost = lost
	h.Learn(h.table)
}

// majority returns the quorum size for n voters, or 0 if n is 0.
func majority(n int) int {
	if n == 0 {
		return 0
	}
	return n/2 + 1
}

// Voter is the voter's side of all leases. A voter that may have forgotten its promises grants
// nothing after it starts until the longest of them has expired (the quiet period).
type Voter struct {
	// Fresh is set in the first run of this voter's log, which needs no quiet period.
	//
	// The only promises that such a voter could have forgotten were made by the same node with an
	// earlier log, which was lost or discarded. Those promises no longer matter, because a log is
	// never swapped for another in one step (repairOne). The voter with the old log is removed
	// first, so the voter with the new log appears two configurations later at the earliest. Leases
	// from the old configuration expire before that later configuration takes effect; see "Lease
	// safety" in the package comment. A log that has not been added yet has no table, so it
	// promises nothing. An identity file without its directory is treated as a lost log (Open). A
	// new generation (Recover) is never fresh, because its configuration has no predecessor.
	//
	// A fresh voter still agrees to no failover for a full lease. If it has never heard from the
	// primary, it waits at least foundingGrace, because the initial primaries serve before they
	// hold a lease.
	Fresh bool
	// invited is set in the first run of a log that a new generation's leader has asked for. It
	// needs no quiet period either: the leader adds no voter during its own. Without this, the
	// second voter would interrupt all leases, because a quorum of two needs both.
	invited bool
	// adopted is the Raft group's first table and the time it was applied, if this voter applied
	// it. For foundingGrace afterwards, only a shard's initial primary gets a promise, because it
	// may be serving without a lease. The restriction ends once that primary has held a lease,
	// which then fences it.
	adopted *adopted
	lease   time.Duration
	start   time.Duration
	quiet   time.Duration // the length of the quiet period
	held    map[ShardID]held
}

type held struct {
	node           slotmap.NodeID
	epoch          uint64
	session, round uint64
	until          time.Duration
	// The primary with epoch deposed gets no promise before fencedUntil.
	deposed     uint64
	fencedUntil time.Duration
}

// NewVoter returns a Voter that has just started.
func NewVoter(lease, now time.Duration) *Voter {
	return &Voter{lease: lease, start: now, quiet: lease, held: make(map[ShardID]held)}
}

// Renew handles a renewal. t is the voter's own table, and index is the last index in its log.
func (v *Voter) Renew(now time.Duration, t *Table, index uint64, r Renewal) Promise {
	s := t.Shard(r.Shard)
	refused := Promise{Index: index}
	switch {
	case t.Cluster != r.Cluster || t.Generation != r.Generation || t.YieldedTo != "":
		return refused
	case s == nil || s.Primary != r.Node || s.Epoch != r.Epoch:
		return refused
	case v.QuietLeft(now) > 0 || r.Lease > maxLease:
		return refused
	}
	h := v.held[r.Shard]
	switch {
	case h.node != r.Node && now < h.until:
		return refused
	case h.deposed == r.Epoch && now < h.fencedUntil:
		return refused
	case h.node == "" && v.founding(now, r):
		return refused
	case h.node == r.Node && h.session == r.Session && r.Round < h.round:
		return refused // superseded by a later renewal or release
	}
	until := now + r.Lease
	if h.node == r.Node {
		// Never shorten a promise, however late this renewal is processed.
		until = max(until, h.until)
	}
	h.node, h.epoch, h.session, h.round, h.until = r.Node, r.Epoch, r.Session, r.Round, until
	v.held[r.Shard] = h
	v.prune(now, t)
	return Promise{Granted: true, Index: index}
}

// QuietLeft returns the remaining duration of this voter's quiet period.
func (v *Voter) QuietLeft(now time.Duration) time.Duration {
	if v.Fresh || v.invited {
		return 0
	}
	return max(0, v.start+v.quiet-now)
}

// dependsOnFresh reports whether this voter's obligations still depend on Fresh. They do until a
// full lease and foundingGrace have both passed since the voter started and applied its first
// table.
func (v *Voter) dependsOnFresh(now time.Duration) bool {
	return v.Fresh && (v.adopted == nil || now < max(v.start, v.adopted.at)+max(v.quiet, foundingGrace))
}

// retire stops this voter from making any further promises.
func (v *Voter) retire() { v.Fresh, v.invited, v.start = false, false, math.MaxInt64/2 }

// founding reports whether the shard's initial primary is another node and may still be serving
// without a lease.
func (v *Voter) founding(now time.Duration, r Renewal) bool {
	if v.adopted == nil || !v.Fresh && !v.adopted.recent || now >= v.adopted.at+foundingGrace {
		return false
	}
	first := v.adopted.table.Shard(r.Shard)
	return first != nil && first.Primary != r.Node
}

// Release ends a lease at its holder's request.
func (v *Voter) Release(r Renewal) {
	h := v.held[r.Shard]
	if h.node == r.Node && h.session == r.Session && r.Round > h.round {
		h.round, h.until = r.Round, 0
		v.held[r.Shard] = h
	}
}

// Agree returns 0 if the lease of the primary with the given epoch has expired, so that it may be
// replaced. That primary then gets no new promise for a full lease. Otherwise Agree returns how
// long to wait.
func (v *Voter) Agree(now time.Duration, shard ShardID, epoch uint64) (wait time.Duration) {
	h := v.held[shard]
	since := v.start + v.quiet
	if v.Fresh && h.epoch != epoch {
		since = v.start + max(v.quiet, foundingGrace)
	}
	if v.adopted != nil && (v.Fresh || v.adopted.recent) && h.epoch != epoch {
		since = max(since, v.adopted.at+foundingGrace)
	}
	if wait = max(since, h.until) - now; wait > 0 {
		return wait
	}
	h.deposed, h.fencedUntil = epoch, now+v.lease
	v.held[shard] = h
	return 0
}

// prune removes deleted shards, so that the map stays proportional to the table.
func (v *Voter) prune(now time.Duration, t *Table) {
	if len(v.held) <= 2*len(t.Shards)+16 {
		return
	}
	for id, h := range v.held {
		if t.Shard(id) == nil && now >= h.until && now >= h.fencedUntil {
			delete(v.held, id)
		}
	}
}
