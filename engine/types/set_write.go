package types

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

const (
	// maxSetInts is Redis's hard limit on the number of members in an intset.
	maxSetInts = 1 << 30
	// longestInt is the maximum length of an integer member in decimal.
	longestInt = 20
)

// newSet returns an empty set that replaces the value at k when it is stored.
func newSet(t *engine.Txn, k engine.Key, form setForm) *Set {
	return &Set{txn: t, key: k, form: form}
}

// Add adds members and returns the number that were new.
func (s *Set) Add(members [][]byte) (added int64, err error) {
	if s.timed != nil {
		done, err := s.AddWithExpiry(members, 0, true)
		return done.New, err
	}
	if added, err = s.insertAll(members); added == 0 || err != nil {
		return 0, err
	}
	return added, s.Store()
}

// Insert is like Add, but defers Store and does not support timed sets. A new set that is built by
// many calls is written incrementally until it is stored.
func (s *Set) Insert(members [][]byte) (added int64, err error) {
	if added, err = s.insertAll(members); added > 0 {
		s.inserted = true
		s.txn.MarkDirty(s.key, s)
	}
	return added, err
}

func (s *Set) insertAll(members [][]byte) (added int64, err error) {
	s.chooseForm(members)
	if s.Len() == 0 && s.form == setTable && len(members) >= BulkThreshold {
		return s.insertMany(members)
	}
	s.Preload(members)
	for _, m := range members {
		has, err := s.Has(m)
		if err != nil {
			return 0, err
		}
		if has {
			continue
		}
		if err := s.insert(m); err != nil {
			return 0, err
		}
		added++
	}
	return added, nil
}

// chooseForm chooses the form for adding members. Like Redis, it considers only their number and
// the first one.
func (s *Set) chooseForm(members [][]byte) {
	p, n := s.txn.Packing(), len(members)
	if s.Len() == 0 {
		s.form = setList
		if _, isInt := ParseInt(members[0]); isInt && n <= p.SetInts {
			s.form = setInts
		}
		if s.form == setInts {
			return
		}
	}
	if s.form == setList && n > p.SetEntries || s.form == setInts && n > p.SetInts {
		s.form = setTable
	}
}

// insert adds a member that is not in the set. The change takes effect when the set is stored.
func (s *Set) insert(member []byte) error {
	p := s.txn.Packing()
	v, isInt := ParseInt(member)
	longest, err := s.longest(p)
	if err != nil {
		return err
	}
	form := s.form.afterAdd(p, s.Len(), member, isInt, longest, s.intsMayBecomeList)
	if !s.spread() && !s.pack(p, form, member, v) {
		if err := s.spreadOut(); err != nil {
			return err
		}
	}
	s.form = form
	s.rec.Count++
	if s.spread() {
		return s.putSub(member)
	}
	return nil
}

// afterAdd returns the form of a set of n members after member is added (setTypeAddAux in Redis).
// If the existing members are integers, longest is the length of the longest. If intsMayBecomeList
// is true, a set with too many integers for an intset may also become a list: Redis collects the
// result of SINTERSTORE in a listpack and converts it to an intset at the end.
func (f setForm) afterAdd(p *engine.Packing, n int64, member []byte, isInt bool, longest int, intsMayBecomeList bool) setForm {
	list := n < int64(p.SetEntries) && len(member) <= p.SetValue
	switch {
	case f == setInts && isInt && n < int64(min(p.SetInts, maxSetInts)):
		return setInts
	case f == setInts && list && longest <= p.SetValue && (intsMayBecomeList || !isInt), f == setList && list:
		return setList
	}
	return setTable
}

// longest returns the length of the longest integer member if it could prevent conversion to a
// list, and 0 otherwise.
func (s *Set) longest(p *engine.Packing) (longest int, err error) {
	if s.form != setInts || p.SetValue >= longestInt || s.Len() >= int64(p.SetEntries) {
		return 0, nil
	}
	err = s.Each(func(member []byte) bool {
		longest = max(longest, len(member))
		return true
	})
	return longest, err
}

// pack adds a member to a packed set, or returns false if the set must be spread instead. v is the
// member's value if it is an integer.
func (s *Set) pack(p *engine.Packing, form setForm, member []byte, v int64) bool {
	if form == setInts {
		w := intWidth(v)
		if len(s.packed) > 0 {
			w = max(w, s.packed.width())
		}
		if (int(s.Len())+1)*w > p.Bytes {
			return false
		}
		s.own()
		s.packed = s.packed.addInt(v)
		return true
	}
	s.long = s.long || len(member) > longThreshold(p.SetValue)
	if form == setTable && (!s.long || s.Len() >= int64(p.SetEntries)) {
		return false
	}
	s.own()
	switch {
	case len(s.packed) == 0:
		s.packed = append(s.packed, packedList)
	case !s.packed.isList():
		s.packed = s.packed.toList()
	}
	if len(s.packed)-1+entryLen(len(member)) > p.Bytes {
		return false
	}
	s.packed = appendEntry(s.packed, member)
	return true
}

// own makes s.packed a private copy that can be modified.
func (s *Set) own() {
	if !s.owned {
		s.packed, s.owned = append(s.memory[:0], s.packed...), true
	}
}

// lostLastLongMember reports whether a packed set must be spread because it has lost its last long
// member, which implied that Redis would use a hash table.
func (s *Set) lostLastLongMember() bool {
	if s.spread() || s.form != setTable {
		return false
	}
	_, longest, _ := countEntries(s.packed[1:])
	return longest <= longThreshold(s.txn.Packing().SetValue)
}

