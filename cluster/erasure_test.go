package cluster

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/cluster/epoch"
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
		a.AttachCopyState(func() (differs, repairing bool) { return true, false })
		wantKept(t, a.MayDiscardData(""), "differs")
	})
	runShard(t, "older release", func(t *testing.T, p, a, _ *fakeStore) {
		a.hasKeys.Store(true)
		p.downgrade()
		if err := a.MayDiscardData(""); err != nil {
			t.Fatal(err)
		}
		p.stop()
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
			propose := func(r epoch.Request) {
				if _, err := p.group.Propose(t.Context(), r); err != nil {
					t.Error(err)
				}
			}
			b.table.Lock().DesirePrimary("") // or it would return to its shard
			b.table.Unlock()
			propose(epoch.Request{Op: epoch.OpMember, Shard: slotmap.NewNodeID(), Node: b.id()})
			poll.Until(t, "there is a second shard", func() bool { return a.View().Node(b.id()).Primary == "" })
			a.hasKeys.Store(true)
			var first sync.Once
			p.AttachStorageCheck(func(context.Context) (Storage, bool) {
				health := StorageCorrupt
				first.Do(func() {
					s := p.failover.ownShard()
					propose(epoch.Request{Op: epoch.OpPrimary, Shard: s.ID, Node: p.id(), Expect: s.Epoch})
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
		"differs":      func(_, a, _ *fakeStore) { a.AttachCopyState(func() (bool, bool) { return true, false }) },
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
