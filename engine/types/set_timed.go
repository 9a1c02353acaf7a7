package types

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// A timed set, one of which members expire or once did, is stored as a hash is that has the members
// as fields without values (hash.go). Its state has a bit that tells so: see keys.Header.Timed.
//
// Of a packed one a Set shows a list of what has not expired, made when it is opened, so that code
// that only reads needs to know nothing of all this.

// packingOfTimed are a timed set's limits as those of a hash.
func packingOfTimed(p *engine.Packing) *engine.Packing {
	q := *p
	q.HashEntries, q.HashValue = p.SetEntries, p.SetValue
	return &q
}

// OpenTimed returns what has elements that expire: the hash at k, or a timed set as a hash.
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

// newTimed returns a timed set without members, as a hash.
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
	return s.look()
}

// look brings what the set shows in line with its hash.
func (s *Set) look() error {
	h := s.timed
	s.rec, s.found, s.form, s.packed, s.uncounted = h.rec, h.found, setList, nil, false
	if h.spread() {
		s.uncounted = h.mayHaveExpired()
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

// countTimed counts what has not expired. Each, EachUntil and Sample then tell if that has failed.
func (s *Set) countTimed() {
	live, err := s.timed.Live()
	if s.uncounted, s.failed = false, err; err == nil {
		s.rec.Count = uint64(live)
	}
}

// Save completes what SetExpiry and Persist have changed.
func (s *Set) Save() error {
	if s.timed == nil {
		return nil
	}
	if err := s.timed.Save(); err != nil {
		return err
	}
	if s.timed.Exists() {
		return s.look()
	}
	*s = *newSet(s.txn, s.key, setList)
	return nil
}

// FirstExpiryCost is how many members are written anew when one first gets an expiry.
func (s *Set) FirstExpiryCost() int64 {
	if s.timed != nil {
		return 0
	}
	return s.Len()
}

// becomeTimed turns any other set into a timed one. It goes through all members.
func (s *Set) becomeTimed() error {
	h, err := newTimed(s.txn, s.key)
	if err != nil {
		return err
	}
	h.found, h.rec.ExpireAt = s.found, s.rec.ExpireAt
	if s.spread() {
		err = s.copyTo(h)
	} else {
		h.Announce(int(s.Len()))
		s.packed.each(func(member []byte) bool {
			err = h.put(member, storedField{}, false, storedField{})
			return err == nil
		})
	}
	s.timed = h
	return err
}

// copyTo writes the members of a spread set under a fresh id, in parts.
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

// ExpireAt returns when a member expires in unix milliseconds, 0 for never.
func (s *Set) ExpireAt(member []byte) (at int64, found bool, err error) {
	if s.timed == nil {
		found, err = s.Has(member)
		return 0, found, err
	}
	return s.timed.ExpireAt(member)
}

// SetExpiry makes a member expire at the given unix milliseconds if the condition holds for its
// present expiry; a time that has passed removes it.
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
		return FieldKept, nil
	case at <= s.txn.ExpiryNow():
		_, err = s.Remove([][]byte{member})
		return FieldDeleted, err
	}
	if err := s.becomeTimed(); err != nil {
		return 0, err
	}
	return s.timed.SetExpiry(member, at, Always)
}

// Persist takes the expiry of a member away.
func (s *Set) Persist(member []byte) (FieldResult, error) {
	if s.timed != nil {
		return s.timed.Persist(member)
	}
	has, err := s.Has(member)
	if has {
		return FieldLasts, err
	}
	return FieldAbsent, err
}

// AddedUntil tells what AddUntil has done.
type AddedUntil struct {
	New     int64 // members that the set lacked
	Changed int64 // members that have another expiry now, or none
	Freed   int64 // those of them that have none
}

