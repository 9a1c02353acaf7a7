// Package searchnet runs search commands for a node: it opens the indexes with the store, spreads
// definitions, coordinates queries across shards, and holds cursors. The API is the same with and
// without a cluster. docs/internals/search-cluster.md explains the protocols.
//
// Invariants:
//   - Each slot counts exactly once. The coordinator assigns a slot to one node at a time (scatter),
//     and the node confirms after reading that the slot's data was still in place (claim).
//   - A method returns only when everything that it read or wrote is final, as for any other reply.
//     Inside a transaction, dispatch ensures this.
//   - Nothing here holds the store while it waits for another node, so a full sync is never delayed
//     by a query for longer than its cancellation takes.
package searchnet

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/aggregate"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/budget"
)

// Options configures a Service.
type Options struct {
	Config  *config.Config
	Cluster *cluster.Cluster // nil in standalone mode
	// Memory is the budget for indexing and queries, in bytes.
	Memory int64
	// DocumentMemory is index.Options.DocumentMemory.
	DocumentMemory int64
	// ClientMemory is the budget for results and replies. Its size also limits single queries.
	ClientMemory *budget.Budget
	// FS holds the data directory.
	FS     vfs.FS
	Host   Host
	Logger *slog.Logger
}

// Host is the part of the node that search depends on.
type Host interface {
	// WaitFinal waits until a store's log up to an offset satisfies appendfsync, replication-acks
	// and the lease, and publishes the keyspace notifications that it covers.
	WaitFinal(ctx context.Context, store *engine.Store, offset engine.Offset) error
	// BeginStoreWide is called under the world lock. The next record is final only when all in-sync
	// replicas have it.
	BeginStoreWide(store *engine.Store)
	// ReplicaIsFresh reports whether this replica may serve reads.
	ReplicaIsFresh() bool
	// WriteDelay returns a channel to wait on if a write to the keys must not start yet.
	WriteDelay(keys [][]byte) <-chan struct{}
	// CheckReplicas returns an error if min-replicas-to-write forbids writes.
	CheckReplicas() error
	// Unrestricted reports whether any client on the network may read and write all keys.
	Unrestricted() bool
	// Importing reports whether the node is in import mode, in which nothing expires.
	Importing() bool
	// ReplicaReports is replication.Manager.NoteCoverage for the calls of UsesReported.
	ReplicaReports() (known, delay time.Duration)
}

// Caller describes the client of a request.
type Caller struct {
	DB int
	// ReadOnly allows replicas to answer (READONLY).
	ReadOnly bool
	// Txn is set inside EXEC and scripts. It holds the world lock.
	Txn  *engine.Txn
	User string
	// Permit reports whether the user may read, or delete, all keys with these prefixes. It is
	// called for the definition that a request actually uses. Only Series does not use it.
	Permit func(prefixes []string, write bool) bool
}

// Service is a node's entry point for search. It is safe for concurrent use.
type Service struct {
	// LacksKeys is set, before the first command, if the indexes are defined for keys that are in
	// another store, as in an offline load. An empty index then proves nothing.
	LacksKeys bool

	o   Options
	log *slog.Logger

	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	current atomic.Pointer[attachment] // nil while the store is being replaced
	running chan struct{}              // semaphore for the queries of this shard
	// draining is held by the one query that is acquiring the entire semaphore running; see
	// exclusive.
	draining   chan struct{}
	wideRowSem chan struct{} // see documentSource
	// outgoing bounds the results that have not been sent to other nodes yet.
	outgoing *budget.Budget
	changes  slotChanges
	cursors  cursorTable
	// buffers bounds the rows that aggregations hold, including between the reads of a cursor.
	buffers aggregate.Budget

	creatingLabels atomic.Bool // see createLabelIndexLater
	unreported     unreported

	layout atomic.Pointer[layout]
	pool   pool

	mu struct {
		sync.Mutex
		closed bool
	}

	queries, timeouts, retries, delayedWrites atomic.Uint64
}

// Running queries and the cache of decoded postings each get Options.Memory divided by one of
// these.
const (
	queryShare = 4
	cacheShare = 8
)

