package node

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/resp"
)

// A standby cluster accepts writes only from the *writer*: the connections that have declared the
// current generation of the standby record. A write is checked under its slot locks, so once a
// primary has the record and has taken the world lock (SyncStandby), no other write can commit.
// docs/internals/standby.md describes the protocol that the tools build on this.

// standbyTimeout limits the wait for a new record, and for the in-sync set.
const standbyTimeout = 5 * time.Second

// Standby returns the cluster's standby record, which is the zero value on a standalone node.
func (n *Node) Standby() epoch.Standby {
	if n.Cluster == nil {
		return epoch.Standby{}
	}
	return n.Cluster.Standby()
}

// StandbyRejection returns the error reply if the standby record forbids a connection to write, and
// "" otherwise. generation is the one that the connection has declared, or 0.
func (n *Node) StandbyRejection(generation uint64) string {
	switch s := n.Standby(); {
	case generation != 0 && (generation != s.Generation || !s.Role.RejectsClients()):
		return resp.ErrStaleWriter
	case generation == 0 && s.Role.RejectsClients():
		return resp.ErrStandby
	}
	return ""
}

// watchStandby applies each standby record until the node stops.
func (n *Node) watchStandby() {
	for {
		changed := n.Cluster.ViewChanged()
		n.applyStandby()
		select {
		case <-changed:
		case <-n.ctx.Done():
			return
		}
	}
}

// applyStandby leaves expiry and eviction to the active cluster. It also retries the blocked
// requests, because most of them are writes.
func (n *Node) applyStandby() {
	if n.Import.followStandby(n.Standby) {
		n.Waiters.WakeAll()
	}
}

// SyncStandby returns once this primary has applied a generation of the standby record, and its
// in-sync set has stored all writes from before that. No node commits a write that the record
// forbids to the returned slots any more, because a later owner has a later table.
func (n *Node) SyncStandby(ctx context.Context, generation uint64) (*slotmap.Set, error) {
	ctx, cancel := context.WithTimeout(ctx, standbyTimeout)
	defer cancel()
	if err := n.Cluster.AwaitStandby(ctx, generation); err != nil {
		return nil, err
	}
	n.applyStandby()
	term, store := n.Replication.PrimaryTerm(), n.CurrentStore()
	if err := n.checkLeads(store); err != nil {
		return nil, err
	}
	covered := coveredSlots(n.View(), store)
	end := n.endOfWrites()
	if n.Migrations.InFlight.Any() {
		return nil, cluster.TryAgain("A MIGRATE command is running")
	}
	return covered, n.awaitStored(ctx, term, store, end)
}

func (n *Node) checkLeads(store *engine.Store) error {
	if store.Following() || n.View().Self().Primary != "" || !n.Serving() {
		return cluster.TryAgain("This node is not serving as a primary")
	}
	return nil
}

func (n *Node) awaitStored(ctx, term context.Context, store *engine.Store, end engine.Offset) error {
	if !n.waitInSync(ctx, term, store, end) {
		return cluster.TryAgain("The writes are not yet stored by the primary and its in-sync replicas")
	}
	return n.checkLeads(store)
}

// StandbyProgress is the state that the writer has last saved on a shard. It is stored as
//
//	saved(8) completeUntil(8) text
//
// with the times in Unix milliseconds, big endian.
type StandbyProgress struct {
	// Saved and CompleteUntil are times of this shard's clock. The standby has every write that the
	// active cluster acknowledged before CompleteUntil.
	Saved, CompleteUntil time.Time
	Text                 []byte // defined by the writer
}

const progressHeaderBytes = 16

// StandbyProgress returns the shard's progress. Without one, the times are those of the node's
// start.
func (n *Node) StandbyProgress() StandbyProgress {
	b := n.CurrentStore().StandbyProgress()
	if len(b) < progressHeaderBytes {
		return StandbyProgress{Saved: n.Started, CompleteUntil: n.Started}
	}
	at := func(i int) time.Time { return time.UnixMilli(int64(binary.BigEndian.Uint64(b[i:]))) }
	return StandbyProgress{Saved: at(0), CompleteUntil: at(8), Text: b[progressHeaderBytes:]}
}

// ErrNotWriter indicates that a connection is not the standby's current writer.
var ErrNotWriter = errors.New("the connection is not the writer")

// SaveStandbyProgress stores the progress of the writer with the given generation, and returns once
// the in-sync set has it.
func (n *Node) SaveStandbyProgress(ctx context.Context, generation uint64, p StandbyProgress) error {
	ctx, cancel := context.WithTimeout(ctx, standbyTimeout)
	defer cancel()
	value := binary.BigEndian.AppendUint64(nil, uint64(p.Saved.UnixMilli()))
	value = append(binary.BigEndian.AppendUint64(value, uint64(p.CompleteUntil.UnixMilli())), p.Text...)
	term := n.Replication.PrimaryTerm()
	store, end, err := n.storeStandbyProgress(generation, value)
	if err != nil {
		return err
	}
	return n.awaitStored(ctx, term, store, end)
}

func (n *Node) storeStandbyProgress(generation uint64, value []byte) (*engine.Store, engine.Offset, error) {
	n.PinStore()
	defer n.UnpinStore()
	store := n.Store
	if n.Loading() {
		return nil, 0, cluster.TryAgain("The store is being replaced")
	}
	end, err := store.SetStandbyProgress(value, func() error {
		if generation == 0 || n.StandbyRejection(generation) != "" {
			return ErrNotWriter
		}
		if paused, _ := n.Clients.Paused(); paused { // a planned failover expects no further record
			return cluster.TryAgain("Writes are paused")
		}
		return n.checkLeads(store)
	})
	return store, end, err
}
