package replication

import (
	"net"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// Status is a snapshot of the replication state, for INFO replication, ROLE and metrics.
type Status struct {
	// Primary indicates that the node is not a replica.
	Primary bool
	// ID is the current replication ID. PreviousID is the ID of the previous term, which ended at
	// SecondOffset.
	ID, PreviousID string
	SecondOffset   engine.Offset
	Offset         engine.Offset // the end of the log
	BacklogStart   engine.Offset // oldest offset from which a replica can resume
	Replicas       []ReplicaStatus
	Link           *LinkStatus // set on a replica

	// Counters of a primary: sync_full, sync_partial_ok and sync_partial_err.
	FullSyncs, PartialOK, PartialErr uint64
	// SlotSyncs counts how often this primary sent slots to a replica whose log had diverged.
	SlotSyncs uint64
	// Rewinds and SlotRepairs count how often this replica truncated its log. Rewinds counts the
	// truncations that needed no slot repair, and SlotRepairs those that did.
	Rewinds, SlotRepairs uint64
	// Fetched and Reused count the bytes of full syncs and slot repairs that this replica received,
	// and that it already had.
	Fetched, Reused uint64
}

// ReplicaStatus describes a connected replica as seen by its primary.
type ReplicaStatus struct {
	NodeID    string
	Address   string
	Port      int
	State     string        // wait_bgsave, send_bulk, online
	Written   engine.Offset // acknowledged offsets
	Stable    engine.Offset
	Synced    engine.Offset
	Lag       time.Duration // time since the last acknowledgement
	SyncDone  int64         // full sync bytes: sent, reused and total
	SyncReuse int64
	SyncTotal int64
	Since     time.Time // when the session began
}

// LinkStatus describes a replica's link to its primary.
type LinkStatus struct {
	Host   string
	Port   int
	State  string        // connect, connecting, handshake, sync, connected
	Up     bool          // master_link_status
	Down   time.Duration // how long the link has been down
	LastIO time.Duration // time since data last arrived; negative if never
	// Staleness is the age of the newest state of the primary that has been fully applied. It is
	// negative if the replica has never caught up.
	Staleness time.Duration
	Received  uint64 // log bytes received
	// Syncing indicates that a full sync is in progress. The following fields count its bytes.
	Syncing                        bool
	SyncDone, SyncReuse, SyncTotal int64
	Err                            error // why the last connection ended
}

// ResetStats resets the counters that CONFIG RESETSTAT covers.
func (m *Manager) ResetStats() {
	m.fullSyncs.Store(0)
	m.partialOK.Store(0)
	m.partialErr.Store(0)
}

// Status returns a snapshot of the replication state.
func (m *Manager) Status() Status {
	m.mu.Lock()
	store, l := m.store, m.link
	var sessions []*session
	for s := range m.sessions {
		sessions = append(sessions, s)
	}
	m.mu.Unlock()
	log := store.Log()
	st := Status{
		Primary: !store.Following(), Offset: log.End(), BacklogStart: log.Start(),
		FullSyncs: m.fullSyncs.Load(), PartialOK: m.partialOK.Load(), PartialErr: m.partialErr.Load(),
		SlotSyncs: m.slotSyncs.Load(), Rewinds: m.rewinds.Load(), SlotRepairs: m.slotRepairs.Load(),
		Fetched: m.fetched.Load(), Reused: m.reused.Load(),
	}
	terms := log.Terms()
	if n := len(terms); n > 0 {
		st.ID = terms[n-1].ID
		if n > 1 {
			st.PreviousID, st.SecondOffset = terms[n-2].ID, terms[n-1].Start
		}
	}
	for _, s := range sessions {
		st.Replicas = append(st.Replicas, s.status())
	}
	slices.SortFunc(st.Replicas, func(a, b ReplicaStatus) int { return strings.Compare(a.NodeID, b.NodeID) })
	if l != nil {
		link := l.status()
		st.Link = &link
	}
	return st
}

func (s *session) status() ReplicaStatus {
	acked := s.m.acks.of(s)
	addr := s.hello.addr
	if addr == "" {
		addr, _, _ = net.SplitHostPort(s.conn.RemoteAddr().String())
	}
	return ReplicaStatus{
		NodeID: s.hello.nodeID, Address: addr, Port: s.hello.port, State: sessionState(s.state.Load()).String(),
		Written: acked[Written], Stable: acked[Stable], Synced: acked[Synced],
		Lag: s.lag(), Since: s.since,
		SyncDone: s.progress.done.Load(), SyncReuse: s.progress.reused.Load(), SyncTotal: s.progress.total.Load(),
	}
}

// lag returns the time since the last acknowledgement, or 0 if the replica is not yet online.
func (s *session) lag() time.Duration {
	if !s.online() {
		return 0
	}
	return wake.Since(s.lastAck.Load())
}

func (l *link) status() LinkStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	state := linkState(l.state.Load())
	st := LinkStatus{
		Host: l.host, Port: l.port, State: state.String(), Up: state == linkConnected,
		LastIO: -1, Staleness: -1, Received: l.received.Load(), Err: l.lastErr,
	}
	if at := l.lastIO.Load(); at != 0 {
		st.LastIO = wake.Since(at)
	}
	if !st.Up {
		st.Down = wake.Since(l.downAt.Load())
	}
	if !l.fresh.freshAt.IsZero() {
		st.Staleness = time.Since(l.fresh.freshAt)
	}
	if l.sync != nil {
		st.Syncing = true
		st.SyncDone, st.SyncReuse, st.SyncTotal = l.sync.done.Load(), l.sync.reused.Load(), l.sync.total.Load()
	}
	return st
}

// Online is the State of a replica that is streaming the log.
const Online = "online"

// Link reports whether this replica's link to its primary is up, and how stale its data may be; see
// LinkStatus.Staleness. The staleness is negative if the replica has never caught up.
func (m *Manager) Link() (up bool, staleness time.Duration) {
	m.mu.Lock()
	l := m.link
	m.mu.Unlock()
	if l == nil {
		return false, -1
	}
	st := l.status()
	return st.Up, st.Staleness
}

// ReplicasStranded reports whether no replica is streaming, and one keeps requesting a full sync
// that this node's corruption prevents.
func (m *Manager) ReplicasStranded() bool {
	return wake.Since(m.syncRejectedAt.Load()) < 4*maxBackoff && m.GoodReplicas(m.timeout()) == 0
}
