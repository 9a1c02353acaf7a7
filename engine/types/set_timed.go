package types

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// A timed set is a set whose members have, or once had, expiries. It is stored as a hash (see
// hash.go) whose fields are the members and have no values. A bit in its state marks it as a set;
// see keys.Header.Timed.
//
// When a packed timed set is opened, Set builds an ordinary packed list of its unexpired members,
// so that read-only code needs no special case.

// timedPacking returns a copy of p in which the hash limits are replaced by the set limits.
func timedPacking(p *engine.Packing) *engine.Packing {
	q := *p
	q.HashEntries, q.HashValue = p.SetEntries, p.SetValue
	return &q
}

// OpenTimed returns the collection at k, which must be a hash or a timed set, as a Hash.
func OpenTimed(t *engine.Txn, k engine.Key) (h Hash, err error) {
	rec, found, err := t.Get(k)
	if err == nil && found && rec.Type != keys.TypeHash && !rec.Timed {
		err = ErrWrongType
	}
	if err != nil {
		return h, err
	}
	return openHash(t, k, rec, found)
}

// newTimed returns an empty timed set, as a Hash.
func newTimed(t *engine.Txn, k engine.Key) (*Hash, error) {
	h, err := openHash(t, k, engine.Record{}, false)
	h.rec.Type, h.rec.Timed, h.state, h.changed = keys.TypeSet, true, stateMembers, true
	return &h, err
}

func (s *Set) openTimed() error {
	h, err := openHash(s.txn, s.key, s.rec, true)
	if err != nil {
		return err
	}
	s.timed = &h
	return s.refresh()
}

// refresh updates the set's view from the underlying hash.
func (s *Set) refresh() error {
	h := s.timed
	s.rec, s.found, s.form, s.packed, s.staleCount = h.rec, h.found, setList, nil, false
	if h.spread() {
		s.staleCount = h.mayHaveExpired()
		if h.state&stateTable != 0 {
			s.form = setTable
		}
		return nil
	}
	packed := append(s.memory[:0], packedList)
	s.rec.Count = 0
	err := h.Each(func(member, _ []byte) bool {
		packed = appendEntry(packed, member)
		s.rec.Count++
		return true
	})
	if s.owned = true; s.rec.Count > 0 {
		s.packed = packed
	}
	return err
}

// countTimed counts the unexpired members. If it fails, Each, EachWithExpiry and Sample return the
// error.
func (s *Set) countTimed() {
	live, err := s.timed.Live()
	if s.staleCount, s.failed = false, err; err == nil {
		s.rec.Count = uint64(live)
	}
}

// Save implements engine.Handle.
func (s *Set) Save() error {
	switch {
	case s.timed == nil && s.inserted:
		return s.Store()
	case s.timed == nil:
		return nil
	}
	if err := s.timed.Save(); err != nil {
		return err
	}
	if s.timed.Exists() {
		return s.refresh()
	}
	*s = *newSet(s.txn, s.key, setList)
	return nil
}

// FirstExpiryCost returns the number of members that must be rewritten to convert s to a timed set,
// or 0 if it already is one.
func (s *Set) FirstExpiryCost() int64 {
	if s.timed != nil {
		return 0
	}
	return s.Len()
}

// convertToTimed converts an ordinary set to a timed set. It rewrites all members.
func (s *Set) convertToTimed() error {
	h, err := newTimed(s.txn, s.key)
	if err != nil {
		return err
	}
	h.found, h.rec.ExpireAt = s.found, s.rec.ExpireAt
	if s.spread() {
		err = s.copyTo(h)
	} else {
		h.Expect(int(s.Len()))
		s.packed.each(func(member []byte) bool {
			err = h.put(member, storedField{}, false, storedField{})
			return err == nil
		})
	}
	s.timed = h
	return err
}

