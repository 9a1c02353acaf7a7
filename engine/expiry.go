package engine

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/keys"
)

// SetActiveExpire switches active expiry (DEBUG SET-ACTIVE-EXPIRE); PauseExpire stops expiry from
// deleting until the given time (CLIENT PAUSE).
func (s *Store) SetActiveExpire(on bool) { s.expiries.off.Store(!on) }

// PauseExpire: see SetActiveExpire.
func (s *Store) PauseExpire(until time.Time) { s.expiries.paused.Store(until.UnixMilli()) }

// stopped reports whether nothing may be deleted. A holder of a slot's lock after a call of
// SetActiveExpire, PauseExpire or SuspendExpiry knows that the slot's keys stay.
func (e *expiries) stopped(now int64) bool {
	return e.off.Load() || e.suspended.Load() || e.paused.Load() > now
}

const (
	expirePoll = 100 * time.Millisecond
	// expireSoon is expirePoll while somebody listens to what expires.
	expireSoon  = 5 * time.Millisecond
	expireBatch = 128
	// fieldBatch is how many fields of a hash are deleted at once.
	fieldBatch = 512
	// troublePause is how long a slot is left alone in which something could not be read.
	troublePause = time.Minute
)

// runExpirer deletes expired keys and fields, a bounded batch of one slot at a time.
func (s *Store) runExpirer() {
	e := s.newExpirer()
	p := pacer{s: s, poll: expirePoll}
	first, left := int64(0), restMost // the earliest expiry of all, and the time until then
	for p.wait(left <= 0, left) {
		if now := s.nowMillis(); p.changed || first != 0 && first < now {
			first = e.expireAll()
		}
		if left = restMost; first != 0 {
			left = time.Duration(min(first+1-s.nowMillis(), restMost.Milliseconds())) * time.Millisecond
		}
		if p.poll = expirePoll; s.hears(EventExpired) {
			p.poll = expireSoon
		}
	}
}

// expirer deletes what has expired in one slot after the other.
type expirer struct {
	s *Store
	t *Txn
	// exact has the slots in whose index nothing stands before their earliest expiry, as far as
	// expiries knows it, but the tombstones of what this process has deleted: there may be many, so
	// they are passed over.
	exact [keys.Slots]bool
	steps int // of iterators

	// What one batch is about.
	due   []keys.Parsed
	after int64 // when the next entry expires, 0 for none
	walk  expiryWalk
	arena arena
	key   []byte
}

func (s *Store) newExpirer() *expirer {
	t := s.NewTxn()
	t.background = true
	return &expirer{s: s, t: t}
}

// expireAll deletes what has expired, and returns when the next expiry is, 0 for none. That time
// has passed if nothing may be deleted at the moment.
func (e *expirer) expireAll() (first int64) {
	now := e.s.nowMillis() // read for each slot, the clock costs as much as a third of all the work
	for slot := range uint16(keys.Slots) {
		at := e.s.expiries.earliest[slot].Load()
		if at != 0 && at < now {
			if err := e.expire(slot); err != nil {
				e.s.o.Logger.Warn("store: deleting expired keys", "slot", slot, "err", err)
			}
			now, at = e.s.nowMillis(), e.s.expiries.earliest[slot].Load()
		}
		if at != 0 && (first == 0 || at < first) {
			first = at
		}
	}
	return first
}

// expire deletes all that has expired in a slot. Each batch goes on in the index where the one
// before it has ended. When one finds no more, another look from the beginning tells whether
// something has come in behind it.
func (e *expirer) expire(slot uint16) error {
	if !e.s.mayExpire(slot) {
		return nil
	}
	first := keys.AppendKind(nil, slot, keys.KindExpiry)
	if e.exact[slot] {
		first = keys.AppendExpirySeek(nil, slot, e.s.expiries.earliest[slot].Load())
	}
	for from, begun := first, true; e.s.mayExpire(slot); {
		next, err := e.batch(slot, from, begun)
		switch {
		case err != nil:
			return err
		case next != nil:
			from, begun = next, false
		case begun:
			return nil
		default:
			from, begun = first, true
		}
	}
	return nil
}

