package replication

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/cairndb/cairn/engine"
)

// TestBeforeDiscard also checks that a failed call keeps the tail.
func TestBeforeDiscard(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"rewind", "slot repair", "full sync"} {
		a, b := newNode(t, "a", backlog), newNode(t, "b", backlog)
		a.put(0, 100, 10)
		b.follow(a)
		converge(t, a, b)
		b.must(b.m.Promote())
		fork := a.m.Store().End()
		a.put(0, 10, 20)
		end := a.m.Store().End()
		switch method {
		case "slot repair":
			a.must(a.m.Store().Flush(t.Context()))
		case "full sync":
			b.put(0, 30, 100_000)
			b.must(b.m.Store().Flush(t.Context()))
			b.stop() // releases the holds
			b.start()
			b.must(b.m.Store().Log().Drop(b.m.Store().End()))
		}
		var calls atomic.Int64
		a.m.o.BeforeDiscard = func(_ context.Context, s *engine.Store, from engine.Offset) error {
			if from != fork || s.End() != end {
				t.Errorf("%s: got the tail %d to %d, want %d to %d", method, from, s.End(), fork, end)
			}
			if calls.Add(1) == 1 {
				return errors.New("interrupted")
			}
			return nil
		}
		a.follow(b)
		converge(t, b, a)
		if full := b.m.Status().FullSyncs > 0; calls.Load() < 2 || full != (method == "full sync") {
			t.Errorf("%s: got %d calls, and full sync: %v", method, calls.Load(), full)
		}
	}
}
