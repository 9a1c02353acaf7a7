package lsm

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/internal/compaction"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/bubble"
)

// staircase is a DB whose tables overlap only their neighbors, with a running flattener.
type staircase struct {
	*DB
	slot                 int
	lowSpace, unreadable atomic.Bool
}

func newStaircase(t *testing.T) *staircase {
	t.Helper()
	s := &staircase{}
	o := testOptions(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if s.unreadable.Load() && op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".sst") {
			return errorfs.ErrInjected
		}
		return nil
	})))
	o.L0Sublevels, o.LowSpace, o.DisableTables = 36, &s.lowSpace, true
	o.Load = func() compaction.Load { return compaction.Load{} }
	s.DB = open(t, o)
	var flattener sync.WaitGroup
	flattener.Go(func() { s.RunFlattener(t.Context().Done()) })
	t.Cleanup(func() {
		flattener.Wait()
		must(t, s.Close())
	})
	return s
}

// climb flushes tables until level 0 has the given number of sublevels.
func (s *staircase) climb(t *testing.T, sublevels int) {
	t.Helper()
	for ; s.sublevels() < sublevels; s.slot++ {
		first, last := keys.AppendSlot(nil, s.slot), keys.AppendSlot(nil, s.slot+1)
		must(t, errors.Join(s.Set(first, nil, pebble.NoSync), s.Set(last, nil, pebble.NoSync), s.Flush()))
	}
	synctest.Wait()
}

func (s *staircase) sublevels() int { return int(s.Metrics().Levels[0].Sublevels) }

// poll does what admission control does during the given time.
func (s *staircase) poll(duration time.Duration) {
	for start := time.Now(); time.Since(start) < duration; time.Sleep(100 * time.Millisecond) {
		s.FlattenIfNeeded(s.Metrics())
	}
}

func TestFlattenerSparesLowSpace(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s := newStaircase(t)
		s.lowSpace.Store(true)
		s.climb(t, 17)
		if s.poll(time.Second); s.sublevels() != 17 {
			t.Errorf("level 0 was compacted to %d sublevels, although it delayed nothing", s.sublevels())
		}
		// From half of the limit, the sweeper waits, and deleted data would stay on disk.
		s.climb(t, 18)
		if s.poll(time.Second); s.sublevels() != 0 {
			t.Errorf("level 0 has %d sublevels, want none", s.sublevels())
		}
	})
}

func TestFlattenerBacksOff(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s := newStaircase(t)
		s.climb(t, 12)
		s.unreadable.Store(true)
		before := s.Stats().Changes
		s.poll(2 * time.Minute)
		if attempts := s.Stats().Changes - before; attempts < 2 || attempts > 10 {
			t.Errorf("got %d failed compactions in two minutes, want 2 to 10", attempts)
		}
		s.unreadable.Store(false)
		if s.poll(time.Minute); s.sublevels() != 0 {
			t.Errorf("level 0 has %d sublevels after the errors have ended, want none", s.sublevels())
		}
	})
}

// TestCancelWaitingCompaction cancels a manual compaction that Pebble has already picked, as
// closing the store does.
func TestCancelWaitingCompaction(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		s := newStaircase(t)
		s.climb(t, 12)
		s.DeferCompactions(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Compact(ctx, keys.AppendSlot(nil, 0), keys.AppendSlot(nil, 1), false); !errors.Is(err, ctx.Err()) {
			t.Fatalf("got %v, want the context's error", err)
		}
		// The flattener's request waits behind the canceled one.
		s.FlattenIfNeeded(s.Metrics())
		if time.Sleep(2 * time.Second); s.sublevels() != 0 {
			t.Errorf("level 0 has %d sublevels, want none", s.sublevels())
		}
	})
}
