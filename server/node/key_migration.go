package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication"
)

// replicaStallTimeout is how long a key migration waits for a replica that makes no progress.
const replicaStallTimeout = 5 * time.Second

// keyMigrationHost implements keymigrate.Host.
type keyMigrationHost struct{ *Node }

func (h keyMigrationHost) PrimaryTerm() context.Context { return h.Replication.PrimaryTerm() }

func (h keyMigrationHost) WithStore(fn func(*engine.Store) error) error {
	h.PinStore()
	defer h.UnpinStore()
	if h.Loading() {
		return engine.ErrReplica
	}
	return fn(h.Store)
}

func (h keyMigrationHost) WritesPaused() bool {
	paused, _ := h.Clients.Paused()
	return paused || h.Clients.Cutting() != nil
}

func (h keyMigrationHost) WaitSynced(ctx context.Context, off engine.Offset, all bool) error {
	return h.waitSynced(ctx, off, func() error { return h.awaitReplicas(ctx, off, all) })
}

func (h keyMigrationHost) awaitReplicas(ctx context.Context, off engine.Offset, all bool) error {
	acks, reached, since := h.Replication.Acks(), engine.Offset(0), time.Now()
	for {
		count := acks.Count(off, replication.Synced)
		r, at := h.replicaBehind(off, all)
		if r == nil {
			return nil
		}
		if at != reached {
			reached, since = at, time.Now()
		}
		if ctx.Err() != nil || time.Since(since) > replicaStallTimeout {
			addr := net.JoinHostPort(r.IP, strconv.Itoa(cmp.Or(r.Port, r.TLSPort)))
			return fmt.Errorf("replica %s (%s) is down or behind; start it or let it catch up, or continue without it after "+
				"\"cairn cluster remove\" or CLUSTER FORGET", addr, r.ID)
		}
		round, cancel := context.WithTimeout(ctx, acksRecheckInterval)
		_, err := acks.Wait(round, off, count+1, replication.Synced)
		cancel()
		if errors.Is(err, replication.ErrClosed) {
			return err
		}
	}
}

// replicaBehind returns a replica of the shard that is not streaming or has not synced off, and the
// end of its log. It returns nil if there is none.
func (h keyMigrationHost) replicaBehind(off engine.Offset, all bool) (*cluster.Node, engine.Offset) {
	view := h.View()
	if !view.Enabled() {
		return nil, 0 // a standalone replica is never promoted automatically
	}
	links := h.Replication.Status().Replicas
	for _, r := range view.Replicas(view.Self().ID) {
		var connected, online, synced bool
		var written engine.Offset
		for _, link := range links { // a previous connection may linger
			if link.NodeID == string(r.ID) {
				connected, written = true, max(written, link.Written)
				online, synced = online || link.State == replication.Online, synced || link.Synced >= off
			}
		}
		skipped := !all && (r.Fail || !online && (connected || r.Unsynced))
		if !skipped && (!online || !synced) {
			return r, written
		}
	}
	return nil, 0
}

// KeysLeft returns the number of keys in the slot. A database whose keys have all expired counts as
// empty, even if they have not been deleted yet. The store must be pinned.
func (n *Node) KeysLeft(slot uint16) (int64, error) {
	left := n.Store.SlotCounts(slot).Keys
	for db := range n.Store.UsedDatabases([]uint16{slot}) {
		live, err := n.Store.DBKeysInSlot(slot, n.Store.DB(db), 1)
		if err != nil {
			return left, err
		}
		if len(live) == 0 {
			left -= n.Store.SlotDBCounts(slot, n.Store.DB(db)).Keys
		}
	}
	return left, nil
}
