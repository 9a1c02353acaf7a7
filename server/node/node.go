// Package node is the state of one node that its connections share: the store in use, clients, the
// queues of waiting ones, statistics, scripts, and the node's side of replication, migration and
// backup. The package knows no commands: server/command has the table and the handlers.
package node

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/pubsub"
	"github.com/cairndb/cairn/server/pubsub/relay"
	"github.com/cairndb/cairn/server/resp"
)

// Node is the process-wide state that commands reach. It is made by New.
type Node struct {
	// DiskReads is the method of the event loops' Fetchers, or empty. It is set before clients are
	// served.
	DiskReads string

	// Store may change while the node runs, see Enter.
	Store   *engine.Store
	Cluster *cluster.Cluster // nil when cluster-enabled is no
	Config  *config.Config
	Clients *Clients
	// Users are the accounts that may connect, with their rights.
	Users *acl.Users
	// Audit records the actions of users; nil without audit-file.
	Audit *Audit
	// Hub knows which connections listen to what.
	Hub *pubsub.Hub
	// Relay carries messages to and from other nodes; nil when cluster-enabled is no.
	Relay *relay.Relay
	// Tracking knows which connections keep copies of which keys.
	Tracking *pubsub.Tracking
	// Monitors are the connections that see all commands.
	Monitors *pubsub.Monitors
	// Events are the keyspace events that wait to be told.
	Events  *Events
	Started time.Time
	RunID   string
	Version string // Cairn's; set by server
	Logger  *slog.Logger

	certificates *certificates

	Stats *Stats
	// Slowlog has the commands that took long; LargeRequests and LargeReplies are those that were
	// much to carry.
	Slowlog, LargeRequests, LargeReplies *CommandLog

	Latency *Latency
	HotKeys HotKeys
	Import  ImportMode
	Watches *Watches
	Saves   *Saves
	// Waiters are the connections that wait for keys.
	Waiters *Waiters
	Scripts *Scripts
	// Migrations is what MIGRATE commands share, and the keys that they hold back.
	Migrations *Migrations
	// Moves gives and takes slots; nil when cluster-enabled is no.
	Moves *migrate.Manager

	// Replication is the node's part in replication; never nil.
	Replication *Replication
	Failover    Failover
	// Backup keeps the store's history; nil without backup-url.
	Backup *backup.Manager
	// StoreOptions are what the store is opened with when it is replaced, nil where that can't be;
	// OnStore is called with each further store before it is used, StoreLost when there is none.
	// Set by server.
	StoreOptions func() engine.Options
	OnStore      func(*engine.Store)
	StoreLost    func(error)

	// Shutdown asks the program to stop the node, if it has one that can. calledOff is closed when
	// that is aborted. A stop that is under way already goes on as it is. Set by server.
	Shutdown func(Stop) (calledOff <-chan struct{})
	// AbortShutdown calls the stop off; it returns the error reply if it can't. Set by server.
	AbortShutdown func() (refused string)

	ctx        context.Context
	cancel     context.CancelFunc
	standalone *cluster.View
	errands    sync.WaitGroup
	late       lateNotices
	shards     shardChannels
	spoken     spokenFor
	functions  Functions
	shared     sharedUsers
	logins     Logins
	sentinel   atomic.Pointer[shardState] // written only by watchPrimary

	inside  sync.RWMutex
	current atomic.Pointer[engine.Store] // Store
	// opening is closed when the store is open again; nil while the store is open. Under inside.
	opening chan struct{}
}

// Stop is how a client wants the node to stop.
type Stop struct {
	NoSave bool // without a clean close of the store
	Now    bool // without waiting for replicas and connections
}

// New ties a store, a configuration and a cluster (nil for none) together; commands is the number
// of commands whose calls are counted, users are the accounts that may connect. Call New before the
// store has traffic, because the node registers for the store's modifications.
func New(store *engine.Store, conf *config.Config, cl *cluster.Cluster, runID string, logger *slog.Logger, commands int, users *acl.Users) *Node {
	n := &Node{
		Store:    store,
		Cluster:  cl,
		Config:   conf,
		Clients:  &Clients{},
		Users:    users,
		Hub:      &pubsub.Hub{},
		Monitors: &pubsub.Monitors{},
		Started:  time.Now(),
		RunID:    runID,
		Logger:   logger,
		Stats:    newStats(commands),
		Slowlog:  &CommandLog{},
		Latency:  &Latency{},
		Watches:  &Watches{},
		Waiters:  &Waiters{},

		LargeRequests: &CommandLog{},
		LargeReplies:  &CommandLog{},

		Shutdown:      func(Stop) <-chan struct{} { return nil },
		AbortShutdown: func() string { return resp.ErrNoShutdown },

		Scripts:    newScripts(),
		Migrations: newMigrations(conf.WorkerThreads()),
	}
	n.current.Store(store)
	n.Tracking = pubsub.NewTracking(n.Hub)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.Saves = newSaves(n.ctx, n.Started)
	if cl == nil {
		n.standalone = cluster.Standalone()
	} else {
		n.Stats.SlotTimes = new(SlotTimes)
	}
	n.newCertificates()
	n.followUsers()
	n.startAudit()
	n.Replication = newReplication(n)
	n.Events = &Events{node: n}
	n.Events.Most.Store(mostEvents)
	n.followImportMode() // before adopt, which would otherwise resume expiry for a moment
	n.adopt(store)
	n.Events.follow()
	n.limitTracking()
	n.Go(n.agePeaks)
	if cl != nil {
		n.startMoves()
		n.startRelay()
		n.startSharing()
		n.Go(n.watchPrimary)
	}
	return n
}

// Context ends when commands must wait no longer: see Cancel.
func (n *Node) Context() context.Context { return n.ctx }

// Cancel makes commands that wait, and saves in the background, give up.
func (n *Node) Cancel() {
	n.cancel()
	n.Migrations.cancel()
}

// Close cancels, and waits for what the node runs in the background. The store is closed after it.
func (n *Node) Close() {
	n.Cancel()
	if n.Moves != nil {
		n.Moves.Close()
	}
	if n.Relay != nil {
		n.Relay.Close()
	}
	n.Migrations.close()
	n.errands.Wait()
	n.Saves.background.Wait()
	n.Audit.close()
}

// View is the routing snapshot, also in standalone mode.
func (n *Node) View() *cluster.View {
	if n.Cluster == nil {
		return n.standalone
	}
	return n.Cluster.View()
}

// Disconnect forgets a connection.
func (n *Node) Disconnect(c *Client) {
	if c.waiter != nil {
		n.Waiters.Remove(c)
	}
	c.unblock.Store(nil)
	n.Clients.Remove(c)
	// A sender that has found c until now, and has given it a mailbox, sees that mailbox closed.
	n.Silence(c)
}
