package cluster

import "testing"

func TestStoppingReplicaIsNoSuccessor(t *testing.T) {
	t.Parallel()
	runShard(t, "shutdown", func(t *testing.T, p, a, b *fakeStore) {
		a.stopping.Store(true)
		b.link.Store(nil)
		if err := p.HandOver(); err != nil || p.View().Self().Primary != "" {
			t.Fatalf("got primary %q and error %v, want no handover", p.View().Self().Primary, err)
		}
	})
	runShard(t, "hung disk", func(t *testing.T, p, a, b *fakeStore) {
		a.stopping.Store(true)
		b.reports(StorageCorrupt, false)
		wantNoSuccessor(t, p.CheckFailover(t.Context()), "stopped")
	})
}
