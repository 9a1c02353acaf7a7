package vectorset

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/seeds"
)

// model mirrors a set of clustered vectors. An element's attributes are its number modulo 500.
type model struct {
	t       *testing.T
	rng     *rand.Rand
	store   *engine.Store
	reopen  func() *engine.Store
	key     engine.Key
	config  Config
	topics  [][]float32
	source  func() []float32 // replaces the topics if it is set
	vectors map[string]Element
	queries int // for each recall; 0 means a few
}

func newModel(t *testing.T, q Quantization, dim int) *model {
	m := &model{
		t: t, rng: rand.New(rand.NewPCG(seeds.Next(t), 0)), key: testKey, config: Config{q, dim, 0, DefaultM}, vectors: map[string]Element{},
	}
	m.store, m.reopen = typetest.CachedStore(t)
	m.newTopics()
	return m
}

func (m *model) newTopics() {
	m.topics = nil
	for range 40 {
		m.topics = append(m.topics, randomVector(m.rng, m.config.Dim))
	}
}

func (m *model) vector() []float32 {
	if m.source != nil {
		return m.source()
	}
	v := randomVector(m.rng, m.config.Dim)
	for i, x := range m.topics[m.rng.IntN(len(m.topics))] {
		v[i] = x + v[i]/2
	}
	return v
}

// elementName returns the name of element i. Name 0 is empty, and some names are long enough to
// fill a page.
func elementName(i int) []byte {
	switch {
	case i == 0:
		return []byte{}
	case i%300 == 0:
		return []byte(strconv.Itoa(i) + strings.Repeat("x", maxPageBytes))
	}
	return []byte(strconv.Itoa(i))
}

// write calls fn for the numbers in [from, to), in several transactions.
func (m *model) write(from, to int, fn func(s *Set, i int) error) {
	m.t.Helper()
	for from < to {
		must(m.t, m.store.Update(func(t *engine.Txn) error {
			s, err := Open(t, m.key)
			if err == nil && !s.Exists() {
				err = s.Create(m.config)
			}
			for end := min(from+100, to); from < end && err == nil; from++ {
				err = fn(s, from)
			}
			return cmp.Or(err, s.Save())
		}, m.key))
	}
}

func (m *model) add(s *Set, i int) error {
	name, v := elementName(i), m.vector()
	e, _ := s.Quantize(v)
	e.Attributes = []byte(strconv.Itoa(i % 500))
	m.vectors[string(name)] = e
	_, err := s.Add(name, v, e.Attributes)
	return err
}

func (m *model) remove(s *Set, i int) error {
	delete(m.vectors, string(elementName(i)))
	_, err := s.Remove(elementName(i))
	return err
}

func (m *model) view(fn func(s *Set)) {
	m.t.Helper()
	must(m.t, m.store.View(func(t *engine.Txn) error {
		s, err := Open(t, m.key)
		if err == nil {
			fn(s)
		}
		return err
	}, m.key))
}

// recall returns the fraction of the model's nearest elements that searches like q find. Every
// result must have the right length, order and scores.
func (m *model) recall(q Query) float64 {
	m.t.Helper()
	q.Count, q.Epsilon = cmp.Or(q.Count, 10), cmp.Or(q.Epsilon, 1)
	found, wanted := 0, 0
	for i := 0; i < cmp.Or(m.queries, 10) || wanted < 100 && i < 150; i++ { // a small sample would depend on the seed
		q.Target, _ = m.config.Quantize(m.vector())
		distance, want := m.config.distanceTo(q.Target), []float32(nil)
		for _, e := range m.vectors {
			if d := distance(e); float64(d)/2 <= q.Epsilon && (q.Accept == nil || q.Accept(nil, e.Attributes)) {
				want = append(want, d)
			}
		}
		slices.Sort(want)
		want = want[:min(int64(len(want)), q.Count)]
		wanted += len(want)
		m.view(func(s *Set) {
			got, err := s.Search(q)
			if must(m.t, err); len(got) > len(want) || len(got) < len(want) && q.Epsilon == 1 {
				m.t.Fatalf("got %d matches, want %d", len(got), len(want))
			}
			for i, match := range got {
				e, exists := m.vectors[string(match.Name)]
				if !exists || match.distance != distance(e) || i > 0 && compareMatches(got[i-1], match) >= 0 ||
					q.Accept != nil && !q.Accept(nil, e.Attributes) {
					m.t.Fatalf("match %d, %.20q at %v, is wrong", i, match.Name, match.distance)
				}
				if match.distance <= want[len(want)-1] {
					found++
				}
			}
		})
	}
	return float64(found+1) / float64(wanted+1)
}

