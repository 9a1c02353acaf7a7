package epoch

import (
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/hashicorp/raft"
)

// member is this node's part in one group: a Raft server with its log, from which a voter is made
// when the leader says so.
type member struct {
	id      identity
	began   time.Duration // by the clock, when it was opened
	self    slotmap.NodeID
	raft    *raft.Raft
	fsm     *fsm
	streams *streams
	net     *herald
	log     *storage
	config  *raft.Config
	snaps   raft.SnapshotStore

	notes  chan bool     // from Raft, when this member becomes the leader or is it no more
	opened atomic.Uint64 // the last term that this member opened as its leader
	pace   pace
	// naming is held, shared, while a primary is named, and alone while a voter is taken out early.
	naming sync.RWMutex
	spares bool // see spare
	// leaving are the IDs of voters that have lost their logs by now, and are to be taken out when
	// the pace allows it.
	leaving sync.Map
	wg      sync.WaitGroup

	voterMu sync.Mutex
	voter   *Voter

	// asking is held, shared, by callers that wait for Raft's answer, because a Raft that is shut
	// down meanwhile (v1.8.0, runFSM) may never give it.
	asking  sync.RWMutex
	closing bool
}

const (
	snapshotEvery = 1000 // entries
	trailingLogs  = 512
	// cachedLogs are the newest entries, which a leader names in each request.
	cachedLogs = 8
)

// openMember opens or creates a member's folder.
func openMember(o *Options, dir string, id identity, publish func(*Table)) (_ *member, err error) {
	m := &member{id: id, began: o.Clock.Now(), self: o.Self, fsm: newFSM(o.Clock, o.Lease, publish), voter: NewVoter(o.Lease, o.Clock.Now())}
	logger := raftLogger(o.Logger)
	if m.log, err = openStorage(filepath.Join(dir, "log"), logger); err != nil {
		return nil, err
	}
	if m.snaps, err = openSnapshots(dir, logger); err != nil {
		return nil, errors.Join(err, m.log.close())
	}
	if err := gapless(m.snaps, m.log); err != nil {
		return nil, errors.Join(err, m.log.close())
	}
	m.config = raftConfig(o)
	m.config.Logger = logger
	return m, nil
}

// start lets the member take part. Changed is called when it becomes the leader, or is it no more.
func (m *member) start(o *Options, changed func()) (err error) {
	m.streams = newStreams(o.Dialer, o.Self, m.id)
	m.net = newHerald(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: m.streams, MaxPool: 2, Timeout: max(2*o.Election, time.Second), Logger: m.config.Logger,
		// No pipelines: one whose answers stop coming (v1.8.0, pipelineSend) blocks replication to
		// that peer, and Shutdown, for ever.
		MaxRPCsInFlight: 1,
	}))
	m.notes = make(chan bool, 1)
	m.config.NotifyCh = m.notes
	m.wg.Go(func() {
		for range m.notes {
			changed()
		}
	})
	logs, err := raft.NewLogCache(cachedLogs, m.log)
	if err != nil {
		return err
	}
	m.fsm.told = m.net.wake
	m.raft, err = raft.NewRaft(m.config, m.fsm, logs, m.log, m.snaps, m.net)
	if err != nil {
		return err
	}
	m.net.start(m.raft)
	return nil
}

func raftConfig(o *Options) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(o.Self)
	c.HeartbeatTimeout, c.ElectionTimeout = o.Election, o.Election
	// A shorter time-out would only make leaders of slow machines step down, because nobody is
	// fenced by it.
	c.LeaderLeaseTimeout = o.Election
	c.CommitTimeout = o.Election / 2 // what was decided the herald tells at once
	c.SnapshotThreshold, c.TrailingLogs = snapshotEvery, trailingLogs
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	return c
}

// close stops the member. Idempotent as far as Raft is.
func (m *member) close() error {
	m.log.end()
	m.asking.Lock() // a leader without a majority gives up soon
	m.closing = true
	m.asking.Unlock()
	var errs []error
	if m.raft != nil {
		errs = append(errs, m.raft.Shutdown().Error())
	}
	if m.net != nil {
		m.net.CloseStreams()
		errs = append(errs, m.net.Close())
		m.net.close()
	}
	if m.notes != nil {
		close(m.notes)
		m.wg.Wait()
	}
	return errors.Join(append(errs, m.log.close())...)
}

