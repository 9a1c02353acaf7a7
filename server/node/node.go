// Package node assembles the state that a node's connections share, and connects its components:
// the current store, clients, users, statistics, scripts, and the node's part in replication,
// migration and backup. It does not depend on commands, and it is not a stable API.
package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/cluster/network"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/internal/secret"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/auth"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/audit"
	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/heal"
	"github.com/cairndb/cairn/server/internal/hotkeys"
	"github.com/cairndb/cairn/server/internal/keymigrate"
	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/server/internal/pubsub/relay"
	"github.com/cairndb/cairn/server/internal/purge"
	"github.com/cairndb/cairn/server/internal/rollback"
	"github.com/cairndb/cairn/server/internal/script"
	"github.com/cairndb/cairn/server/internal/searchnet"
	"github.com/cairndb/cairn/server/internal/settings"
	"github.com/cairndb/cairn/server/internal/spread"
	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/resp"
)

// Node is the state available to commands. Create it with New.
type Node struct {
	// DiskReads is the I/O method of the event loops' Fetchers, or empty. It is set before clients
	// are served.
	DiskReads string

	// Store may be replaced while the node runs; see PinStore.
	Store   *engine.Store
	Cluster *cluster.Cluster // nil when cluster-enabled is no
	Config  *config.Config
	Clients *clients.Registry
	// ClientMemory bounds the memory of all connections. Package server sets its limit.
	ClientMemory *budget.Budget
	// Users holds the ACL users and their permissions.
	Users *acl.Users
	// UserStore saves the users, and shares them with other nodes.
	UserStore *auth.Store
	// Settings shares the cluster-wide directives with other nodes. It is nil until ShareSettings.
	Settings *settings.Manager
	// Audit records user actions. It is nil unless audit-file is set.
	Audit *audit.Log
	// Hub holds the pub/sub subscriptions.
	Hub *pubsub.Hub
	// Relay carries messages to and from other nodes; nil when cluster-enabled is no.
	Relay *relay.Relay
	// Tracking records which connections cache which keys (client-side caching).
	Tracking *pubsub.Tracking
	// Monitors holds the connections in MONITOR mode.
	Monitors *pubsub.Monitors
	// Events queues keyspace notifications until they can be published.
	Events  *Events
	Started time.Time
	RunID   string
	Version string // Cairn's version; set by package server
	Logger  *slog.Logger

	Stats *stats.Counters
	// Slowlog, LargeRequests and LargeReplies record the commands that were slow, had a large
	// request, or had a large reply.
	Slowlog, LargeRequests, LargeReplies *stats.CommandLog

	Latency *stats.Latency
	HotKeys hotkeys.Tracker
	Import  ImportMode
	Watches *clients.Watches
	Saves   *Saves
	// Waiters holds the connections that are blocked on keys.
	Waiters *clients.Waiters
	Scripts *Scripts
	// Migrations is the state shared by MIGRATE commands, including the keys in flight.
	Migrations *keymigrate.Manager
	// Moves exports and imports slots. It is nil if cluster-enabled is no.
	Moves *migrate.Manager
	// Search defines and queries search indexes, on all shards.
	Search *searchnet.Service

	// Replication is the node's part in replication; never nil.
	Replication *Replication
	Failover    Failover
	// Rollbacks saves the writes that replication discards.
	Rollbacks *rollback.Manager
	// Healer scrubs the store and responds to disk faults, once StartHealer has been called.
	Healer *heal.Healer
	// Purger erases deleted data, once StartPurger has been called.
	Purger *purge.Purger
	reset  resetState
	// Backup archives the store's history. It is nil unless backup-url is set.
	Backup *backup.Manager
	// StoreOptions returns the options for reopening the store when it is replaced; it is nil if
	// the store cannot be replaced. OnStore is called with each replacement store before its first
	// use, and StoreLost if the node is left without a store. Package server sets all three.
	StoreOptions func() engine.Options
	OnStore      func(*engine.Store)
	StoreLost    func(error)

	// Shutdown asks the host program to stop the node, if it supports that. The returned channel is
	// closed if the shutdown is aborted. A shutdown already in progress continues unchanged.
	// Package server sets it.
	Shutdown func(Stop) (aborted <-chan struct{})
	// AbortShutdown aborts a shutdown, or returns the error reply if it cannot. Package server sets
	// it.
	AbortShutdown func() (refused string)

	network      network.Network
	fs           vfs.FS
	certificates *certificates

	ctx         context.Context
	cancel      context.CancelFunc
	standalone  *cluster.View
	tasks       sync.WaitGroup
	searches    struct{ queries, changes clients.TaskQueue }
	deferred    deferredNotices
	feedReads   chan struct{} // has an item for each call of ReadChanges
	feedHolds   feedHolds
	shards      shardChannels
	lastServing servingState
	functions   Functions
	logins      auth.Logins
	proxyTicket string
	peerLogins  secret.Fallback
	sentinel    atomic.Pointer[shardState] // written only by watchPrimary

	purgeRequests *spread.Syncer // nil in standalone mode

	storeMu sync.RWMutex
	current atomic.Pointer[engine.Store] // copy of Store for CurrentStore
	// opening is closed once the store has been reopened, and is nil while the store is open. It is
	// guarded by storeMu.
	opening chan struct{}
}

