package logrecord

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// AppendOp is like writeset.AppendOp for the kinds that a record has, which include delta.Kind.
func AppendOp(b []byte, kind pebble.InternalKeyKind, key, value []byte) []byte {
	b = append(binary.AppendUvarint(append(b, byte(kind)), uint64(len(key))), key...)
	if kind == pebble.InternalKeyKindDelete {
		return b
	}
	return append(binary.AppendUvarint(b, uint64(len(value))), value...)
}

// decodeDelta verifies a delta, and adds it to DeltaBytes.
func (r *Record) decodeDelta(key []byte, d delta.Delta) error {
	p, ok := keys.Parse(key)
	r.DeltaBytes += d.Len()
	if ok && (p.Kind == keys.KindMeta || p.Kind == keys.KindSub) && r.Kind == wal.KindDeltas && d.Valid() && r.DeltaBytes <= MaxTxnBytes {
		return nil
	}
	return fmt.Errorf("%w: record at %d: an invalid delta", storeerr.ErrCorrupt, r.Start)
}

// EachDelta verifies the deltas of a record, and calls fn for each.
func EachDelta(rec *wal.Record, fn func(key []byte, d delta.Delta)) (err error) {
	if rec.Kind != wal.KindDeltas {
		return nil
	}
	r := Record{Record: *rec}
	if _, r.Ops, err = Ops(rec); err != nil {
		return err
	}
	return r.Each(func(kind pebble.InternalKeyKind, key, value []byte) error {
		if kind != delta.Kind {
			return nil
		}
		if err := r.decodeDelta(key, value); err != nil {
			return err
		}
		fn(key, value)
		return nil
	})
}

// MayHaveDeltas reports whether a range of a log has deltas or is unreadable.
func MayHaveDeltas(log *wal.Log, from, to uint64) bool {
	cur, err := log.Read(from)
	if err != nil {
		return true
	}
	defer cur.Close()
	for cur.Offset() < to {
		if rec, err := cur.Next(); err != nil || rec.Kind == wal.KindDeltas {
			return true
		}
	}
	return false
}
