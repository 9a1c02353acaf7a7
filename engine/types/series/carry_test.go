package series

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types/series/chunk"
	"github.com/cairndb/cairn/tools/seeds"
)

// addRandom adds a sample for each time in [from, to), of which some are NaN.
func addRandom(t *testing.T, s *Series, from, to int64) {
	t.Helper()
	for at := from; at < to; at++ {
		x := Sample{Time: at, Value: rand.New(rand.NewPCG(uint64(at), 1)).Float64() * 40}
		if at%7 == 0 {
			x.Value = math.NaN()
		}
		_, err := s.Add(x, 0)
		must(t, err)
	}
}

// reserialize replaces a series with the result of DUMP and RESTORE.
func reserialize(t *testing.T, s *Series) *Series {
	t.Helper()
	must(t, s.Save())
	rec, _, err := s.txn.Get(s.key)
	must(t, err)
	payload, err := rdb.Dump(nil, s.txn, s.key, rec, math.MaxInt64)
	must(t, err)
	loaded, err := rdb.Load(payload, math.MaxInt32)
	must(t, err)
	must(t, rdb.Store(s.txn, s.key, &loaded, 0))
	s, err = Open(s.txn, s.key, sameSlot)
	must(t, err)
	return s
}

func TestOpenBucketSurvivesWithoutItsSamples(t *testing.T) {
	t.Parallel()
	store, o := newStore(t), plain
	o.Retention = 20
	// buckets returns the destination of a rule that is created at a time. move runs twice in the
	// second bucket.
	buckets := func(name string, a chunk.Aggregator, created int64, move func(*Series) *Series) (rows []Sample) {
		k := store.Key(fmt.Sprint("{s}", name, a, created))
		must(t, store.Update(func(txn *engine.Txn) error {
			s := New(txn, k, o, sameSlot)
			addRandom(t, s, 290, created)
			must(t, s.CreateRule(New(txn, store.Key(string(k.Name)+":d"), plain, sameSlot), a, chunk.Grid{Duration: 300}))
			addRandom(t, s, created, 500)
			s = move(s)
			addRandom(t, s, 500, 550)
			s = move(s)
			addRandom(t, s, 550, 910)
			r := s.decodedLinks().Rules[0]
			if r.carry != nil {
				t.Errorf("%s: the carry has outlived its bucket", k.Name)
			}
			d, err := s.dest(&r)
			must(t, err)
			return cmp.Or(s.Save(), d.samples(0, 1000, false, func(x Sample) bool { rows = append(rows, x); return true }))
		}, k))
		return rows
	}
	moves := map[string]func(*Series) *Series{
		"restored": func(s *Series) *Series { return reserialize(t, s) },
		"purged": func(s *Series) *Series {
			must(t, s.Save())
			must(t, scrub(s.txn, s.key, true))
			s, err := Open(s.txn, s.key, sameSlot)
			must(t, err)
			return s
		},
		"trimmed": func(s *Series) *Series {
			links, err := s.PortableLinks()
			must(t, err)
			_, err = s.remove(0, s.cutoff()-1)
			must(t, cmp.Or(err, s.RestoreLinks(links)))
			return reserialize(t, s)
		},
	}
	for a := chunk.Min; a <= chunk.CountAll; a++ {
		for _, created := range []int64{290, 310} {
			want := buckets("kept", a, created, func(s *Series) *Series { return s })
			for name, move := range moves {
				got := buckets(name, a, created, move)
				if len(got) < 2 || !slices.EqualFunc(got, want, near) || a <= chunk.Range && !slices.Equal(got, want) {
					t.Errorf("%s, %s, created at %d: got %v, want %v", name, a, created, got, want)
				}
			}
		}
	}
}

func TestEarlierReleaseInvalidatesCarry(t *testing.T) {
	t.Parallel()
	l := Links{Rules: []Rule{{Dest: []byte("d"), Aggregator: chunk.Sum, Duration: 100, carry: &carry{through: 100}}}}
	head := bytes.TrimSuffix(l.encode(), chunk.AppendInt(nil, math.MaxInt64))
	for since, valid := range map[int64]bool{
		math.MaxInt64: true,  // after appends
		101:           true,  // after DUMP and RESTORE
		100:           false, // after a late sample, a duplicate or a deletion
	} {
		got, ok := decodeLinks(chunk.AppendInt(head, since))
		if !ok || len(got.Rules) != 1 || got.Rules[0].carries(100) != valid {
			t.Errorf("since %d: got %+v, %t", since, got, ok)
		}
	}
}

func TestRuleAddsSamplesInOrder(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	k, dest := store.Key("{s}"), store.Key("{s}:d")
	must(t, store.Update(func(txn *engine.Txn) error {
		s, want := New(txn, k, plain, sameSlot), chunk.Summary{}
		must(t, s.CreateRule(New(txn, dest, plain, sameSlot), chunk.Sum, chunk.Grid{Duration: 3000}))
		addRandom(t, s, 0, 3001)
		must(t, s.samples(0, 2999, false, func(x Sample) bool { want.Add(x); return true }))
		d, err := Open(txn, dest, nil)
		if must(t, err); d.Last().Value != want.Sum {
			t.Errorf("got %v, want %v", d.Last().Value, want.Sum)
		}
		return s.Save()
	}, k))
}

// NaN samples and other aggregators do not affect an aggregator that ignores NaN.
func TestAggregatorsAreIndependent(t *testing.T) {
	t.Parallel()
	store, rng := newStore(t), rand.New(rand.NewPCG(seeds.Next(t), 0))
	k := store.Key("s")
	must(t, store.Update(func(txn *engine.Txn) error {
		s, numbers := New(txn, k, plain, nil), model{}
		for run := range 41 { // runs of numbers and of NaNs, some of which span chunks
			for range 1 + rng.IntN(1<<rng.IntN(12)) {
				x := Sample{Time: s.Last().Time + 1, Value: math.NaN()}
				if run%2 == 0 {
					x.Value = rng.Float64()
					numbers = append(numbers, x)
				}
				must(t, s.push(x))
			}
		}
		for i := range 40 {
			q := Query{
				From: rng.Int64N(numbers.last()), Reverse: i&1 != 0, Empty: true, Latest: chunk.None, Limit: math.MaxInt64,
				Aggregators: []chunk.Aggregator{[]chunk.Aggregator{chunk.TWA, chunk.Last}[i/2%2], chunk.CountAll},
				Duration:    5 + rng.Int64N(200),
			}
			q.To = q.From + rng.Int64N(numbers.last())
			want := numbers.rows(&q)
			q.Empty = i&4 != 0
			expectRows(t, s, &q, want)
		}
		return s.Save()
	}, k))
}
