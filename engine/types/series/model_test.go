package series

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/series/chunk"
	"github.com/cairndb/cairn/tools/seeds"
)

// model is a series as a sorted slice.
type model []Sample

func (m model) index(at int64) (int, bool) {
	return slices.BinarySearchFunc(m, at, func(x Sample, t int64) int { return cmp.Compare(x.Time, t) })
}

func (m model) between(from, to int64) model {
	i, _ := m.index(from)
	j, _ := m.index(to + 1)
	return m[i:max(i, j)]
}

func (m model) last() int64 {
	if len(m) == 0 {
		return 0
	}
	return m[len(m)-1].Time
}

// timeWeighted integrates each segment between two samples over its part of a range.
func (m model) timeWeighted(from, to int64) float64 {
	area, span, point := 0.0, int64(0), math.NaN()
	i, _ := m.index(from)
	if i < len(m) && m[i].Time <= to {
		point = m[i].Value
	}
	for i = max(i, 1); i < len(m) && m[i-1].Time <= to; i++ {
		a, b := m[i-1], m[i]
		lo, hi := max(a.Time, from), min(b.Time, to)
		point = a.Value + (b.Value-a.Value)*float64(lo+hi-2*a.Time)/2/float64(b.Time-a.Time)
		area, span = area+point*float64(hi-lo), span+hi-lo
	}
	if span == 0 {
		return point
	}
	return area / float64(span)
}

// aggregate returns the aggregate of the bucket at start, within the range of a query.
func (m model) aggregate(a chunk.Aggregator, q *Query, start int64) float64 {
	in := m.between(max(start, q.From), min(start+q.Duration-1, q.To))
	n, sum, low, high, squares := float64(len(in)), 0.0, math.Inf(1), math.Inf(-1), 0.0
	for _, x := range in {
		sum, low, high = sum+x.Value, min(low, x.Value), max(high, x.Value)
	}
	for _, x := range in {
		squares += (x.Value - sum/n) * (x.Value - sum/n)
	}
	upTo := m.between(0, min(start+q.Duration-1, q.To))
	switch {
	case a == chunk.Sum:
		return sum
	case a == chunk.Count:
		return n
	case a == chunk.TWA:
		return m.timeWeighted(max(start, q.From), min(start+q.Duration, q.To))
	case a == chunk.Last:
		return upTo[len(upTo)-1].Value
	case n == 0:
		return math.NaN()
	}
	return [...]float64{
		chunk.Min: low, chunk.Max: high, chunk.Avg: sum / n, chunk.First: in[0].Value, chunk.Range: high - low,
		chunk.StdP: math.Sqrt(squares / n), chunk.StdS: math.Sqrt(squares / max(n-1, 1)), chunk.VarP: squares / n, chunk.VarS: squares / max(n-1, 1),
	}[a]
}

// rows answers a query with at most one aggregator.
func (m model) rows(q *Query) (rows []Sample) {
	switch {
	case len(q.Aggregators) == 0:
		rows = slices.DeleteFunc(slices.Clone(m.between(q.From, q.To)), q.rejects)
	case len(m) > 0 && max(q.From, m[0].Time) <= min(q.To, m.last()):
		for start := q.Start(max(q.From, m[0].Time)); start <= min(q.To, m.last()); start += q.Duration {
			if q.Empty || len(m.between(max(start, q.From), min(start+q.Duration-1, q.To))) > 0 {
				rows = append(rows, Sample{Time: max(start, 0), Value: m.aggregate(q.Aggregators[0], q, start)})
			}
		}
	}
	if q.Reverse {
		slices.Reverse(rows)
	}
	return rows[:min(int64(len(rows)), q.Limit)]
}

func near(a, b Sample) bool {
	return a.Time == b.Time && (math.Abs(a.Value-b.Value) <= 1e-7*(1+math.Abs(b.Value)) || math.IsNaN(a.Value) && math.IsNaN(b.Value))
}

func expectRows(t *testing.T, s *Series, q *Query, want []Sample) {
	t.Helper()
	var got []Sample
	must(t, s.Range(q, func(at int64, values []float64) bool {
		got = append(got, Sample{Time: at, Value: values[0]})
		return true
	}))
	for i := range min(len(got), len(want)) {
		if !near(got[i], want[i]) {
			t.Fatalf("%s, %+v: row %d of %d is %v, want %v", s.key.Name, *q, i, len(want), got[i], want[i])
		}
	}
	if n, err := s.Count(q); err != nil || len(got) != len(want) || n != int64(len(want)) {
		t.Fatalf("%s, %+v: got %d rows and counted %d, want %d: %v", s.key.Name, *q, len(got), n, len(want), err)
	}
}

// simulation applies random operations to a series and its model.
type simulation struct {
	t   *testing.T
	rng *rand.Rand
	// all includes the samples that have expired, which still count in the destinations.
	all       model
	retention int64
	rules     []Rule
}

func (m *simulation) cutoff() int64 {
	if m.retention == 0 {
		return 0
	}
	return max(m.all.last()-m.retention, 0)
}

// changeableFrom returns the earliest time whose change affects no bucket with expired samples.
func (m *simulation) changeableFrom() int64 {
	if len(m.rules) == 0 || m.cutoff() == 0 {
		return 0
	}
	return m.cutoff() + m.retention/2
}

