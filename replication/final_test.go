package replication

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/tools/poll"
)

// TestFinalOffsetAfterFailedFlush stops a primary whose last record cannot be written. If the final
// offset included that record, no replica could be elected.
func TestFinalOffsetAfterFailedFlush(t *testing.T) {
	t.Parallel()
	var full atomic.Bool
	a := newNode(t, "a", func(n *node) {
		n.o.FS = errorfs.Wrap(n.o.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if full.Load() && op.Kind == errorfs.OpFileWriteAt && strings.Contains(op.Path, "/log/") {
				return syscall.ENOSPC
			}
			return nil
		}))
	})
	a.put(0, 10, 10)
	acknowledged := a.m.Store().End()
	full.Store(true)
	if err := a.tryPut(10, 11, 10); err == nil || a.m.Store().End() == acknowledged {
		t.Fatalf("got %v, want a record that is committed but not written", err)
	}
	if err := a.m.AwaitReplicas(t.Context()); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want %v", err, syscall.ENOSPC)
	}
	a.must(a.m.Close())
	if got := a.m.FinalOffset(); got != acknowledged {
		t.Errorf("got the final offset %d, want %d", got, acknowledged)
	}
	full.Store(false)
	poll.Succeeds(t, testTimeout, a.m.Store().Log().Sync)
}
