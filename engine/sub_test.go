package engine

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// TestWalkSub compares iterations with a sorted list, in both directions and including the
// transaction's own writes and deletions.
func TestWalkSub(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	rng := rand.New(rand.NewPCG(seeds.Next(t), 2))
	const slot = 5
	model := map[string]string{}
	var id uint64
	sub := func() []byte { return fmt.Appendf(nil, "%02d", rng.IntN(60)) }
	for round := range 60 {
		tx := s.NewTxn()
		tx.Lock([]uint16{slot}, true)
		if id == 0 {
			var err error
			if id, err = tx.NewID(slot); err != nil {
				t.Fatal(err)
			}
		}
		for range rng.IntN(12) {
			k := sub()
			var err error
			switch rng.IntN(5) {
			case 0:
				delete(model, string(k))
				err = tx.DeleteSub(slot, id, k)
			case 1:
				to := sub()
				for m := range model {
					if m >= string(k) && m < string(to) {
						delete(model, m)
					}
				}
				if bytes.Compare(k, to) < 0 {
					err = tx.DeleteSubRange(slot, id, SubRange{From: k, To: to})
				}
			default:
				model[string(k)] = fmt.Sprint(round)
				err = tx.PutSub(slot, id, k, fmt.Append(nil, round))
			}
			if err != nil {
				t.Fatal(err)
			}
			from, to := sub(), sub()
			if rng.IntN(4) == 0 {
				to = nil
			}
			wantWalk(t, tx, slot, id, SubRange{From: from, To: to}, rng.IntN(2) == 0, model)
		}
		if rng.IntN(3) == 0 {
			tx.Rollback(0)
			model = map[string]string{}
			if err := tx.WalkSub(slot, id, SubRange{}, false, func(k, v []byte) bool {
				model[string(k)] = string(v)
				return true
			}); err != nil {
				t.Fatal(err)
			}
		}
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
	}
}

func wantWalk(t *testing.T, tx *Txn, slot uint16, id uint64, r SubRange, reverse bool, model map[string]string) {
	t.Helper()
	var want, got []string
	for k, v := range model {
		if k >= string(r.From) && (r.To == nil || k < string(r.To)) {
			want = append(want, k+"="+v)
		}
	}
	slices.Sort(want)
	if reverse {
		slices.Reverse(want)
	}
	err := tx.WalkSub(slot, id, r, reverse, func(k, v []byte) bool {
		got = append(got, string(k)+"="+string(v))
		return true
	})
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("from %q to %q, reverse %v: got %q, %v; want %q", r.From, r.To, reverse, got, err, want)
	}
}

// subsTest modifies one collection in each of several slots, in a store whose record cache can hold
// only some of them.
type subsTest struct {
	t     *testing.T
	rng   *rand.Rand
	s     *Store
	slots []uint16
	names map[uint16]Key
	subs  map[uint16]map[string]string
	// ranged holds the sub-keys removed by a range deletion; see DeleteSubRange.
	ranged map[string]bool
}

// newSubsTest uses collections with the given names, which must be in different slots.
func newSubsTest(t *testing.T, s *Store, names ...string) *subsTest {
	st := &subsTest{t: t, rng: rand.New(rand.NewPCG(seeds.Next(t), 4)), s: s, names: map[uint16]Key{}, subs: map[uint16]map[string]string{}, ranged: map[string]bool{}}
	for _, name := range names {
		k := key(name)
		st.slots = append(st.slots, k.Slot)
		st.names[k.Slot] = k
	}
	return st
}

// sub returns one of 2000 sub-keys, so that most lookups hit in a grown collection and miss in a
// new one.
func (st *subsTest) sub() string { return fmt.Sprintf("sub%04d", st.rng.IntN(2000)) }

