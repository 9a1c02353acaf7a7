package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// markPushTimeout limits a background attempt to update the replicas.
	markPushTimeout = 2 * time.Second
	// The delay between attempts doubles from minMarkBackoff to maxMarkBackoff.
	minMarkBackoff = 5 * time.Millisecond
	maxMarkBackoff = 250 * time.Millisecond
)

// markReplicator copies a primary's SETSLOT marks to its replicas, which sync them to nodes.conf.
// It uses the cluster bus, because older releases reject unknown records in the log and in the Raft
// group's table. A replica of such a release is skipped.
type markReplicator struct {
	env
	calls  *peers.Calls
	wakeup chan struct{}

	// The table's lock guards the following fields.
	replicas map[slotmap.NodeID]*markReplica
	// token must accompany the next push to this node. Each accepted push changes it, so a delayed
	// push cannot overwrite a later one.
	token uint64
}

// markPush is the request, in JSON, that replaces a replica's marks.
type markPush struct {
	Token      uint64
	ShardEpoch uint64
	Marks      topology.MarkSet

	// A replica that has rejoined the shard or restarted may have dropped its marks.
	revision, nonce uint64
}

// markAck is the response to a markPush.
type markAck struct {
	Token    uint64
	Accepted bool
}

// markReplica is a primary's knowledge of one replica.
type markReplica struct {
	busy  chan struct{} // a semaphore that guards the other fields
	token uint64
	has   *markPush // nil if unknown
}

var errNotServing = topology.TryAgain("This node is not serving as a primary")

func newMarkReplicator(e env, calls *peers.Calls) *markReplicator {
	return &markReplicator{
		env: e, calls: calls, wakeup: make(chan struct{}, 1), replicas: make(map[slotmap.NodeID]*markReplica), token: rand.Uint64(),
	}
}

// SyncMarks waits until this primary's SETSLOT marks are synced to its disk and to the disks of its
// replicas. Unless all is set, it skips the replicas that have failed and are not in the in-sync
// set. If ctx ends first, the error names a replica, which is then updated in the background.
func (c *Cluster) SyncMarks(ctx context.Context, all bool) error {
	var local error
	var wg sync.WaitGroup
	wg.Go(func() { local = c.table.SyncMarks() })
	err := c.marks.replicate(ctx, all, "")
	wg.Wait()
	if err != nil {
		wake.Notify(c.marks.wakeup)
	}
	return cmp.Or(local, err)
}

// run updates the replicas after changes of roles, membership and liveness.
func (m *markReplicator) run() {
	for {
		select {
		case <-m.wakeup:
		case <-m.tasks.Context().Done():
			return
		}
		ctx, cancel := context.WithTimeout(m.tasks.Context(), markPushTimeout)
		if m.replicate(ctx, false, "") != nil {
			wake.Notify(m.wakeup)
		}
		cancel()
	}
}

// updateSuccessor updates the replica that a planned failover is about to promote. It may have
// joined or returned too recently for run.
func (m *markReplicator) updateSuccessor(id slotmap.NodeID) error {
	if importing, migrating := m.table.View().Open(); !importing && !migrating {
		return nil
	}
	ctx, cancel := context.WithTimeout(m.tasks.Context(), markPushTimeout)
	defer cancel()
	return m.replicate(ctx, true, id)
}

// replicate retries until the replicas have the marks or ctx ends. If only is not empty, it selects
// one replica.
func (m *markReplicator) replicate(ctx context.Context, all bool, only slotmap.NodeID) error {
	for pause := minMarkBackoff; ; pause = min(2*pause, maxMarkBackoff) {
		replicas := m.members(all)
		maps.DeleteFunc(replicas, func(n *Node, _ *markReplica) bool { return only != "" && n.ID != only })
		results := make(chan error, len(replicas))
		for n, r := range replicas {
			go func() { results <- markError(n, m.push(ctx, n.ID, r)) }()
		}
		var err error
		for range replicas {
			err = cmp.Or(err, <-results)
		}
		if err == nil || wake.Sleep(ctx, pause) != nil {
			return err
		}
	}
}