func (m *model) verify() {
	m.t.Helper()
	report, err := m.store.Check(m.t.Context())
	must(m.t, err)
	must(m.t, report.Err())
}

func (m *model) check(stage string) {
	m.t.Helper()
	m.verify()
	below := func(n int) func(_, attributes []byte) bool {
		return func(_, attributes []byte) bool { i, _ := strconv.Atoi(string(attributes)); return i < n }
	}
	for _, c := range []struct {
		name  string
		query Query
		least float64
	}{
		{"default", Query{}, 0.9},
		{"exact", Query{Exact: true}, 1},
		{"wide", Query{EF: 1_000_000}, 1},
		{"narrow", Query{EF: 1}, 0.5},
		{"many", Query{Count: 100}, 0.9},
		{"epsilon", Query{Epsilon: 0.1}, 0.9},
		{"filter", Query{Accept: below(100)}, 0.8},
		{"selective filter", Query{Accept: below(1)}, 1},
		{"limited effort", Query{Accept: below(250), FilterEF: 10}, 0.5},
		{"unlimited effort", Query{Accept: below(1), FilterEF: math.MaxInt64}, 1},
	} {
		if got := m.recall(c.query); got < c.least {
			m.t.Errorf("%s, %s: the recall is %.2f, want %.2f", stage, c.name, got, c.least)
		}
	}
}

// expect checks the state of the index. If the index is complete, it also checks that a search
// reads only a small fraction of the elements.
func (m *model) expect(building bool) {
	m.t.Helper()
	m.view(func(s *Set) {
		if s.root == 0 || s.building != building {
			m.t.Fatalf("the root is %d and building is %v", s.root, s.building)
		}
		target, _ := s.Quantize(m.vector())
		distance, reads := s.distanceTo(target), int64(0)
		ok, err := s.searchIndex(&collector{
			Target: target, Count: 10, Epsilon: 1, distance: func(e Element) float32 { reads++; return distance(e) },
			txn: s.txn,
		})
		if must(m.t, err); !building && (!ok || reads > s.Len()/8) {
			m.t.Errorf("a search read %d of %d elements, and reported %v", reads, s.Len(), ok)
		}
		reads = 0
		_, err = s.Search(Query{Target: target, Count: 10, Epsilon: 1, FilterEF: 5, Accept: func(_, _ []byte) bool { reads++; return false }})
		if must(m.t, err); !building && reads != 5*readsPerAttempt {
			m.t.Errorf("a search with a FilterEF of 5 tested %d elements", reads)
		}
	})
}

func TestIndexFollowsModel(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	for _, q := range []Quantization{Int8, Float32, Binary} {
		t.Run(q.String(), func(t *testing.T) {
			const n = 5000
			m := newModel(t, q, 70)
			m.write(0, maxCopyElements+200, m.add)
			m.write(100, 130, m.remove)
			m.write(100, 200, m.add)
			m.expect(true)
			m.check("incomplete")
			m.write(maxCopyElements+200, n, m.add)
			m.store = m.reopen()
			m.expect(false)
			m.check("complete")
			if q != Int8 {
				return
			}
			m.newTopics()
			m.write(0, n, m.add)
			m.write(0, 2000, func(s *Set, _ int) error {
				return []func(*Set, int) error{m.add, m.add, m.add, m.remove}[m.rng.IntN(4)](s, m.rng.IntN(n+500))
			})
			m.expect(false)
			m.check("replaced")
			m.write(3, n+500, m.remove)
			m.write(0, 3, m.add)
			m.check("shrunk")
			m.view(func(s *Set) {
				if s.Bytes() > 1000 {
					t.Errorf("3 elements take %d bytes", s.Bytes())
				}
			})
		})
	}
}

// TestTallIndex splits and dissolves inner nodes. Leaves are split early, so that the test needs
// fewer elements.
func TestTallIndex(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	const n = 7000
	m := newModel(t, Int8, 8)
	m.write(0, n, m.add)
	height := func() (h int) {
		m.view(func(s *Set) {
			root, err := s.readNode(s.root)
			must(t, err)
			h = root.level
		})
		return h
	}
	m.write(0, n, func(s *Set, i int) error {
		owner, _, _ := s.peek(sampleKey(elementName(i)))
		leaf, err := s.readChild(owner)
		if err != nil || leaf.count <= 2*minEntries {
			return err
		}
		return s.split(leaf)
	})
	if got := height(); got != 2 {
		t.Fatalf("the root is at level %d, want 2", got)
	}
	if m.recall(Query{}) < 0.9 {
		t.Error("the recall is below 0.9")
	}
	m.verify()
	m.write(3, n, m.remove)
	if got := height(); got != 0 {
		t.Errorf("the root of 3 elements is at level %d", got)
	}
	m.verify()
	m.write(0, 3, m.remove)
	m.verify()
}

