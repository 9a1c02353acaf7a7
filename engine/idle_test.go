package engine

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// TestIdleStoreRarelyPolls checks that the workers of a store without writes poll only
// occasionally, and never call Pebble.
func TestIdleStoreRarelyPolls(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	asked, from := s.db.Stats().MetricsCalls, s.idle.Polls()
	poll.Until(t, "Pebble's metrics are not read during nine worker polls", func() bool {
		if now := s.db.Stats().MetricsCalls; now != asked {
			asked, from = now, s.idle.Polls()
		}
		return s.idle.Polls() >= from+9
	})
	if err := setOne(s, "k", "v"); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "a write makes the monitor poll again", func() bool { return s.db.Stats().MetricsCalls > asked })
}

// TestWorkersMissNoCommit checks that a worker that polls while a record is in the log, but not yet
// published, polls again afterwards.
func TestWorkersMissNoCommit(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	p := s.idle.Poller(1)
	for p.Wait(false, 1); p.Changed; p.Wait(false, 1) {
	}
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	end, err := s.log.Append(wal.KindBatch, nil, []byte{0})
	if err != nil {
		t.Fatal(err)
	}
	if p.Wait(true, 1); p.Changed {
		t.Error("the worker saw an unpublished commit")
	}
	s.published.Store(end)
	if p.Wait(true, 1); !p.Changed {
		t.Error("the worker missed a commit that was being published during its last poll")
	}
}
