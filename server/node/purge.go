package node

import (
	"context"
	"net"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/purge"
	"github.com/cairndb/cairn/server/internal/spread"
)

func (n *Node) newPurger() {
	n.Purger = purge.New(purge.Options{
		Host: purgeHost{n}, Interval: n.Config.PurgeInterval, FS: n.fs, Dir: n.Config.Dir(), Logger: n.Logger,
	})
	if n.Cluster == nil {
		return
	}
	const maxDigits = 20
	n.purgeRequests = spread.New(spread.Options{
		Subject: "purge", Cluster: n.Cluster, Dial: n.Cluster.DialPurge, MaxText: maxDigits, Logger: n.Logger,
		Text: func() string { return strconv.FormatInt(int64(n.Purger.Status().Requested), 10) },
		Merge: func(text string) bool {
			id, err := strconv.ParseInt(text, 10, 64)
			return err == nil && n.Purger.Learn(purge.ID(id))
		},
	})
	n.Cluster.HandlePurge(n.purgeRequests.Serve)
}

// StartPurger starts requested and automatic purges, which run until Cancel. Call it after
// StartBackup.
func (n *Node) StartPurger() {
	n.Go(func() { n.Purger.Run(n.ctx) })
	if n.Cluster != nil {
		n.Go(func() { n.purgeRequests.Run(n.ctx) })
	}
}

// RequestPurge is like Purger.Request. A caller that passes an ID informs the other nodes itself.
func (n *Node) RequestPurge(ctx context.Context, id purge.ID) (purge.ID, error) {
	requested, err := n.Purger.Request(id)
	if err == nil && id == 0 && n.Cluster != nil {
		n.purgeRequests.Push(ctx)
	}
	return requested, err
}

// purgeHost implements purge.Host.
type purgeHost struct{ n *Node }

func (h purgeHost) Store() purge.Store { return h.n.CurrentStore() }

func (h purgeHost) SlotsInTransit() (slots []uint16) {
	store, view := h.n.CurrentStore(), h.n.View()
	for slot := range uint16(keys.Slots) {
		if store.IsImporting(slot) || view.HasPendingDrop(slot) {
			slots = append(slots, slot)
		}
	}
	return slots
}

func (h purgeHost) Migrating(slot uint16) bool {
	view := h.n.View()
	return view.Migrating(slot) != nil || view.Importing(slot)
}

func (h purgeHost) Announce(id purge.ID) {
	// A message follows only the records that have left the log's buffer.
	if store := h.n.CurrentStore(); !store.Following() && h.n.Replication.HasSubscribers() {
		if _, err := store.FlushLog(); err == nil {
			h.n.Replication.announcePurge(id)
		}
	}
}

func (h purgeHost) Peers() (addrs []string) {
	if h.n.Cluster != nil {
		return nil
	}
	st := h.n.Replication.Status()
	if st.Link != nil && st.Link.Up {
		addrs = append(addrs, net.JoinHostPort(st.Link.Host, strconv.Itoa(st.Link.Port)))
	}
	for _, r := range st.Replicas {
		if r.Port != 0 {
			addrs = append(addrs, net.JoinHostPort(r.Address, strconv.Itoa(r.Port)))
		}
	}
	return addrs
}

func (h purgeHost) ClearMemory() {
	h.n.Slowlog.Reset()
	h.n.LargeRequests.Reset()
	h.n.LargeReplies.Reset()
	h.n.HotKeys.Reset()
}

func (h purgeHost) EndCursors() { h.n.Search.EndCursors() }

func (h purgeHost) PurgeIndexes(ctx context.Context) error { return h.n.Search.Purge(ctx) }

func (h purgeHost) RenewBackup(ctx context.Context, purged engine.Offset) error {
	if h.n.Backup == nil {
		return nil
	}
	return h.n.Backup.SnapshotAfterPurge(ctx, purged)
}
