package cluster

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/poll"
)

func wantKept(t *testing.T, err error, reason string) {
	t.Helper()
	if !IsRejection(err) || !strings.Contains(err.Error(), reason) {
		t.Fatalf("got %v, want a rejection with %q", err, reason)
	}
}

func TestMayDiscardData(t *testing.T) {
	t.Parallel()
	runShard(t, "fresh report", func(t *testing.T, p, a, _ *fakeStore) {
		a.hasKeys.Store(true)
		a.end.Add(1)
		wantKept(t, a.MayDiscardData(""), "its master has lost")
		p.end.Add(1)
		p.reports(StorageCorrupt, false)
		wantKept(t, a.MayDiscardData(""), "only intact copy")
		p.reports(StorageOK, false)
		if err := a.MayDiscardData(""); err != nil {
			t.Fatal(err)
		}
		a.AttachCopyState(func() bool { return true }, func() bool { return false })
		wantKept(t, a.MayDiscardData(""), "differs")
	})
	runShard(t, "no report", func(t *testing.T, p, a, _ *fakeStore) {
		a.hasKeys.Store(true)
		p.stopReporting()
		wantKept(t, a.MayDiscardData(""), "only copy")
	})
}

// TestDepartureIsConditional changes the shard while its primary gives the last good answer. The
// replica must ask again.
func TestDepartureIsConditional(t *testing.T) {
	t.Parallel()
	for name, depart := range map[string]func(a, to *fakeStore) error{
		"replicate": func(a, to *fakeStore) error { return a.Replicate(string(to.id())) },
		"reset":     func(a, _ *fakeStore) error { return a.membership.commitToReset() },
	} {
		runShard(t, name, func(t *testing.T, p, a, b *fakeStore) {
			splitOff(t, p, b)
			a.hasKeys.Store(true)
			var first sync.Once
			p.AttachStorageCheck(func(context.Context) (Storage, bool) {
				health := StorageCorrupt
				first.Do(func() {
					s := p.failover.ownShard()
					mustPropose(t, p, epoch.Request{Op: epoch.OpPrimary, Shard: s.ID, Node: p.id(), Expect: s.Epoch})
					health = StorageOK
				})
				return health, false
			})
			wantKept(t, depart(a, b), "Nothing was changed")
		})
	}
}

func TestShutdownSuccessor(t *testing.T) {
	t.Parallel()
	for name, handicap := range map[string]func(p, a, b *fakeStore){
		"full":         func(_, a, _ *fakeStore) { a.reports(StorageUnwritable, true) },
		"stopping":     func(_, a, _ *fakeStore) { a.stopping.Store(true) },
		"silent":       func(_, a, _ *fakeStore) { a.hang() },
		"differs":      func(_, a, _ *fakeStore) { a.AttachCopyState(func() bool { return true }, func() bool { return false }) },
		"falls behind": func(p, _, b *fakeStore) { p.onPause = func() { b.end.Store(p.end.Add(1)) } },
	} {
		runShard(t, name, func(t *testing.T, p, a, b *fakeStore) {
			handicap(p, a, b)
			if err := p.HandOver(); err != nil || p.View().Self().Primary != b.id() {
				t.Fatalf("got primary %q and error %v, want %s", p.View().Self().Primary, err, b.id())
			}
		})
	}
}

func mustPropose(t *testing.T, p *fakeStore, r epoch.Request) {
	t.Helper()
	if _, err := p.group.Propose(t.Context(), r); err != nil {
		t.Error(err)
	}
}

// splitOff makes a replica of p the primary of a new shard.
func splitOff(t *testing.T, p, replica *fakeStore) *epoch.Shard {
	replica.table.Lock().DesirePrimary("") // or it would return to its shard
	replica.table.Unlock()
	mustPropose(t, p, epoch.Request{Op: epoch.OpMember, Shard: slotmap.NewNodeID(), Node: replica.id()})
	for _, m := range p.shard {
		poll.Until(t, "there is a second shard", func() bool { return m.View().Node(replica.id()).Primary == "" })
	}
	return p.table.Grants().ShardOf(replica.id())
}

// TestReplicaMigrationAsksThePrimary starts a migration that outdated gossip has allowed.
func TestReplicaMigrationAsksThePrimary(t *testing.T) {
	t.Parallel()
	runShard(t, "corrupt", func(t *testing.T, p, a, b *fakeStore) {
		to := splitOff(t, p, b)
		a.hasKeys.Store(true)
		var asked atomic.Bool
		p.AttachStorageCheck(func(context.Context) (Storage, bool) {
			asked.Store(true)
			return StorageCorrupt, false
		})
		err := a.membership.adopt(t.Context(), a.id(), &topology.Adoption{From: p.failover.ownShard(), To: to})
		if stays := a.table.Grants().ShardOf(a.id()).Primary == p.id(); err != nil || !asked.Load() || !stays {
			t.Errorf("got %v; the replica asked: %v, and stayed: %v", err, asked.Load(), stays)
		}
	})
}

func TestDropNeedsAQuorum(t *testing.T) {
	t.Parallel()
	runShard(t, "voters stop", func(t *testing.T, p, a, b *fakeStore) {
		to := splitOff(t, p, b)
		mustPropose(t, p, epoch.Request{
			Op: epoch.OpSlots, Shard: to.ID, Expect: to.Epoch, Node: p.id(), Revision: p.failover.ownShard().Epoch,
			Released: true, Slots: []epoch.SlotsAt{{Epoch: p.table.Grants().SlotEpoch(0)}},
		})
		m := &migrations{env: p.group.env}
		poll.Until(t, "the drop of slot 0 is confirmed", func() bool {
			slots, err := m.ConfirmedDrop(t.Context())
			return err == nil && slots.Has(0)
		})
		a.stop()
		b.stop()
		if _, err := m.ConfirmedDrop(t.Context()); err == nil {
			t.Error("one of three voters has confirmed the drop")
		}
	})
}
