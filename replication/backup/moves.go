package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// CheckMoves returns ErrSlotInTransit if a plan includes the drop of a slot by its former owner, but
// not the end of its import by the next one. Each line stops by its own clock, so their order can
// be reversed, and Combine would take the slot for empty.
func (f *Fetcher) CheckMoves(ctx context.Context, plan *repo.Restore) error {
	var dropped, imported slotmap.Set
	for i := range plan.Lines {
		m := plan.Lines[i].Moves
		if m == nil {
			continue
		}
		var p moveProgress
		err := f.ReadSegment(ctx, &m.Segment, func(r *wal.Record, _ int64) error { return p.apply(r) })
		if errors.Is(err, repo.ErrCorrupt) {
			// A restore may not need this log, and then only has the state of the stores to go by.
			p = moveProgress{imported: *m.Slots}
		} else if err != nil {
			return err
		}
		add(&dropped, slotmap.Intersect(&p.dropped, m.Given))
		if add(&imported, &p.imported); !m.Complete {
			add(&imported, slotmap.Without(m.Slots, &p.dropped))
		}
	}
	if lost := slotmap.Without(&dropped, &imported); lost.Len() > 0 {
		return fmt.Errorf("%w (slots %s)", ErrSlotInTransit, repo.FormatSlots(lost))
	}
	return nil
}

// moveProgress holds the slots of a line whose last step was their drop, or the end of their import.
type moveProgress struct{ dropped, imported slotmap.Set }

func (p *moveProgress) apply(r *wal.Record) error {
	_, n := binary.Uvarint(r.Payload) // the number of operations
	if n <= 0 || r.Kind == wal.KindFlushAll || r.Kind == wal.KindTerm {
		return nil
	}
	flushes := false // see engine.Store.FlushSlot
	for reader := batchrepr.Reader(r.Payload[n:]); ; {
		kind, key, _, ok, err := reader.Next()
		if err != nil || !ok {
			return err
		}
		if kind == pebble.InternalKeyKindRangeDelete {
			if flushes = flushes || len(key) > 2; !flushes && len(key) == 2 && binary.BigEndian.Uint16(key) < slotmap.Slots {
				p.dropped.Add(binary.BigEndian.Uint16(key))
				p.imported.Del(binary.BigEndian.Uint16(key))
			}
		} else if k, ok := keys.Parse(key); ok && k.Kind == keys.KindImport && kind == pebble.InternalKeyKindDelete {
			p.imported.Add(k.Slot)
			p.dropped.Del(k.Slot)
		}
	}
}