// Stop holds the options of a SHUTDOWN request.
type Stop struct {
	NoSave bool // skip the clean close of the store
	Now    bool // do not wait for replicas and connections
}

// Options configure a Node.
type Options struct {
	Store   *engine.Store
	Config  *config.Config
	Cluster *cluster.Cluster // nil in standalone mode
	Users   *acl.Users
	RunID   string
	// Commands is the number of commands to keep statistics for.
	Commands int
	// Network carries the connections to the client ports of other nodes. The default is
	// network.System.
	Network network.Network
	// FS holds the data directory. The default is vfs.Default.
	FS vfs.FS
	// OnMigrationStep is migrate.Options.OnStep.
	OnMigrationStep func(step string)
	// SearchMemory is the memory budget of search in bytes. The default is search-memory or, if that
	// is not set, 64 MiB.
	SearchMemory int64
	// SearchDocumentMemory limits the memory for indexing one document. The default is 160 MiB.
	SearchDocumentMemory int64
	Logger               *slog.Logger
}

// New creates a Node. Call it before the store receives traffic, because the node registers for the
// store's modifications.
func New(o Options) *Node {
	store, cl := o.Store, o.Cluster
	var id func() string
	if cl != nil {
		id = cl.MyID
	}
	n := &Node{
		Store:    store,
		Cluster:  cl,
		Config:   o.Config,
		Clients:  clients.NewRegistry(),
		Users:    o.Users,
		Audit:    audit.Start(o.Config, id, o.Logger),
		Hub:      &pubsub.Hub{},
		Monitors: &pubsub.Monitors{},
		Started:  time.Now(),
		RunID:    o.RunID,
		Logger:   o.Logger,
		Stats:    stats.New(o.Commands),
		Slowlog:  &stats.CommandLog{},
		Latency:  &stats.Latency{},
		Watches:  &clients.Watches{},
		Waiters:  &clients.Waiters{},

		ClientMemory:  budget.New(1 << 30),
		LargeRequests: &stats.CommandLog{},
		LargeReplies:  &stats.CommandLog{},

		Shutdown:      func(Stop) <-chan struct{} { return nil },
		AbortShutdown: func() string { return resp.ErrNoShutdown },

		network:   cmp.Or[network.Network](o.Network, network.System{}),
		fs:        cmp.Or(o.FS, vfs.Default),
		feedReads: make(chan struct{}, maxFeedReads),
	}
	n.Migrations = keymigrate.New(keymigrate.Options{
		Cluster: cl, Host: keyMigrationHost{n}, Dial: n.dialTarget, Workers: o.Config.WorkerThreads(), Logger: o.Logger,
	})
	n.proxyTicket = rand.Text()
	n.current.Store(store)
	n.Tracking = pubsub.NewTracking(n.Hub)
	n.Tracking.Memory = n.ClientMemory
	n.Scripts = newScripts(n.ClientMemory)
	n.functions.interpreters = script.NewInterpreters(func() int64 { return n.ClientMemory.Limit() / 4 }, n.Config.RedisVersion)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.Saves = newSaves(n.ctx, n.Started)
	if cl == nil {
		n.standalone = cluster.Standalone()
	} else {
		n.Stats.SlotTimes = new(stats.SlotTimes)
	}
	n.newCertificates()
	n.UserStore = auth.NewStore(auth.Options{
		Users: o.Users, Config: o.Config, Cluster: cl, FS: n.fs, Logger: o.Logger,
		OnChange: func(changes []acl.Change, by uint64) { n.UsersChanged(changes, by) },
	})
	n.newSearch(o.SearchMemory, o.SearchDocumentMemory) // before replication, which reports to it
	n.Rollbacks = rollback.Open(rollback.Options{FS: n.fs, Dir: o.Config.Dir(), Limits: o.Config.RollbackLimits, Logger: o.Logger})
	n.newPurger()
	n.Replication = newReplication(n)
	n.Healer = n.newHealer()
	n.Events = &Events{node: n}
	n.Events.MaxBytes.Store(defaultMaxEventBytes)
	n.followImportMode() // before adopt, which would otherwise resume expiry for a moment
	n.applyStandby()
	n.adopt(store)
	n.Events.watchConfig()
	n.limitTracking()
	n.followLimit()
	n.Go(func() { n.Clients.AgePeaks(n.ctx) })
	n.Go(func() { n.Rollbacks.Run(n.ctx) })
	if cl != nil {
		n.startMoves(o.OnMigrationStep)
		n.Migrations.Start()
		n.startRelay()
		n.Go(func() { n.UserStore.Run(n.ctx) })
		n.Go(n.watchPrimary)
		n.Go(n.watchStandby)
	}
	n.Search.Start()
	return n
}