// spreadOut moves the members of a packed set into sub-keys.
func (s *Set) spreadOut() error {
	id, err := s.txn.NewID(s.key.Slot)
	if err != nil {
		return err
	}
	packed := s.packed
	s.rec.Encoding, s.rec.ID, s.packed = keys.EncodingSpread, id, nil
	packed.each(func(member []byte) bool {
		err = s.putSub(member)
		return err == nil
	})
	return err
}

func (s *Set) putSub(member []byte) error {
	sub := s.subKey(member)
	s.rec.Bytes += keys.SubBytes(sub, nil)
	return s.txn.PutSub(s.key.Slot, s.rec.ID, sub, nil)
}

func (s *Set) deleteSub(sub []byte) error {
	s.rec.Bytes -= keys.SubBytes(sub, nil)
	s.removed++
	return s.txn.DeleteSub(s.key.Slot, s.rec.ID, sub)
}

// Store writes the meta record, or deletes the key if the set is empty.
func (s *Set) Store() error {
	s.txn.MarkClean(s.key)
	s.found, s.inserted = s.rec.Count > 0, false
	if !s.found {
		_, err := s.txn.Delete(s.key)
		return err
	}
	s.rec.Type = keys.TypeSet
	if s.lostLastLongMember() {
		if err := s.spreadOut(); err != nil {
			return err
		}
	}
	if !s.spread() {
		return s.txn.Put(s.key, s.rec.Header, s.packed)
	}
	return s.txn.Put(s.key, s.rec.Header, s.state())
}

// state encodes the state of a spread set. The result is valid until the next call.
func (s *Set) state() []byte {
	s.stateBuf = append(s.stateBuf[:0], byte(s.form))
	if s.removed > 0 {
		s.stateBuf = binary.AppendUvarint(s.stateBuf, s.removed)
		s.stateBuf = binary.BigEndian.AppendUint32(s.stateBuf, s.position)
		s.stateBuf = append(s.stateBuf, s.prefetched...)
	}
	return s.stateBuf
}

// Remove removes members and returns the number that existed.
func (s *Set) Remove(members [][]byte) (removed int64, err error) {
	if s.timed != nil {
		if removed, err = s.timed.DeleteAll(members); err != nil {
			return 0, err
		}
		return removed, s.Save()
	}
	if s.spread() && s.shouldRewrite(int64(len(members)), meanLen(members)) {
		if removed, err = s.removeMany(members); removed > 0 || err != nil {
			return removed, err
		}
	}
	s.Preload(members)
	for _, m := range members {
		ok, err := s.remove(m)
		if err != nil {
			return 0, err
		}
		if ok {
			removed++
		}
	}
	if removed == 0 {
		return 0, nil
	}
	return removed, s.Store()
}

// shouldRewrite reports whether to remove n members of the given mean length by rewriting the set.
func (s *Set) shouldRewrite(n int64, length int) bool {
	return shouldRewrite(s.txn, s.key.Slot, &s.rec, n, deletesOf(n, setHashLen+length))
}

// removeMany implements Remove for a large fraction of the set. If too few of the members exist, it
// does nothing and returns 0.
func (s *Set) removeMany(members [][]byte) (removed int64, err error) {
	gone := newNameSet(members)
	err = s.Each(func(member []byte) bool {
		if gone.has(member) {
			removed++
		}
		return true
	})
	switch {
	case err != nil || !s.shouldRewrite(removed, meanLen(members)):
		return 0, err
	case removed == s.Len():
		s.rec.Count = 0
		return removed, s.Store()
	}
	return removed, s.rewrite(func(member []byte) bool { return !gone.has(member) })
}

// rewrite incrementally writes the members of a spread set for which retain returns true under a
// new ID, and saves the set. The old ID is reclaimed in the background.
func (s *Set) rewrite(retain func(member []byte) bool) error {
	fresh := newSet(s.txn, s.key, s.form)
	fresh.rec.ExpireAt = s.rec.ExpireAt
	if err := fresh.spreadOut(); err != nil {
		return err
	}
	bulk, err := s.txn.Bulk(s.key.Slot, fresh.rec.ID)
	if err != nil {
		return err
	}
	defer bulk.Close()
	walked := s.Each(func(member []byte) bool {
		if retain(member) {
			sub := fresh.subKey(member)
			fresh.rec.Count++
			fresh.rec.Bytes += keys.SubBytes(sub, nil)
			err = bulk.Put(sub, nil)
		}
		return err == nil
	})
	if err = cmp.Or(err, walked); err != nil {
		return err
	}
	if err := bulk.End(); err != nil {
		return err
	}
	*s = *fresh
	return s.Store()
}

// remove removes a member and reports whether it existed.
func (s *Set) remove(member []byte) (bool, error) {
	if !s.spread() {
		if !s.packed.has(member) {
			return false, nil
		}
		s.own()
		s.packed = s.packed.remove(member)
		s.rec.Count--
		return true, nil
	}
	if s.numPrefetched > 0 {
		if at := entryIndex(s.prefetched, member); at >= 0 {
			s.removePrefetched(at, entryLen(len(member)))
			return true, nil
		}
	}
	sub := s.subKey(member)
	_, ok, err := s.txn.GetSub(s.key.Slot, s.rec.ID, sub)
	if !ok || err != nil {
		return false, err
	}
	s.rec.Count--
	return true, s.deleteSub(sub)
}

// removePrefetched removes a prefetched member from the set.
func (s *Set) removePrefetched(at, size int) {
	s.prefetched = slices.Concat(s.prefetched[:at], s.prefetched[at+size:])
	s.txn.LogAsReplaced(s.key) // no sub-key names the member
	s.numPrefetched--
	s.rec.Count--
}
