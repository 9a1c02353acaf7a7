package epoch

import (
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/hashicorp/raft"
)

// fsm folds Raft's log into a table.
type fsm struct {
	table   atomic.Pointer[Table]
	clock   Clock
	lease   time.Duration
	publish func(*Table)
	told    func() // that an entry was decided
	// disowned is when slots were last seen to be taken from their owner.
	disowned atomic.Int64
	// adopted is the group's first table, if this member has seen it come, and when.
	adopted atomic.Pointer[adopted]
	moments
}

type adopted struct {
	table *Table
	at    time.Duration
	// recent is set if founding leases may still run although this member has restarted. Only the
	// wall clock can show that, so the limit leaves room for skew between nodes.
	recent bool
}

const recentAdoption = 3 * foundingPatience

func newFSM(c Clock, lease time.Duration, publish func(*Table)) *fsm {
	f := &fsm{clock: c, lease: lease, publish: publish, told: func() {}}
	f.table.Store(empty())
	f.disowned.Store(int64(c.Now()))
	f.changed = c.Now() - lease
	f.replaced.Store(int64(f.changed)) // else its log, or Restore, says so
	f.hurried.Store(int64(f.changed))
	return f
}

// Apply is part of raft.FSM.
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
		f.disowned.Store(int64(f.clock.Now()))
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

// StoreConfiguration is part of raft.ConfigurationStore.
func (f *fsm) StoreConfiguration(index uint64, c raft.Configuration) {
	var voters []slotmap.NodeID
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, slotmap.NodeID(s.ID))
		}
	}
	t, now := f.table.Load(), f.clock.Now()
	if len(voters) < len(t.Voters) && now-f.changed < f.lease {
		f.hurried.Store(int64(now))
	}
	f.changed = now
	f.set(configure(t, index, voters))
}

func (f *fsm) set(t *Table) {
	f.table.Store(t)
	f.told()
	f.publish(t)
}

// sinceDisowned is how long all slots have kept an owner, as far as this node knows.
func (f *fsm) sinceDisowned() time.Duration { return f.since(&f.disowned) }

func (f *fsm) since(moment *atomic.Int64) time.Duration {
	return f.clock.Now() - time.Duration(moment.Load())
}

// Snapshot is part of raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return snapshot{f.table.Load()}, nil }

// Restore is part of raft.FSM.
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
	for _, moment := range []*atomic.Int64{&f.disowned, &f.replaced, &f.hurried} {
		moment.Store(int64(f.changed))
	}
	f.set(t)
	return nil
}

type snapshot struct{ table *Table }

// Persist is part of raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(appendTable(nil, s.table, true)); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release is part of raft.FSMSnapshot.
func (snapshot) Release() {}
