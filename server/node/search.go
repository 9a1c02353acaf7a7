package node

import (
	"cmp"
	"context"
	"errors"
	"net"

	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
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

// searchHost implements searchnet.Host. None of its methods pins the store, because a store
// replacement waits for their callers.
type searchHost struct{ n *Node }

//nolint:staticcheck // the texts are replies
var (
	errNotAcked   = errors.New(resp.ErrNotAcked)
	errNoReplicas = errors.New(resp.ErrNoReplicas)
	errLeaseLost  = errors.New(resp.ErrWriteUncertain + "this node's lease has expired")
)

func (h searchHost) WaitFinal(ctx context.Context, store *engine.Store, offset engine.Offset) error {
	n := h.n
	if err := waitStable(ctx, store, offset); err != nil {
		return err
	}
	r := n.Replication
	if n.Config.ReplicationAcks() > 0 && !store.Following() && !r.Acked(offset) && r.WaitAcked(ctx, offset) != nil {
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

// searchMoves sends the index definitions to the target of a slot migration before the keys.
type searchMoves struct {
	migrate.Cluster
	search *searchnet.Service
}

func (m searchMoves) DialMove(ctx context.Context, to slotmap.NodeID) (net.Conn, error) {
	m.search.BeforeMove(ctx, to)
	return m.Cluster.DialMove(ctx, to)
}