// group modifies and reads a collection in one transaction, creating it if necessary.
func (st *subsTest) group() {
	slot := st.slots[st.rng.IntN(len(st.slots))]
	tx := st.s.NewTxn()
	tx.Lock([]uint16{slot}, true)
	defer tx.Discard()
	rec, ok, err := tx.Get(st.names[slot])
	st.fatal(err)
	h := rec.Header
	if !ok {
		id, err := tx.NewID(slot)
		st.fatal(err)
		h = keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, ID: id}
		st.subs[slot] = map[string]string{}
	}
	subs := maps.Clone(st.subs[slot])
	for range 20 {
		sub := st.sub()
		st.want(tx, slot, h.ID, sub, subs)
		if st.rng.IntN(100) == 0 {
			h.Count, h.Bytes = st.deleteRange(tx, slot, &h, subs)
			continue
		}
		if old, ok := subs[sub]; ok {
			h.Count, h.Bytes = h.Count-1, h.Bytes-keys.SubBytes([]byte(sub), []byte(old))
		}
		if st.rng.IntN(4) == 0 {
			delete(subs, sub)
			st.fatal(tx.DeleteSub(slot, h.ID, []byte(sub)))
			continue
		}
		// The value is empty, can be overwritten in place, or is too large to cache.
		value := strings.Repeat("v", []int{0, 10, 700, 5000}[st.rng.IntN(4)])
		subs[sub] = value
		st.fatal(tx.PutSub(slot, h.ID, []byte(sub), []byte(value)))
		h.Count, h.Bytes = h.Count+1, h.Bytes+keys.SubBytes([]byte(sub), []byte(value))
	}
	st.fatal(tx.Put(st.names[slot], h, nil))
	if st.rng.IntN(4) == 0 {
		tx.Discard()
		if !ok {
			delete(st.subs, slot)
		}
		return
	}
	st.fatal(tx.Commit())
	st.subs[slot] = subs
}

// renew bulk-writes a collection under a new id, in parts of random size, and calls between for
// each sub-key.
func (st *subsTest) renew(between func()) {
	slot := st.slots[st.rng.IntN(len(st.slots))]
	tx := st.s.NewTxn()
	tx.WriteInParts([]int{0, 1 << 10, 50 << 10}[st.rng.IntN(3)])
	tx.Lock([]uint16{slot}, true)
	defer tx.Discard()
	rec, ok, err := tx.Get(st.names[slot])
	if st.fatal(err); !ok {
		return
	}
	h := rec.Header
	h.ID, err = tx.NewID(slot)
	st.fatal(err)
	subs := slices.Sorted(maps.Keys(st.subs[slot]))
	switch st.rng.IntN(3) {
	case 0:
		slices.Reverse(subs)
	case 1:
		st.rng.Shuffle(len(subs), func(i, j int) { subs[i], subs[j] = subs[j], subs[i] })
	}
	b, err := tx.Bulk(slot, h.ID)
	st.fatal(err)
	defer b.Close()
	for _, sub := range subs {
		between()
		st.fatal(b.Put([]byte(sub), []byte(st.subs[slot][sub])))
	}
	if st.rng.IntN(4) == 0 {
		return
	}
	st.fatal(b.End())
	st.want(tx, slot, h.ID, st.sub(), st.subs[slot])
	st.fatal(tx.Put(st.names[slot], h, nil))
	st.fatal(tx.Commit())
}

// deleteRange deletes adjacent sub-keys, and returns the remaining count and bytes.
func (st *subsTest) deleteRange(tx *Txn, slot uint16, h *keys.Header, subs map[string]string) (count, bytes uint64) {
	from, to := st.sub(), st.sub()
	count, bytes = h.Count, h.Bytes
	for sub, old := range subs {
		if from <= sub && sub < to {
			count, bytes = count-1, bytes-keys.SubBytes([]byte(sub), []byte(old))
			delete(subs, sub)
			st.ranged[sub] = true
		}
	}
	if from < to {
		st.fatal(tx.DeleteSubRange(slot, h.ID, SubRange{From: []byte(from), To: []byte(to)}))
	}
	return count, bytes
}

// read looks up sub-keys under a read lock, which also caches misses.
func (st *subsTest) read(s *Store) {
	for _, slot := range st.slots {
		tx := s.NewTxn()
		tx.Lock([]uint16{slot}, false)
		defer tx.Discard()
		if rec, ok, err := tx.Get(st.names[slot]); ok || err != nil {
			st.fatal(err)
			for range 50 {
				st.want(tx, slot, rec.ID, st.sub(), st.subs[slot])
			}
			for range 3 {
				wantWalk(st.t, tx, slot, rec.ID, SubRange{From: []byte(st.sub()), To: []byte(st.sub())}, st.rng.IntN(2) == 0, st.subs[slot])
			}
			wantWalk(st.t, tx, slot, rec.ID, SubRange{}, st.rng.IntN(2) == 0, st.subs[slot])
		}
		tx.Discard()
	}
}

