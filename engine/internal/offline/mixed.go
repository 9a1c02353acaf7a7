package offline

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/stale"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// ErrDamagedEdge indicates that a range was not replaced, because it ends in a corrupt block of the
// old data. A wider range may succeed.
var ErrDamagedEdge = errors.New("engine: the range ends in a corrupt block")

// Mixed is a store that was set aside to be replaced in place.
type Mixed struct {
	dir        datadir.Dir
	db         *lsm.DB
	batch      *pebble.Batch // may hold deltas, so Flush applies a copy
	deltas     delta.Resolver
	batchBytes int
}

// NewMixed takes over the store db in dir. It applies log records in batches of the given size.
func NewMixed(dir datadir.Dir, db *lsm.DB, batchBytes int) (*Mixed, error) {
	m := &Mixed{dir: dir, db: db, batch: db.NewBatch(), batchBytes: batchBytes}
	db.SuspendRewrites()
	db.SetBounded(true)
	if err := dir.DiscardStaged(); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

// Replace replaces a range of slots with the output of CopySlots, once that is synced and verified.
func (m *Mixed) Replace(ctx context.Context, first, last uint16, in io.Reader) error {
	c, err := StageRange(ctx, m.dir, m.db, first, last, in)
	if err == nil {
		err = m.Flush()
	}
	if err == nil {
		if err = m.db.Replace(ctx, c.span, c.paths); errors.Is(err, storeerr.ErrCorrupt) {
			err = fmt.Errorf("%w: %w", ErrDamagedEdge, err)
		}
	}
	if err == nil {
		err = stale.Forget(m.db, c.has)
	}
	return errors.Join(err, m.dir.DiscardStaged())
}

// Apply applies a log record to the store-wide data, and to the slots that have been replaced. In
// any other slot, its counters and sub-keys would not match the old keys.
func (m *Mixed) Apply(v *wal.Verbatim, replaced func(slot uint16) bool) error {
	r := logrecord.Record{Verbatim: *v}
	if err := r.Decode(); err != nil {
		return err
	}
	err := r.Each(func(kind pebble.InternalKeyKind, key, value []byte) error {
		switch slot := binary.BigEndian.Uint16(key); {
		case kind == pebble.InternalKeyKindRangeDelete:
			return m.deleteRange(key, value, replaced)
		case slot < keys.Slots && !replaced(slot):
			return nil
		case kind == delta.Kind:
			m.deltas.Add(key, value)
			return m.batch.Merge(key, value, nil)
		case kind == pebble.InternalKeyKindSet:
			return m.batch.Set(key, value, nil)
		}
		return m.batch.Delete(key, nil)
	})
	if err != nil || m.batch.Len()+m.deltas.Bytes() < m.batchBytes {
		return err
	}
	return m.Flush()
}

func (m *Mixed) deleteRange(from, to []byte, replaced func(slot uint16) bool) error {
	for slot := min(binary.BigEndian.Uint16(from), keys.Slots); slot <= keys.Slots && bytes.Compare(from, to) < 0; slot++ {
		end := slices.MinFunc([][]byte{to, spanOf(slot, slot).End}, bytes.Compare)
		if slot == keys.Slots || replaced(slot) {
			if err := m.batch.DeleteRange(from, end, nil); err != nil {
				return err
			}
		}
		from = end
	}
	return nil
}

// Flush makes the applied records durable.
func (m *Mixed) Flush() error {
	if b := m.batch; !b.Empty() {
		deltas := m.deltas
		m.batch, m.deltas = m.db.NewBatch(), delta.Resolver{}
		if err := errors.Join(m.write(b.Repr()[logrecord.BatchHeader:], &deltas), b.Close()); err != nil {
			return storeerr.Wrap(err)
		}
	}
	return m.db.FlushAndSettle()
}

// write applies operations to Pebble. A copy is newer than the first records that are applied to
// it, so its keys may count as stale until the log has caught up.
func (m *Mixed) write(ops []byte, deltas *delta.Resolver) error {
	var marked stale.Set
	if err := errors.Join(marked.Load(m.db), deltas.Load(nil, m.db.GetCopy)); err != nil {
		return err
	}
	b := m.db.NewBatchWithSize(len(ops) + deltas.Bytes())
	defer func() { _ = b.Close() }()
	deltas.Coalesce = true
	err := deltas.Resolve(ops, func(kind pebble.InternalKeyKind, key, value []byte) error { return marked.Write(b, kind, key, value) })
	if err != nil || b.Empty() {
		return err
	}
	return m.db.Apply(b, pebble.NoSync)
}

// Complete records that all slots have their state at a log offset.
func (m *Mixed) Complete(at uint64) error { return setOffsets(m.db, at, at) }

// Close closes the store, and discards the records that have not been flushed.
func (m *Mixed) Close() error { return errors.Join(m.batch.Close(), m.db.Close()) }

// ForgetLog lets a store that was set aside open with a new log, so that an operator can salvage
// it. Stale keys remain stale: without the log, a key that is ahead of it cannot be distinguished
// from one that has missed a change.
func (s *Store) ForgetLog() error {
	// An earlier salvage may have lowered the version, which would make Open ignore the markers.
	if err := errors.Join(s.Dir.WriteVersion(datadir.MaxFormat), s.Dir.MarkLogRepaired()); err != nil {
		return err
	}
	db, err := s.OpenLSM(false)
	if err != nil {
		return err
	}
	return errors.Join(setOffsets(db, 0, 0), db.Close())
}