// ShareSettings starts to synchronize the cluster-wide directives. Call it before clients are
// served, and once all watchers of the configuration are registered. It does nothing on a
// standalone node.
func (n *Node) ShareSettings() {
	if n.Cluster == nil {
		return
	}
	pinned := func(fn func()) {
		n.PinStore()
		defer n.UnpinStore()
		fn()
	}
	n.Settings = settings.Start(settings.Options{Config: n.Config, Cluster: n.Cluster, Pinned: pinned, Logger: n.Logger})
	n.Go(func() { n.Settings.Run(n.ctx) })
}

// Context returns a context that is canceled when commands must stop waiting; see Cancel.
func (n *Node) Context() context.Context { return n.ctx }

// Cancel interrupts waiting commands and background saves.
func (n *Node) Cancel() {
	n.cancel()
	n.Migrations.Cancel()
}

// Close calls Cancel and waits for the node's background work. Close the store afterwards.
func (n *Node) Close() {
	n.Cancel()
	if n.Moves != nil {
		n.Moves.Close()
	}
	if n.Relay != nil {
		n.Relay.Close()
	}
	n.Migrations.Close()
	n.tasks.Wait()
	n.Search.Close()
	n.Saves.background.Wait()
	n.Audit.Close()
}

// View returns the current routing snapshot. It is also valid in standalone mode.
func (n *Node) View() *cluster.View {
	if n.Cluster == nil {
		return n.standalone
	}
	return n.Cluster.View()
}

// Disconnect unregisters a connection.
func (n *Node) Disconnect(c *clients.Client) {
	if c.Waits() {
		n.Waiters.Remove(c)
	}
	n.Clients.Remove(c)
	n.Import.release(c.ID)
	n.feedHolds.release(c.ID)
	// This comes last so that it also closes a mailbox that a concurrent sender has just created
	// for c.
	n.UnsubscribeAll(c)
}

// Go runs fn in a goroutine that Close waits for.
func (n *Node) Go(fn func()) { n.tasks.Go(fn) }

// StartTask runs work in a goroutine that Close waits for. Its context is canceled by Cancel.
func (n *Node) StartTask(work func(context.Context)) *clients.Task {
	return clients.StartTask(n.ctx, &n.tasks, work)
}