func (st *subsTest) want(tx *Txn, slot uint16, id uint64, sub string, subs map[string]string) {
	st.t.Helper()
	got, ok, err := tx.GetSub(slot, id, []byte(sub))
	st.fatal(err)
	if want, wantOK := subs[sub]; (ok != wantOK || string(got) != want) && (wantOK || !st.ranged[sub]) {
		st.t.Fatalf("slot %d, id %d: %s has %d bytes, %v; want %d, %v", slot, id, sub, len(got), ok, len(want), wantOK)
	}
}

func (st *subsTest) fatal(err error) {
	st.t.Helper()
	if err != nil {
		st.t.Fatal(err)
	}
}

// TestSubCache checks that cached sub-keys stay correct across evictions and slot removals, also on
// a replica, and that Pebble is not read for a newly allocated id.
func TestSubCache(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	o := testOptions(vfs.NewMem())
	o.LogBacklogBytes = 1 << 30
	a := openTest(t, "/a", o)
	o.FS, o.Follow = vfs.NewMem(), true
	b := openTest(t, "/b", o)
	st := newSubsTest(t, a, "a", "b", "c")
	for round := range 12 {
		for range soak.Size(20, 60) {
			st.group()
			if st.rng.IntN(10) == 0 {
				st.renew(func() {})
			}
			if st.rng.IntN(5) == 0 {
				st.fatal(a.drainer.drainSlots(st.slots[st.rng.IntN(len(st.slots))]))
			}
		}
		catchUp(t, st.rng, a, b)
		st.read(a)
		st.read(b)
		switch round {
		case 4: // ids are reused
			_, err := a.DropSlots(st.slots[:2])
			st.fatal(err)
			delete(st.subs, st.slots[0])
			delete(st.subs, st.slots[1])
		case 8:
			tx := a.NewTxn()
			tx.LockWorld()
			st.fatal(tx.FlushAll())
			st.fatal(tx.Commit())
			clear(st.subs)
		}
		checkStore(t, a)
	}
	catchUp(t, st.rng, a, b)
	sameStores(t, a, b)
}

// TestResidentID checks that a miss in a resident collection does not read Pebble.
func TestResidentID(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	const slot = 5
	var id uint64
	for i := range 100 {
		inTxn(t, s, slot, func(tx *Txn) (err error) {
			if i == 0 {
				if id, err = tx.NewID(slot); err != nil {
					return err
				}
			}
			return tx.PutSub(slot, id, fmt.Append(nil, i), nil)
		})
	}
	before := s.reads.reads.Load()
	inTxn(t, s, slot, func(tx *Txn) error {
		for i := range 200 {
			if _, ok, err := tx.GetSub(slot, id, fmt.Append(nil, i)); err != nil || ok != (i < 100) {
				t.Fatal(i, ok, err)
			}
		}
		return nil
	})
	if n := s.reads.reads.Load() - before; n > 0 {
		t.Errorf("got %d Pebble lookups, want 0", n)
	}
}

// TestIterateOverwritten iterates over keys that have many versions in Pebble.
func TestIterateOverwritten(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	const slot = 5
	model := map[string]string{}
	var id uint64
	for round := range 200 {
		tx := s.NewTxn()
		tx.Lock([]uint16{slot}, true)
		var err error
		if id == 0 {
			id, err = tx.NewID(slot)
		}
		for i := 0; i < 100 && err == nil; i++ {
			k, v := fmt.Sprintf("%02d", i), fmt.Sprint(round)
			if i%10 == round%10 {
				delete(model, k)
				err = tx.DeleteSub(slot, id, []byte(k))
			} else if i%3 > 0 || round < 5 {
				model[k] = v
				err = tx.PutSub(slot, id, []byte(k), []byte(v))
			}
		}
		if err == nil {
			err = tx.Commit()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	tx := s.NewTxn()
	tx.Lock([]uint16{slot}, false)
	defer tx.Discard()
	for _, r := range []SubRange{{}, {From: []byte("05")}, {From: []byte("31"), To: []byte("77")}} {
		wantWalk(t, tx, slot, id, r, false, model)
		wantWalk(t, tx, slot, id, r, true, model)
	}
}
