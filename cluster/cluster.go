package cluster

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/admission"
	"github.com/cairndb/cairn/cluster/internal/nodesconf"
	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/role"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// Cluster is this node's running instance of the cluster protocol.
type Cluster struct {
	*slotCommands

	o     Options
	log   *slog.Logger
	bus   *gossip.Bus
	tasks *shared.Tasks
	table *shared.Table
	views *topology.Publisher // table's publisher, cached to save each command an indirection
	lease *role.Lease

	peers      *peers.Manager
	admission  *admission.Keeper // nil if the bus has a configured secret or TLS
	role       *role.Keeper
	group      *groupClient
	founder    *founder
	membership *membership
	pending    *pendingGrants
	failover   *failover
	marks      *markReplicator
	storage    *storageReporter

	logCalls   *peers.Calls
	stopCalls  *peers.Calls
	keyCalls   *peers.Calls
	keyHandler atomic.Pointer[func(slotmap.NodeID, []byte) ([]byte, error)]

	missedSettings chan string // see leaseSettings

	wakeup chan struct{} // wakes run
	// resetMu keeps Reset from reopening the Raft group during or after Close.
	resetMu wake.Mutex
}

// Start reads nodes.conf, opens the cluster bus, and contacts the previously known nodes.
func Start(o Options) (*Cluster, error) {
	o = withDefaults(o)
	store, was, err := nodesconf.Open(o.FS, o.ConfigFile)
	if err != nil {
		return nil, err
	}
	c := &Cluster{o: o, log: o.Logger, tasks: shared.NewTasks(), wakeup: make(chan struct{}, 1)}
	if err := c.listen(); err != nil {
		c.tasks.Stop()
		return nil, errors.Join(err, store.Close())
	}
	formerAddr := c.restore(store, was)
	c.assemble(formerAddr)
	if err := c.start(was == nil || !was.Replica()); err != nil {
		_ = c.Close() // report err, not the error from Close
		return nil, err
	}
	return c, nil
}

// listen opens the bus.
func (c *Cluster) listen() (err error) {
	if c.admission, err = loadAdmission(&c.o); err != nil {
		return err
	}
	o := c.o.busOptions()
	if c.admission != nil {
		o.Generated = c.admission.Secrets()
	}
	c.bus, err = gossip.Listen(o)
	return err
}

// restore builds the table from nodes.conf, and returns this node's previous bus address.
func (c *Cluster) restore(store *nodesconf.Store, was *topology.Saved) (formerAddr string) {
	clock := shared.NewClock(c.o.Now())
	process := topology.Process{
		Nonce: rand.Uint64() | 1, Grouped: c.o.GroupDir != "", Boot: c.o.Boot,
		Fresh: c.o.Fresh, Repaired: c.o.Repaired, Terms: c.o.Terms, TornTail: c.o.TornTail,
	}
	t, last := topology.Restore(was, process, c.o.Settings, clock.Now())
	t.Configure(c.o.Settings, c.listeners())
	if was == nil && !c.o.Fresh {
		c.log.Warn("cluster: the store exists, but the cluster config file is missing or empty; starting with a new node ID. "+
			"If this node was a cluster member, stop it and restore the file", "file", c.o.ConfigFile, "id", t.Self())
	}
	if t.Rebooted() {
		c.log.Warn("cluster: the machine rebooted without a clean shutdown of this node; writes from the last second may be lost")
	}
	if t.StoreMissing() {
		c.log.Error("cluster: the store that this node last ran with is missing, or was replaced by an older one; it serves nothing until it has synced " +
			"from another member. If a volume is not mounted, mount it and restart the node. Otherwise see cairn cluster status")
	} else if t.DataLost() {
		c.log.Warn("cluster: this node has lost its data; it will not serve its shard while a replica may still have the data")
	}
	c.table = shared.NewTable(t, store, clock, c.log)
	c.views = c.table.Views()

	// The node stays reachable on its previous bus port until it is in contact with a peer.
	// Otherwise a cluster whose nodes all restart on new ports would never reconnect.
	if last.BusPort != 0 && last.BusPort != c.bus.Port() && c.o.Settings.AnnounceBusPort == 0 {
		if err := c.bus.ListenOnFormerPort(last.BusPort); err != nil {
			c.log.Info("cluster: failed to listen on the previous bus port", "port", last.BusPort, "err", err)
		}
	}
	if last.IP == "" {
		return ""
	}
	return last.BusAddr()
}

func (c *Cluster) listeners() topology.Listeners {
	return topology.Listeners{Port: c.o.Port, TLSPort: c.o.TLSPort, BusPort: c.bus.Port(), HasIP: c.o.listensOn}
}