func markError(replica *Node, err error) error {
	if err == nil || errors.Is(err, errNotServing) {
		return err
	}
	addr := net.JoinHostPort(replica.IP, strconv.Itoa(cmp.Or(replica.Port, replica.TLSPort)))
	return fmt.Errorf("replica %s (%s) has not saved the slot states (%w); start it, or continue without it after "+
		"\"cairn cluster remove\" or CLUSTER FORGET", addr, replica.ID, err)
}

// members returns the replicas to update. See SyncMarks for all.
func (m *markReplicator) members(all bool) map[*Node]*markReplica {
	t := m.table.Lock()
	defer m.table.Unlock()
	s := t.ShardOf(t.Self())
	if s == nil {
		return nil
	}
	maps.DeleteFunc(m.replicas, func(id slotmap.NodeID, _ *markReplica) bool { return !s.Has(id) })
	members := make(map[*Node]*markReplica)
	for _, n := range m.table.View().Replicas(t.Self()) {
		if !s.Has(n.ID) || !all && n.Fail && !slices.Contains(s.InSync, n.ID) {
			continue
		}
		if m.replicas[n.ID] == nil {
			m.replicas[n.ID] = &markReplica{busy: make(chan struct{}, 1)}
		}
		members[n] = m.replicas[n.ID]
	}
	return members
}

// push sends the current marks to a replica, unless it is known to have them.
func (m *markReplicator) push(ctx context.Context, id slotmap.NodeID, r *markReplica) error {
	select {
	case r.busy <- struct{}{}:
		defer func() { <-r.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	p := m.current(id)
	if p == nil {
		return errNotServing
	}
	if h := r.has; h != nil && h.revision == p.revision && h.nonce == p.nonce && h.Marks.SameMarks(&p.Marks) {
		return nil
	}
	r.has = nil
	for ack := (markAck{}); !ack.Accepted; r.token = ack.Token {
		p.Token = r.token
		request, err := json.Marshal(p)
		if err != nil {
			return err
		}
		response, err := m.calls.Call(ctx, id, request)
		if errors.Is(err, errors.ErrUnsupported) {
			break
		}
		if err != nil {
			return err
		}
		if err := json.Unmarshal(response, &ack); err != nil {
			return err
		}
	}
	r.has = p
	return nil
}

// current returns the push for a replica, or nil if this node's marks are not authoritative.
func (m *markReplicator) current(id slotmap.NodeID) *markPush {
	t := m.table.Lock()
	defer m.table.Unlock()
	s := t.ShardOf(t.Self())
	if s == nil || s.Primary != t.Self() || !m.lease.Serving() {
		return nil
	}
	return &markPush{ShardEpoch: s.Epoch, Marks: t.MarkSet(), revision: s.Revision, nonce: t.Nonce(id)}
}

// serve answers a push on a replica.
func (m *markReplicator) serve(from slotmap.NodeID, request []byte) ([]byte, error) {
	var p markPush
	if err := json.Unmarshal(request, &p); err != nil {
		return nil, err
	}
	ack, err := m.adopt(from, &p)
	if err == nil && ack.Accepted {
		err = m.table.SyncMarks()
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(ack)
}

func (m *markReplicator) adopt(from slotmap.NodeID, p *markPush) (markAck, error) {
	t := m.table.Lock()
	defer m.table.Unlock()
	if s := t.ShardOf(t.Self()); s == nil || s.Primary != from || s.Epoch != p.ShardEpoch {
		return markAck{}, topology.ErrStaleView
	}
	if p.Token != m.token {
		return markAck{Token: m.token}, nil
	}
	m.token++
	return markAck{Token: m.token, Accepted: true}, m.table.AdoptMarks(&p.Marks)
}
