// Package server serves Redis clients. It implements listeners, connections, command dispatch to
// server/command, resource limits and graceful shutdown. The package is not a stable API.
//
// Executors run requests. On Linux each epoll loop owns an executor: it reads, parses, executes and
// replies inline, and commits the writes of all ready connections as one commit group. If a request
// would block the loop (on a slot lock, a disk read, a write stall or a slow command), the loop
// hands the connection to a worker, which runs its requests in blocking mode and then returns it.
// On other systems each connection has its own goroutine, which behaves like a worker.
package server

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/network"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/auth"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/node"
)

// Options configures a Server.
type Options struct {
	Config *config.Config
	Store  *engine.Store
	// Cluster is nil when cluster-enabled is no.
	Cluster *cluster.Cluster
	// RunID and Version are the INFO fields run_id and cairn_version.
	RunID, Version string
	Logger         *slog.Logger
	// Network opens the node's sockets. The default is network.System. The connections of any other
	// network have no file descriptors, so the portable driver serves them, without TLS.
	Network network.Network
	// FS holds the data directory. The default is vfs.Default.
	FS vfs.FS
	// OnMigrationStep is migrate.Options.OnStep.
	OnMigrationStep func(step string)
	// SearchMemory is node.Options.SearchMemory.
	SearchMemory int64
	// SearchDocumentMemory is node.Options.SearchDocumentMemory.
	SearchDocumentMemory int64
	// ClientMemory returns the size of the memory budget for all clients, in bytes. It is called
	// periodically. The default is maxmemory-clients, or 1 GiB.
	ClientMemory func() int64
	// Listeners, if set, replaces the listeners specified in Config. New closes them on failure.
	Listeners []net.Listener
	// StoreOptions returns the options for reopening the store after a replica has replaced it. It
	// is nil if the node cannot be a replica. OnStore is called with each store before its first
	// use, including the initial store. StoreLost is called if the node is left without a store.
	StoreOptions func() engine.Options
	OnStore      func(*engine.Store)
	StoreLost    func(error)
	// Commands is the command table. If nil, it holds all commands, with the names that
	// rename-command specifies.
	Commands *command.Table
	// Users holds the ACL users, whose rules refer to the rows of Commands. If nil, they are loaded
	// as Config specifies.
	Users *acl.Users
	// OnShutdown handles SHUTDOWN and OnAbort handles SHUTDOWN ABORT; see Shutdown and
	// AbortShutdown in node.Node. Set both or neither. They must not wait for the server to stop.
	OnShutdown func(node.Stop) (calledOff <-chan struct{})
	OnAbort    func() (refused string)

	// portable selects the portable driver even if epoll is available.
	portable bool
}

// Server is the client-facing front end of a node. The store outlives it.
type Server struct {
	writeTimes writeTimes

	o         Options
	node      *node.Node
	conf      *config.Config
	log       *slog.Logger
	listeners []net.Listener
	driver    driver
	workers   *workers
	replicas  sync.WaitGroup // connections that were taken over

	readAheadDelay, deadlockTimeout time.Duration // the constants, except in tests

	tls        *clientTLS   // nil without tls-port
	handshakes atomic.Int64 // TLS handshakes in progress
	slow       slowConns
	evicting   sync.Mutex     // held by evictClients
	serving    sync.WaitGroup // goroutines started by serveLater
	startMu    sync.Mutex     // keeps started from changing once stopped is closed
	started    atomic.Bool
	stop       sync.Once
	dismissal  dismissal
	lingering  lingering
	stopped    chan struct{} // closed when Shutdown begins
	done       chan struct{} // closed when the driver has stopped
	ended      chan struct{} // closed when shutdown is complete
}

// driver moves bytes between sockets and executors.
type driver interface {
	// serve accepts and serves connections until shutdown.
	serve() error
	// shutdown stops accepting, executes the requests already received, sends their replies and
	// closes the connections. If ctx expires first, it closes them immediately. It returns once all
	// connections are closed.
	shutdown(ctx context.Context)
	// ping returns once every event loop has responded.
	ping(ctx context.Context) error
}

// Errors returned by Serve and Shutdown.
var (
	// ErrClosed is returned by Serve after Shutdown.
	ErrClosed = errors.New("server: closed")
	// ErrBusy indicates that a canceled command is still running, so the store must not be closed.
	ErrBusy = errors.New("server: a command is still running")
)

// cancelGracePeriod is how long Shutdown waits for canceled commands to return.
const cancelGracePeriod = time.Second

