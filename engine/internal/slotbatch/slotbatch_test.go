package slotbatch

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"

	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// FuzzSlotBatch checks that the decoder never panics or writes outside the slots that it returns.
func FuzzSlotBatch(f *testing.F) {
	slot := keys.Slot([]byte("{s}"))
	w := NewWriter(func(b []byte) error { f.Add(b[HeaderLen:]); return nil })
	err := errors.Join(
		w.Add(writeset.OpSet, keys.AppendImport(nil, slot), (&keys.Counters{NextID: 5, DBs: []keys.DBCounters{{DB: 0, Keys: 1, Bytes: 20}}}).Append(nil), 0),
		w.Add(writeset.OpSet, keys.AppendMeta(nil, slot, 0, []byte("{s}x")), (&keys.Header{Type: keys.TypeString}).Append(nil), 3),
		w.Add(writeset.OpSet, keys.AppendExpiry(nil, slot, 77, keys.ExpireKey, 0, []byte("{s}x")), nil, 3),
		w.Add(writeset.OpDelete, keys.AppendSub(nil, slot, 3, []byte("sub")), nil, 0),
		w.Add(writeset.OpDeleteRange, keys.AppendSub(nil, slot, 3, nil), keys.AppendSubEnd(nil, slot, 3), 0),
		w.Flush())
	if err != nil {
		f.Fatal(err)
	}
	table := dbtable.New()
	f.Fuzz(func(t *testing.T, ops []byte) {
		b := append([]byte{0, 0, 0, 0, baseFormat}, ops...)
		_, _ = Decode(b, table)
		binary.LittleEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
		d, err := Decode(b, table)
		if err != nil {
			return
		}
		r := logrecord.Record{}
		r.Kind, r.Slots = wal.KindBatch, d.Slots
		r.Payload = append(binary.AppendUvarint(nil, d.Count), d.Repr[logrecord.BatchHeader:]...)
		if err := r.Decode(); err != nil || len(r.Drops) > 0 || r.World {
			t.Fatalf("%x: %v, %d operations, drops %v", ops, err, d.Count, r.Drops)
		}
	})
}
