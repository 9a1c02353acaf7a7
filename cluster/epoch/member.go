package epoch

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// member is this node's Raft server and log for one Raft group. It becomes a voter when the leader
// adds it.
type member struct {
	id       identity
	openedAt time.Duration // Clock time at which it was opened
	self     slotmap.NodeID
	raft     *raft.Raft
	fsm      *fsm
	streams  *streams
	net      *commitNotifier
	log      *storage
	verified *verifiedStore // the Store of log
	recall   *recall
	config   *raft.Config
	snaps    raft.SnapshotStore

	replayEnd  uint64        // see skipReplay
	leadership chan bool     // Raft's leadership change notifications
	opened     atomic.Uint64 // last term that this member opened as leader
	pacer      changePacer
	// grantMu is held shared while a primary is granted, and exclusively during an early voter
	// removal.
	grantMu  wake.Mutex
	timeouts timeoutScale
	// leaving holds the IDs of voters that have already deleted their logs and will be removed when
	// the pacer allows it.
	leaving sync.Map
	wg      sync.WaitGroup

	voterMu sync.Mutex
	voter   *Voter

	// futureMu is held shared while waiting on a Raft future, because the future may never complete
	// if Raft shuts down in the meantime (v1.8.0, runFSM).
	futureMu wake.Mutex
	closing  bool
}

const (
	snapshotEvery = 1000 // entries
	trailingLogs  = 512
)

// openMember opens or creates a member's directory.
func openMember(o *Options, dir string, id identity, publish func(*Table)) (*member, error) {
	m := &member{id: id, openedAt: o.Clock.Now(), self: o.Self, fsm: newFSM(o.Clock, o.Lease, publish), voter: NewVoter(o.Lease, o.Clock.Now())}
	if err := makeDir(o.FS, dir); err != nil {
		return nil, err
	}
	store, err := o.OpenStore(o.FS, dir, o.Logger)
	if err != nil {
		return nil, err
	}
	verified, err := verifyStore(store, stateDir{o.FS, dir})
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	m.log, m.verified, m.snaps = newStorage(verified), verified, verified.Snapshots()
	m.recall = nothingToRecall()
	m.config = raftConfig(o)
	m.config.Logger = raftLogger(o.Logger)
	return m, nil
}

// start starts the Raft server. changed is called when the member gains or loses leadership.
func (m *member) start(o *Options, changed func(), committed committedFunc) (err error) {
	m.streams = newStreams(o.Dialer, o.Self, m.id)
	m.net = newCommitNotifier(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: m.streams, MaxPool: 2, Timeout: max(2*o.Election, time.Second), Logger: m.config.Logger,
		// Disable pipelining. A pipeline that stops receiving responses blocks replication to that
		// peer, and Shutdown, indefinitely (v1.8.0, pipelineSend).
		MaxRPCsInFlight: 1,
	}))
	votes := newVoteFilter(m.net, committed, m.recall)
	m.leadership = make(chan bool, 1)
	m.config.NotifyCh = m.leadership
	m.wg.Go(func() {
		for range m.leadership {
			votes.led.Store(true)
			changed()
		}
	})
	m.fsm.onApply = m.net.wake
	m.raft, err = raft.NewRaft(m.config, m.fsm, m.log, voteStore{m.log, m.recall}, m.snaps, votes)
	if err != nil {
		return err
	}
	m.net.start(m.raft)
	return nil
}

// maxRaftTimeout limits the time until a dead leader is replaced. If that node was in an in-sync
// set, its primary's replies wait for the next leader.
const maxRaftTimeout = 500 * time.Millisecond

func raftConfig(o *Options) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(o.Self)
	timeout := min(o.Election, maxRaftTimeout)
	c.HeartbeatTimeout, c.ElectionTimeout = timeout, timeout
	// Fencing does not depend on this timeout, so a shorter one would only make leaders on slow
	// machines step down.
	c.LeaderLeaseTimeout = timeout
	c.CommitTimeout = o.Election / 2 // commitNotifier sends commits immediately
	c.SnapshotThreshold, c.TrailingLogs = snapshotEvery, trailingLogs
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	return c
}

// close stops the member. It is idempotent if Raft's Shutdown is.
func (m *member) close() error {
	m.log.end()
	m.recall.markAsked() // Shutdown waits for the requests that wait for this
	m.futureMu.Lock()    // a leader without a quorum fails its futures promptly
	m.closing = true
	m.futureMu.Unlock()
	var errs []error
	if m.raft != nil {
		errs = append(errs, m.raft.Shutdown().Error())
	}
	if m.net != nil {
		m.net.CloseStreams()
		errs = append(errs, m.net.Close())
		m.net.close()
	}
	if m.leadership != nil {
		close(m.leadership)
		m.wg.Wait()
	}
	return errors.Join(append(errs, m.log.Close())...)
}

// await calls do and waits for the future that it returns.
func (m *member) await(do func(*raft.Raft) raft.Future) error {
	m.futureMu.RLock()
	defer m.futureMu.RUnlock()
	if m.closing {
		return raft.ErrRaftShutdown
	}
	return do(m.raft).Error()
}

