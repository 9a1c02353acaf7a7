package replication

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
)

// TestStoreThatDoesNotOpenIsNotInstalled loses a table after its checksums have been verified.
func TestStoreThatDoesNotOpenIsNotInstalled(t *testing.T) {
	t.Parallel()
	const want = "failed to open the fetched store"
	for _, repair := range []bool{false, true} {
		var fs repairFS
		_, b := newPair(t, 100, fs.attach)
		old := b.digest()
		fs.afterFiles(func() { b.must(fs.Remove(b.largest("store.new/*.sst"))) })
		b.m.o.Replace = func(context.Context, func(string, engine.Options) error) (*engine.Store, error) {
			t.Errorf("repair %v: the store was replaced", repair)
			return b.store, errors.New(want)
		}
		if !repair {
			b.needFullSync(func() { b.m.o.Dial = dialOnce(b.dial) })
			b.expectKept(old, want)
		} else if err := b.m.Repair(t.Context(), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// TestInstalledStoreIsSynced cuts the power as soon as the old store is gone.
func TestInstalledStoreIsSynced(t *testing.T) {
	t.Parallel()
	a, b := newPair(t, 100, crashable)
	crashed := make(chan vfs.FS, 1)
	b.needFullSync(func() {
		a.put(0, 200, 1000)
		b.m.o.Replace = func(ctx context.Context, swap func(string, engine.Options) error) (*engine.Store, error) {
			return b.replace(ctx, func(dir string, o engine.Options) error {
				defer func() { crashed <- b.syncedDisk() }()
				return swap(dir, o)
			})
		}
	})
	c := newNode(t, "c", func(n *node) { n.dir, n.o.FS, n.o.Follow = b.dir, <-crashed, true })
	if converge(t, a, b); c.digest() != a.digest() {
		t.Error("the installed store differs after a power loss")
	}
}

// TestRepairNeedsAllOwnRecords gives the replica a record that its primary lacks, after the
// handshake has compared their histories.
func TestRepairNeedsAllOwnRecords(t *testing.T) {
	t.Parallel()
	var fs repairFS
	a, b := newPair(t, 100, fs.attach)
	fs.afterFiles(func() {
		b.must(errors.Join(b.m.Store().Promote(), b.tryPut(0, 1, 1), b.m.Store().Follow()))
		b.must(a.tryPut(0, 10, 100)) // the copy's log becomes the longer one
	})
	b.m.Pause(time.Now().Add(testTimeout)) // the link would rewind the log
	if err := b.m.Repair(t.Context(), nil); !errors.Is(err, errOtherHistory) {
		t.Errorf("got %v, want %v", err, errOtherHistory)
	}
}
