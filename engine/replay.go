package engine

import (
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/stale"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// replayInitialBytes is the initial capacity of a replay batch.
const replayInitialBytes = 256 << 10

// replayer combines the operations of log records into batches. They are as large as the drainer's,
// so that they also bypass Pebble's skiplist.
type replayer struct {
	db         *lsm.DB
	batchBytes int
	stale      *stale.Set
	readBase   func(key []byte) ([]byte, error)
	onlySlots  []uint16 // see Options.OnlySlots
	lostAt     Offset   // see Store.lostTailStart

	records   uint64 // in all batches
	deltasEnd Offset // see Store.DeltasEnd

	repr      []byte
	count     uint64
	end       Offset
	deltas    delta.Resolver
	hasDeltas bool // including those that addDelta has ignored
}

func (r *replayer) add(rec *wal.Record) error {
	if rec.Kind == wal.KindTerm {
		if rec.Start == r.lostAt { // no batch spans the loss
			return r.apply()
		}
		return nil
	}
	count, ops, err := logrecord.Ops(rec)
	if err != nil {
		return err
	}
	if rec.Kind == wal.KindDeltas {
		r.deltasEnd, r.hasDeltas = rec.Start+1, true
		if err := logrecord.EachDelta(rec, r.addDelta); err != nil {
			return err
		}
	}
	if r.repr == nil {
		r.repr = make([]byte, logrecord.BatchHeader, max(replayInitialBytes, logrecord.BatchHeader+len(ops)+64))
	}
	if need := len(r.repr) + len(ops) + 64; need > cap(r.repr) { // the log is long, so grow to full size at once
		r.repr = append(make([]byte, 0, max(need, r.batchBytes+replayInitialBytes)), r.repr...)
	}
	r.repr = append(r.repr, ops...)
	r.count += count
	r.end = rec.End
	r.records++
	if len(r.repr)+r.deltas.Bytes() < r.batchBytes {
		return nil
	}
	return r.apply()
}

// addDelta ignores the slots that will not be read, of which the log may have only some records.
func (r *replayer) addDelta(key []byte, d delta.Delta) {
	if _, wanted := slices.BinarySearch(r.onlySlots, binary.BigEndian.Uint16(key)); wanted || r.onlySlots == nil {
		r.deltas.Add(key, d)
	}
}

// fill adds the gathered operations to b.
func (r *replayer) fill(b *pebble.Batch) error {
	if !r.hasDeltas && !r.stale.Any() {
		binary.LittleEndian.PutUint32(r.repr[8:], uint32(r.count))
		return storeerr.Wrap(b.SetRepr(r.repr))
	}
	if err := r.deltas.Load(nil, r.readBase); err != nil {
		return err
	}
	r.deltas.Coalesce = true
	return r.deltas.Resolve(r.repr[logrecord.BatchHeader:], func(kind pebble.InternalKeyKind, key, value []byte) error {
		if kind == delta.Kind && r.end <= r.lostAt {
			if _, err := r.db.GetCopy(key); err == nil { // a lost write may have changed or deleted the key
				return nil
			}
		}
		return r.stale.Write(b, kind, key, value)
	})
}

func (r *replayer) apply() error {
	if r.end == 0 {
		return nil
	}
	b := r.db.NewBatchWithSize(len(r.repr) + r.deltas.Bytes())
	defer func() { _ = b.Close() }()
	if err := r.fill(b); err != nil {
		return err
	}
	err := r.db.ApplyAt(b, keys.AppliedKey, r.end)
	r.repr, r.count, r.end = nil, 0, 0 // Pebble may retain the buffer
	r.deltas, r.hasDeltas = delta.Resolver{}, false
	return err
}
