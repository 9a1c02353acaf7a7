package rdb

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// TestSnapshotRejectsADeltaWithoutBase logs the delta during the checkpoint, so that only the
// snapshot applies it.
func TestSnapshotRejectsADeltaWithoutBase(t *testing.T) {
	t.Parallel()
	var log atomic.Pointer[wal.Log]
	logDelta := sync.OnceValue(func() error {
		var b pebble.Batch
		copyOneByte := append(make([]byte, 16, 20), 1, 0, 1, 1)
		errBatch := b.Merge(keys.AppendSub(nil, 7, 1, []byte("a")), copyOneByte, nil)
		_, err := log.Load().Append(wal.KindDeltas, []uint16{7}, []byte{1}, b.Repr()[batchrepr.HeaderLen:])
		return errors.Join(errBatch, err)
	})
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.Contains(op.Path, "checkpoints") {
			return logDelta()
		}
		return nil
	}))
	s, err := engine.Open("d", engine.Options{FS: fs, CacheBytes: 4 << 20, RecordCacheBytes: -1, MemTableBytes: 1 << 20, FreeSpaceReserve: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	log.Store(s.Log())
	snapshot, err := TakeSnapshot(t.Context(), s, fs)
	if err == nil {
		defer snapshot.Close()
	}
	if !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}