// assemble creates the components.
func (c *Cluster) assemble(formerAddr string) {
	o := &c.o
	c.lease = role.NewLease(o.Clock)
	c.peers = peers.New(peers.Options{
		Table: c.table, Tasks: c.tasks, Bus: c.bus, Network: o.Network, FormerAddr: formerAddr,
		Wake: c.wake, OnWithdraw: c.withdraw, Guarded: c.guarded, Logger: c.log,
	})
	e := env{table: c.table, tasks: c.tasks, lease: c.lease, log: c.log}
	c.group = &groupClient{env: e, channel: c.peers.Channel(kindGroup)}
	c.marks = newMarkReplicator(e, c.peers.Calls(kindMarks, kindShard), c.AwaitedReplicas)
	c.logCalls = c.peers.Calls(kindLogs, kindShard)
	c.stopCalls = c.peers.Calls(kindStop, kindShard)
	c.role = role.NewKeeper(role.Options{
		Table: c.table, Lease: c.lease, Group: c.group, Grouped: o.GroupDir != "", LeaseDuration: o.Settings.NodeTimeout, Logger: c.log,
		HasMarks: c.marks.hasOpenSlots, AskLog: c.logCalls.Call, AnnounceStop: c.stopCalls.Call, Flush: c.peers.Flush,
	})
	c.founder = &founder{env: e, group: c.group, role: c.role}
	c.pending = newPendingGrants(e, c.group)
	c.slotCommands = &slotCommands{env: e, group: c.group, pending: c.pending, firstBackup: &firstBackup{env: e}}
	c.storage = &storageReporter{env: e, role: c.role, calls: c.peers.Calls(kindStorage, kindShard), changed: make(chan struct{}, 1)}
	c.membership = &membership{env: e, group: c.group, role: c.role, storage: c.storage}
	c.failover = &failover{
		env: e, storage: c.storage, marks: c.marks, group: c.group, founder: c.founder, role: c.role, channel: c.peers.Channel(kindShard),
	}
	c.keyCalls = c.peers.Calls(kindKeys, kindShard)

	c.group.learned = c.pending.finishArrived
	c.group.options = epoch.Options{
		Dir: o.GroupDir, Offer: c.role.Offer, OnLease: c.role.Wake, Survey: c.peers.Survey,
		Clock: o.Clock, FS: o.FS, OpenStore: o.OpenRaftStore, Logger: c.log,
	}
	if o.Directives != nil {
		c.missedSettings = make(chan string, 1)
		c.group.options.Settings = leaseSettings{o.Directives, c.missedSettings}
	}
}

// start publishes the first view and starts the components. primary is set unless the node last ran
// as a replica.
func (c *Cluster) start(primary bool) error {
	err := c.table.Start(shared.Hooks{
		BeforePublish: c.lease.UpdateFounding,
		AfterPublish: func(t *topology.Table) {
			c.role.Wake()
			c.wake()
			wake.Notify(c.marks.wakeup)
			c.peers.Announce(t)
		},
	})
	if err != nil {
		return err
	}
	if c.admission != nil {
		c.admission.Start(c.tasks, c.table, c.bus, c.peers.Channel(kindSecrets))
	}
	c.peers.Start()
	c.marks.calls.Handle(c.marks.serve) // before kindShard; see peers.Manager.Calls
	c.storage.calls.Handle(c.storage.serve)
	c.logCalls.Handle(c.role.ServeLogReport)
	c.stopCalls.Handle(c.role.ServeStop)
	c.keyCalls.Handle(c.serveKeyMigration)
	c.failover.channel.Handle(c.failover.serveHandOver)
	if err := c.group.open(); err != nil {
		return err
	}
	if err := c.peers.StartGossip(); err != nil {
		return err
	}
	c.group.resolveMigrating()
	c.role.Start(c.tasks, primary)
	c.tasks.Go(c.run)
	c.tasks.Go(c.marks.run)
	c.tasks.Go(c.storage.run)
	return nil
}

// withdraw closes the Raft group after this process has yielded its node ID, because two processes
// must not act as one voter.
func (c *Cluster) withdraw() {
	if err := c.group.close(); err != nil {
		c.log.Error("cluster: failed to close the Raft group", "err", err)
	}
}

// env holds the dependencies that all components of this package share.
type env struct {
	table *shared.Table
	tasks *shared.Tasks
	lease *role.Lease
	log   *slog.Logger
}

// Attach sets the node's Replicator. It must be called once, before the node serves.
func (c *Cluster) Attach(r Replicator) { c.role.Attach(r) }

// Configure changes the settings. They take effect even if nodes.conf cannot be saved.
func (c *Cluster) Configure(s Settings) error {
	if s.NodeTimeout == 0 {
		s.NodeTimeout = defaultNodeTimeout
	}
	t := c.table.Lock()
	restartGossip := t.Settings().NodeTimeout != s.NodeTimeout
	t.Configure(s, c.listeners())
	t.UpdateHealth(c.table.Now())
	err := c.table.Publish()
	c.table.Unlock()
	if g := c.lease.Group(); g != nil {
		g.SetLease(s.NodeTimeout)
	}
	if restartGossip {
		c.peers.StopGossip()
		err = errors.Join(err, c.peers.StartGossip())
	}
	return err
}

// StopWaiting prepares for shutdown. Current and future changes fail immediately instead of
// blocking their commands. The outcome of changes in flight is then unknown.
func (c *Cluster) StopWaiting() { c.tasks.StopWaiting() }

// WaitContext returns a context that is canceled when commands must stop waiting.
func (c *Cluster) WaitContext() context.Context { return c.tasks.WaitContext() }

// Finish prevents the election of a replica that lacks writes of this node, or of this node if it
// misses writes. Call it in a graceful shutdown, after the last reply to a client.
func (c *Cluster) Finish() {
	c.role.Finish(c.tasks.Context())
	if g := c.lease.Group(); g != nil {
		g.TransferLeadership()
	}
}

// MarkCleanShutdown records that the whole log is durable and that nothing more will be written.
func (c *Cluster) MarkCleanShutdown() error {
	return c.table.Change(func(t *topology.Table, _ int64) error {
		t.MarkCleanShutdown()
		return nil
	})
}

// Close stops the cluster protocol and closes the bus. It is idempotent.
func (c *Cluster) Close() error {
	if !c.tasks.Stop() {
		return nil
	}
	c.resetMu.Lock()
	defer c.resetMu.Unlock()
	c.peers.StopGossip()
	err := errors.Join(c.group.close(), c.bus.Close())
	c.tasks.Wait()
	return errors.Join(err, c.table.Close())
}
