package engine

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/writeset"
	wal "github.com/cairndb/cairn/engine/log"
)

// maxResolvedBytes limits the values that the deltas of a batch stand for, unless it has only one
// record.
const maxResolvedBytes = 2 << 20

// resolve replaces the deltas in the decoded operations of a batch with whole values. The records
// are still logged verbatim. A delta remains if its base is corrupt, and makes its key stale: the
// log must keep growing, because it is what a replica acknowledges, and what its repair needs.
func (a *applier) resolve(batch []logrecord.Record) error {
	var resolver delta.Resolver
	size := 0
	for i := range batch {
		if err := logrecord.EachDelta(&batch[i].Record, resolver.Add); err != nil {
			return err
		}
		if batch[i].Kind == wal.KindDeltas {
			size += len(batch[i].Ops) + batch[i].DeltaBytes
		}
	}
	if size == 0 {
		return nil
	}
	if err := errors.Join(a.s.deltas.announce(), a.loadBases(&resolver, batch)); err != nil {
		return err
	}
	a.resolved = slices.Grow(a.resolved[:0], size)
	for i := range batch {
		if err := a.resolveRecord(&resolver, &batch[i]); err != nil {
			return err
		}
	}
	return nil
}

// loadBases holds only read locks, so that clients do not wait for its disk reads. The bases stay
// current, because nothing else writes to a follower.
func (a *applier) loadBases(resolver *delta.Resolver, batch []logrecord.Record) error {
	a.lock(batch, false)
	defer a.t.finish()
	if err := a.s.closing(); err != nil {
		return err
	}
	var buf []byte
	return resolver.Load(func(key []byte) ([]byte, bool) {
		value, known := a.s.committedValue(&buf, writeset.Hash(key), key)
		return slices.Clone(value), known
	}, a.s.readBase)
}

func (a *applier) resolveRecord(resolver *delta.Resolver, r *logrecord.Record) error {
	if r.Kind != wal.KindDeltas { // it may write the base of a later delta
		return resolver.Resolve(r.Ops, func(pebble.InternalKeyKind, []byte, []byte) error { return nil })
	}
	start, n := len(a.resolved), 0
	err := resolver.Resolve(r.Ops, func(kind pebble.InternalKeyKind, key, value []byte) error {
		if kind == delta.Kind {
			r.WriteBack = false // its marker goes directly to Pebble
			if a.s.db.ShouldLog("stale") {
				a.s.logStale(binary.BigEndian.Uint16(key))
			}
		}
		r.Index[n].Offset = uint32(len(a.resolved) - start)
		a.resolved, n = logrecord.AppendOp(a.resolved, kind, key, value), n+1
		return nil
	})
	r.Ops = a.resolved[start:]
	return err
}

// readBase returns a copy of a value in Pebble, or nil if it is absent or permanently unreadable.
func (s *Store) readBase(key []byte) ([]byte, error) {
	value, closer, err := s.db.Lookup(key)
	if closer != nil {
		defer closer.Close()
	}
	if s.isDamage(err) {
		return nil, nil
	}
	return slices.Clone(value), err
}

func (s *Store) logStale(slots ...uint16) {
	s.o.Logger.Error("store: failed to apply deltas, because the earlier values are unreadable or wrong; the slots need a repair", "slots", slots)
}
