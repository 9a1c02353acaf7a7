package node

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/resp"
)

// Replication is the node's replication interface for commands, dispatch and the cluster. ReplicaOf
// and Promote wait for the current replication activity, which may be a store replacement that in
// turn waits for running commands. A command handler must therefore call them through Await.
type Replication struct {
	*replication.Manager
	node *Node
	good goodReplicas
	RDB  *RDBSender
	// Promotions counts how often the node has become a primary.
	Promotions atomic.Uint64

	loggedPrimary atomic.Bool // the primary role has been logged
}

// replicationSettings lists the directives that affect the replication manager.
var replicationSettings = []string{
	"masteruser", "masterauth", "replica-announce-ip", "replica-announce-port", "repl-ping-replica-period", "repl-timeout", "replication-sync-bandwidth", "replication-compression", "replication-max-held",
}

func newReplication(n *Node) *Replication {
	r := &Replication{node: n, RDB: newRDBSender()}
	var id func() string
	var samePrimary func() bool
	var members func() []string
	var onSetAside func()
	var beforeSync func() error
	if n.Cluster != nil {
		id = func() string { return string(n.Cluster.View().Self().ID) }
		samePrimary = n.Cluster.SamePrimary
		members = r.shardMembers
		onSetAside = n.Cluster.SetDataLost
		beforeSync = n.Cluster.BeforeSync
	}
	r.Manager = replication.NewManager(n.Store, replication.Options{
		NodeID: n.RunID, CurrentID: id, Shard: n.shardData, FS: n.fs, Dir: n.Config.Dir(), LogSegmentBytes: n.Config.LogSegmentSize(),
		Replace: n.replaceStore, Logger: n.Logger, OnMessage: n.handlePrimaryMessage, Dial: n.dialMember, Login: n.loginToPeer,
		SamePrimary: samePrimary, Members: members, AckNote: n.Search.ReportUses, OnAckNote: n.Search.UsesReported,
		OnSetAside: onSetAside, BeforeSync: beforeSync, Differs: func() bool { return n.Healer.Differs() },
		OnCompared: func(equal, different []uint16) { n.Healer.Compared(equal, different) }, BeforeDiscard: n.Rollbacks.Save,
		BeforeLogDiscard: n.archiveBeforeDiscard, BeforeInstall: n.Purger.Void,
	}, r.settings())
	if n.Cluster == nil {
		n.Hub.Forward = r.forward
	} else {
		r.guardTail()
	}
	n.Config.OnChange(replicationSettings, func() error {
		r.SetSettings(r.settings())
		return nil
	})
	n.Config.OnChange([]string{"replication-acks"}, func() error {
		r.Acks().ForgetReleases()
		return nil
	})
	return r
}

// shardMembers implements replication.Options.Members.
func (r *Replication) shardMembers() []string {
	return linkIDs(otherMembers(r.node.Cluster.View()), r.Status().Replicas)
}

// otherMembers returns the other members of this node's shard. It includes a member that has just
// been promoted, although this node has yet to step down.
func otherMembers(view *cluster.View) (members []*cluster.Node) {
	self := view.Self()
	for _, n := range view.Nodes() {
		if n.ID != self.ID && (n.Primary == self.ID || n.ShardID == self.ShardID) {
			members = append(members, n)
		}
	}
	return members
}

func (r *Replication) settings() replication.Settings {
	c := r.node.Config
	s := replication.Settings{
		User: c.MasterUser(), Password: c.MasterAuth(), PingPeriod: c.ReplPingPeriod(), Timeout: c.ReplTimeout(),
		SyncRate: c.ReplSyncBandwidth(), MaxHeld: uint64(c.ReplMaxHeld()),
	}
	s.Address, s.Port = c.ReplicaAddress()
	switch c.ReplCompression() {
	case "yes":
		s.Compression = replication.CompressYes
	case "no":
		s.Compression = replication.CompressNo
	}
	return s
}

// ReplicaOf makes the node a replica of host:port. It returns once the store has stopped accepting
// writes; synchronization continues in the background.
func (r *Replication) ReplicaOf(host string, port int) error {
	defer r.node.killSlowScripts()()
	followed := r.node.CurrentStore().Following()
	if err := r.Manager.ReplicaOf(host, port); err != nil {
		return err
	}
	notice.Log(r.node.Logger, "this node is now a replica", "primary", net.JoinHostPort(host, strconv.Itoa(port)))
	if r.node.Cluster != nil { // its clients are redirected to the new primary
		r.node.Waiters.WakeAll()
	} else if !followed {
		r.node.Waiters.FinishAll(clients.WaitEnd{Text: resp.ErrRoleChanged, Close: true})
	}
	return nil
}

// HandleSync serves a replica, and closes conn. args are those of the replica's handshake, in which
// its ID follows the protocol version.
func (r *Replication) HandleSync(conn net.Conn, args [][]byte) error {
	if cl := r.node.Cluster; cl != nil && len(args) > 1 {
		if err := cl.PrepareReplica(slotmap.NodeID(args[1])); err != nil {
			r.node.Logger.Warn("failed to send the open slots to a replica; disconnecting it", "err", err)
			return errors.Join(err, conn.Close())
		}
	}
	return r.Manager.HandleSync(conn, args)
}