// copyTo incrementally writes the members of a spread set to h, under a new ID.
func (s *Set) copyTo(h *Hash) error {
	id, err := s.txn.NewID(s.key.Slot)
	if err != nil {
		return err
	}
	h.rec.Encoding, h.rec.ID, h.packed = keys.EncodingSpread, id, nil
	if s.form == setTable || s.Len() > int64(s.txn.Packing().SetEntries) {
		h.state |= stateTable
	}
	bulk, err := s.txn.Bulk(s.key.Slot, id)
	if err != nil {
		return err
	}
	defer bulk.Close()
	key, stored := []byte{hashField}, (&storedField{}).append(nil)
	walked := s.walk(nil, func(sub []byte) bool {
		key = append(key[:1], sub...)
		h.rec.Count++
		h.rec.Bytes += keys.SubBytes(key, stored)
		err = bulk.Put(key, stored)
		return err == nil
	})
	if err = cmp.Or(err, walked); err != nil {
		return err
	}
	return bulk.End()
}

// ExpireAt returns the expiry of a member in Unix milliseconds, or 0 if it has none.
func (s *Set) ExpireAt(member []byte) (at int64, found bool, err error) {
	if s.timed == nil {
		found, err = s.Has(member)
		return 0, found, err
	}
	return s.timed.ExpireAt(member)
}

// SetExpiry sets the expiry of a member to at, in Unix milliseconds, if cond holds for its current
// expiry. A time in the past removes the member.
func (s *Set) SetExpiry(member []byte, at int64, cond Condition) (FieldResult, error) {
	if s.timed != nil {
		return s.timed.SetExpiry(member, at, cond)
	}
	has, err := s.Has(member)
	switch {
	case err != nil:
		return 0, err
	case !has:
		return FieldAbsent, nil
	case !cond.allows(0, at):
		return FieldUnchanged, nil
	case at <= s.txn.ExpiryNow():
		_, err = s.Remove([][]byte{member})
		return FieldDeleted, err
	}
	if err := s.convertToTimed(); err != nil {
		return 0, err
	}
	return s.timed.SetExpiry(member, at, Always)
}

// Persist removes the expiry of a member.
func (s *Set) Persist(member []byte) (FieldResult, error) {
	if s.timed != nil {
		return s.timed.Persist(member)
	}
	has, err := s.Has(member)
	if has {
		return FieldNoExpiry, err
	}
	return FieldAbsent, err
}

// SetAddResult is the result of Set.AddWithExpiry.
type SetAddResult struct {
	New     int64 // members that were added
	Changed int64 // existing members whose expiry was changed or removed
	Freed   int64 // members in Changed whose expiry was removed
}

// AddWithExpiry adds members that expire at the given time in Unix milliseconds, or never if it is
// 0. Existing members get the same expiry unless keep is true.
func (s *Set) AddWithExpiry(members [][]byte, at int64, keep bool) (done SetAddResult, err error) {
	if s.timed == nil {
		if at == 0 {
			done.New, err = s.Add(members)
			return done, err
		}
		if err := s.convertToTimed(); err != nil {
			return done, err
		}
	}
	h := s.timed
	h.Expect(len(members))
	for _, m := range members {
		old, had, err := h.find(m, engine.NeedValue)
		if err != nil {
			return done, err
		}
		switch live := had && !h.expired(old.expireAt); {
		case live && (keep || old.expireAt == at):
			continue
		case !live:
			done.New++
		default:
			if done.Changed++; at == 0 {
				done.Freed++
			}
		}
		if err := h.put(m, old, had, storedField{expireAt: at}); err != nil {
			return done, err
		}
	}
	return done, s.Save()
}

// popTimed implements Pop for a timed set.
func (s *Set) popTimed(n int64, emit func(member []byte)) error {
	if n == 1 {
		member, err := s.Random()
		if member == nil || err != nil {
			return err
		}
		emit(member)
		_, err = s.Remove([][]byte{member})
		return err
	}
	if n >= s.Len() {
		err := s.Each(func(member []byte) bool { emit(member); return true })
		if err == nil {
			_, err = s.txn.Delete(s.key)
		}
		*s = *newSet(s.txn, s.key, setList)
		return err
	}
	if err := chargeElements(s.txn, &s.rec, n); err != nil {
		return err
	}
	var popped [][]byte
	err := s.Sample(n, func(member []byte) bool {
		popped = append(popped, bytes.Clone(member))
		emit(member)
		return true
	})
	if err == nil {
		_, err = s.Remove(popped)
	}
	return err
}

