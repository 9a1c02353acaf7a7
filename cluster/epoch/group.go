package epoch

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// Options configure a Group.
type Options struct {
	// Dir is the Group's private directory. A full sync never copies it, because votes belong to
	// one node.
	Dir    string
	Self   slotmap.NodeID
	Dialer Dialer
	// Lease is the initial duration of this node's leases, counted from its last renewal
	// (cluster-node-timeout). See Group.SetLease.
	Lease time.Duration
	// Election is Raft's election timeout. The default is a third of Lease, clamped to between 300
	// ms and 1 s.
	Election time.Duration
	// DeadVoterTimeout is how long a failed voter is retained. The default is 30 s.
	DeadVoterTimeout time.Duration
	// Seen returns the greatest epoch observed in gossip. It may be nil.
	Seen func() uint64
	// Offer returns this node's offer when its shard needs a new primary. The node must durably
	// promise to accept nothing more from a primary of that epoch or an earlier one. If Offer is
	// nil, this node is never a candidate.
	Offer func(ctx context.Context, shard ShardID, epoch uint64) Offer
	// Survey asks the other nodes, including those that have forgotten this one, for the latest
	// generation of a cluster's Raft group. It may be nil.
	Survey func(ctx context.Context, cluster slotmap.NodeID) uint64
	// Settings are a condition of each lease. They may be nil.
	Settings Settings
	// OnLease, if not nil, is called when this node acquires its lease. It must not block.
	OnLease func()
	// UncleanEpoch is nonzero if this node may have lost the tail of its log. See
	// Group.SetUncleanEpoch.
	UncleanEpoch uint64
	// Lost is set if this node has lost its data. See Group.SetDataLost. ServesAlone lets it
	// serve a shard without replicas nevertheless.
	Lost, ServesAlone bool
	// Manual disables automatic failover: a failed primary is only replaced by an explicit request.
	Manual bool
	// Clock times leases. The default is Boottime.
	Clock Clock
	// FS holds Dir. The default is the operating system's file system.
	FS vfs.FS
	// OpenStore opens the Raft log. The default uses raft-wal, which bypasses FS.
	OpenStore StoreOpener
	Logger    *slog.Logger
}