// Halt stops the node from accepting writes, from clients or from a primary.
func (r *Replication) Halt() error {
	defer r.node.killSlowScripts()()
	return r.Manager.Halt()
}

// Freeze is like Halt, but does not wait for the disk.
func (r *Replication) Freeze() error {
	defer r.node.killSlowScripts()()
	return r.Manager.Freeze()
}

// Promote makes the node a primary.
func (r *Replication) Promote() error {
	defer r.node.killSlowScripts()() // the primary's last changes may wait for scripts
	r.node.applyStandby()            // before the store starts to expire keys
	followed := r.node.CurrentStore().Following()
	if err := r.Manager.Promote(); err != nil {
		return err
	}
	if followed {
		r.Promotions.Add(1)
		r.node.notePrimaryForBackup()
	}
	if !r.loggedPrimary.Swap(true) || followed { // a cluster primary gets this call with each new epoch
		notice.Log(r.node.Logger, "this node is now a primary")
	}
	return nil
}

// WriteRejection returns the error reply if this node must not accept writes, and "" otherwise.
func (r *Replication) WriteRejection() string {
	if r.node.Store.Following() {
		return resp.ErrReadOnly
	}
	if r.Acks().Stalled() || r.tooFewReplicas() {
		return resp.ErrNoReplicas
	}
	return ""
}

// tooFewReplicas reports whether min-replicas-to-write forbids writes.
func (r *Replication) tooFewReplicas() bool {
	n, lag := r.node.Config.MinReplicas()
	return n > 0 && lag > 0 && r.good.count(r.Manager, lag) < n
}

// ReadRejection returns the error reply if this replica must not serve reads, and "" otherwise.
// That is the case if its link to the primary is down (replica-serve-stale-data) or its data may be
// too old (replica-max-staleness).
func (r *Replication) ReadRejection() string {
	limit := r.node.Config.ReplicaMaxStaleness()
	if limit == 0 && r.node.Config.ReplicaServeStaleData() {
		return ""
	}
	up, staleness := r.Link()
	switch {
	case !up && !r.node.Config.ReplicaServeStaleData():
		return resp.ErrMasterDown
	case limit > 0 && (staleness < 0 || staleness > limit):
		return resp.ErrStale
	}
	return ""
}

// goodReplicas briefly caches the number of replicas with acceptable lag.
type goodReplicas struct{ until, n atomic.Int64 }

const goodReplicasTTL = 100 * time.Millisecond

func (g *goodReplicas) count(m *replication.Manager, lag time.Duration) int {
	if now := wake.Nanos(); now > g.until.Load() {
		g.n.Store(int64(m.GoodReplicas(lag)))
		g.until.Store(now + int64(goodReplicasTTL))
	}
	return int(g.n.Load())
}

// NeedsAcks reports whether replies may have to wait for replicas. That applies to writes, and to
// reads of unacknowledged data. A reply that is already waiting keeps doing so even if the node
// becomes a replica.
func (r *Replication) NeedsAcks() bool { return r.needsAcks(r.node.Store) }

func (r *Replication) needsAcks(store *engine.Store) bool {
	return (r.node.Cluster != nil || r.node.Config.ReplicationAcks() > 0) && !store.Following()
}

// Acked reports whether the replicas allow a reply that depends on the log up to off: they have it,
// or replication-acks is 0 and they are within their lag limit. The caller must then send the reply
// without another wait.
func (r *Replication) Acked(off engine.Offset) bool { return r.Acks().Released(off) || r.release(off) }

func (r *Replication) release(off engine.Offset) bool {
	return r.Acks().Release(off, r.node.CurrentStore().Log().Written(), r.node.Config.ReplicationAcks())
}

// OnAcked calls fn once, when Acked(off) is worth another call; see replication.Acks.
func (r *Replication) OnAcked(off engine.Offset, fn func()) (cancel func() bool) {
	return r.Acks().OnReleasable(off, r.node.Config.ReplicationAcks(), func(error) { fn() })
}

// AcksTimeout returns how long a reply waits for Acked, and the error that then replaces it.
func (r *Replication) AcksTimeout() (time.Duration, string) {
	if r.node.Config.ReplicationAcks() == 0 {
		return replication.StallTimeout, resp.ErrLagging
	}
	return r.node.Config.ReplicationAcksTimeout(), resp.ErrNotAcked
}

// acksRecheckInterval is how often a wait checks whether replication-acks has been lowered.
const acksRecheckInterval = 100 * time.Millisecond

// WaitAcked waits until Acked(off) is true. It returns an error after AcksTimeout.
func (r *Replication) WaitAcked(ctx context.Context, off engine.Offset) error {
	if r.Acked(off) {
		return nil
	}
	timeout, _ := r.AcksTimeout()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		var err error
		ready := make(chan error, 1)
		unregister := r.Acks().OnReleasable(off, r.node.Config.ReplicationAcks(), func(err error) { ready <- err })
		select {
		case err = <-ready:
		case <-time.After(acksRecheckInterval):
		case <-ctx.Done():
			err = ctx.Err()
		}
		if unregister(); r.Acked(off) {
			return nil
		} else if err != nil {
			return err
		}
	}
}
