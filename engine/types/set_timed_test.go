package types

import (
	"maps"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/cairndb/cairn/engine"
)

// timedModels models sets as maps from member to expiry, or 0 for none.
type timedModels struct {
	tx     *engine.Txn
	keys   []engine.Key
	models []map[string]int64
}

// purge removes expired members.
func (m *timedModels) purge() {
	for _, model := range m.models {
		maps.DeleteFunc(model, func(_ string, at int64) bool { return at != 0 && at < m.tx.Now() })
	}
}

func (m *timedModels) open(t *rapid.T, i int) *Set {
	s, err := OpenSet(m.tx, m.keys[i])
	if err != nil {
		t.Fatal(err)
	}
	return &s
}

// check checks every read method against the models.
func (m *timedModels) check(t *rapid.T) {
	m.purge()
	for i, want := range m.models {
		s := m.open(t, i)
		got := map[string]int64{}
		err := s.Each(func(member []byte) bool {
			at, found, err := s.ExpireAt(member)
			if is, hasErr := s.Has(member); err != nil || hasErr != nil || !found || !is {
				t.Fatalf("%q: %v, %v", member, err, hasErr)
			}
			got[string(member)] = at
			return true
		})
		if err != nil || !maps.Equal(got, want) || s.Len() != int64(len(want)) || s.Card() < s.Len() {
			t.Fatalf("key %d at %d: %v, length %d, %v, want %v", i, m.tx.Now(), got, s.Len(), err, want)
		}
		if scanned := scanSet(t, s); len(scanned) != len(want) {
			t.Fatalf("key %d: scanned %q, want %v", i, scanned, want)
		}
		if !s.Exists() {
			continue
		}
		member, err := s.Random()
		if _, is := want[string(member)]; err != nil || is != (len(want) > 0) {
			t.Fatalf("%q is not a member: %v", member, err)
		}
		picked := 0
		err = s.SampleRepeated(3, func(member []byte) bool {
			_, is := want[string(member)]
			picked++
			return is
		})
		if err != nil || picked != 3*min(len(want), 1) {
			t.Fatalf("picked %d of 3 members: %v", picked, err)
		}
	}
}

