package epoch

import (
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// fsm is the Raft state machine. It applies the log to a table.
type fsm struct {
	table   atomic.Pointer[Table]
	clock   Clock
	lease   time.Duration
	publish func(*Table)
	onApply func() // called after an entry is applied
	// unassignedAt is the time at which this member last saw slots being unassigned.
	unassignedAt atomic.Int64
	// adopted is the Raft group's first table and the time it was applied, if this member applied
	// it.
	adopted atomic.Pointer[adopted]
	digests digestHistory
	changeTimes
}

type adopted struct {
	table *Table
	at    time.Duration
	// recent is set if founding leases may still be valid although this member has restarted. Only
	// the wall clock can measure time across a restart, so the limit, recentAdoption, allows for
	// clock skew between nodes.
	recent bool
}

const recentAdoption = 3 * foundingGrace

func newFSM(c Clock, lease time.Duration, publish func(*Table)) *fsm {
	f := &fsm{clock: c, lease: lease, publish: publish, onApply: func() {}}
	f.table.Store(empty())
	f.unassignedAt.Store(int64(c.Now()))
	f.changed = c.Now() - lease
	for _, at := range []*atomic.Int64{&f.replaced, &f.removed, &f.removedEarly} {
		at.Store(int64(c.Now() - maxLease)) // log replay or Restore updates this if needed
	}
	return f
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any {
	r, err := decodeRequest(l.Data)
	if err != nil {
		r = &Request{Op: OpOpen}
	}
	t, res := apply(f.table.Load(), l.Index, r)
	if err != nil {
		res.Outcome = Malformed
	}
	if r.Op == OpSlots && r.Shard == "" {
		f.unassignedAt.Store(int64(f.clock.Now()))
	}
	if r.Op == OpPrimary && res.Outcome == OK && !r.Released {
		f.replaced.Store(int64(f.clock.Now()))
	}
	if r.Op == OpAdopt && res.Outcome == OK {
		f.adopted.Store(&adopted{t, f.clock.Now(), t.Generation == 0 && time.Since(l.AppendedAt) < recentAdoption})
	}
	f.set(t)
	return res
}

// StoreConfiguration implements raft.ConfigurationStore.
func (f *fsm) StoreConfiguration(index uint64, c raft.Configuration) {
	var voters []slotmap.NodeID
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, slotmap.NodeID(s.ID))
		}
	}
	t, now := f.table.Load(), f.clock.Now()
	if len(voters) < len(t.Voters) {
		f.removed.Store(int64(now))
		if now-f.changed < f.lease {
			f.removedEarly.Store(int64(now))
		}
	}
	f.changed = now
	f.set(configure(t, index, voters))
}

func (f *fsm) set(t *Table) {
	f.digests.add(stampOf(t))
	f.table.Store(t)
	f.onApply()
	f.publish(t)
}

// sinceUnassigned returns the time since this node last saw slots being unassigned.
func (f *fsm) sinceUnassigned() time.Duration { return f.since(&f.unassignedAt) }

func (f *fsm) since(at *atomic.Int64) time.Duration {
	return f.clock.Now() - time.Duration(at.Load())
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return snapshot{f.table.Load()}, nil }

// Restore implements raft.FSM.
func (f *fsm) Restore(rc io.ReadCloser) error {
	defer func() { _ = rc.Close() }()
	b, err := io.ReadAll(io.LimitReader(rc, maxFrame+1))
	if err != nil {
		return err
	}
	t, err := decodeTable(b)
	if err != nil {
		return err
	}
	f.changed = f.clock.Now()
	for _, at := range []*atomic.Int64{&f.unassignedAt, &f.replaced, &f.removed, &f.removedEarly} {
		at.Store(int64(f.changed))
	}
	f.set(t)
	return nil
}

type snapshot struct{ table *Table }

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(appendTable(nil, s.table, true)); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (snapshot) Release() {}
