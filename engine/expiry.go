package engine

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/idle"
	"github.com/cairndb/cairn/engine/internal/lsm"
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

// stopped reports whether background deletion is disabled. If a slot is locked after
// SetActiveExpire, PauseExpire or SuspendExpiry has disabled it, the expirer deletes no more keys
// from that slot.
func (e *expiries) stopped(now int64) bool {
	return e.off.Load() || e.suspended.Load() || e.paused.Load() > now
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

// run deletes expired keys and fields, a bounded batch of one slot at a time.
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

// expirer deletes expired keys and fields, slot by slot.
type expirer struct {
	s *Store
	t *Txn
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
	due   []keys.Parsed
	after int64 // expiry time of the next entry, or 0
	iter  expiryIter
	arena arena.Arena
	key   []byte
}

func (s *Store) newExpirer() *expirer {
	t := s.NewTxn()
	t.background = true
	return &expirer{s: s, t: t}
}

// expireAll deletes expired keys and fields, and returns the next expiry time, or 0 if there is
// none. The time is in the past if deletion is currently disabled.
func (e *expirer) expireAll() (first int64) {
	now := e.s.nowMillis() // reading the clock per slot would cost a third of the total work
	for slot := range uint16(keys.Slots) {
		at := e.s.expiries.earliest[slot].Load()
		if at != 0 && at < now {
			if err := e.expire(slot); err != nil {
				e.s.o.Logger.Warn("store: failed to delete expired keys", "slot", slot, "err", err)
			}
			now, at = e.s.nowMillis(), e.s.expiries.earliest[slot].Load()
		}
		if at != 0 && (first == 0 || at < first) {
			first = at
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
	first := keys.AppendKind(nil, slot, keys.KindExpiry)
	if e.exact[slot] {
		first = keys.AppendExpirySeek(nil, slot, e.s.expiries.earliest[slot].Load())
	}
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

func (e *expirer) mayExpire(slot uint16) bool {
	s := e.s
	at := s.expiries.earliest[slot].Load()
	if at == 0 {
		return false
	}
	if now := s.nowMillis(); at >= now || s.expiries.stopped(now) {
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
		if e.s.slots[slot].importing != nil || e.s.expiries.stopped(e.t.Now()) {
			e.t.Discard()
			return nil, nil
		}
		if err = e.find(slot, from, fromStart); err != nil {
			e.backOff(slot)
			e.t.Discard()
			return nil, err
		}
		if warm || !e.cold() {
			return e.commitBatch(slot, fromStart)
		}
		e.t.Discard()
		e.warm()
	}
}

// find collects up to one batch of expired index entries, and the expiry time of the entry after
// them. The slot must be locked.
func (e *expirer) find(slot uint16, from []byte, fromStart bool) error {
	e.due, e.after = e.due[:0], 0
	e.arena.Reset()
	// The earliest expiry time may have decreased before the lock was taken.
	if at := e.s.expiries.earliest[slot].Load(); fromStart && at != 0 {
		if seek := keys.AppendExpirySeek(nil, slot, at); bytes.Compare(seek, from) < 0 {
			from = seek
		}
	}
	w := &e.iter
	if err := w.open(e.t, slot, from); err != nil {
		return err
	}
	for ok := w.First(); ok; ok = w.Next() {
		p, ok := w.entry()
		if !ok {
			continue
		}
		if p.ExpireAt >= e.t.Now() || len(e.due) == expireBatch {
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
	e.s.expiries.set(slot, e.t.Now()+errorBackoff.Milliseconds())
	e.exact[slot] = false
}

// commitBatch deletes the entries that find collected, under the same lock. If a pass from the
// start of the index leaves no expired entry, it updates the slot's earliest expiry time.
func (e *expirer) commitBatch(slot uint16, fromStart bool) (next []byte, err error) {
	s, t := e.s, e.t
	before, now := s.expiries.earliest[slot].Load(), t.Now()
	n := 0
	for _, p := range e.due {
		done, entryErr := t.expireEntry(p)
		if entryErr != nil {
			err = s.noteSkipped(entryErr)
		}
		if n += done; n >= expireBatch { // the entry's hash may have more expired fields
			next = keys.AppendExpiry(nil, slot, p.ExpireAt, p.Expiry, p.DB, p.Name)
			break
		}
	}
	switch {
	case err != nil:
		e.backOff(slot)
	case next == nil && fromStart:
		s.expiries.deleting.Store(int32(slot) + 1)
		defer s.expiries.deleting.Store(0)
		s.expiries.set(slot, e.after)
		e.exact[slot] = true
	}
	if commitErr := t.Commit(); commitErr != nil {
		s.expiries.lower(slot, cmp.Or(before, now-1)) // nothing was deleted
		e.exact[slot] = false
		return nil, commitErr
	}
	return next, err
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
		return t.expireFields(k, r)
	default:
		key := keys.AppendExpiry(t.arena.Alloc(16 + len(p.Name))[:0], p.Slot, p.ExpireAt, p.Expiry, p.DB, p.Name)
		if t.set.Find(writeset.Hash(key), key) >= 0 {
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
func (e *expirer) cold() bool {
	return slices.ContainsFunc(e.due, func(p keys.Parsed) bool { return !e.inMemory(p) })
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