// TestEqualVectors covers leaves whose vectors are all equal, so that 2-means clustering cannot
// split them.
func TestEqualVectors(t *testing.T) {
	t.Parallel()
	m := newModel(t, Int8, 2)
	m.write(0, 4800, func(s *Set, i int) error {
		_, err := s.Add(elementName(i), []float32{float32(i % 2), 0}, nil)
		return err
	})
	m.view(func(s *Set) {
		for x, score := range []float64{0.5, 1} {
			target, _ := s.Quantize([]float32{float32(x), 0})
			if got, err := s.Search(Query{Target: target, Count: 10, Epsilon: 1}); err != nil || len(got) != 10 || got[9].Score() != score {
				t.Errorf("got %v and %v, want 10 matches with the score %v", got, err, score)
			}
		}
	})
}

// TestLargeSetWithoutIndex starts with a large set as stored by releases that did not build an
// index.
func TestLargeSetWithoutIndex(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	const n = 4500
	m := newModel(t, Int8, 16)
	m.write(0, n, func(s *Set, i int) error {
		e, _ := s.Quantize(m.vector())
		m.vectors[string(elementName(i))] = e
		s.header.Count++
		return cmp.Or(s.putSub(sampleKey(elementName(i)), nil), s.put(elementName(i), e))
	})
	if got := m.recall(Query{}); got != 1 {
		t.Errorf("the recall without an index is %.2f", got)
	}
	m.write(0, 1, m.add)
	m.expect(true)
	m.write(1, n/buildStep+1, m.add)
	m.expect(false)
}

func TestCopiesHaveIndex(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	m := newModel(t, Int8, 16)
	m.write(0, maxCopyElements+100, m.add)
	from, copied, restored := m.key, m.store.Key("copied"), m.store.Key("restored")
	must(t, m.store.Update(func(txn *engine.Txn) error {
		txn.WriteInParts(64 << 10)
		_, err := types.Copy(txn, from, copied)
		must(t, err)
		must(t, restore(txn, from, restored))
		digests := map[types.Digest]bool{}
		for _, k := range []engine.Key{from, copied, restored} {
			d, err := types.DigestValue(txn, k)
			must(t, err)
			digests[d] = true
		}
		if len(digests) != 1 {
			t.Errorf("the digests differ: %x", slices.Collect(maps.Keys(digests)))
		}
		return nil
	}, from, copied, restored))
	for key, building := range map[*engine.Key]bool{&copied: true, &restored: false} {
		m.key = *key
		if m.expect(building); m.recall(Query{}) < 0.9 {
			t.Errorf("%s: the recall is below 0.9", key.Name)
		}
	}
	m.verify()
}

func restore(t *engine.Txn, from, to engine.Key) error {
	rec, _, err := t.Get(from)
	if err != nil {
		return err
	}
	payload, err := rdb.Dump(nil, t, from, rec, math.MaxInt64)
	if err != nil {
		return err
	}
	loaded, err := rdb.Load(payload, math.MaxInt32)
	if err != nil {
		return err
	}
	return rdb.Store(t, to, &loaded, 0)
}

// TestVerifyChecksIndex checks that the verifier detects each missing sub-key of an index, and each
// reference to the wrong leaf.
func TestVerifyChecksIndex(t *testing.T) {
	t.Parallel()
	txn, s := written(t, add(Config{Int8, 4, 0, DefaultM}, maxCopyElements+40, false))
	rec, _, err := txn.Get(testKey)
	must(t, err)
	var subs, values [][]byte
	must(t, txn.ScanSub(testKey.Slot, s.header.ID, nil, func(sub, value []byte) bool {
		subs, values = append(subs, bytes.Clone(sub)), append(values, bytes.Clone(value))
		return true
	}))
	verifyWithout := func(omitted int) error {
		v, err := verify(rec)
		for i := 0; i < len(subs) && err == nil; i++ {
			if i != omitted {
				err = v.Sub(subs[i], values[i])
			}
		}
		return cmp.Or(err, v.End())
	}
	must(t, verifyWithout(-1))
	misdirected := false
	for i, sub := range subs {
		switch {
		case (sub[0] == nodePrefix || sub[0] == cursorPrefix) && verifyWithout(i) == nil:
			t.Errorf("missing sub-key %x was not detected", sub)
		case sub[0] == samplePrefix && len(values[i]) > 0 && !misdirected:
			if values[i][idLen-1]++; verifyWithout(-1) == nil {
				t.Error("a reference to the wrong leaf was not detected")
			}
			values[i][idLen-1]--
			misdirected = true
		}
	}
}
