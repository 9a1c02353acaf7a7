package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// Source is one line's contribution to a store that combines the slots of several lines.
type Source struct {
	*repo.RestoreLine
	// Fetch returns the line's store as of the target time. Combine closes it.
	Fetch func(context.Context) (*engine.Store, error)
	// Imported indicates that an earlier run called MarkImported. MarkImported records that the
	// line's slots are durable; it may be nil.
	Imported     bool
	MarkImported func() error
}

// ErrSlotInTransit indicates that a slot was migrating between two lines at the target time, and
// neither had all of its keys.
var ErrSlotInTransit = errors.New("slots were migrating between two shards, and neither had all of their keys; choose a time a few seconds earlier or later")

const (
	// slotBatch is the number of slots imported under one log record, so that nearly empty slots
	// are cheap.
	slotBatch = 256
	// exporters is the number of slots that are copied concurrently.
	exporters = 4
)

// Combine fills the store into with exactly the requested slots of several lines, so that each key
// appears once. own is the line that into was restored from, or nil if into is a new store. After a
// crash the same call resumes: an imported line is not fetched again, unless it has slots that were
// in transit.
//
// The newest definition of a search index wins.
//
// A slot is taken from the line that owned it, with two exceptions:
//
//   - The owner's import is unfinished and not marked as complete (ImportsComplete), or the owner
//     has no keys, and another line lists the slot as Uncertain. That line's copy is then used.
//   - The slot was being migrated key by key (Open), or had just been. Both lines may then have
//     some of its keys, and the owner's copy wins for a key that both have. During the migration
//     the owner is the source, as in redis-cli --cluster fix.
func Combine(ctx context.Context, into *engine.Store, own *repo.RestoreLine, others []Source) error {
	if own == nil {
		own = &repo.RestoreLine{Slots: &slotmap.Set{}, Uncertain: &slotmap.Set{}}
	}
	c := &combiner{into: into, own: own, split: make(map[uint16]bool)}
	defer c.close()
	if err := finishImports(into, own); err != nil {
		return err
	}
	for _, o := range own.Open {
		// An atomic slot import starts from an empty slot, so it has no keys of its own.
		c.split[o.Slot] = own.Slots.Has(o.Slot) || !into.IsImporting(o.Slot)
	}
	if err := c.drop(others); err != nil {
		return err
	}
	for i := range others {
		if err := c.importLine(ctx, &others[i]); err != nil {
			return fmt.Errorf("shard %.8s: %w", others[i].Line, err)
		}
	}
	for _, add := range []func(context.Context, *deferredSource) error{c.addUncertain, c.addOpen} {
		for i := range c.deferred {
			if err := add(ctx, &c.deferred[i]); err != nil {
				return fmt.Errorf("shard %.8s: %w", c.deferred[i].Line, err)
			}
		}
	}
	for _, slot := range into.Importing() {
		c.partial.Add(slot)
	}
	if c.partial.Len() > 0 {
		return fmt.Errorf("%w (slots %s)", ErrSlotInTransit, repo.FormatSlots(&c.partial))
	}
	return into.Flush(ctx)
}

// finishImports ends the imports of a line's own slots that have nothing more to receive, because
// they are either complete or still empty. If another line has keys of such a slot, that line's
// copy is used.
func finishImports(s *engine.Store, l *repo.RestoreLine) error {
	finished := slices.DeleteFunc(s.Importing(), func(slot uint16) bool {
		return !l.Slots.Has(slot) || !l.ImportsComplete && s.ImportedKeys(slot) > 0
	})
	if len(finished) == 0 {
		return nil
	}
	_, err := s.EndImport(finished)
	return err
}

// hasSlotsInTransit reports whether a line has slots that were moving to or from another line.
func hasSlotsInTransit(l *repo.RestoreLine) bool { return l.Uncertain.Len() > 0 || len(l.Open) > 0 }

type combiner struct {
	into *engine.Store
	own  *repo.RestoreLine
	// split holds the slots of which into has only some keys, because of a key-by-key migration.
	split    map[uint16]bool
	deferred []deferredSource
	// partial holds the slots for which only an incomplete import was found.
	partial slotmap.Set
}

// deferredSource is a line with slots in transit, which are processed after all other slots.
type deferredSource struct {
	*Source
	store *engine.Store
}

func (c *combiner) close() {
	for i := range c.deferred {
		_ = c.deferred[i].store.Close()
	}
}