// New creates a Server. Unless o.Listeners is set, it opens the listeners, so that an address in
// use is reported before serving starts.
func New(o Options) (_ *Server, err error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Network, o.FS = cmp.Or[network.Network](o.Network, network.System{}), cmp.Or(o.FS, vfs.Default)
	o.portable = o.portable || !isSystem(o.Network)
	if o.Commands == nil {
		if o.Commands, err = handlers.LoadTable(o.Config, o.Logger); err != nil {
			return nil, err
		}
	}
	if o.Users == nil {
		if o.Users, err = auth.LoadUsers(o.FS, o.Config, o.Commands.ACL()); err != nil {
			return nil, err
		}
	}
	s := &Server{
		o: o, conf: o.Config, log: o.Logger, readAheadDelay: readAheadDelay, deadlockTimeout: deadlockTimeout,
		node: node.New(node.Options{
			Store: o.Store, Config: o.Config, Cluster: o.Cluster, Users: o.Users, RunID: o.RunID,
			Commands: o.Commands.Rows(), Logger: o.Logger,
			Network: o.Network, FS: o.FS, OnMigrationStep: o.OnMigrationStep, SearchMemory: o.SearchMemory,
			SearchDocumentMemory: o.SearchDocumentMemory,
		}),
		stopped: make(chan struct{}),
		done:    make(chan struct{}),
		ended:   make(chan struct{}),
	}
	s.dismissal.retryDelayed() // creates the channel
	defer func() {
		if err != nil { // the caller closes the store next
			s.node.Search.Close()
		}
	}()
	s.node.Version = o.Version
	s.node.StoreOptions, s.node.OnStore, s.node.StoreLost = o.StoreOptions, o.OnStore, o.StoreLost
	if o.OnStore != nil {
		o.OnStore(o.Store)
	}
	if o.OnShutdown != nil {
		s.node.Shutdown, s.node.AbortShutdown = o.OnShutdown, o.OnAbort
	}
	if s.tls, err = newClientTLS(o.Config, o.Logger); err != nil {
		return nil, err
	}
	if s.listeners = o.Listeners; s.listeners == nil {
		if s.listeners, err = Listen(o.Network, o.Config); err != nil {
			return nil, err
		}
	}
	s.node.Waiters.Serve = s.serveLater
	s.limitMailboxes()
	s.followClientMemory()
	s.warnIgnored()
	threads := threadLimit()
	s.workers = newWorkers(s, waitingThreads(o.Config.WorkerThreads(), threads), waitingThreads(maxTickets, threads/2))
	s.slow.limit = waitingThreads(maxSlowReaders, threads)
	if err = s.limitClients(); err != nil {
		closeAll(s.listeners)
		return nil, err
	}
	if s.driver, err = s.newDriver(); err != nil {
		closeAll(s.listeners)
		return nil, err
	}
	if o.Cluster != nil {
		o.Cluster.Attach(s.node.ClusterRole())
	}
	s.node.StartHealer()
	return s, nil
}

// Node returns the state shared by all connections.
func (s *Server) Node() *node.Node { return s.node }

// Commands returns the command table.
func (s *Server) Commands() *command.Table { return s.o.Commands }

// Store returns the current store. On a replica, the store may be replaced.
func (s *Server) Store() *engine.Store { return s.node.CurrentStore() }

// Addrs returns the addresses that the server listens on.
func (s *Server) Addrs() []net.Addr {
	addrs := make([]net.Addr, len(s.listeners))
	for i, l := range s.listeners {
		addrs[i] = l.Addr()
	}
	return addrs
}

// Ping checks that the event loops are responsive. It returns nil once all of them have responded,
// or ctx's error.
func (s *Server) Ping(ctx context.Context) error { return s.driver.ping(ctx) }

// Serve accepts and serves clients until Shutdown is called, and then returns ErrClosed.
func (s *Server) Serve() error {
	if err := s.start(); err != nil {
		return err
	}
	defer close(s.done)
	if err := s.driver.serve(); err != nil {
		return err
	}
	return ErrClosed
}

func (s *Server) start() error {
	s.startMu.Lock()
	defer s.startMu.Unlock()
	if s.started.Load() {
		return errors.New("server: Serve called twice")
	}
	select {
	case <-s.stopped: // the driver's descriptors are closed, and may have been reused
		return ErrClosed
	default:
		s.started.Store(true)
		return nil
	}
}

// Shutdown stops accepting, executes the requests already received, sends their replies and closes
// the connections. If ctx expires first, it closes them immediately and cancels running commands.
// It then returns ctx's error, or ErrBusy if a command is still running after cancelGracePeriod.
// Shutdown is idempotent.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stop.Do(func() {
		s.startMu.Lock()
		close(s.stopped)
		s.startMu.Unlock()
		closeAll(s.listeners)
		go s.drain(ctx)
	})
	select {
	case <-s.ended:
		return ctx.Err()
	case <-ctx.Done():
	}
	moment := time.NewTimer(cancelGracePeriod)
	defer moment.Stop()
	select {
	case <-s.ended:
		return ctx.Err()
	case <-moment.C:
		return ErrBusy
	}
}

// drain stops all background activity and waits for it to finish.
func (s *Server) drain(ctx context.Context) {
	defer close(s.ended)
	if s.o.Cluster != nil {
		s.o.Cluster.StopWaiting()
	}
	stopWaiting := context.AfterFunc(ctx, s.node.Cancel)
	defer stopWaiting()
	s.driver.shutdown(ctx)
	s.workers.close()
	s.serving.Wait()
	// A replica that is still behind catches up after this node restarts.
	_ = s.node.Replication.AwaitReplicas(ctx)
	s.node.FlushMessages(ctx)
	_ = s.node.Replication.Close() // returns nil
	s.replicas.Wait()
	s.lingering.Wait()
	s.node.Close()
	if s.started.Load() {
		<-s.done
	}
}

func closeAll(listeners []net.Listener) {
	for _, l := range listeners {
		_ = l.Close()
	}
}
