package cluster

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/tools/poll"
)

// fakeStore is a member with a diskReplicator that only has an offset.
type fakeStore struct {
	*member
	acks     replication.Acks
	shard    []*fakeStore
	end      atomic.Uint64
	link     atomic.Pointer[replication.LinkStatus]
	blocked  atomic.Bool
	hasKeys  atomic.Bool
	stopping atomic.Bool
	onPause  func()
}

func (f *fakeStore) Status() replication.Status {
	st := replication.Status{Offset: f.End(), Link: f.link.Load()}
	st.Primary = st.Link == nil
	for _, r := range f.shard {
		if link := r.link.Load(); link != nil && link.Up {
			st.Replicas = append(st.Replicas, replication.ReplicaStatus{NodeID: string(r.id()), State: replication.Online, Written: r.End()})
		}
	}
	return st
}

func (f *fakeStore) Progress(id string) replication.Progress {
	for _, r := range f.Status().Replicas {
		if r.NodeID == id {
			return replication.Progress{Linked: true, Synced: r.Written}
		}
	}
	return replication.Progress{}
}

func (f *fakeStore) ReplicaOf(string, int) error {
	f.link.Store(&replication.LinkStatus{Up: true})
	return nil
}

func (f *fakeStore) Quiesce(until time.Time) (end uint64, pauseAll, resume func()) {
	resume = f.PauseClients(until)
	return f.End(), func() {}, resume
}

func (f *fakeStore) PauseClients(time.Time) func()         { f.onPause(); return func() {} }
func (f *fakeStore) Halt() error                           { f.link.Store(nil); return nil }
func (f *fakeStore) Promote() error                        { return f.Halt() }
func (f *fakeStore) Freeze() error                         { return f.Halt() }
func (f *fakeStore) End() uint64                           { return f.end.Load() }
func (f *fakeStore) Written() uint64                       { return f.End() }
func (f *fakeStore) ApplyBlocked() bool                    { return f.blocked.Load() }
func (f *fakeStore) Stopping() bool                        { return f.stopping.Load() }
func (f *fakeStore) HasKeys() bool                         { return f.hasKeys.Load() }
func (*fakeStore) RejectsWrites() bool                     { return false }
func (*fakeStore) CanReplicate() bool                      { return true }
func (*fakeStore) Push() (func(), error)                   { return func() {}, nil }
func (*fakeStore) WaitAcked(context.Context, uint64) error { return nil }
func (*fakeStore) AwaitIndexes(context.Context) error      { return nil }
func (f *fakeStore) Acks() *replication.Acks               { return &f.acks }
func (*fakeStore) AwaitScripts()                           {}

// reports sets the answer to direct questions. Gossip continues to show a healthy node.
func (f *fakeStore) reports(s Storage, nearlyFull bool) {
	f.AttachStorageCheck(func(context.Context) (Storage, bool) { return s, nearlyFull })
}

func (f *fakeStore) hang() {
	f.AttachStorageCheck(func(ctx context.Context) (Storage, bool) { <-ctx.Done(); return StorageOK, false })
}

// stopReporting makes the node reject requests for its storage report.
func (f *fakeStore) stopReporting() { f.peers.Channel(kindStorage).Handle(nil) }

func (f *fakeStore) configure(change func(*Settings)) {
	change(&f.o.Settings)
	if err := f.Configure(f.o.Settings); err != nil {
		f.t.Fatal(err)
	}
}

// runShard runs a test on three voters: a primary, and replicas a and b, of which a wins a tie.
func runShard(t *testing.T, name string, test func(t *testing.T, p, a, b *fakeStore)) {
	t.Run(name, func(t *testing.T) {
		simulate(t, func(t *testing.T, bed *testbed) {
			primary, replicas := unformedShard(t, bed, 3)
			if replicas[0].id() > replicas[1].id() {
				replicas[0], replicas[1] = replicas[1], replicas[0]
			}
			shard := []*fakeStore{{member: primary}, {member: replicas[0]}, {member: replicas[1]}}
			for _, f := range shard {
				f.shard, f.onPause = shard, func() {}
				f.Attach(f)
			}
			primary.group.proposing.Store(false)
			poll.Until(t, "the Raft group has formed", allMembers(append(replicas, primary), func(m *member) bool {
				s, _, _ := m.GroupStatus()
				return m.Formed() && len(s.Voters) == 3 && m.View().Synced() && primary.lease.Held() && primary.Serving()
			}))
			poll.Until(t, "the in-sync set is complete", allMembers(append(replicas, primary), func(m *member) bool {
				return len(m.table.Grants().ShardOf(m.id()).InSync) == 2
			}))
			test(t, shard[0], shard[1], shard[2])
		})
	})
}

func wantNoSuccessor(t *testing.T, err error, reason string) {
	t.Helper()
	if !errors.Is(err, ErrNoSuccessor) || !strings.Contains(err.Error(), reason) {
		t.Fatalf("got %v, want ErrNoSuccessor with %q", err, reason)
	}
}