// New returns a Service without a store; see Attach.
func New(o Options) *Service {
	s := &Service{o: o, log: o.Logger, outgoing: budget.New(0)}
	s.draining, s.wideRowSem = make(chan struct{}, 1), make(chan struct{}, 1)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.buffers.Limit = o.Memory / queryShare
	// Queries also wait for the disk and for the indexer, so there are more of them than cores.
	s.running = make(chan struct{}, max(o.Config.WorkerThreads()/2, 2))
	o.Config.OnChange([]string{"search-max-backlog"}, func() error {
		if a := s.current.Load(); a != nil && a.indexes != nil {
			a.indexes.SetMaxBacklog(o.Config.Search().MaxBacklog)
		}
		return nil
	})
	return s
}

// Start makes temporary indexes expire. It also makes a cluster node answer other nodes, and
// reconcile its catalog with theirs.
func (s *Service) Start() {
	if s.spawn(s.expireLoop); s.o.Cluster == nil {
		return
	}
	s.o.Cluster.HandleSearch(func(conn net.Conn) {
		if !s.spawn(func() { s.serveConn(conn) }) {
			_ = conn.Close()
		}
	})
	s.spawn(s.reconcileLoop)
}

// spawn runs fn in a goroutine that Close waits for. It returns false after Close.
func (s *Service) spawn(fn func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.closed {
		s.tasks.Go(fn)
	}
	return !s.mu.closed
}

// Close ends all queries and cursors, and closes the indexes. Close the store afterwards.
func (s *Service) Close() {
	s.mu.Lock()
	s.mu.closed = true
	s.mu.Unlock()
	s.cancel()
	s.Detach()
	s.cursors.close()
	s.pool.close()
	s.tasks.Wait()
}

func (s *Service) view() *cluster.View {
	if s.o.Cluster == nil {
		return cluster.Standalone()
	}
	return s.o.Cluster.View()
}

// queryMemory returns the bytes that the sorts and groups of one query may use before they spill.
func (s *Service) queryMemory() int {
	return int(max(s.buffers.Limit/int64(cap(s.running)), 1<<20))
}

// List returns the sorted names of the indexes that the caller may query in its database.
func (s *Service) List(c Caller) (names []string, err error) {
	a, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer a.release()
	for _, e := range a.indexes.Entries() {
		if e.DB != c.DB || e.Deleted || e.AliasOf != "" || e.Name == search.LabelIndex {
			continue
		}
		if _, sc, ok := a.indexes.Resolve(e.DB, e.Name); ok && c.Permit(sc.Prefixes, false) {
			names = append(names, e.Name)
		}
	}
	return names, nil
}

// Aliases returns the sorted aliases of an index.
func (s *Service) Aliases(def Definition) (names []string) {
	for _, alias := range aliasesOf(s.entries(), def.Entry.DB, def.Entry.Name) {
		names = append(names, alias.Name)
	}
	return names
}

// entries returns this node's catalog, or nothing while its store is being replaced.
func (s *Service) entries() []index.Entry {
	a, err := s.acquire()
	if err != nil {
		return nil
	}
	defer a.release()
	return a.indexes.Entries()
}

// Stats describes search on this node.
type Stats struct {
	index.Stats
	// Budget is Options.Memory.
	Budget int64
	// Running counts the queries that read this shard now, and Cursors the open cursors.
	Running, Cursors int
	// Queries counts the requests that this node has coordinated, Timeouts those that ran out of
	// time, and Retries the rounds in which it had to request some slots again.
	Queries, Timeouts, Retries uint64
	// DelayedWrites counts how often a write has waited for the indexing backlog.
	DelayedWrites uint64
}

// Stats returns the current statistics.
func (s *Service) Stats() Stats {
	st := Stats{
		Budget: s.o.Memory, Running: len(s.running), Cursors: s.cursors.count((*Cursor).isOpen),
		Queries: s.queries.Load(), Timeouts: s.timeouts.Load(), Retries: s.retries.Load(),
		DelayedWrites: s.delayedWrites.Load(),
	}
	if a, err := s.acquire(); err == nil {
		defer a.release()
		st.Stats = a.indexes.Stats()
	}
	return st
}