// EachWithExpiry is like Each, but also passes the member's expiry in Unix milliseconds, or 0 if it
// has none.
func (s *Set) EachWithExpiry(fn func(member []byte, at int64) bool) error {
	if s.timed == nil {
		return s.Each(func(member []byte) bool { return fn(member, 0) })
	}
	return cmp.Or(s.failed, s.timed.EachWithExpiry(func(member, _ []byte, at int64) bool { return fn(member, at) }))
}

// SINTERSTORE, SUNIONSTORE and SDIFFSTORE preserve member expiries. If a member has several, an
// intersection uses the earliest and a union the latest. The result has no expiry only if the
// member has none in any input.

// expiryScored implements members for a set, using each member's expiry as its score.
type expiryScored struct{ *Set }

var noExpiryScore = math.Inf(1)

func scoreOf(at int64) float64 {
	if at == 0 {
		return noExpiryScore
	}
	return float64(at)
}

func (u expiryScored) lookup(member []byte) (float64, bool, error) {
	at, found, err := u.ExpireAt(member)
	return scoreOf(at), found, err
}

func (u expiryScored) eachPacked(fn func(member []byte, score float64) bool) {
	// This cannot fail: refresh has already decoded the entire set.
	_ = u.EachWithExpiry(func(member []byte, at int64) bool { return fn(member, scoreOf(at)) })
}

func (u expiryScored) walkHashed(from []byte, fn func(sub []byte, score float64) bool) error {
	if u.timed == nil {
		return u.walk(from, func(sub []byte) bool { return fn(sub, noExpiryScore) })
	}
	return u.timed.walkSpread(from, nil, func(sub []byte, f *storedField) bool { return fn(sub, scoreOf(f.expireAt)) })
}

func allExpiryScored(sets []*Set) []expiryScored {
	all := make([]expiryScored, len(sets))
	for i, s := range sets {
		all[i] = expiryScored{s}
	}
	return all
}

// expires reports whether any member may have an expiry.
func (s *Set) expires() bool { return s.timed != nil && s.rec.FieldExpireAt != 0 }

func anyExpires(sets []Set) bool {
	return slices.ContainsFunc(sets, func(s Set) bool { return s.expires() })
}

// storeTimed stores the members that combine emits as a timed set at k, and returns their number.
func storeTimed(t *engine.Txn, k engine.Key, sets []Set, combine func(sets []Set, emit func(member []byte, time float64) error) error) (int64, error) {
	h, err := newTimed(t, k)
	if err != nil {
		return 0, err
	}
	err = combine(sets, func(member []byte, time float64) error {
		f := storedField{}
		if time != noExpiryScore {
			f.expireAt = int64(time)
		}
		return h.put(member, storedField{}, false, f)
	})
	if err != nil {
		return 0, err
	}
	n, err := h.Len()
	return n, cmp.Or(err, h.Save())
}

func interWithExpiry(sets []Set, emit func(member []byte, time float64) error) error {
	ordered := setsBySize(sets)
	if ordered[0].Len() == 0 {
		return nil
	}
	return filterMembers(expiryScored{ordered[0]}, allExpiryScored(withoutKey(ordered[1:], ordered[0])), true, func(member []byte, times []float64) error {
		return emit(member, slices.Min(times))
	})
}

func unionWithExpiry(sets []Set, emit func(member []byte, time float64) error) error {
	return mergeMembers(unionReaders(sets, func(s *Set) members { return expiryScored{s} }), func(member []byte, times []float64, _ []int) error {
		farthest := 0.0
		for _, time := range times {
			if time != noExpiryScore {
				farthest = max(farthest, time)
			}
		}
		return emit(member, cmp.Or(farthest, noExpiryScore))
	})
}

func diffWithExpiry(sets []Set, emit func(member []byte, time float64) error) error {
	others, empty := subtrahends(sets)
	if empty {
		return nil
	}
	return filterMembers(expiryScored{&sets[0]}, allExpiryScored(others), false, func(member []byte, times []float64) error { return emit(member, times[0]) })
}