// transfer transfers leadership to another voter.
func (m *member) transfer() error {
	return m.await(func(r *raft.Raft) raft.Future { return r.LeadershipTransfer() })
}

// TransferLeadership spares the Raft group an election if this node, which is about to shut down,
// is its leader.
func (g *Group) TransferLeadership() {
	if m := g.member(); m != nil && m.isLeader() {
		_ = m.transfer() // the other voters may be down too
	}
}

func (m *member) isLeader() bool { return m.raft.State() == raft.Leader }

// leads returns the current term if this member is the leader and has opened that term.
func (m *member) leads() (term uint64, ok bool) {
	term = m.opened.Load()
	return term, term != 0 && m.isLeader() && term == m.raft.CurrentTerm()
}

// open commits a no-op entry, once per term. Afterwards all earlier entries in the leader's log are
// committed and applied to its table.
func (m *member) open(timeout time.Duration) {
	term := m.raft.CurrentTerm()
	if m.opened.Load() == term {
		return
	}
	body := appendRequest(nil, &Request{ID: NewRequestID(), Op: OpOpen})
	if m.await(func(r *raft.Raft) raft.Future { return r.Apply(body, timeout) }) == nil {
		m.opened.Store(term)
	}
}

// leader returns the leader known to this member, or "" if there is none.
func (m *member) leader() slotmap.NodeID {
	_, id := m.raft.LeaderWithID()
	return slotmap.NodeID(id)
}

// isFollowing reports whether the table is currently being updated through Raft's log.
func (m *member) isFollowing(within time.Duration) bool {
	if m.log.failing() { // heartbeats still arrive, but entries do not
		return false
	}
	return m.isLeader() || m.leader() != "" && time.Since(m.raft.LastContact()) < within
}

// hasActiveTable reports whether the member's Raft group has a table and has not dissolved.
func (m *member) hasActiveTable() bool {
	t := m.fsm.table.Load()
	return t.Formed() && t.YieldedTo == ""
}

// abandoned reports whether the member is an initial voter of a Raft group that, as far as this
// node knows, was never asked to adopt claims. Such a member has made no promises, and leaving the
// group cannot lose any decision.
func (m *member) abandoned() bool {
	servers, err := m.servers()
	return err == nil && len(servers) > 0 && m.knownEmpty()
}

// knownEmpty reports whether the member's log certainly holds no table, committed or not.
func (m *member) knownEmpty() bool {
	if m.fsm.table.Load().Formed() {
		return false
	}
	first, err := m.log.FirstIndex()
	if err != nil || first > 1 {
		return false
	}
	last, err := m.log.LastIndex()
	if err != nil {
		return false
	}
	for i := uint64(1); i <= last; i++ {
		var l raft.Log
		if m.log.GetLog(i, &l) != nil {
			return false
		}
		if r, err := decodeRequest(l.Data); l.Type == raft.LogCommand && (err != nil || r.Op != OpOpen) {
			return false
		}
	}
	return true
}

// servers returns the latest Raft configuration.
func (m *member) servers() ([]raft.Server, error) {
	f := m.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, err
	}
	return f.Configuration().Servers, nil
}

// isVoter reports whether the latest Raft configuration includes this member. The table lists only
// node IDs, which may refer to an incarnation whose log is lost.
func (m *member) isVoter() bool {
	servers, err := m.servers()
	self := raftAddress(m.self, m.id.incarnation)
	return err == nil && slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Address == self })
}

// bootstrap initializes a Raft group with the given voters.
func (m *member) bootstrap(voters map[slotmap.NodeID]uint64) error {
	var c raft.Configuration
	for id, incarnation := range voters {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raftAddress(id, incarnation)})
	}
	return m.await(func(r *raft.Raft) raft.Future { return r.BootstrapCluster(c) })
}

// renew handles a renewal as a voter.
func (m *member) renew(now time.Duration, r Renewal) Promise {
	m.voterMu.Lock()
	defer m.voterMu.Unlock()
	m.voter.adopted = m.fsm.adopted.Load()
	return m.voter.Renew(now, m.fsm.table.Load(), m.raft.LastIndex(), r)
}

func (m *member) release(r Renewal) {
	m.voterMu.Lock()
	defer m.voterMu.Unlock()
	m.voter.Release(r)
}

func (m *member) quietLeft(now time.Duration) time.Duration {
	m.voterMu.Lock()
	defer m.voterMu.Unlock()
	return m.voter.QuietLeft(now)
}

// extendQuietPeriod makes the quiet period cover a lease that this voter may have promised before
// it restarted, unless it has kept its promises.
func (m *member) extendQuietPeriod(lease time.Duration) {
	m.voterMu.Lock()
	defer m.voterMu.Unlock()
	if m.voter.start >= m.openedAt {
		m.voter.quiet = max(m.voter.quiet, lease)
	}
}

func (m *member) agree(now time.Duration, shard ShardID, epoch uint64) time.Duration {
	m.voterMu.Lock()
	defer m.voterMu.Unlock()
	m.voter.adopted = m.fsm.adopted.Load()
	return m.voter.Agree(now, shard, epoch)
}