func (o *Options) defaults() error {
	if o.Dir == "" || o.Self == "" || o.Dialer == nil || o.Lease <= 0 {
		return errors.New("epoch: Dir, Self, Dialer and Lease are required")
	}
	o.Election = cmp.Or(o.Election, min(max(o.Lease/3, 300*time.Millisecond), time.Second))
	o.DeadVoterTimeout = cmp.Or(o.DeadVoterTimeout, 30*time.Second)
	if o.Seen == nil {
		o.Seen = func() uint64 { return 0 }
	}
	if o.Survey == nil {
		o.Survey = func(context.Context, slotmap.NodeID) uint64 { return 0 }
	}
	if o.Settings == nil {
		o.Settings = noSettings{}
	}
	if o.OnLease == nil {
		o.OnLease = func() {}
	}
	if o.Clock == nil {
		o.Clock = Boottime{}
	}
	o.FS = cmp.Or(o.FS, vfs.Default)
	if o.OpenStore == nil {
		o.OpenStore = openWAL
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// Group is this node's handle on the cluster's Raft group, in which it is either a voter or a
// follower of the table.
type Group struct {
	o          Options
	dir        stateDir
	ctx        context.Context
	cancel     context.CancelFunc
	wg         sync.WaitGroup
	peers      *peers
	lease      *leaseKeeper
	duration   atomic.Int64 // see Lease
	longest    longestLease
	table      atomic.Pointer[Table]
	view       atomic.Pointer[View]
	placedAt   atomic.Int64  // see settling
	wakeLead   chan struct{} // wakes lead
	openFailed atomic.Bool   // see resume
	wakeRepair chan struct{} // wakes repair

	tableLost bool                     // the saved table was unreadable at startup
	diverged  atomic.Bool              // see audit
	outvoted  sync.Map                 // IDs of the voters whose tables were refuted
	successor atomic.Pointer[identity] // see superseded.go

	// recoverMu serializes recoveries, and is acquired before memberMu. See recover_claim.go.
	recoverMu  wake.Mutex
	recovering atomic.Bool

	// saveMu guards two files and their contents. It is acquired after memberMu.
	saveMu         wake.Mutex
	saved          *Table
	savedSuccessor *identity

	// memberMu is held while the member is replaced, which involves disk I/O. mu is never held
	// while blocking.
	memberMu   wake.Mutex
	acceptor   acceptor // guarded by memberMu
	ballotLost bool     // guarded by memberMu
	mu         struct {
		sync.Mutex
		closed   bool
		member   *member
		changed  chan struct{} // closed when the table changes
		conns    map[net.Conn]struct{}
		replaced map[ShardID]time.Duration // when this leader last replaced a primary
	}
}

// ErrClosed is returned after the Group has been closed.
var ErrClosed = errors.New("epoch: closed")

// Open opens or creates this node's Raft group state. If no Raft group exists, the Group waits
// until Bootstrap is called on some node.
func Open(o Options) (*Group, error) {
	if err := o.defaults(); err != nil {
		return nil, err
	}
	if err := makeDir(o.FS, o.Dir); err != nil {
		return nil, err
	}
	g := &Group{o: o, dir: newStateDir(o.FS, o.Dir), wakeLead: make(chan struct{}, 1), wakeRepair: make(chan struct{}, 1)}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.peers = newPeers(g.ctx, o.Dialer)
	g.duration.Store(int64(min(o.Lease, maxLease)))
	g.loadLongestLease()
	g.loadTable()
	g.loadSuccessor()
	g.view.Store(&View{})
	g.mu.changed = make(chan struct{})
	g.mu.replaced = make(map[ShardID]time.Duration)
	g.mu.conns = make(map[net.Conn]struct{})
	g.lease = newLeaseKeeper(g)
	err := g.loadAcceptor()
	if err == nil {
		err = g.resume()
	}
	if err != nil {
		g.cancel()
		return nil, err
	}
	g.wg.Go(g.follow)
	g.wg.Go(g.saveTables)
	g.wg.Go(g.lead)
	g.wg.Go(g.repair)
	g.wg.Go(g.audit)
	g.wg.Go(g.maintainLongestLease)
	g.wg.Go(g.lease.run)
	g.wg.Go(g.lease.runSurveys)
	return g, nil
}

// Close stops the Group. It is idempotent.
func (g *Group) Close() error {
	g.mu.Lock()
	if g.mu.closed {
		g.mu.Unlock()
		return nil
	}
	g.mu.closed = true
	for c := range g.mu.conns {
		_ = c.Close()
	}
	g.mu.Unlock()
	g.cancel()
	g.memberMu.Lock()
	m := g.member()
	err := g.leaveMember()
	if m != nil {
		if saveErr := g.dir.savePromises(m, g.o.Clock.Now()); saveErr != nil {
			g.o.Logger.Warn("failed to save lease state; this voter will grant no leases for one node timeout after it restarts", "err", saveErr)
		}
	}
	g.memberMu.Unlock()
	g.wg.Wait()
	g.peers.close()
	return err
}

// Serve handles a connection from another node's Dialer. It returns after the connection has ended
// and been closed.
func (g *Group) Serve(conn net.Conn) {
	g.mu.Lock()
	if g.mu.closed {
		g.mu.Unlock()
		_ = conn.Close()
		return
	}
	g.mu.conns[conn] = struct{}{}
	g.wg.Add(1)
	g.mu.Unlock()
	defer g.wg.Done()
	done := func() {
		g.mu.Lock()
		delete(g.mu.conns, conn)
		g.mu.Unlock()
	}
	_ = conn.SetReadDeadline(time.Now().Add(helloTimeout))
	var purpose [1]byte
	if _, err := conn.Read(purpose[:]); err != nil {
		purpose[0] = 0
	}
	switch purpose[0] {
	case purposeCalls:
		_ = conn.SetReadDeadline(time.Time{})
		serveCalls(g.ctx, conn, g.answer)
	case purposeRaft:
		c := &served{Conn: conn, closed: make(chan struct{})}
		if g.serveRaft(c) {
			<-c.closed
			done()
			return
		}
	}
	_ = conn.Close()
	done()
}

// served is a connection owned by Raft. It signals when Raft closes it.
type served struct {
	net.Conn
	once   sync.Once
	closed chan struct{}
}

func (c *served) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func (g *Group) serveRaft(conn net.Conn) bool {
	var hello [raftHello]byte
	for n := 0; n < len(hello); {
		k, err := conn.Read(hello[n:])
		if err != nil {
			return false
		}
		n += k
	}
	_ = conn.SetReadDeadline(time.Time{})
	m := g.member()
	if m == nil || m.id != decodeIdentity(hello[:]) {
		return false
	}
	m.streams.offer(conn)
	return true
}

func (g *Group) member() *member {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.member
}

// activeMember returns the member, or nil if the member is left over from a formation attempt whose
// Raft group was not chosen. Such a group may have a leader, but that leader must not be given
// requests.
func (g *Group) activeMember() *member {
	m, t := g.member(), g.Table()
	if m != nil && t.Formed() && t.Cluster != m.id.cluster && m.abandoned() {
		return nil
	}
	return m
}

// enter makes this node a member with the given identity, whose directory may already exist.
// resumed is set if an earlier run has used that directory. The caller must hold g.memberMu unless
// g is not yet shared.
func (g *Group) enter(id identity, resumed bool) error {
	if err := g.leaveMember(); err != nil {
		return err
	}
	// Do not rewrite an unchanged identity, because that would fail on a full disk.
	if was, ok, err := g.dir.loadIdentity(); err != nil || !ok || was != id {
		if err := g.dir.storeIdentity(id); err != nil {
			return err
		}
	}
	left, err := g.dir.takePromises(id, g.Lease(), g.o.Clock.Now())
	if err != nil {
		return err
	}
	dir := g.dir.memberDir(id)
	_, statErr := g.o.FS.Stat(dir)
	m, err := openMember(&g.o, dir, id, g.publish)
	if err != nil {
		return err
	}
	// A voter of a new generation is never fresh: the leases promised by the previous generation
	// must expire first. See also Voter.invited.
	m.voter.Fresh = errors.Is(statErr, fs.ErrNotExist) && id.generation == 0
	m.voter.lease, m.voter.quiet = g.Lease(), g.longestLease()
	if left != nil && statErr == nil {
		m.voter = left
	}
	_ = g.saveLongestLease() // ahead of the first renewal, which retries
	if g.tableLost {
		m.skipReplay()
	}
	if resumed { // leaves time for an election before the quiet period ends
		m.recall = newRecall(m.voter.QuietLeft(g.o.Clock.Now()) - electionWait*m.config.ElectionTimeout)
	}
	if err := m.start(&g.o, g.wake, g.committedIn(id)); err != nil {
		return errors.Join(err, m.close())
	}
	g.mu.Lock()
	closed := g.mu.closed
	if !closed {
		g.mu.member = m
		if resumed {
			g.wg.Go(func() { g.recallState(m) })
		}
	}
	g.mu.Unlock()
	if closed {
		return errors.Join(ErrClosed, m.close())
	}
	return g.dir.removeOthers(id)
}

// leaveMember stops the member, if there is one.
func (g *Group) leaveMember() error {
	g.mu.Lock()
	m := g.mu.member
	g.mu.member = nil
	g.mu.Unlock()
	if m == nil {
		return nil
	}
	return m.close()
}

// join prepares this node to become a voter of a Raft group and returns its incarnation.
func (g *Group) join(cluster slotmap.NodeID, generation uint64) (uint64, error) {
	g.memberMu.Lock()
	defer g.memberMu.Unlock()
	if t := g.Table(); t.Formed() && (t.Cluster != cluster && t.Granted || t.Cluster == cluster && t.Generation > generation) {
		return 0, errOtherGroup
	}
	if generation < g.latestGeneration(cluster) {
		return 0, errOtherGroup
	}
	if m := g.member(); m != nil {
		switch {
		case m.id.cluster == cluster && m.id.generation > generation:
			return 0, errOtherGroup
		case m.id.cluster != cluster && !g.mayLeave(m, cluster):
			return 0, errOtherGroup
		}
	}
	return g.becomeMember(cluster, generation)
}

// becomeMember returns the incarnation of this node's member of a Raft group, creating the member
// if necessary. The caller must hold g.memberMu.
func (g *Group) becomeMember(cluster slotmap.NodeID, generation uint64) (uint64, error) {
	if m := g.memberOf(cluster, generation); m != nil {
		return m.id.incarnation, nil
	}
	id := identity{cluster: cluster, generation: generation, incarnation: rand.Uint64()}
	if err := g.enter(id, false); err != nil {
		return 0, err
	}
	if m := g.member(); m != nil && generation > 0 {
		m.voterMu.Lock()
		m.voter.invited = true
		m.voterMu.Unlock()
	}
	return id.incarnation, nil
}

var errOtherGroup = errors.New("epoch: this node belongs to another Raft group")

// mayLeave reports whether m may leave its Raft group for another, because its own group has
// dissolved or was never formed.
func (g *Group) mayLeave(m *member, other slotmap.NodeID) bool {
	t := m.fsm.table.Load()
	switch {
	case t.YieldedTo != "":
		return true
	case t.Granted:
		return false
	case t.Formed():
		return g.Table().Cluster == other && m.leader() == ""
	}
	return g.Table().Cluster == other && m.knownEmpty() || other < m.id.cluster || m.leader() == ""
}

// publish installs a table received from Raft or from another node, if it supersedes the current
// one.
func (g *Group) publish(t *Table) {
	for {
		cur := g.table.Load()
		if !supersedes(t, cur) {
			return
		}
		if g.table.CompareAndSwap(cur, t) {
			break
		}
	}
	g.mu.Lock()
	close(g.mu.changed)
	g.mu.changed = make(chan struct{})
	g.mu.Unlock()
}

// supersedes reports whether t should replace cur.
func supersedes(t, cur *Table) bool {
	switch {
	case !t.Formed():
		return !cur.Formed() && t.Version > cur.Version
	case !cur.Formed():
		return true
	case t.Cluster == cur.Cluster:
		return t.Newer(cur)
	default:
		return cur.YieldedTo == t.Cluster || yields(cur.Cluster, cur.Granted, t.Cluster, t.Granted)
	}
}

// yields reports whether Raft group a yields to b: a has granted nothing, and b either has granted
// something or has the smaller ID.
func yields(a slotmap.NodeID, aGranted bool, b slotmap.NodeID, bGranted bool) bool {
	return a != b && !aGranted && (bGranted || b < a)
}

// Diverged reports whether this node's table is known to differ from the majority's.
func (g *Group) Diverged() bool { return g.diverged.Load() }

// Table returns the newest table known to this node.
func (g *Group) Table() *Table { return g.table.Load() }

// changed returns the newest table and a channel that is closed when there is a newer one.
func (g *Group) changed() (*Table, <-chan struct{}) {
	g.mu.Lock()
	ch := g.mu.changed
	g.mu.Unlock()
	return g.table.Load(), ch
}

// Await waits until this node's table reaches version, typically a Result's. It also fetches the
// table from nodes that may have it, because commits reach the other nodes with a short delay.
func (g *Group) Await(ctx context.Context, version uint64) (*Table, error) {
	if t := g.Table(); t.Version >= version {
		return t, nil
	}
	fetchCtx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { g.fetch(fetchCtx, version) })
	for {
		t, ch := g.changed()
		if t.Version >= version {
			return t, nil
		}
		select {
		case <-ch:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-g.ctx.Done():
			return nil, ErrClosed
		}
	}
}

// OnChange calls fn with the current table and each newer one, from a single goroutine. Rapid
// updates are coalesced. OnChange must not be called during or after Close.
func (g *Group) OnChange(fn func(*Table)) {
	g.wg.Go(func() {
		var last *Table
		for g.ctx.Err() == nil {
			t, ch := g.changed()
			if t != last {
				fn(t)
				last = t
			}
			select {
			case <-ch:
			case <-g.ctx.Done():
			}
		}
	})
}

// Reconcile supplies the latest gossip state, which the leader uses to repair the voter set and
// replace failed primaries.
func (g *Group) Reconcile(v *View) {
	for _, n := range v.Nodes {
		g.observeGeneration(n.Cluster, n.Generation)
	}
	if !slices.EqualFunc(g.view.Load().Nodes, v.Nodes, samePlacement) {
		g.placedAt.Store(int64(g.o.Clock.Now()))
	}
	if was := g.view.Swap(v); !slices.Equal(was.Nodes, v.Nodes) {
		g.wake()
	}
}

func (g *Group) wake() {
	wake.Notify(g.wakeLead)
	wake.Notify(g.wakeRepair)
}

// Status is this node's view of the Raft group.
type Status struct {
	// State is "none", "learner" (follows the table only), or a Raft state: "Follower", "Candidate"
	// or "Leader".
	State   string
	Leader  slotmap.NodeID
	Term    uint64
	Voters  []slotmap.NodeID
	Applied uint64
	// Last is the index of the last entry in this node's log, which may be uncommitted.
	Last       uint64
	Cluster    slotmap.NodeID
	Generation uint64
	Epoch      uint64
	// Digest is the digest of the table at version Applied.
	Digest uint64
	// QuietLeft is the rest of this voter's quiet period, in which it promises no leases.
	QuietLeft time.Duration
}

// Status returns this node's view of the Raft group.
func (g *Group) Status() Status {
	t := g.Table()
	s := Status{State: "none", Voters: t.Voters, Applied: t.Version, Cluster: t.Cluster, Generation: t.Generation, Epoch: t.Epoch}
	if t.Formed() {
		s.State, s.Digest = "learner", t.Digest()
	}
	if m := g.member(); m != nil && (m.id.cluster == t.Cluster || !t.Formed()) && (has(t.Voters, g.o.Self) && m.isVoter() || m.leader() != "") {
		s.State = m.raft.State().String()
		s.Leader, s.Term, s.Last = m.leader(), m.raft.CurrentTerm(), m.raft.LastIndex()
		s.QuietLeft = m.quietLeft(g.o.Clock.Now())
	}
	return s
}

// CanVote reports whether this node is a voter whose Raft log is not known to reject entries. If
// probe is set, it also tests the disk.
func (g *Group) CanVote(ctx context.Context, probe bool) bool {
	m := g.activeMember()
	return m != nil && m.isVoter() && !m.log.failing() && (!probe || m.log.probe(ctx))
}

// SetDiskHung stops or resumes this node's heartbeats. They do not use the disk, so a leader that
// cannot commit would otherwise remain the leader and block the failovers of all shards. A
// leadership transfer needs Raft's main goroutine, which may be stuck in an append.
func (g *Group) SetDiskHung(hung bool) {
	if m := g.member(); m != nil {
		m.net.diskHung.Store(hung)
	}
}

// Reset deletes this node's Raft group state, for CLUSTER RESET. A voter must call Leave first.
func (g *Group) Reset() error {
	g.memberMu.Lock()
	defer g.memberMu.Unlock()
	if err := g.leaveMember(); err != nil {
		return err
	}
	if err := g.forgetMember(); err != nil {
		return err
	}
	g.saveMu.Lock()
	defer g.saveMu.Unlock()
	if err := errors.Join(g.dir.remove(tableFile), g.dir.remove(ballotFile), g.dir.remove(corruptBallotFile), g.dir.remove(supersededFile)); err != nil {
		return err
	}
	g.acceptor, g.ballotLost = acceptor{}, false
	g.successor.Store(nil)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.view.Store(&View{})
	g.table.Store(empty())
	close(g.mu.changed)
	g.mu.changed = make(chan struct{})
	return nil
}

// forgetMember deletes the files of a stopped member.
func (g *Group) forgetMember() error {
	if err := g.dir.remove(identityFile); err != nil {
		return err
	}
	return errors.Join(g.removeLongestLease(), g.dir.removeOthers(identity{}))
}
