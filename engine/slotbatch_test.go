package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// TestImportRejects checks that invalid batches are rejected.
func TestImportRejects(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	slot := keys.Slot([]byte("{s}"))
	if _, err := s.BeginImport([]uint16{slot}); err != nil {
		t.Fatal(err)
	}
	record := stringHeader.Append(nil)
	good := func(w *batchWriter) error {
		return w.add(writeset.OpSet, keys.AppendMeta(nil, slot, 0, []byte("{s}")), record, 0)
	}
	other := []byte("other")
	for name, c := range map[string]struct {
		want error
		fill func(w *batchWriter) error
	}{
		"wrong slot": {ErrNotImporting, func(w *batchWriter) error {
			return w.add(writeset.OpSet, keys.AppendMeta(nil, keys.Slot(other), 0, other), record, 0)
		}},
		"key of another slot": {ErrBatch, func(w *batchWriter) error {
			return w.add(writeset.OpSet, keys.AppendMeta(nil, slot, 0, other), record, 0)
		}},
		"expiry of another slot": {ErrBatch, func(w *batchWriter) error {
			return w.add(writeset.OpSet, keys.AppendExpiry(nil, slot, 1, keys.ExpireKey, 0, other), nil, 0)
		}},
		"database out of range": {ErrBatch, func(w *batchWriter) error {
			return w.add(writeset.OpSet, keys.AppendMeta(nil, slot, 0, []byte("{s}")), record, 200)
		}},
		"no header": {ErrBatch, func(w *batchWriter) error {
			return w.add(writeset.OpSet, keys.AppendMeta(nil, slot, 0, []byte("{s}")), []byte{0xff}, 0)
		}},
		"counters": {ErrBatch, func(w *batchWriter) error {
			return w.add(writeset.OpSet, keys.AppendCounters(nil, slot), (&keys.Counters{NextID: 1}).Append(nil), 0)
		}},
		"end of the import": {ErrBatch, func(w *batchWriter) error {
			return w.add(writeset.OpDelete, keys.AppendImport(nil, slot), nil, 0)
		}},
		"entire slot": {ErrBatch, func(w *batchWriter) error {
			return w.add(writeset.OpDeleteRange, keys.AppendSlot(nil, int(slot)), keys.AppendSlot(nil, int(slot)+1), 0)
		}},
		"range across slots": {ErrBatch, func(w *batchWriter) error {
			return w.add(writeset.OpDeleteRange, keys.AppendKind(nil, slot, keys.KindMeta), keys.AppendSlot(nil, int(slot)+2), 0)
		}},
		"empty range": {ErrBatch, func(w *batchWriter) error {
			return w.add(writeset.OpDeleteRange, keys.AppendKind(nil, slot, keys.KindMeta), nil, 0)
		}},
		"node-local key": {ErrBatch, func(w *batchWriter) error {
			return w.add(writeset.OpSet, append(slices.Clone(keys.DatabasesKey), 0), nil, 0)
		}},
		"no kind": {ErrBatch, func(w *batchWriter) error { return w.add(writeset.OpSet, []byte{0, 1, 'z', 1}, nil, 0) }},
	} {
		var batch SlotBatch
		w := &batchWriter{emit: func(b SlotBatch) error { batch = slices.Clone(b); return nil }}
		if err := errors.Join(good(w), c.fill(w), w.flush()); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Import(context.Background(), batch); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	var batch SlotBatch
	w := &batchWriter{emit: func(b SlotBatch) error { batch = slices.Clone(b); return nil }}
	if err := errors.Join(good(w), w.flush()); err != nil {
		t.Fatal(err)
	}
	for i := range batch {
		bad := slices.Clone(batch)
		bad[i] ^= 4
		if _, err := s.Import(context.Background(), bad); !errors.Is(err, ErrBatch) {
			t.Errorf("byte %d changed: got %v, want ErrBatch", i, err)
		}
	}
	newer := slices.Clone(batch)
	newer[4] = MaxFormat + 1
	binary.LittleEndian.PutUint32(newer, crc32.Checksum(newer[4:], castagnoli))
	if _, err := s.Import(context.Background(), newer); !errors.Is(err, ErrBatchVersion) {
		t.Errorf("newer format: got %v, want ErrBatchVersion", err)
	}
	if left := storedSlot(t, s, slot); len(left) != 1 {
		t.Errorf("got %d stored keys, want 1", len(left))
	}
	if _, err := s.Import(context.Background(), batch); err != nil {
		t.Error(err)
	}
}

// FuzzSlotBatch checks that the decoder never panics or writes outside the slots that it returns.
func FuzzSlotBatch(f *testing.F) {
	slot := keys.Slot([]byte("{s}"))
	w := &batchWriter{emit: func(b SlotBatch) error { f.Add([]byte(b[slotBatchHeader:])); return nil }}
	err := errors.Join(
		w.add(writeset.OpSet, keys.AppendImport(nil, slot), (&keys.Counters{NextID: 5, DBs: []keys.DBCounters{{DB: 0, Keys: 1, Bytes: 20}}}).Append(nil), 0),
		w.add(writeset.OpSet, keys.AppendMeta(nil, slot, 0, []byte("{s}x")), stringHeader.Append(nil), 3),
		w.add(writeset.OpSet, keys.AppendExpiry(nil, slot, 77, keys.ExpireKey, 0, []byte("{s}x")), nil, 3),
		w.add(writeset.OpDelete, keys.AppendSub(nil, slot, 3, []byte("sub")), nil, 0),
		w.add(writeset.OpDeleteRange, keys.AppendSub(nil, slot, 3, nil), keys.AppendSubEnd(nil, slot, 3), 0),
		w.flush())
	if err != nil {
		f.Fatal(err)
	}
	table := dbtable.New()
	f.Fuzz(func(t *testing.T, ops []byte) {
		b := append([]byte{0, 0, 0, 0, slotBatchFormat}, ops...)
		_, _ = decodeBatch(b, table)
		binary.LittleEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
		d, err := decodeBatch(b, table)
		if err != nil {
			return
		}
		r := logrecord.Record{}
		r.Kind, r.Slots = wal.KindBatch, d.slots
		r.Payload = append(binary.AppendUvarint(nil, d.count), d.repr[logrecord.BatchHeader:]...)
		if err := r.Decode(); err != nil || len(r.Drops) > 0 || r.World {
			t.Fatalf("%x: %v, %d operations, drops %v", ops, err, d.count, r.Drops)
		}
	})
}