// nearest and farthest return the earlier and the later of two expiries, ignoring 0.
func nearest(a, b int64) int64 {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

func farthest(a, b int64) int64 { return max(a, b) }

// TestTimedSetAgainstModel compares packed and spread timed sets with maps, under random operations
// and an advancing clock.
func TestTimedSetAgainstModel(t *testing.T) {
	t.Parallel()
	c := newClock()
	s := openClocked(t, c)
	m := &timedModels{tx: s.NewTxn(), keys: []engine.Key{key("{k}a"), key("{k}b")}}
	rapid.Check(t, func(t *rapid.T) {
		s.SetPacking(rapid.SampledFrom(smallSets).Draw(t, "packing"))
		lock := func() { m.tx.Lock([]uint16{m.keys[0].Slot}, true) }
		lock()
		defer func() { m.tx.Discard() }()
		m.models = nil
		ok := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		for _, k := range m.keys {
			_, err := m.tx.Delete(k)
			ok(err)
			m.models = append(m.models, map[string]int64{})
		}
		pick := func() int { return rapid.IntRange(0, len(m.keys)-1).Draw(t, "key") }
		store := func(by func(*engine.Txn, engine.Key, []Set) (int64, error), want map[string]int64) {
			i := pick()
			n, err := by(m.tx, m.keys[i], []Set{*m.open(t, 0), *m.open(t, 1)})
			if ok(err); n != int64(len(want)) {
				t.Fatalf("stored %d, want %d", n, len(want))
			}
			m.models[i] = want
		}
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				i, at, keep := pick(), int64(0), rapid.Bool().Draw(t, "keep")
				if in := rapid.Int64Range(0, 8).Draw(t, "in"); in > 0 {
					at = m.tx.Now() + in
				}
				list, want := someMembers(t), SetAddResult{}
				for _, e := range list {
					old, had := m.models[i][string(e)]
					switch {
					case !had:
						want.New++
					case keep || old == at:
						continue
					default:
						if want.Changed++; at == 0 {
							want.Freed++
						}
					}
					m.models[i][string(e)] = at
				}
				got, err := m.open(t, i).AddWithExpiry(list, at, keep)
				if ok(err); got != want {
					t.Fatalf("got %+v, want %+v", got, want)
				}
			},
			"remove": func(t *rapid.T) {
				i, want := pick(), int64(0)
				list := someMembers(t)
				for _, e := range list {
					if _, had := m.models[i][string(e)]; had {
						delete(m.models[i], string(e))
						want++
					}
				}
				if got, err := m.open(t, i).Remove(list); err != nil || got != want {
					t.Fatalf("removed %d, %v, want %d", got, err, want)
				}
			},
			"expire": func(t *rapid.T) {
				i := pick()
				set := m.open(t, i)
				for _, e := range someMembers(t) {
					at, want := m.tx.Now()+rapid.Int64Range(-1, 8).Draw(t, "in"), FieldAbsent
					if _, had := m.models[i][string(e)]; had {
						if want = FieldChanged; at <= m.tx.Now() {
							want = FieldDeleted
							delete(m.models[i], string(e))
						} else {
							m.models[i][string(e)] = at
						}
					}
					if got, err := set.SetExpiry(e, at, Always); err != nil || got != want {
						t.Fatalf("%q: got %d, %v; want %d", e, got, err, want)
					}
				}
				ok(set.Save())
			},
			"persist": func(t *rapid.T) {
				i, e, want := pick(), someMembers(t)[0], FieldAbsent
				if at, had := m.models[i][string(e)]; had {
					if want = FieldNoExpiry; at != 0 {
						want = FieldChanged
					}
					m.models[i][string(e)] = 0
				}
				set := m.open(t, i)
				got, err := set.Persist(e)
				if ok(err); got != want {
					t.Fatalf("%q: got %d, want %d", e, got, want)
				}
				ok(set.Save())
			},
			"pop": func(t *rapid.T) {
				i := pick()
				n := min(rapid.IntRange(1, 5).Draw(t, "n"), len(m.models[i]))
				if n == 0 {
					return
				}
				left := len(m.models[i]) - n
				ok(m.open(t, i).Pop(int64(n), func(member []byte) { delete(m.models[i], string(member)) }))
				if len(m.models[i]) != left {
					t.Fatalf("%d members remain, want %d", len(m.models[i]), left)
				}
			},
			"move": func(t *rapid.T) {
				i, j, e := pick(), pick(), someMembers(t)[0]
				at, had := m.models[i][string(e)]
				got, err := m.open(t, i).Move(m.open(t, j), e)
				if ok(err); got != had {
					t.Fatalf("moved %q: %v", e, got)
				}
				if had {
					delete(m.models[i], string(e))
					m.models[j][string(e)] = at
				}
			},
			"union": func(*rapid.T) {
				want := maps.Clone(m.models[0])
				for e, at := range m.models[1] {
					if other, both := want[e]; both {
						at = farthest(at, other)
					}
					want[e] = at
				}
				store(UnionStore, want)
			},
			"inter": func(*rapid.T) {
				want := map[string]int64{}
				for e, at := range m.models[0] {
					if other, both := m.models[1][e]; both {
						want[e] = nearest(at, other)
					}
				}
				store(InterStore, want)
			},
			"diff": func(*rapid.T) {
				want := maps.Clone(m.models[0])
				maps.DeleteFunc(want, func(e string, _ int64) bool { _, both := m.models[1][e]; return both })
				store(DiffStore, want)
			},
			"expirer": func(t *rapid.T) {
				k := m.keys[pick()]
				rec, found, err := m.tx.Get(k)
				if ok(err); found && rec.FieldExpireAt != 0 && rec.FieldExpireAt < m.tx.Now() {
					_, err = ExpireFields(m.tx, k, rec, rapid.IntRange(1, 5).Draw(t, "limit"))
					ok(err)
				}
			},
			"commit": func(t *rapid.T) {
				ok(m.tx.Commit())
				c.ms.Add(rapid.Int64Range(0, 4).Draw(t, "later"))
				lock()
				m.purge()
			},
			"": m.check,
		})
	})
	checkStore(t, s)
}

// TestFirstExpiryOfALargeSet checks that converting a large set to a timed set keeps all members,
// and that they expire on time.
func TestFirstExpiryOfALargeSet(t *testing.T) {
	t.Parallel()
	c := newClock()
	s := openClocked(t, c)
	k := key("large")
	var all [][]byte
	for i := range 5000 {
		all = append(all, strconv.AppendInt([]byte("m"), int64(i), 10))
	}
	update := func(fn func(set *Set) error) {
		t.Helper()
		err := s.Update(func(tx *engine.Txn) error {
			set, err := OpenSet(tx, k)
			if err == nil {
				err = fn(&set)
			}
			return err
		}, k)
		if err != nil {
			t.Fatal(err)
		}
	}
	update(func(set *Set) error { _, err := set.Add(all); return err })
	update(func(set *Set) error { return set.takeInHashOrder(1<<31, 3, 13) })
	update(func(set *Set) error {
		soon := c.ms.Load() + 1000
		changed := 0
		for _, m := range all[:100] {
			result, err := set.SetExpiry(m, soon, Always)
			if err != nil {
				return err
			}
			if result == FieldChanged {
				changed++
			}
		}
		if changed < 97 {
			t.Errorf("set an expiry on only %d of 100 members", changed)
		}
		return set.Save()
	})
	update(func(set *Set) error {
		if set.Len() != 4997 {
			t.Errorf("%d members", set.Len())
		}
		return nil
	})
	c.ms.Add(2000)
	s.SetActiveExpire(true)
	update(func(set *Set) error { // whether or not active expiry has run
		if n := set.Len(); n < 4897 || n > 4900 {
			t.Errorf("%d members remain, want 4897 to 4900", n)
		}
		return nil
	})
	checkStore(t, s)
}
