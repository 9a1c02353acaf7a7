package node

import (
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

func TestDeferredEntriesWithoutNoticesAreMerged(t *testing.T) {
	t.Parallel()
	n, store := &Node{deferred: deferredNotices{running: true}}, new(engine.Store)
	for _, offset := range []engine.Offset{1, 3, 2} {
		n.PublishWhenFinal(store, offset)
	}
	n.PublishWhenFinal(store, 4, pubsub.Notice{})
	n.PublishWhenFinal(store, 5)
	n.PublishWhenFinal(new(engine.Store), 1)
	var got []engine.Offset
	for _, d := range n.deferred.queue {
		got = append(got, d.offset)
	}
	if want := []engine.Offset{3, 4, 5, 1}; !slices.Equal(got, want) {
		t.Errorf("got the offsets %v, want %v", got, want)
	}
}
