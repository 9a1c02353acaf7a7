package engine

import (
	"bytes"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/idle"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/stale"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// SetActiveExpire enables or disables the background deletion of expired keys (DEBUG
// SET-ACTIVE-EXPIRE).
func (s *Store) SetActiveExpire(on bool) { s.expiries.off.Store(!on) }

// PauseExpire pauses the background deletion of expired keys until the given time (CLIENT PAUSE).
func (s *Store) PauseExpire(until time.Time) { s.expiries.paused.Store(until.UnixMilli()) }

// An import replays another server's history later than it happened. A key whose first expiry time
// has passed by then may still be renewed by a later command, so only the source can decide that
// it has expired. SuspendExpiry keeps the store from deleting such keys, and IgnoreExpiry makes
// them visible to the importing transaction.

// SuspendExpiry stops (true) or resumes (false) the background deletion of expired keys, fields and
// members. Transactions still see them as absent, unless they call IgnoreExpiry. It is independent
// of SetActiveExpire and PauseExpire.
func (s *Store) SuspendExpiry(suspend bool) { s.expiries.suspended.Store(suspend) }

// IgnoreExpiry sets whether the transaction treats expired keys, fields and members as live and
// stores expiry times in the past. The setting remains in effect after Commit. IgnoreExpiry returns
// the previous setting.
func (t *Txn) IgnoreExpiry(ignore bool) (previous bool) {
	previous, t.ignoresExpiry = t.ignoresExpiry, ignore
	return previous
}

// ExpiryNow returns the time, in unix milliseconds, that expiry times are compared with. It is Now,
// or 0 under IgnoreExpiry. Relative times are always computed from Now.
func (t *Txn) ExpiryNow() int64 {
	if t.ignoresExpiry {
		return 0
	}
	return t.Now()
}

// deferred reports whether PauseExpire or SuspendExpiry is in effect.
func (e *expiries) deferred(now int64) bool { return e.suspended.Load() || e.paused.Load() > now }

// stopped reports whether background deletion is disabled. If a slot is locked after
// SetActiveExpire, PauseExpire or SuspendExpiry has disabled it, the expirer deletes no more keys
// from that slot.
func (e *expirer) stopped(now int64) bool {
	return !e.purging && e.s.expiries.off.Load() || e.s.expiries.deferred(now)
}

const (
	expirePoll = 100 * time.Millisecond
	// expireEventPoll replaces expirePoll while EventExpired is enabled.
	expireEventPoll = 5 * time.Millisecond
	expireBatch     = 128
	// fieldBatch is the maximum number of fields deleted from a hash in one step.
	fieldBatch = 512
	// errorBackoff is how long background work skips a slot after a read error.
	errorBackoff = time.Minute
)

// startExpirers divides the slots among the expirers. One keeps up with about four event loops.
func (s *Store) startExpirers() {
	const coresPerExpirer, maxExpirers = 4, 16
	n := uint16(floorPowerOfTwo(min(s.o.cores/coresPerExpirer, maxExpirers)))
	for i := range n {
		e := s.newExpirer()
		e.slots = slotPart{i, n - 1}
		s.workers.Go(e.run)
	}
}

// run deletes expired keys and fields, in bounded batches.
func (e *expirer) run() {
	s := e.s
	p := s.idle.Poller(expirePoll)
	first, left := int64(0), idle.MaxSleep // the earliest expiry time, and the delay until then
	for p.Wait(left <= 0, left) {
		if now := s.nowMillis(); p.Changed || first != 0 && first < now {
			first = e.expireAll()
		}
		if left = idle.MaxSleep; first != 0 {
			left = time.Duration(min(first+1-s.nowMillis(), idle.MaxSleep.Milliseconds())) * time.Millisecond
		}
		if p.Interval = expirePoll; s.hooks.wantsEvents(EventExpired) {
			p.Interval = expireEventPoll
		}
	}
}

// expirer deletes the expired keys and fields of its slots.
type expirer struct {
	s     *Store
	t     *Txn
	slots slotPart
	// purging is set for the expirer of a purge, which overrides SetActiveExpire.
	purging bool
	// exact marks the slots whose index has no live entry before the earliest time in expiries.
	// That range holds only the tombstones of entries that this process has deleted. There may be
	// many, so the expirer seeks past them.
	exact [keys.Slots]bool
	steps int // iterator steps
	// resume is the index key at which a write stall or a pause interrupted the pass over
	// resumeSlot, or nil. Starting over would step over the tombstones of that pass again.
	resume     []byte
	resumeSlot uint16

	// State of the current batch.
	due      []keys.Parsed
	after    int64 // expiry time of the next entry, or 0
	iter     expiryIter
	arena    arena.Arena
	key      []byte
	group    []groupedSlot
	finished []slotExpiry // slots without expired entries after the commit
}

// slotExpiry is the earliest expiry time of a slot, or 0.
type slotExpiry struct {
	slot uint16
	at   int64
}

func (s *Store) newExpirer() *expirer {
	t := s.NewTxn()
	t.background = true
	return &expirer{s: s, t: t}
}

// expireAll deletes expired keys and fields, and returns the next expiry time, or 0 if there is
// none. The time is in the past if deletion is currently disabled.
func (e *expirer) expireAll() (first int64) {
	earliest := &e.s.expiries.earliest
	note := func(slot uint16) {
		if at := earliest[slot].Load(); at != 0 && (first == 0 || at < first) {
			first = at
		}
	}
	due := make([]uint16, 0, expireGroup)
	for slot := uint16(0); slot < keys.Slots; due = due[:0] {
		for now := e.s.nowMillis(); slot < keys.Slots && len(due) < expireGroup; slot++ {
			if !e.slots.has(slot) {
				slot += partSlots - 1
			} else if at := earliest[slot].Load(); at != 0 && at < now {
				due = append(due, slot)
			} else {
				note(slot)
			}
		}
		e.expireSlots(due)
		for _, slot := range due {
			note(slot)
		}
	}
	return first
}

// expire deletes everything that has expired in a slot. Each batch resumes where the previous one
// ended in the index. At the end, one more pass from the start catches entries that were inserted
// before that position in the meantime.
func (e *expirer) expire(slot uint16) error {
	if !e.mayExpire(slot) {
		return nil
	}
	first := e.appendFirst(nil, slot)
	from, fromStart := first, true
	if e.resume != nil && e.resumeSlot == slot {
		from, fromStart, e.resume = e.resume, false, nil
	}
	for e.mayExpire(slot) {
		next, err := e.batch(slot, from, fromStart)
		switch {
		case err != nil:
			return err
		case next != nil:
			from, fromStart = next, false
		case fromStart:
			return nil
		default:
			from, fromStart = first, true
		}
	}
	if !fromStart {
		e.resume, e.resumeSlot = from, slot
	}
	return nil
}

// appendFirst appends the index key at which a pass over a slot starts.
func (e *expirer) appendFirst(dst []byte, slot uint16) []byte {
	if e.exact[slot] {
		return keys.AppendExpirySeek(dst, slot, e.s.expiries.earliest[slot].Load())
	}
	return keys.AppendKind(dst, slot, keys.KindExpiry)
}

func (e *expirer) mayExpire(slot uint16) bool {
	s := e.s
	at := s.expiries.earliest[slot].Load()
	if at == 0 {
		return false
	}
	if now := s.nowMillis(); at >= now || e.stopped(now) {
		return false
	}
	if s.stopping() {
		return false
	}
	ok, err := s.TryAdmitDelete()
	return ok && err == nil
}

// batch deletes one batch of a slot's expired keys and fields, starting at the index key from. It
// returns the key to resume at if there may be more.
func (e *expirer) batch(slot uint16, from []byte, fromStart bool) (next []byte, err error) {
	if !e.s.records.Trees().Resident(subtree.ExpiryIndex(slot)) {
		e.warmIndex(slot, from)
	}
	for warm := false; ; warm = true {
		e.t.Lock([]uint16{slot}, true)
		if e.s.slots[slot].importing != nil || e.stopped(e.t.Now()) {
			e.t.Discard()
			return nil, nil
		}
		if err = e.find(slot, from, fromStart); err != nil {
			e.backOff(slot)
			e.t.Discard()
			return nil, err
		}
		if warm || !e.cold(e.due) {
			return e.commitBatch(slot, fromStart)
		}
		e.t.Discard()
		e.warm()
	}
}

// find collects up to one batch of expired index entries, and the expiry time of the entry after
// them. The slot must be locked.
func (e *expirer) find(slot uint16, from []byte, fromStart bool) error {
	e.due = e.due[:0]
	e.arena.Reset()
	// The earliest expiry time may have decreased before the lock was taken.
	if at := e.s.expiries.earliest[slot].Load(); fromStart && at != 0 {
		if seek := keys.AppendExpirySeek(nil, slot, at); bytes.Compare(seek, from) < 0 {
			from = seek
		}
	}
	return e.findMore(slot, from, expireBatch)
}

// findMore is like find, but appends entries until there are limit of them.
func (e *expirer) findMore(slot uint16, from []byte, limit int) error {
	e.after = 0
	w := &e.iter
	if err := w.open(e.t, slot, from); err != nil {
		return err
	}
	for ok := w.First(); ok; ok = w.Next() {
		p, ok := w.entry()
		if !ok {
			continue
		}
		if p.ExpireAt >= e.t.Now() || len(e.due) == limit {
			e.after = p.ExpireAt
			break
		}
		p.Name = e.arena.Copy(p.Name)
		e.due = append(e.due, p)
	}
	passed := w.steps()
	e.steps += passed
	err := w.close()
	e.t.noteSteps(w.ValueID, passed)
	w.subIter = subIter{} // do not pin the index after it is evicted
	return err
}

// backOff postpones a slot's expiry after a read error. The slot must be locked.
func (e *expirer) backOff(slot uint16) {
	e.s.expiries.postponed.Store(true)
	e.s.expiries.set(slot, e.t.Now()+errorBackoff.Milliseconds())
	e.exact[slot] = false
}

// commitBatch deletes the entries that find collected, under the same lock. If a pass from the
// start of the index leaves no expired entry, it updates the slot's earliest expiry time.
func (e *expirer) commitBatch(slot uint16, fromStart bool) (next []byte, err error) {
	next, err = e.deleteEntries(slot, e.due)
	if err == nil && next == nil && fromStart {
		e.finished = append(e.finished, slotExpiry{slot, e.after})
	}
	if err := e.commit(); err != nil {
		return nil, err
	}
	return next, err
}

// deleteEntries returns the key to resume at if it stops after one batch of deletions.
func (e *expirer) deleteEntries(slot uint16, due []keys.Parsed) (next []byte, err error) {
	n := 0
	for _, p := range due {
		done, entryErr := e.t.expireEntry(p)
		if entryErr != nil {
			err = e.s.noteSkipped(entryErr)
			e.backOff(slot)
		}
		if n += done; n >= expireBatch { // the entry's hash may have more expired fields
			return keys.AppendExpiry(nil, slot, p.ExpireAt, p.Expiry, p.DB, p.Name), err
		}
	}
	return nil, err
}

// commit commits the deletions. It advances the earliest expiry times only afterwards, but under
// the same locks, because search queries rely on them to find expired keys.
func (e *expirer) commit() error {
	t, finished := e.t, e.finished
	e.finished = finished[:0]
	defer t.finish()
	if err := t.commitLocked(); err != nil {
		return err
	}
	for _, f := range finished {
		if ts := t.touched.Peek(f.slot); ts != nil && ts.Earliest != 0 && (f.at == 0 || ts.Earliest < f.at) {
			f.at = ts.Earliest // the next field of a hash
		}
		e.s.expiries.set(f.slot, f.at)
		e.exact[f.slot] = true
	}
	return nil
}

// expireEntry deletes the key of an index entry, or a batch of its fields, if the key still has
// that expiry time. It returns the number of deletions, which is at least 1 unless there is an
// error.
func (t *Txn) expireEntry(p keys.Parsed) (n int, err error) {
	k := Key{Slot: p.Slot, DB: p.DB, Name: p.Name}
	err = t.seekStored(k)
	if err != nil && p.Expiry == keys.ExpireKey { // a key can be deleted even if its value is unreadable
		_, err = t.Delete(k)
		return 1, err
	}
	if err != nil {
		return 0, err
	}
	var r Record
	if rec, err := t.memo.record(); err != nil {
		return 0, err
	} else if rec != nil {
		r = *rec
	}
	switch at := p.ExpireAt; {
	case p.Expiry == keys.ExpireKey && r.ExpireAt == at, p.Expiry == keys.ExpireField && r.FieldExpireAt == at && expired(&r.Header, t):
		_, err = t.Delete(k)
	case p.Expiry == keys.ExpireField && r.FieldExpireAt == at:
		if t.isStale() {
			return 0, stale.Error(k.Slot)
		}
		return t.expireFields(k, r)
	default:
		key := keys.AppendExpiry(t.arena.Alloc(16 + len(p.Name))[:0], p.Slot, p.ExpireAt, p.Expiry, p.DB, p.Name)
		if t.set.Has(writeset.Hash(key), key) {
			break // already deleted together with the key's other entry
		}
		t.s.o.Logger.Warn("store: dropping an orphaned expiry index entry", "slot", p.Slot)
		t.write(writeset.OpDelete, p.Slot, key, nil)
	}
	if err != nil {
		return 0, err
	}
	return 1, nil
}

// expireFields deletes expired fields of the hash at k. An attempt that deletes none counts as one.
func (t *Txn) expireFields(k Key, r Record) (n int, err error) {
	expire := t.s.o.ExpireFields
	if expire == nil {
		return 0, errNoFields
	}
	mark := t.Mark()
	n, err = expire(t, k, r, fieldBatch)
	if err != nil {
		t.Rollback(mark)
		return 0, err
	}
	t.s.expiredFields.Add(uint64(n))
	return max(n, 1), nil
}

// cold reports whether any expired record must be read from Pebble.
func (e *expirer) cold(due []keys.Parsed) bool {
	return slices.ContainsFunc(due, func(p keys.Parsed) bool { return !e.inMemory(p) })
}

func (e *expirer) inMemory(p keys.Parsed) bool {
	e.key = keys.AppendMeta(e.key[:0], p.Slot, p.DB, p.Name)
	return e.s.records.Has(writeset.Hash(e.key), e.key)
}

// warm preloads the expired records, and warmIndex the entries of a slot's index. Both run without
// the slot's write lock, so that clients do not wait for the disk.
func (e *expirer) warm() {
	due := make([]Key, len(e.due))
	for i, p := range e.due {
		due[i] = Key{Slot: p.Slot, DB: p.DB, Name: p.Name}
	}
	e.s.Preload(due)
}

func (e *expirer) warmIndex(slot uint16, from []byte) {
	it, err := e.s.db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: keys.AppendExpirySeek(nil, slot, e.s.nowMillis())})
	if err != nil {
		return
	}
	defer it.Close()
	for n, ok := 0, it.First(); ok && n < expireBatch; ok = it.Next() {
		n++
	}
	e.steps += lsm.Steps(it)
}