// ask waits for Raft's answer to what do asks of it.
func (m *member) ask(do func(*raft.Raft) raft.Future) error {
	m.asking.RLock()
	defer m.asking.RUnlock()
	if m.closing {
		return raft.ErrRaftShutdown
	}
	return do(m.raft).Error()
}

// transfer gives the lead to another voter.
func (m *member) transfer() error {
	return m.ask(func(r *raft.Raft) raft.Future { return r.LeadershipTransfer() })
}

func (m *member) isLeader() bool { return m.raft.State() == raft.Leader }

// leads is the term that this member leads and has opened.
func (m *member) leads() (term uint64, ok bool) {
	term = m.opened.Load()
	return term, term != 0 && m.isLeader() && term == m.raft.CurrentTerm()
}

// open begins this leader's term, once: afterwards everything that was in its log before is
// decided, and is in its table.
func (m *member) open(timeout time.Duration) {
	term := m.raft.CurrentTerm()
	if m.opened.Load() == term {
		return
	}
	body := appendRequest(nil, &Request{ID: NewRequestID(), Op: OpOpen})
	if m.ask(func(r *raft.Raft) raft.Future { return r.Apply(body, timeout) }) == nil {
		m.opened.Store(term)
	}
}

// spare has this member, while it leads, send heartbeats half as often as Raft would: two to four
// in the time after which a follower without one looks for another leader. Only the time-outs of
// the others count for that, so this member's own are doubled, and are as before when it leads no
// more. Only lead calls it.
func (m *member) spare(leads bool) {
	if leads == m.spares {
		return
	}
	c := m.raft.ReloadableConfig()
	c.HeartbeatTimeout, c.ElectionTimeout = m.config.HeartbeatTimeout, m.config.ElectionTimeout
	if leads {
		c.HeartbeatTimeout, c.ElectionTimeout = 2*c.HeartbeatTimeout, 2*c.ElectionTimeout
	}
	if m.raft.ReloadConfig(c) == nil {
		m.spares = leads
	}
}

// leader is the leader that this member knows, empty for none.
func (m *member) leader() slotmap.NodeID {
	_, id := m.raft.LeaderWithID()
	return slotmap.NodeID(id)
}

// follows reports whether the table comes by Raft's log at the moment.
func (m *member) follows(within time.Duration) bool {
	return m.isLeader() || m.leader() != "" && time.Since(m.raft.LastContact()) < within
}

// decides reports whether the member's group has a table, and goes by it.
func (m *member) decides() bool {
	t := m.fsm.table.Load()
	return t.Formed() && t.Into == ""
}

// barren reports whether the member is one of the first voters of a group that has come to nothing:
// as far as this node has heard, it has not even been asked to adopt claims. Such a member has
// promised nothing to anybody, and a node that leaves the group takes nothing away that the group
// may have decided.
func (m *member) barren() bool {
	servers, err := m.servers()
	return err == nil && len(servers) > 0 && m.blank()
}

// blank reports whether the member's log certainly holds no table, committed or not.
func (m *member) blank() bool {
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

// servers is the group's latest configuration.
func (m *member) servers() ([]raft.Server, error) {
	f := m.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, err
	}
	return f.Configuration().Servers, nil
}

// bootstrap makes this member the founder of a group of voters.
func (m *member) bootstrap(voters map[slotmap.NodeID]uint64) error {
	var c raft.Configuration
	for id, incarnation := range voters {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raftAddress(id, incarnation)})
	}
	return m.ask(func(r *raft.Raft) raft.Future { return r.BootstrapCluster(c) })
}

// renew answers for this member as a voter.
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

func (m *member) silence(now time.Duration) time.Duration {
	m.voterMu.Lock()
	defer m.voterMu.Unlock()
	return m.voter.Silence(now)
}

func (m *member) agree(now time.Duration, shard ShardID, epoch uint64) time.Duration {
	m.voterMu.Lock()
	defer m.voterMu.Unlock()
	m.voter.adopted = m.fsm.adopted.Load()
	return m.voter.Agree(now, shard, epoch)
}