func (f *fakeStore) tryHandOver(own Storage) error {
	f.SetStorage(own)
	_, err := f.HandOverForStorage(f.t.Context())
	return err
}

func (f *fakeStore) handsOverTo(want *fakeStore, own Storage) {
	f.t.Helper()
	if err := f.tryHandOver(own); err != nil || f.View().Self().Primary != want.id() || f.Serving() {
		f.t.Fatalf("got primary %q and error %v, want %s", f.View().Self().Primary, err, want.id())
	}
	poll.Until(f.t, "the successor serves and knows the health", func() bool {
		return want.Serving() && want.View().Node(f.id()).Storage == own
	})
}

func TestHandOverForStorage(t *testing.T) {
	t.Parallel()
	runShard(t, "only to a healthier replica", func(t *testing.T, p, a, b *fakeStore) {
		wantNoSuccessor(t, p.tryHandOver(StorageOK), "this node's is ok")
		a.reports(StorageCorrupt, false)
		b.reports(StorageOK, true)
		wantNoSuccessor(t, p.tryHandOver(StorageUnwritable), "nearly full")
		b.hang()
		wantNoSuccessor(t, p.tryHandOver(StorageCorrupt), "storage is unwritable")
		b.reports(StorageDegraded, true)
		wantNoSuccessor(t, p.tryHandOver(StorageDegraded), "storage is degraded")
		p.handsOverTo(b, StorageCorrupt)
		wantNoSuccessor(t, p.tryHandOver(StorageCorrupt), "not a primary")
	})
	runShard(t, "no report", func(t *testing.T, p, a, b *fakeStore) {
		a.configure(func(s *Settings) { s.ReplicaNoFailover = true })
		b.stopReporting()
		wantNoSuccessor(t, p.tryHandOver(StorageUnwritable), "did not report")
	})
	for _, own := range []Storage{StorageCorrupt, StorageUnwritable} {
		runShard(t, "replicas fall behind/"+own.String(), func(t *testing.T, p, a, b *fakeStore) {
			p.onPause = func() { p.end.Add(1) }
			if err := p.tryHandOver(own); err == nil || errors.Is(err, ErrNoSuccessor) || !p.Serving() {
				t.Fatalf("got error %v, serving %v", err, p.Serving())
			}
			a.end.Store(p.End())
			p.onPause = func() { b.end.Store(p.end.Add(1)) }
			p.handsOverTo(b, own)
		})
	}
	runShard(t, "quorum is lost", func(t *testing.T, p, a, b *fakeStore) {
		p.onPause = func() { a.stop(); b.stop() }
		if err := p.tryHandOver(StorageUnwritable); err == nil || !strings.Contains(err.Error(), epoch.ErrUnknown.Error()) || p.Serving() {
			t.Fatalf("got error %v, serving %v", err, p.Serving())
		}
		start(t, a.o)
		poll.Until(t, "the grant is committed", func() bool { return p.View().Self().Primary == a.id() })
	})
}

func TestCheckFailover(t *testing.T) {
	t.Parallel()
	runShard(t, "replica", func(t *testing.T, p, a, b *fakeStore) {
		passes := func() {
			t.Helper()
			if err := p.CheckFailover(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		b.reports(StorageCorrupt, false)
		passes()
		if a.CheckFailover(t.Context()) == nil {
			t.Error("a replica may exit")
		}
		p.end.Add(1)
		wantNoSuccessor(t, p.CheckFailover(t.Context()), "lacks acknowledged writes")
		a.link.Store(&replication.LinkStatus{Up: true, LastIO: time.Minute, Staleness: time.Minute})
		passes() // the primary cannot send the rest
		a.blocked.Store(true)
		wantNoSuccessor(t, p.CheckFailover(t.Context()), "lacks acknowledged writes")
		a.end.Add(1)
		a.configure(func(s *Settings) { s.ValidityFactor = 10 })
		passes()
		a.link.Store(&replication.LinkStatus{Down: 10 * short})
		passes()
		p.table.Lock().SetFinalOffset(a.End()+1, 0)
		p.table.Unlock()
		p.peers.Flush(t.Context())
		wantNoSuccessor(t, p.CheckFailover(t.Context()), "its data is too old")
		a.configure(func(s *Settings) { s.ReplicaNoFailover = true })
		wantNoSuccessor(t, p.CheckFailover(t.Context()), "cluster-replica-no-failover")
		a.stopReporting()
		wantNoSuccessor(t, p.CheckFailover(t.Context()), "did not report")
	})
	runShard(t, "quorum", func(t *testing.T, p, a, b *fakeStore) {
		b.hang()
		wantNoSuccessor(t, p.CheckFailover(t.Context()), "too few voters")
		b.stop()
		wantNoSuccessor(t, p.CheckFailover(t.Context()), "too few voters")
		a.hang()
		wantNoSuccessor(t, p.CheckFailover(t.Context()), "storage is unwritable")
	})
	runShard(t, "table is locked", func(t *testing.T, p, _, _ *fakeStore) {
		p.table.Lock()
		defer p.table.Unlock()
		p.SetStorage(StorageUnwritable)
		if err := p.CheckFailover(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