// AddUntil adds members that expire at a time in unix milliseconds, or never (0). Those that the
// set has get that expiry, too, unless it says to keep theirs.
func (s *Set) AddUntil(members [][]byte, at int64, keep bool) (done AddedUntil, err error) {
	if s.timed == nil {
		if at == 0 {
			done.New, err = s.Add(members)
			return done, err
		}
		if err := s.becomeTimed(); err != nil {
			return done, err
		}
	}
	h := s.timed
	h.Announce(len(members))
	for _, m := range members {
		old, had, err := h.find(m)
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

// popTimed is Pop for a timed set.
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

// EachUntil is Each that also tells when a member expires, in unix milliseconds, 0 for never.
func (s *Set) EachUntil(fn func(member []byte, at int64) bool) error {
	if s.timed == nil {
		return s.Each(func(member []byte) bool { return fn(member, 0) })
	}
	return cmp.Or(s.failed, s.timed.EachUntil(func(member, _ []byte, at int64) bool { return fn(member, at) }))
}

// What SINTERSTORE and its like store keeps its expiry: of several the nearest, but in a union the
// farthest. One that never expires counts only if all of them don't.

// until is a set as members whose scores are the times at which they expire.
type until struct{ *Set }

var never64 = math.Inf(1)

func scoreOf(at int64) float64 {
	if at == 0 {
		return never64
	}
	return float64(at)
}

func (u until) lookup(member []byte) (float64, bool, error) {
	at, found, err := u.ExpireAt(member)
	return scoreOf(at), found, err
}

func (u until) eachPacked(fn func(member []byte, score float64) bool) {
	// It can't fail: look has gone through all of it.
	_ = u.EachUntil(func(member []byte, at int64) bool { return fn(member, scoreOf(at)) })
}

func (u until) walkHashed(from []byte, fn func(sub []byte, score float64) bool) error {
	if u.timed == nil {
		return u.walk(from, func(sub []byte) bool { return fn(sub, never64) })
	}
	return u.timed.walkSpread(from, func(sub []byte, f *storedField) bool { return fn(sub, scoreOf(f.expireAt)) })
}

func allUntil(sets []*Set) []until {
	all := make([]until, len(sets))
	for i, s := range sets {
		all[i] = until{s}
	}
	return all
}

// expires reports whether a member may expire.
func (s *Set) expires() bool { return s.timed != nil && s.rec.FieldExpireAt != 0 }

func anyExpires(sets []Set) bool {
	return slices.ContainsFunc(sets, func(s Set) bool { return s.expires() })
}

// storeTimed makes what combine finds in the sets the timed set at k, and returns how many members
// these are.
func storeTimed(t *engine.Txn, k engine.Key, sets []Set, combine func(sets []Set, emit func(member []byte, time float64) error) error) (int64, error) {
	h, err := newTimed(t, k)
	if err != nil {
		return 0, err
	}
	err = combine(sets, func(member []byte, time float64) error {
		f := storedField{}
		if time != never64 {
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

func interUntil(sets []Set, emit func(member []byte, time float64) error) error {
	ordered := setsBySize(sets)
	if ordered[0].Len() == 0 {
		return nil
	}
	return eachIn(until{ordered[0]}, allUntil(withoutKey(ordered[1:], ordered[0])), true, func(member []byte, times []float64) error {
		return emit(member, slices.Min(times))
	})
}

func unionUntil(sets []Set, emit func(member []byte, time float64) error) error {
	return mergeMembers(unionReaders(sets, func(s *Set) members { return until{s} }), func(member []byte, times []float64, _ []int) error {
		farthest := 0.0
		for _, time := range times {
			if time != never64 {
				farthest = max(farthest, time)
			}
		}
		return emit(member, cmp.Or(farthest, never64))
	})
}

func diffUntil(sets []Set, emit func(member []byte, time float64) error) error {
	others, empty := subtrahends(sets)
	if empty {
		return nil
	}
	return eachIn(until{&sets[0]}, allUntil(others), false, func(member []byte, times []float64) error { return emit(member, times[0]) })
}
