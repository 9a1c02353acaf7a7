package engine

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/diskwatch"
	"github.com/cairndb/cairn/tools/bubble"
	"github.com/cairndb/cairn/tools/poll"
)

func TestDiskStall(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind errorfs.OpKind
		path string
	}{
		"log write":    {errorfs.OpFileWriteAt, "/log/"},
		"table create": {errorfs.OpCreate, ".sst"},
		"table write":  {errorfs.OpFileWrite, ".sst"},
		"probe sync":   {errorfs.OpFileSync, datadir.ProbeFile},
		"probe remove": {errorfs.OpRemove, datadir.ProbeFile},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var opened atomic.Bool
			frozen, thaw := context.WithCancel(t.Context())
			defer thaw()
			s := openTest(t, "/d", testOptions(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if opened.Load() && op.Kind == c.kind && strings.Contains(op.Path, c.path) {
					<-frozen.Done()
				}
				return nil
			}))))
			opened.Store(true)
			done := make(chan error, 1)
			go func() { done <- errors.Join(setOne(s, "k", "v"), s.Flush(t.Context()), s.ProbeDisk(t.Context())) }()
			poll.Until(t, "the stall is reported", func() bool { return s.DiskStall() > 0 })
			thaw()
			if err := errors.Join(<-done, s.Close()); err != nil {
				t.Fatal(err)
			}
			if err := s.ProbeDisk(t.Context()); !errors.Is(err, ErrClosed) || s.DiskStall() != 0 {
				t.Errorf("after Close: probe %v, stall %v", err, s.DiskStall())
			}
		})
	}
}

// TestSlowDiskIsNotStalled uses a disk on which writes, syncs and deletions take two seconds.
func TestSlowDiskIsNotStalled(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		fs := diskwatch.New(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind != errorfs.OpCreate && op.Kind != errorfs.OpFileClose {
				time.Sleep(2 * time.Second)
			}
			return nil
		})))
		longestStall := func(work func() error) (longest time.Duration) {
			done := make(chan error, 1)
			go func() { done <- work() }()
			for ; len(done) == 0; time.Sleep(100 * time.Millisecond) {
				longest = max(longest, fs.Stall())
			}
			if err := <-done; err != nil {
				t.Error(err)
			}
			return longest
		}
		if got := longestStall(func() error { return fs.Probe(t.Context(), "probe") }); got < time.Second || got > 2*time.Second {
			t.Errorf("consecutive operations: stalled for %v", got)
		}
		if got := longestStall(func() error { return fsutil.WriteFile(fs, "large", make([]byte, 8<<20)) }); got != 0 {
			t.Errorf("large write: stalled for %v", got)
		}
		if got := longestStall(func() error { return fs.RemoveAll("large") }); got != 0 {
			t.Errorf("RemoveAll: stalled for %v", got)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := fs.Probe(ctx, "probe"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("probe with a deadline: %v", err)
		}
		fs.StopProbing()
	})
}