// drop removes the unrequested slots from into.
func (c *combiner) drop(others []Source) error {
	keep := *c.own.Slots
	for slot := range uint16(slotmap.Slots) {
		// Keep a partial import until its source is known to have the slot.
		if c.split[slot] || c.own.Uncertain.Has(slot) && (!c.into.IsImporting(slot) || c.into.ImportedKeys(slot) > 0) {
			keep.Add(slot)
		}
	}
	for i := range others {
		if others[i].Imported {
			add(&keep, others[i].Slots)
		}
	}
	var gone []uint16
	for slot := range uint16(slotmap.Slots) {
		if !keep.Has(slot) {
			gone = append(gone, slot)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	_, err := c.into.DropSlots(gone)
	return err
}

// importLine imports the slots that a line owned.
func (c *combiner) importLine(ctx context.Context, s *Source) error {
	deferred := hasSlotsInTransit(s.RestoreLine)
	if s.Imported && !deferred {
		return nil
	}
	from, err := s.Fetch(ctx)
	if err != nil {
		return err
	}
	if deferred {
		c.deferred = append(c.deferred, deferredSource{s, from})
	}
	if err = finishImports(from, s.RestoreLine); err == nil {
		err = index.MergeCatalog(c.into, from)
	}
	if err == nil && !s.Imported {
		err = c.importSlots(ctx, from, s)
	}
	if !deferred {
		err = errors.Join(err, from.Close())
	}
	return err
}

func (c *combiner) importSlots(ctx context.Context, from *engine.Store, s *Source) error {
	var complete, importing []uint16
	for slot := range uint16(slotmap.Slots) {
		switch {
		case !s.Slots.Has(slot):
		case from.IsImporting(slot): // another line has all of its keys
			if c.split[slot] || !c.has(slot) {
				importing = append(importing, slot)
				delete(c.split, slot)
			}
		case c.split[slot]: // merged after all other slots
		case from.SlotCounts(slot).Keys > 0:
			complete = append(complete, slot)
		}
	}
	if err := c.copy(ctx, from, complete); err != nil {
		return err
	}
	// These slots stay marked as importing until another line supplies them.
	if len(importing) > 0 {
		if _, err := c.into.DropSlots(importing); err != nil {
			return err
		}
		if _, err := c.into.BeginImport(importing); err != nil {
			return err
		}
	}
	if s.MarkImported == nil {
		return nil
	}
	if err := c.into.Log().Sync(); err != nil {
		return err
	}
	return s.MarkImported()
}

// has reports whether into has a complete, non-empty copy of a slot.
func (c *combiner) has(slot uint16) bool { return c.into.SlotCounts(slot).Keys > 0 }

// addUncertain imports the slots in a line's Uncertain set of which that line had a complete copy,
// unless into already has them. The plan assigns these slots to another line, whose clock may
// differ.
func (c *combiner) addUncertain(ctx context.Context, s *deferredSource) error {
	var complete []uint16
	for slot := range uint16(slotmap.Slots) {
		switch {
		case !s.Uncertain.Has(slot) || c.has(slot):
		case s.store.SlotCounts(slot).Keys > 0:
			complete = append(complete, slot)
		case s.store.ImportedKeys(slot) > 0: // the source, by its own clock, has already dropped it
			c.partial.Add(slot)
		}
	}
	return c.copy(ctx, s.store, complete)
}

// addOpen merges the keys that a line held of slots that were being migrated key by key.
func (c *combiner) addOpen(ctx context.Context, s *deferredSource) error {
	for _, o := range s.Open {
		owned := s.Slots.Has(o.Slot)
		if s.store.SlotCounts(o.Slot).Keys == 0 || owned && !c.split[o.Slot] || c.into.IsImporting(o.Slot) {
			continue // a slot that is still importing is incomplete; Combine reports it
		}
		if err := mergeSlot(ctx, c.into, s.store, o.Slot, owned); err != nil {
			return fmt.Errorf("slot %d, whose keys were being moved one by one: %w", o.Slot, err)
		}
	}
	return nil
}

// copy replaces entire slots with their contents in from.
func (c *combiner) copy(ctx context.Context, from *engine.Store, slots []uint16) error {
	for len(slots) > 0 {
		n := min(len(slots), slotBatch)
		if err := c.copyBatch(ctx, from, slots[:n]); err != nil {
			return err
		}
		slots = slots[n:]
	}
	return nil
}

func (c *combiner) copyBatch(ctx context.Context, from *engine.Store, slots []uint16) error {
	if _, err := c.into.DropSlots(slots); err != nil {
		return err
	}
	if _, err := c.into.BeginImport(slots); err != nil {
		return err
	}
	g, inner := errgroup.WithContext(ctx)
	g.SetLimit(exporters)
	for _, slot := range slots {
		g.Go(func() error {
			_, err := from.ExportSlot(inner, slot, func(b engine.SlotBatch) error {
				_, err := c.into.Import(inner, b)
				return err
			})
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	_, err := c.into.EndImport(slots)
	return err
}

func add(a, b *slotmap.Set) {
	for i := range a {
		a[i] |= b[i]
	}
}
