package backup

import (
	"log/slog"
	"testing"
	"time"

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

// TestRetainedLogKeepsTheHold covers a restart while the storage is unreachable.
func TestRetainedLogKeepsTheHold(t *testing.T) {
	t.Parallel()
	const limit = 48 << 10
	n := prepareNode(t, nil)
	n.o.LogSegmentBytes, n.o.LogRetention = 8<<10, engine.LogRetention{Period: time.Hour}
	store, err := engine.Open("data", n.o)
	n.fatal(err)
	defer store.Close()
	m := &Manager{
		o: Options{Settings: func() Settings { return Settings{MaxHeld: limit} }}, log: slog.New(slog.DiscardHandler),
		stateDir: newStateDir(n.o.FS, "data"),
	}
	m.archive.init(m)
	m.Adopt(store)
	for n.store = store; store.End() < 3*limit; {
		n.write(10)
	}
	n.fatal(store.Flush(t.Context()))
	poll.Until(t, "the flush is noticed", func() bool { return store.Stats().Retention.ReplayBytes == 0 })
	if m.archive.limitHeld(); m.archive.hold == nil {
		t.Fatal(m.archive.releaseReason)
	}
	if held := store.End() - m.archive.hold.Offset(); held < limit/2 || held > limit {
		t.Errorf("%d bytes are held, want almost %d", held, limit)
	}
}
