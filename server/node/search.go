package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/searchnet"
	"github.com/cairndb/cairn/server/resp"
)

// defaultSearchMemory applies if neither the host program nor search-memory sets a budget.
const defaultSearchMemory = 64 << 20

func (n *Node) newSearch(memory, documentMemory int64) {
	n.Search = searchnet.New(searchnet.Options{
		Config: n.Config, Cluster: n.Cluster, FS: n.fs, Host: searchHost{n}, Logger: n.Logger,
		Memory: cmp.Or(memory, n.Config.SearchMemory(), defaultSearchMemory), ClientMemory: n.ClientMemory,
		DocumentMemory: documentMemory,
	})
}

const (
	// Started search commands may use 1/runningSearchShare of the client memory budget, and waiting
	// ones 1/waitingSearchShare, for memory that they do not reserve.
	runningSearchShare, waitingSearchShare = 4, 2
	// runningSearchBytes covers the stack of a command and its allowance of budget.Small.
	// waitingSearchBytes covers the goroutine that resumes the connection.
	runningSearchBytes, waitingSearchBytes = 128 << 10, 8 << 10
	minRunningSearches                     = 16
	// minSearchWait replaces a shorter search-timeout as the limit of a command's wait to be
	// started, because the command may have its own TIMEOUT.
	minSearchWait = 10 * time.Second
)

// StartSearch is like StartTask for a search command, which may have to wait or be skipped. Queries
// have their own queue, so that they cannot delay the command that drops their index.
func (n *Node) StartSearch(query bool, w clients.QueuedWork) *clients.Task {
	memory := n.ClientMemory.Limit()
	limits := clients.QueueLimits{
		Running:      max(int(memory/runningSearchShare/runningSearchBytes), minRunningSearches),
		WaitingBytes: memory / waitingSearchShare,
	}
	if timeout := n.Config.Search().Timeout; timeout > 0 {
		limits.Wait = max(timeout, minSearchWait)
	}
	queue := &n.searches.changes
	if query {
		queue = &n.searches.queries
	}
	w.Bytes += waitingSearchBytes
	return queue.Start(n.ctx, &n.tasks, limits, w)
}

// searchHost implements searchnet.Host. None of its methods pins the store, because a store
// replacement waits for their callers.
type searchHost struct{ n *Node }

//nolint:staticcheck // the texts are replies
var (
	errNotAcked   = errors.New(resp.ErrNotAcked)
	errNoReplicas = errors.New(resp.ErrNoReplicas)
	errLeaseLost  = errors.New(resp.ErrWriteUncertain + "this node's lease has expired")
)

func (h searchHost) BeginStoreWide(store *engine.Store) {
	h.n.Replication.Acks().RequireAfter(store.End())
}

func (h searchHost) WaitFinal(ctx context.Context, store *engine.Store, offset engine.Offset) error {
	n := h.n
	if err := waitStable(ctx, store, offset); err != nil {
		return err
	}
	r := n.Replication
	if r.needsAcks(store) && r.WaitAcked(ctx, offset) != nil {
		return cmp.Or(ctx.Err(), errNotAcked)
	}
	if !n.mayReply() {
		return errLeaseLost
	}
	n.Events.Release()
	return nil
}

func (h searchHost) ReplicaIsFresh() bool {
	return !h.n.Replication.Filling() && h.n.Replication.ReadRejection() == ""
}

func (h searchHost) WriteDelay(keys [][]byte) <-chan struct{} {
	if paused, _ := h.n.Clients.Paused(); paused {
		if wait := h.n.Clients.Resumed(); wait != nil {
			return wait
		}
	}
	if len(keys) > 0 && h.n.Cluster != nil { // a deletion that began before the cluster was fenced
		if changed := h.n.Cluster.ViewChanged(); h.n.StandbyRejection(0) != "" {
			return changed
		}
	}
	if sent := &h.n.Migrations.InFlight; sent.Any() {
		for _, key := range keys {
			if wait := sent.WaitChan(key); wait != nil {
				return wait
			}
		}
	}
	return h.n.Migrations.DeleteDelay(keys)
}

func (h searchHost) CheckReplicas() error {
	if h.n.Replication.tooFewReplicas() {
		return errNoReplicas
	}
	return nil
}

func (h searchHost) Unrestricted() bool {
	return h.n.Users.Open() && h.n.Users.Default().Permissions().All() && !h.n.Config.ProtectedMode()
}

func (h searchHost) Importing() bool {
	_, active := h.n.Import.State()
	return active
}

func (h searchHost) ReplicaReports() (known, delay time.Duration) {
	return h.n.Replication.NoteCoverage()
}

// searchMoves sends the index definitions to the target of a slot migration before the keys.
type searchMoves struct {
	migrate.Cluster
	search *searchnet.Service
}

func (m searchMoves) DialMove(ctx context.Context, to slotmap.NodeID) (net.Conn, error) {
	m.search.BeforeMove(ctx, to)
	return m.Cluster.DialMove(ctx, to)
}
