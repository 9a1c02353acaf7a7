package backup

import (
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/poll"
)

func TestNewArchiveSkipsOldLog(t *testing.T) {
	t.Parallel()
	const segment, leadIn = 8 << 10, 32 << 10
	n := prepareNode(t, nil)
	n.o.LogSegmentBytes, n.o.LogBacklogBytes = segment, 1<<30
	store, err := engine.Open("data", n.o)
	n.fatal(err)
	defer store.Close()
	n.store = store
	n.write(100)
	n.fatal(store.Flush(t.Context()))
	poll.Until(t, "the flush is noticed", func() bool { return store.Stats().Retention.ReplayBytes == 0 })
	if got := store.End() - archiveStart(store, leadIn); got < leadIn || got > leadIn+2*segment {
		t.Errorf("the archive starts %d bytes before the end, want about %d", got, leadIn)
	}
	if got := archiveStart(store, maxLeadIn); got != 0 {
		t.Errorf("the archive of a short log starts at %d", got)
	}
}
