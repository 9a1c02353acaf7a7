package backup

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestImage reads keys at several points in time directly from the bucket, and compares them with a
// restore.
func TestImage(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	n := newNode(t, memory())
	n.piece = 64 << 10
	n.write(400)
	n.archived()
	first := len(n.points)
	for range 3 {
		n.write(400)
		n.archived()
	}
	line := n.m.o.Line.BackupRole().Line
	for _, p := range []point{n.points[first], n.points[first+2], n.points[len(n.points)-1]} {
		plan := planFor(t, n.b, line, p)
		o := engine.Options{FS: vfs.NewMem(), CacheBytes: 8 << 20, RecordCacheBytes: 1 << 20, MemTableBytes: 256 << 10, FreeSpaceReserve: 1}
		whole := &Fetcher{Bucket: n.b, FS: o.FS}
		n.fatal(whole.Fetch(t.Context(), "whole", &plan.Lines[0]))
		n.fatal(engine.Install("whole", o))
		want, err := engine.Open("whole", o)
		n.fatal(err)
		for i := range soak.Size(8, 20) {
			name := fmt.Append(nil, "key", i)
			f := &Fetcher{Bucket: n.b, FS: o.FS}
			image, err := f.OpenImage(t.Context(), fmt.Sprint("image", i), &plan.Lines[0], slotmap.SetOf([]slotmap.Range{{First: keys.Slot(name), Last: keys.Slot(name)}}), o)
			n.fatal(err)
			if a, b := valueOf(t, want, name), valueOf(t, image, name); !bytes.Equal(a, b) {
				t.Errorf("%s at %d: got %d bytes, want %d", name, p.position.Offset, len(b), len(a))
			}
			n.fatal(image.Close())
		}
		n.fatal(want.Close())
	}
}

// valueOf returns a string's value, or nil if it does not exist.
func valueOf(t *testing.T, s *engine.Store, name []byte) (value []byte) {
	t.Helper()
	k := engine.Key{Slot: keys.Slot(name), DB: s.DB(0), Name: name}
	if err := s.View(func(txn *engine.Txn) error {
		r, found, err := txn.Get(k)
		if found {
			value = append([]byte{}, r.Value...)
		}
		return err
	}, k); err != nil {
		t.Fatal(err)
	}
	return value
}
