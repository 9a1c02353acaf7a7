package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

// loadCounters loads the counters from the summary of a clean shutdown, if nothing was written
// after it. Otherwise it needs one seek per slot.
func (l *loader) loadCounters(applied Offset) error {
	if l.s.recovery.Records == 0 {
		ok, err := l.loadSummary(applied)
		if ok || err != nil {
			l.s.recovery.Clean = ok
			return err
		}
	}
	m := l.s.db.Metrics()
	readers := int(min(max(lsm.DiskUsage(m)/bytesPerReader, uint64(m.Total().TablesCount)/tablesPerReader)+1, maxCounterReaders))
	var group errgroup.Group

	for i := range readers {
		group.Go(func() error { return l.loadRange(i*keys.Slots/readers, (i+1)*keys.Slots/readers) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	l.logLost()
	return nil
}

// In a large store each slot's seek waits for the disk, so the slots are divided among several
// goroutines.
const (
	bytesPerReader    = 32 << 20
	tablesPerReader   = 64
	maxCounterReaders = 32
)

// loadRange loads the counters of the slots from first to end (exclusive). For each slot it first
// seeks without holding l.mu, which loads the blocks into the cache, and then updates the store
// under l.mu.
func (l *loader) loadRange(first, end int) error {
	it, err := l.s.db.NewIter(&pebble.IterOptions{UpperBound: keys.AppendSlot(nil, end)})
	if err != nil {
		return storeerr.Wrap(err)
	}
	defer it.Close()
	damaged := false
	for slot := l.nextWantedSlot(first); slot < end && err == nil; slot = l.nextWantedSlot(slot + 1) {
		if damaged {
			err = l.loadAfterDamage(it, slot)
			continue
		}
		it.SeekGE(keys.AppendKind(nil, uint16(slot), keys.KindImport))
		l.mu.Lock()
		if slot, err = l.loadNext(it, slot); l.s.isDamage(err) {
			damaged, err = true, l.loadByPointRead(uint16(slot))
		}
		l.mu.Unlock()
	}
	return err
}

// loadAfterDamage loads one slot after a seek has hit a bad block. An unbounded seek from each
// deleted slot would cross all later ones and read that block again, and Pebble spends milliseconds
// on each checksum mismatch. Get stops at a range deletion, so it reads no block of a deleted slot.
func (l *loader) loadAfterDamage(it *pebble.Iterator, slot int) error {
	absent := func(key []byte) bool {
		_, closer, err := l.s.db.Get(key)
		if err == nil {
			_ = closer.Close()
		}
		return errors.Is(err, pebble.ErrNotFound)
	}
	empty := absent(keys.AppendCounters(nil, uint16(slot))) && absent(keys.AppendImport(nil, uint16(slot)))
	l.mu.Lock()
	defer l.mu.Unlock()
	if empty {
		l.s.records.Trees().MarkIndexed(uint16(slot)) // as in loadNext
		return nil
	}
	it.SetBounds(keys.AppendSlot(nil, slot), keys.AppendSlot(nil, slot+1))
	_, err := l.loadNext(it, slot)
	if l.s.isDamage(err) {
		return l.loadByPointRead(uint16(slot))
	}
	return err
}

// loadNext loads the counters of the first non-empty slot at or after slot, and returns that slot,
// or keys.Slots if there is none. On error it returns the first slot that was not loaded.
func (l *loader) loadNext(it *pebble.Iterator, slot int) (at int, err error) {
	if !it.SeekGE(keys.AppendKind(nil, uint16(slot), keys.KindImport)) {
		if err := it.Error(); err != nil {
			return slot, storeerr.Wrap(err)
		}
		return keys.Slots, nil
	}
	p, ok := keys.Parse(it.Key())
	if !ok {
		return slot, fmt.Errorf("%w: a key that does not parse: %x", ErrCorrupt, it.Key())
	}
	at = int(p.Slot)
	if p.Kind != keys.KindCounters && p.Kind != keys.KindImport { // the slot has no counters
		l.s.records.Trees().MarkIndexed(p.Slot)
		return at, nil
	}
	v, err := it.ValueAndErr()
	if err != nil {
		return at, storeerr.Wrap(err)
	}
	var c keys.Counters
	if _, err := c.Decode(v); err != nil {
		return at, fmt.Errorf("%w: slot %d: %w", ErrCorrupt, p.Slot, err)
	}
	if p.Kind == keys.KindImport {
		return at, l.loadImport(it, p.Slot, &c)
	}
	l.loadSlot(p.Slot, &c)
	return at, l.loadEarliest(it, p.Slot)
}

// nextWantedSlot returns the first slot at or after slot that Options.OnlySlots selects, or
// keys.Slots if there is none.
func (l *loader) nextWantedSlot(slot int) int {
	s := l.s
	if s.o.OnlySlots == nil {
		return slot
	}
	if i, _ := slices.BinarySearch(s.o.OnlySlots, uint16(slot)); i < len(s.o.OnlySlots) {
		return int(s.o.OnlySlots[i])
	}
	return keys.Slots
}

func (l *loader) loadSlot(slot uint16, c *keys.Counters) {
	l.s.slots[slot].nextID, l.s.slots[slot].nextIDAtOpen = c.NextID, c.NextID
	l.s.counters.Load(slot, c)
}

// loadEarliest loads a slot's earliest expiry time. The iterator must be at the slot's counters,
// which immediately precede its expiry index.
func (l *loader) loadEarliest(it *pebble.Iterator, slot uint16) error {
	if it.Next() {
		if p, ok := keys.Parse(it.Key()); ok && p.Slot == slot && p.Kind == keys.KindExpiry {
			l.s.noteIndexed(slot, p.ExpireAt)
		}
	}
	return storeerr.Wrap(it.Error())
}

// firstExpiry returns the time of the first entry in a slot's expiry index, or 0 if it is empty.
func firstExpiry(it *pebble.Iterator, slot uint16) (at int64, err error) {
	if it.SeekGE(keys.AppendKind(nil, slot, keys.KindExpiry)) {
		if p, ok := keys.Parse(it.Key()); ok && p.Slot == slot && p.Kind == keys.KindExpiry {
			return p.ExpireAt, nil
		}
	}
	return 0, storeerr.Wrap(it.Error())
}

// loadImport restores the state of a slot that is being imported.
func (l *loader) loadImport(it *pebble.Iterator, slot uint16, c *keys.Counters) error {
	at, err := firstExpiry(it, slot)
	l.s.setImport(slot, &slotImport{counters: c.Clone(), earliest: at})
	return err
}

const summaryFormat = 1

// encodeSummary returns the summary: format(1), applied offset(8), number of slots(uvarint), and
// for each slot: slot(2), earliest expiry(uvarint), counters.
func (s *Store) encodeSummary() []byte {
	applied, err := s.db.AppliedOffset(false)
	if err != nil || s.imports.any() || s.counters.LossesLocked() > 0 {
		return []byte{0} // no summary; the next start seeks to each slot
	}
	b := binary.BigEndian.AppendUint64([]byte{summaryFormat}, applied)
	var body []byte
	n := uint64(0)
	var c keys.Counters
	for slot := range uint16(keys.Slots) {
		if s.slots[slot].nextID == 1 && s.counters.EmptyLocked(slot) {
			continue
		}
		n++
		body = binary.BigEndian.AppendUint16(body, slot)
		body = binary.AppendUvarint(body, uint64(s.expiries.earliest[slot].Load()))
		s.counters.Logged(&c, slot)
		body = c.Append(body)
	}
	return append(binary.AppendUvarint(b, n), body...)
}

// loadSummary loads the summary if it matches the applied offset, and reports whether it did.
func (l *loader) loadSummary(applied Offset) (bool, error) {
	b, closer, err := l.s.db.Get(keys.SummaryKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil { // the slots hold the same information
		l.s.o.Logger.Error("store: failed to read the shutdown summary; loading the counters of each slot instead", "err", err)
		return false, nil
	}
	defer closer.Close()
	if len(b) < 9 || b[0] != summaryFormat || binary.BigEndian.Uint64(b[1:]) != applied {
		return false, nil
	}
	bad := fmt.Errorf("%w: malformed summary", ErrCorrupt)
	n, k := binary.Uvarint(b[9:])
	if k <= 0 || n > keys.Slots {
		return false, bad
	}
	b = b[9+k:]
	var c keys.Counters
	for ; n > 0; n-- {
		if len(b) < 3 {
			return false, bad
		}
		slot := binary.BigEndian.Uint16(b)
		earliest, k := binary.Uvarint(b[2:])
		if k <= 0 || slot >= keys.Slots {
			return false, bad
		}
		if b, err = c.Decode(b[2+k:]); err != nil {
			return false, fmt.Errorf("%w: %w", bad, err)
		}
		l.loadSlot(slot, &c)
		if earliest != 0 {
			l.s.noteIndexed(slot, int64(earliest))
		}
	}
	return true, nil
}

// After an unclean shutdown, recovery reads the counters of each slot. If an sstable is corrupt
// they may be lost, so that the slot's key count and allocated ids are unknown. Such a slot can be
// read but rejects writes, and background work skips it. It recovers when it gets new counters:
// when it is dropped (and possibly imported again), after FLUSHALL, or, on a replica, from a log
// record of the primary that contains them.

// errCountersLost indicates that a database may have keys that the counters do not include.
var errCountersLost = fmt.Errorf("%w: the counters of some slots are unreadable", ErrCorrupt)

// errLost returns the error for a write to a slot whose counters are lost.
func errLost(slot uint16) error {
	return fmt.Errorf("%w: the counters of slot %d are unreadable, so the slot is read-only: "+
		"restore this node's data from a replica or a backup, or remove all keys with FLUSHALL", ErrCorrupt, slot)
}

// isDamage reports whether a read has failed permanently. An I/O error counts only in a store that
// is known to have damaged files.
func (s *Store) isDamage(err error) bool {
	return errors.Is(err, ErrCorrupt) || diskio.IsMediaError(err) && len(s.damage.Damage()) > 0
}

// loadByPointRead loads a slot's counters after an iterator has hit corruption. The counters may
// still be intact, in a newer file or next to the corrupt block.
func (l *loader) loadByPointRead(slot uint16) error {
	var c keys.Counters
	found, err := l.readCounters(keys.AppendCounters(nil, slot), &c)
	if found {
		l.loadSlot(slot, &c)
		l.s.noteIndexed(slot, 1) // the expirer determines the actual time
		return nil
	}
	importing, importErr := l.readCounters(keys.AppendImport(nil, slot), &c)
	switch err = errors.Join(err, importErr); {
	case importing:
		l.s.setImport(slot, &slotImport{counters: c, earliest: 1})
	case l.s.isDamage(err):
		l.markCountersLost(slot)
	default: // if err is nil, the slot is empty
		return err
	}
	return nil
}

// readCounters reads counters with a point lookup, and reports whether they exist.
func (l *loader) readCounters(key []byte, c *keys.Counters) (found bool, err error) {
	v, closer, err := l.s.read(key)
	if err != nil || closer == nil {
		return false, err
	}
	defer closer.Close()
	if _, err := c.Decode(v); err != nil {
		return false, fmt.Errorf("%w: counters: %w", ErrCorrupt, err)
	}
	return true, nil
}

// markCountersLost marks a slot's counters as lost. If a FLUSHALL makes the slot writable again,
// its ids start at the current time in nanoseconds. Ids are allocated sequentially, so no earlier
// id can be that high.
func (l *loader) markCountersLost(slot uint16) {
	l.s.expiries.postponed.Store(true) // the earliest expiry time of the slot is unknown too
	s := l.s
	l.loadSlot(slot, &keys.Counters{NextID: uint64(s.o.Now().UnixNano())})
	s.slots[slot].nextIDAtOpen = 1 // makes the reclaimer skip the slot
	s.records.Trees().MarkIndexed(slot)
	s.counters.MarkLost(slot)
}

// logLost logs the slots that have lost their counters, if any.
func (l *loader) logLost() {
	if l.s.counters.LossesLocked() > 0 {
		l.s.o.Logger.Error("store: the counters of some slots are corrupt; these slots are read-only",
			"slots", l.s.counters.LostSlots())
	}
}