func (m *simulation) add(s *Series, at int64) {
	x := Sample{Time: at, Value: m.rng.Float64() * 100}
	policy := Block + Policy(m.rng.IntN(int(KeepSum)))
	var want error
	switch i, found := m.all.index(at); {
	case at < m.cutoff():
		want = ErrTooOld
	case !found:
		m.all = slices.Insert(m.all, i, x)
	case policy == Block:
		want = ErrDuplicate
	default:
		old := m.all[i].Value
		m.all[i].Value = [...]float64{KeepLast: x.Value, KeepFirst: old, KeepMin: min(old, x.Value), KeepMax: max(old, x.Value), KeepSum: old + x.Value}[policy]
	}
	if _, err := s.Add(x, policy); !errors.Is(err, want) {
		m.t.Fatalf("adding %v: got %v, want %v", x, err, want)
	}
}

func (m *simulation) delete(s *Series, from, to int64) {
	want := len(m.all.between(max(from, m.cutoff()), to))
	if n, err := s.Delete(from, to); err != nil || n != int64(want) {
		m.t.Fatalf("deleting %d to %d: got %d, %v; want %d", from, to, n, err, want)
	}
	cutoff := m.cutoff()
	m.all = slices.DeleteFunc(m.all, func(x Sample) bool { return x.Time >= from && x.Time <= to || len(m.rules) == 0 && x.Time < cutoff })
}

func (m *simulation) step(s *Series) {
	rng, last := m.rng, m.all.last()
	earlier := max(last-rng.Int64N(1<<rng.IntN(15)), m.changeableFrom())
	switch op := rng.IntN(10); {
	case op < 3:
		for range rng.IntN(400) {
			m.add(s, m.all.last()+1+rng.Int64N(1<<rng.IntN(6)))
		}
	case op < 8:
		m.add(s, earlier)
	case m.retention > 0 && len(m.rules) > 0: // the model cannot move the cutoff back
		m.delete(s, earlier, min(earlier+rng.Int64N(3000), last-1))
	default:
		m.delete(s, earlier, earlier+rng.Int64N(1<<rng.IntN(14)))
	}
}

func (m *simulation) checkQuery(s *Series) {
	rng, last := m.rng, m.all.last()
	q := Query{From: rng.Int64N(last + 1), Reverse: rng.IntN(2) == 0, Latest: chunk.None, Limit: 1 << rng.IntN(30)}
	switch q.To = q.From + rng.Int64N(1<<rng.IntN(17)); rng.IntN(6) {
	case 0:
		q.ByValue, q.Min, q.Max = rng.IntN(2) == 0, 20, 60
	case 1:
		q.Times = []int64{q.From, q.From + 1, q.From + 2, max(last, q.From+3)}
	default:
		q.Aggregators, q.Empty = []chunk.Aggregator{chunk.Min + chunk.Aggregator(rng.IntN(int(chunk.TWA)))}, rng.IntN(2) == 0
		q.Grid = chunk.Grid{Duration: 5 + rng.Int64N(1<<rng.IntN(16)), Align: rng.Int64N(1000)}
	}
	visible := m.all.between(m.cutoff(), last)
	expectRows(m.t, s, &q, visible.rows(&q))
	if info, err := s.Info(); err != nil || info.Samples != int64(len(visible)) {
		m.t.Fatalf("got %+v, %v; want %d samples", info, err, len(visible))
	}
}

// checkRules checks that each destination has the closed buckets, and Latest the open one.
func (m *simulation) checkRules(s *Series) {
	for _, r := range m.rules {
		d, err := s.dest(&r)
		must(m.t, err)
		want := m.all.rows(&Query{To: 1 << 60, Limit: math.MaxInt64, Aggregators: []chunk.Aggregator{r.Aggregator}, Grid: r.Grid})
		q := Query{To: math.MaxInt64, Limit: math.MaxInt64, Latest: chunk.None}
		expectRows(m.t, d, &q, want[:max(len(want)-1, 0)])
		q.Latest, err = d.Latest()
		must(m.t, err)
		expectRows(m.t, d, &q, want)
	}
}

func TestModel(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	for i := range max(seeds.Cases(8), 2) {
		m := simulation{t: t, rng: rand.New(rand.NewPCG(seeds.Next(t), uint64(i))), retention: int64(i%2) * 15_000}
		k, o := store.Key(fmt.Sprintf("{s}%d", i)), plain
		o.Retention = m.retention
		must(t, store.Update(func(txn *engine.Txn) error {
			s := New(txn, k, o, sameSlot)
			for j, a := range []chunk.Aggregator{chunk.TWA, chunk.Min + chunk.Aggregator(m.rng.IntN(int(chunk.VarS)))} {
				if i%8 < 6 {
					r := Rule{Dest: fmt.Appendf(nil, "%s:%d", k.Name, j), Aggregator: a, Duration: 50 + m.rng.Int64N(900), Align: m.rng.Int64N(99)}
					must(t, s.CreateRule(New(txn, store.Key(string(r.Dest)), plain, sameSlot), a, r.Grid))
					m.rules = append(m.rules, r)
				}
			}
			return s.Save()
		}, k))
		for step := range 150 {
			must(t, store.Update(func(txn *engine.Txn) error {
				s, err := Open(txn, k, sameSlot)
				must(t, err)
				m.step(s)
				must(t, s.Save())
				if m.checkQuery(s); step%10 == 9 {
					m.checkRules(s)
				}
				if step >= 75 { // a purge must not change any later result
					err = scrub(txn, k, true)
				}
				return err
			}, k))
		}
	}
}
