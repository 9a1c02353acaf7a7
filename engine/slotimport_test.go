package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/slotbatch"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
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
	good := func(w *slotbatch.Writer) error {
		return w.Add(writeset.OpSet, keys.AppendMeta(nil, slot, 0, []byte("{s}")), record, 0)
	}
	other := []byte("other")
	for name, c := range map[string]struct {
		want error
		fill func(w *slotbatch.Writer) error
	}{
		"wrong slot": {ErrNotImporting, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpSet, keys.AppendMeta(nil, keys.Slot(other), 0, other), record, 0)
		}},
		"key of another slot": {ErrBatch, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpSet, keys.AppendMeta(nil, slot, 0, other), record, 0)
		}},
		"expiry of another slot": {ErrBatch, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpSet, keys.AppendExpiry(nil, slot, 1, keys.ExpireKey, 0, other), nil, 0)
		}},
		"database out of range": {ErrBatch, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpSet, keys.AppendMeta(nil, slot, 0, []byte("{s}")), record, 200)
		}},
		"no header": {ErrBatch, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpSet, keys.AppendMeta(nil, slot, 0, []byte("{s}")), []byte{0xff}, 0)
		}},
		"counters": {ErrBatch, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpSet, keys.AppendCounters(nil, slot), (&keys.Counters{NextID: 1}).Append(nil), 0)
		}},
		"end of the import": {ErrBatch, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpDelete, keys.AppendImport(nil, slot), nil, 0)
		}},
		"entire slot": {ErrBatch, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpDeleteRange, keys.AppendSlot(nil, int(slot)), keys.AppendSlot(nil, int(slot)+1), 0)
		}},
		"range across slots": {ErrBatch, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpDeleteRange, keys.AppendKind(nil, slot, keys.KindMeta), keys.AppendSlot(nil, int(slot)+2), 0)
		}},
		"empty range": {ErrBatch, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpDeleteRange, keys.AppendKind(nil, slot, keys.KindMeta), nil, 0)
		}},
		"node-local key": {ErrBatch, func(w *slotbatch.Writer) error {
			return w.Add(writeset.OpSet, append(slices.Clone(keys.DatabasesKey), 0), nil, 0)
		}},
		"no kind": {ErrBatch, func(w *slotbatch.Writer) error { return w.Add(writeset.OpSet, []byte{0, 1, 'z', 1}, nil, 0) }},
	} {
		var batch SlotBatch
		w := slotbatch.NewWriter(func(b SlotBatch) error { batch = slices.Clone(b); return nil })
		if err := errors.Join(good(w), c.fill(w), w.Flush()); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Import(context.Background(), batch); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	var batch SlotBatch
	w := slotbatch.NewWriter(func(b SlotBatch) error { batch = slices.Clone(b); return nil })
	if err := errors.Join(good(w), w.Flush()); err != nil {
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
	binary.LittleEndian.PutUint32(newer, crc32.Checksum(newer[4:], crc32.MakeTable(crc32.Castagnoli)))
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

// TestImportEndsForSurveyAtOnce surveys slots while their import is being ended. A survey takes no
// locks, so it must find the keys of every slot for which IsImporting is false.
func TestImportEndsForSurveyAtOnce(t *testing.T) {
	t.Parallel()
	from, to := openTest(t, "from", testOptions(vfs.NewMem())), openTest(t, "to", testOptions(vfs.NewMem()))
	succeeds := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var slots []uint16
	for _, name := range []string{"a", "b"} {
		mustSet(t, from, name, "v")
		slots = append(slots, keys.Slot([]byte(name)))
	}
	succeeds(to.BeginImport(slots))
	for _, slot := range slots {
		succeeds(from.ExportSlot(t.Context(), slot, func(b SlotBatch) error {
			_, err := to.Import(t.Context(), b)
			return err
		}))
	}
	check := func([]uint16) {
		for _, slot := range slots {
			if to.IsImporting(slot) {
				continue
			}
			found := 0
			r := SurveyRange{From: keys.Cursor(slot, 0), To: keys.Cursor(slot+1, 0), MaxKeys: 10, MaxBytes: 1 << 20}
			if succeeds(to.NewTxn().Survey(r, func(*SurveyedKey) { found++ })); found != 1 {
				t.Errorf("slot %d: got %d keys, want 1", slot, found)
			}
		}
	}
	to.OnSlotsChange(check)
	succeeds(to.EndImport(slots))
	if left := to.Importing(); len(left) > 0 {
		t.Errorf("slots %v are still being imported", left)
	}
	check(nil)
}