func (s *Store) mayExpire(slot uint16) bool {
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

func (s *Store) stopping() bool {
	select {
	case <-s.stop:
		return true
	default:
		return false
	}
}

// batch deletes up to a batch of a slot's expired keys and fields, from a key of the index on. It
// returns where to go on if there may be more.
func (e *expirer) batch(slot uint16, from []byte, begun bool) (next []byte, err error) {
	if !e.s.records.trees.whole(expiryIndex(slot)) {
		e.warmIndex(slot, from)
	}
	for warm := false; ; warm = true {
		e.t.Lock([]uint16{slot}, true)
		if e.s.slots[slot].arrival != nil || e.s.expiries.stopped(e.t.Now()) {
			e.t.Discard()
			return nil, nil
		}
		if err = e.find(slot, from, begun); err != nil {
			e.leaveAlone(slot)
			e.t.Discard()
			return nil, err
		}
		if warm || !e.cold() {
			return e.commitBatch(slot, begun)
		}
		e.t.Discard()
		e.warm()
	}
}

// find looks up the next entries that have expired, a batch at most, and when the one behind them
// expires. The slot is locked.
func (e *expirer) find(slot uint16, from []byte, begun bool) error {
	e.due, e.after = e.due[:0], 0
	e.arena.reset()
	// The earliest expiry may have become earlier before the lock was taken.
	if at := e.s.expiries.earliest[slot].Load(); begun && at != 0 {
		if seek := keys.AppendExpirySeek(nil, slot, at); bytes.Compare(seek, from) < 0 {
			from = seek
		}
	}
	w := &e.walk
	if err := w.open(e.t, slot, from); err != nil {
		return err
	}
	for ok := w.begin(); ok; ok = w.next() {
		p, ok := w.entry()
		if !ok {
			continue
		}
		if p.ExpireAt >= e.t.Now() || len(e.due) == expireBatch {
			e.after = p.ExpireAt
			break
		}
		p.Name = e.arena.copy(p.Name)
		e.due = append(e.due, p)
	}
	passed := w.passed()
	e.steps += passed
	err := w.close()
	e.s.notePassed(e.t, w.valueID, passed)
	w.subWalk = subWalk{} // or it would keep the index in memory when that is dropped
	return err
}

// leaveAlone has the expirer come back to a slot in which something could not be read after a
// pause. The slot is locked.
func (e *expirer) leaveAlone(slot uint16) {
	e.s.expiries.earliest[slot].Store(e.t.Now() + troublePause.Milliseconds())
	e.exact[slot] = false
}

// commitBatch deletes what was found once the slot is locked. The earliest expiry is known anew
// when nothing is left from the beginning on.
func (e *expirer) commitBatch(slot uint16, begun bool) (next []byte, err error) {
	s, t := e.s, e.t
	before, now := s.expiries.earliest[slot].Load(), t.Now()
	n := 0
	for _, p := range e.due {
		done, entryErr := t.expireEntry(p)
		if entryErr != nil {
			err = s.skipped(entryErr)
		}
		if n += done; n >= expireBatch { // the entry may be that of a hash with more expired fields
			next = keys.AppendExpiry(nil, slot, p.ExpireAt, p.Expiry, p.DB, p.Name)
			break
		}
	}
	switch {
	case err != nil:
		e.leaveAlone(slot)
	case next == nil && begun:
		s.expiries.earliest[slot].Store(e.after)
		e.exact[slot] = true
	}
	if commitErr := t.Commit(); commitErr != nil {
		s.expiries.lower(slot, cmp.Or(before, now-1)) // all is still there
		e.exact[slot] = false
		return nil, commitErr
	}
	return next, err
}

// skipped counts a record that could not be read; background work goes on with the others.
func (s *Store) skipped(err error) error {
	if errors.Is(err, ErrCorrupt) {
		s.corruptRecords.Add(1)
	}
	return err
}

// expireEntry deletes the key of an index entry, if it has that expiry, or a batch of its fields.
// It returns how many it has deleted, at least 1 unless there is an error.
func (t *Txn) expireEntry(p keys.Parsed) (n int, err error) {
	k := Key{Slot: p.Slot, DB: p.DB, Name: p.Name}
	err = t.seekStored(k)
	if err != nil && p.Expiry == keys.ExpireKey { // it can go although its value is lost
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
		key := keys.AppendExpiry(t.arena.alloc(16 + len(p.Name))[:0], p.Slot, p.ExpireAt, p.Expiry, p.DB, p.Name)
		if t.set.find(hashKey(key), key) >= 0 {
			break // it went with the key's other entry
		}
		t.s.o.Logger.Warn("store: an expiry index entry without its key is dropped", "slot", p.Slot)
		t.write(opDelete, p.Slot, key, nil)
	}
	if err != nil {
		return 0, err
	}
	return 1, nil
}

// expireFields deletes expired fields of the hash at k. A try that deletes none counts as one.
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

// cold reports whether a record that has expired has to be read from Pebble.
func (e *expirer) cold() bool {
	return slices.ContainsFunc(e.due, func(p keys.Parsed) bool { return !e.inMemory(p) })
}

func (e *expirer) inMemory(p keys.Parsed) bool {
	e.key = keys.AppendMeta(e.key[:0], p.Slot, p.DB, p.Name)
	return e.s.records.has(hashKey(e.key), e.key)
}

// warm reads the records that have expired, and warmIndex the entries of a slot's index, without
// the slot's write lock, so that no client waits for the disk.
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
	e.steps += steps(it)
}
