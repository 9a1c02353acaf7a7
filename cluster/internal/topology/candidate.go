package topology

import (
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication"
)

// The functions in this file decide which member may be a shard's primary. They depend only on the
// table and their arguments.

// MayLead reports whether this node has a copy of a shard's data, of any age, and is not configured
// to stay a replica. link is its replication link, or nil.
func (t *Table) MayLead(shard epoch.ShardID, link *replication.LinkStatus) bool {
	s := t.ShardOf(t.self)
	switch {
	case s == nil || s.ID != shard || t.logEpoch == 0 || t.duplicates.lost:
		return false
	case s.Primary == t.self:
		return true // this primary has restarted or was partitioned
	}
	return !t.set.ReplicaNoFailover && !t.Quarantined() && (link == nil || !link.Syncing)
}

// Willing reports whether this node is a candidate in an election.
func (t *Table) Willing(shard epoch.ShardID, st replication.Status) bool {
	return t.MayLead(shard, st.Link) && t.Currency(st) == policy.Current
}

// Electable reports whether this replica could be elected if its primary exited now.
func (t *Table) Electable(st replication.Status) bool {
	s := t.ShardOf(t.self)
	return s != nil && s.Primary != t.self && st.Link != nil && !t.Unclean() && t.Willing(s.ID, st)
}

// Promise records that this node accepts nothing more from the shard's primary of epoch at or
// earlier. The promise must be durable before any other node learns of it.
func (t *Table) Promise(shard epoch.ShardID, at uint64) error {
	if s := t.ShardOf(t.self); s == nil || s.ID != shard || s.Epoch > at {
		return ErrStaleView // there is already a newer primary
	}
	t.promised = max(t.promised, at)
	return nil
}

// Regrant returns the request for a new epoch for a primary that is still alive although this node
// has promised to reject it, or nil if none is needed. at is the epoch of the promise.
func (t *Table) Regrant(at uint64) *epoch.Request {
	s := t.ShardOf(t.self)
	if s == nil || s.Epoch != at || t.Quarantined() || t.Superseded() {
		return nil
	}
	// The Raft leader replaces the primary in exactly these cases.
	if p := t.peers[s.Primary]; p == nil || p.failed || p.connRefused || p.Unclean && s.Strict || p.Lost {
		return nil
	}
	return &epoch.Request{Op: epoch.OpPrimary, Shard: s.ID, Node: s.Primary, Expect: s.Epoch}
}

// FailoverMode is the option of CLUSTER FAILOVER.
type FailoverMode int

// FailoverManual is coordinated with the primary and loses no writes. FailoverForce does not
// involve the primary. FailoverTakeover also proceeds if the Raft group has lost quorum.
const (
	FailoverManual FailoverMode = iota
	FailoverForce
	FailoverTakeover
)

// MayFailover validates CLUSTER FAILOVER. unclean is set if this node may have lost the tail of its
// log (unclean_restart.go).
func (t *Table) MayFailover(mode FailoverMode, unclean bool) error {
	s, primary := t.ShardOf(t.self), t.PrimaryOf(t.self)
	peer := t.peers[primary]
	switch {
	case primary == "" && mode == FailoverTakeover && s != nil && (s.Strict && unclean || t.me().Lost):
		// TAKEOVER is allowed on a primary that may lack writes, in case the other members, which
		// may have those writes, are lost.
	case primary == "" && mode == FailoverForce && s != nil && t.me().Lost:
		if t.set.ReplicationAcks > 0 || slices.ContainsFunc(s.Members, func(id slotmap.NodeID) bool { return id != t.self && t.hasData(s, id) }) {
			return errLostPrimary
		}
	case primary == "":
		return Reject("You should send CLUSTER FAILOVER to a replica")
	case peer == nil:
		return Reject("I'm a replica but my master is unknown to me")
	case s == nil && t.Formed():
		return Reject("This replica has not been added to a shard yet")
	case s == nil:
		return Reject("The cluster has not formed its Raft group yet")
	case t.logEpoch == 0 && mode != FailoverManual:
		return Reject("This replica has not completed its first sync with its master")
	case mode == FailoverForce && (!s.Eligible(t.self) && !t.ExcludesOnlyForLag() || s.Strict && unclean):
		return ErrNotInSync
	case mode == FailoverManual && (peer.failed || peer.connRefused):
		return Reject("Master is down or failed, please use CLUSTER FAILOVER FORCE")
	}
	return nil
}

// ErrNotInSync rejects the promotion of a replica that is not in the in-sync set.
const ErrNotInSync = Rejection("This replica may be missing acknowledged writes (replication-acks). CLUSTER FAILOVER TAKEOVER promotes it anyway and loses them")

const errLostPrimary = Rejection("This node has lost data that a replica has, or that replication-acks protects. CLUSTER FAILOVER TAKEOVER continues without it")

// Role is the role that a node should have.
type Role struct {
	Epoch uint64
	// Primary is the node to replicate, or empty if this node should be a primary. Halted means
	// that it must replicate no node until there is a newer grant.
	Primary slotmap.NodeID
	Halted  bool
	Host    string
	Port    int
}

// DesiredRole returns the role that this node should have.
func (t *Table) DesiredRole() Role {
	p := Role{Epoch: t.epochOf(t.me()), Primary: t.PrimaryOf(t.self)}
	p.Halted = t.promised > 0 && p.Epoch <= t.promised || t.Quarantined() || p.Primary != "" && t.Superseded()
	if peer := t.peers[p.Primary]; peer != nil {
		p.Host, p.Port = peer.IP, peer.Port
		if t.set.TLSReplication && peer.TLSPort != 0 {
			p.Port = peer.TLSPort
		}
	}
	return p
}
