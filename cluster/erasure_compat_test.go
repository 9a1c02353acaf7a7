package cluster

import (
	"testing"

	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/tools/poll"
)

func TestDepartureAfterFailoverToOlderRelease(t *testing.T) {
	t.Parallel()
	runShard(t, "unlinked", func(t *testing.T, p, a, b *fakeStore) {
		b.hasKeys.Store(true)
		b.link.Store(&replication.LinkStatus{})
		p.handsOverTo(a, StorageCorrupt)
		a.downgrade()
		poll.Until(t, "b tries to follow a", func() bool {
			link := b.link.Load()
			return b.View().Self().Primary == a.id() && link != nil && !link.Up
		})
		wantKept(t, b.MayDiscardData(""), "rollback file")
		b.link.Store(&replication.LinkStatus{Up: true})
		if err := b.MayDiscardData(""); err != nil {
			t.Fatal(err)
		}
	})
}
