package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/shared"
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
// It uses the cluster bus, so neither the log nor the Raft group's table contains marks.
type markReplicator struct {
	env
	calls   *peers.Calls
	awaited func(ReplicaScope) []*Node
	wakeup  chan struct{}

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
	has atomic.Pointer[markPush] // nil if unknown

	busy  chan struct{} // a semaphore that is held during a push, and guards token
	token uint64
}

// upToDate reports whether a push would change nothing. p may be nil.
func (r *markReplica) upToDate(p *markPush) bool {
	h := r.has.Load()
	return h != nil && p != nil && h.revision == p.revision && h.nonce == p.nonce && h.Marks.SameMarks(&p.Marks)
}

var errNotServing = topology.TryAgain("This node is not serving as a primary")

func newMarkReplicator(e env, calls *peers.Calls, awaited func(ReplicaScope) []*Node) *markReplicator {
	return &markReplicator{
		env: e, calls: calls, awaited: awaited, wakeup: make(chan struct{}, 1),
		replicas: make(map[slotmap.NodeID]*markReplica), token: rand.Uint64(),
	}
}

// SyncMarks waits until this primary's SETSLOT marks are synced to its disk and to the disks of its
// replicas. If ctx ends first, the error names a replica, which is then updated in the background.
func (c *Cluster) SyncMarks(ctx context.Context, scope ReplicaScope) error {
	outdated := c.marks.outdated(scope, "")
	if len(outdated) == 0 {
		return c.table.SyncMarks()
	}
	for n := range outdated {
		if n.Fail && scope == PromotableReplicas {
			c.ExcludeAbsentReplicas()
		}
	}
	var local error
	var wg sync.WaitGroup
	wg.Go(func() { local = c.table.SyncMarks() })
	err := c.marks.replicate(ctx, scope, "")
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
		if m.replicate(ctx, LiveReplicas, "") != nil {
			wake.Notify(m.wakeup)
		}
		cancel()
	}
}

// PrepareReplica must succeed before a node is sent the log. Otherwise it could be promoted without
// knowing that keys of an open slot are on another shard.
func (c *Cluster) PrepareReplica(id slotmap.NodeID) error {
	view := c.table.View()
	if n := view.Node(id); n != nil && n.Primary != view.Self().ID && c.marks.anyOpen() {
		c.group.refresh() // it may have just joined the shard
	}
	return c.marks.sendOpenSlots(id)
}

func (m *markReplicator) anyOpen() bool {
	importing, migrating := m.table.View().Open()
	return importing || migrating
}

// hasOpenSlots reports whether a replica has synced the marks, if there are any. If it has not, it
// is updated in the background.
func (m *markReplicator) hasOpenSlots(id slotmap.NodeID) bool {
	if !m.anyOpen() || len(m.outdated(AllReplicas, id)) == 0 {
		return true
	}
	wake.Notify(m.wakeup)
	return false
}

// sendOpenSlots updates a replica that may have joined or returned too recently for run.
func (m *markReplicator) sendOpenSlots(id slotmap.NodeID) error {
	if !m.anyOpen() {
		return nil
	}
	ctx, cancel := context.WithTimeout(m.tasks.Context(), markPushTimeout)
	defer cancel()
	return m.replicate(ctx, AllReplicas, id)
}

// replicate retries until the replicas have the marks or ctx ends. If only is not empty, it selects
// one replica.
func (m *markReplicator) replicate(ctx context.Context, scope ReplicaScope, only slotmap.NodeID) error {
	for pause := minMarkBackoff; ; pause = min(2*pause, maxMarkBackoff) {
		replicas := m.outdated(scope, only)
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
	return fmt.Errorf("replica %s (%s) has not saved the slot states (%w); start it, or continue without it after "+
		"\"cairn cluster remove\" or CLUSTER FORGET", clientAddr(replica), replica.ID, err)
}

// outdated returns the replicas that are not known to have the marks. See replicate for only.
func (m *markReplicator) outdated(scope ReplicaScope, only slotmap.NodeID) map[*Node]*markReplica {
	awaited := m.awaited(scope)
	t := m.table.Lock()
	defer m.table.Unlock()
	s := t.ShardOf(t.Self())
	if s == nil {
		return nil
	}
	maps.DeleteFunc(m.replicas, func(id slotmap.NodeID, _ *markReplica) bool { return !s.Has(id) })
	outdated := make(map[*Node]*markReplica)
	for _, n := range awaited {
		if !s.Has(n.ID) || only != "" && n.ID != only {
			continue
		}
		if m.replicas[n.ID] == nil {
			m.replicas[n.ID] = &markReplica{busy: make(chan struct{}, 1)}
		}
		if r := m.replicas[n.ID]; !r.upToDate(m.current(t, n.ID)) {
			outdated[n] = r
		}
	}
	return outdated
}

// push sends the current marks to a replica, unless it is known to have them.
func (m *markReplicator) push(ctx context.Context, id slotmap.NodeID, r *markReplica) error {
	select {
	case r.busy <- struct{}{}:
		defer func() { <-r.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	p := shared.Locked(m.table, func(t *topology.Table) *markPush { return m.current(t, id) })
	if p == nil {
		return errNotServing
	}
	if r.upToDate(p) {
		return nil
	}
	r.has.Store(nil)
	for ack := (markAck{}); !ack.Accepted; r.token = ack.Token {
		p.Token = r.token
		request, err := json.Marshal(p)
		if err != nil {
			return err
		}
		response, err := m.calls.Call(ctx, id, request)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(response, &ack); err != nil {
			return err
		}
	}
	r.has.Store(p)
	return nil
}

// current returns the push for a replica, or nil if this node's marks are not authoritative.
func (m *markReplicator) current(t *topology.Table, id slotmap.NodeID) *markPush {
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
