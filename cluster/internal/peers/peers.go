// Package peers keeps a node in contact with the other nodes of its cluster, and merges what it
// receives from them into the node table.
//
// Manager combines these parts, each of which owns its state:
//
//	updates.go         runs gossip, announces records, and merges the gossiped ones
//	exchange.go        exchanges full states with one node
//	contact.go         schedules exchanges with unresponsive nodes
//	meet.go            implements CLUSTER MEET
//	discovery.go       finds nodes by host name and through the seeds
//	anti_entropy.go    repairs lost updates
//	survey.go          asks the peers whether the Raft group was recovered
//	watch.go           detects the exit of a peer's process
//	duplicate_node.go  detects another process with this node's ID
//	channel.go         carries the streams of other subsystems
//
// The parts' locks are acquired after the table's lock, except for the lock that is held while
// gossip starts or stops. memberlist's locks are never acquired while the table's lock is held.
package peers

import (
	"context"
	"log/slog"
	"net"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/network"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Options configures a Manager.
type Options struct {
	Table   *shared.Table
	Tasks   *shared.Tasks
	Bus     *gossip.Bus
	Network network.Network
	// FormerAddr is this node's bus address in its previous run, or empty.
	FormerAddr string
	// Wake asks for an early call of Tick. It must not block.
	Wake func()
	// OnWithdraw is called without locks, after gossip has stopped, if this process yields its node
	// ID to another.
	OnWithdraw func()
	// Guarded reports whether a node needs a secret to join this one.
	Guarded func() bool
	Logger  *slog.Logger
}

// env holds the dependencies that all parts of the Manager share.
type env struct {
	table *shared.Table
	tasks *shared.Tasks
	ctx   context.Context // the context of tasks
	bus   *gossip.Bus
	log   *slog.Logger
	wake  func()
}

func (e env) sizeFactor() int64 { return e.table.View().SizeFactor() }

// nodeTimeout returns cluster-node-timeout. It acquires the table's lock.
func (e env) nodeTimeout() time.Duration {
	return shared.Locked(e.table, (*topology.Table).Settings).NodeTimeout
}

// resolve returns a node's bus address. It reads only the view, so it may be called under any lock.
func (e env) resolve(id slotmap.NodeID) (string, bool) {
	n := e.table.View().Node(id)
	if n == nil || n.IP == "" {
		return "", false
	}
	return n.BusAddr(), true
}

func joinAddr(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// Manager maintains this node's contact with its peers.
type Manager struct {
	env
	gossiper    *gossiper
	exchanger   *exchanger
	discovery   *discovery
	contacts    *contacts
	antiEntropy *antiEntropy
	watcher     *watcher
	duplicates  *duplicateDetector
}

// New returns a Manager that does nothing until Start.
func New(o Options) *Manager {
	e := env{table: o.Table, tasks: o.Tasks, ctx: o.Tasks.Context(), bus: o.Bus, log: o.Logger, wake: o.Wake}
	m := &Manager{env: e}
	m.gossiper = &gossiper{env: e, updates: newUpdateQueue()}
	m.exchanger = &exchanger{env: e, gossiper: m.gossiper, guarded: o.Guarded}
	m.discovery = &discovery{env: e, exchanger: m.exchanger, network: o.Network, former: o.FormerAddr}
	m.contacts = &contacts{
		env: e, gossiper: m.gossiper, exchanger: m.exchanger, discovery: m.discovery,
		peers: make(map[slotmap.NodeID]*attempts),
	}
	m.antiEntropy = &antiEntropy{env: e, contacts: m.contacts}
	m.watcher = &watcher{env: e, channel: m.Channel(gossip.KindWatch), watches: make(map[slotmap.NodeID]context.CancelFunc)}
	m.duplicates = &duplicateDetector{env: e, probed: m.keepContact, withdrawn: func() {
		m.StopGossip()
		o.OnWithdraw()
	}}
	return m
}

// Start serves the peers' requests. The table must have a view.
func (m *Manager) Start() {
	m.bus.Handle(gossip.KindState, m.exchanger.serve)
	m.bus.Handle(gossip.KindIdentity, m.duplicates.serve)
	m.watcher.channel.Handle(serveWatch)
	m.tasks.Go(m.gossiper.mergeLoop)
}

// StartGossip starts gossip with the current node ID and node timeout. It does nothing if gossip is
// running or this process has withdrawn.
func (m *Manager) StartGossip() error {
	return m.gossiper.start(gossip.Options{
		Bus: m.bus, Resolve: m.resolve, State: m.gossiper.encodeState, Merge: m.gossiper.mergeEncoded,
		Answered: m.answered, OnUpdate: m.handleUpdate, Digest: m.antiEntropy.digest, Compared: m.antiEntropy.compared,
		Changed: m.wake, Logger: m.log,
	})
}

// StopGossip stops gossip if it is running.
func (m *Manager) StopGossip() { m.gossiper.stop() }

func (m *Manager) answered(id slotmap.NodeID) {
	t := m.table.Lock()
	defer m.table.Unlock()
	t.ProbeAnswered(id, m.table.Now())
}

// handleUpdate queues a gossiped record. If it was too large to gossip, it is fetched from a node
// that has it.
func (m *Manager) handleUpdate(u gossip.Update) {
	if len(u.Record) > 0 {
		if r, err := topology.DecodeRecord(u.Record); err == nil && r.ID == u.Subject {
			m.gossiper.updates.add(topology.RelayedRecord{Record: r, By: u.Holder})
		}
		return
	}
	t, now := m.table.Lock(), m.table.Now()
	defer m.table.Unlock()
	if !t.WantsRecord(u.Subject, u.Version, now) {
		return
	}
	for _, id := range []slotmap.NodeID{u.Holder, u.Subject} {
		if id != t.Self() && t.Knows(id) {
			m.contacts.reachUrgently(t, id, now)
			return
		}
	}
}

// Announce gossips this node's record if its version has changed.
func (m *Manager) Announce(t *topology.Table) { m.gossiper.announceOwn(t) }

// Tick applies the liveness of the peers and the passage of time to the table, and contacts the
// peers that need it. It returns false, having done nothing, while gossip is stopped.
func (m *Manager) Tick() bool {
	g := m.gossiper.running.Load()
	if g == nil {
		return false
	}
	alive, detectionDelay := g.Alive(), g.DetectionDelay().Milliseconds()
	t, now := m.table.Lock(), m.table.Now()
	defer m.table.Unlock()
	changed, reached := t.Observe(alive, now-detectionDelay, now)
	if reached {
		m.bus.ReleaseFormerPort()
	}
	if t.Tick(now) || changed || m.gossiper.unannounced(t) {
		m.table.PublishDeferred()
	}
	m.keepContact(t, now)
	m.antiEntropy.reconcileIfOverdue(t, now)
	return true
}

// keepContact contacts the peers that are unresponsive or have not been heard from since this node
// started. This is how a restarted node rejoins, even from a new address.
func (m *Manager) keepContact(t *topology.Table, now int64) {
	m.duplicates.maybeProbe(t, now)
	if t.Withdrawn() || t.MayBeDuplicate(now) {
		return
	}
	m.watcher.update(t)
	m.discovery.maybeContactSeeds(t, now)
	m.contacts.update(t, now)
}

// Busy reports whether an exchange is in progress or queued.
func (m *Manager) Busy() bool { return m.contacts.busy() }

// Reset discards the attempts to contact peers, for a node that leaves its cluster.
func (m *Manager) Reset() { m.contacts.reset() }
