package series

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series/chunk"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/seeds"
)

var plain = Options{ChunkSize: 4096, Policy: KeepLast}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newStore returns a store that is checked at the end of the test.
func newStore(t testing.TB) *engine.Store { return newStoreOn(t, vfs.NewMem()) }

func newStoreOn(t testing.TB, fs vfs.FS) *engine.Store {
	s, err := engine.Open("data", engine.Options{FS: fs, CacheBytes: 4 << 20, MemTableBytes: 4 << 20, FreeSpaceReserve: 1, Verify: types.Verify, Scrubber: types.Scrubber})
	must(t, err)
	t.Cleanup(func() {
		report, err := s.Check(context.Background())
		must(t, err)
		must(t, cmp.Or(report.Err(), s.Close()))
	})
	return s
}

func sameSlot(from engine.Key, name []byte) (engine.Key, bool, error) {
	from.Name = name
	return from, true, nil
}

// appendSamples returns a function that appends n samples, and sets the labels.
func appendSamples(o Options, n int, labels ...[]byte) typetest.Write {
	return func(t *engine.Txn, k engine.Key) error {
		s, err := Open(t, k, nil)
		if errors.Is(err, types.ErrNoKey) {
			s, err = New(t, k, o, nil), nil
		}
		for i := 0; i < n && err == nil; i++ {
			_, err = s.Add(Sample{Time: s.Last().Time + 1000, Value: float64(i) / 3}, 0)
		}
		if err != nil {
			return err
		}
		return cmp.Or(s.SetLabels(labels), s.Save())
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	other := Options{Retention: 50_000, ChunkSize: 48, Uncompressed: true, Policy: KeepSum, IgnoreTime: 3, IgnoreValue: 0.5}
	typetest.Run(t, Code, map[string]typetest.Write{
		"inline":       appendSamples(plain, 3),
		"uncompressed": appendSamples(other, 100, []byte("room"), []byte("hall")),
		"chunks":       appendSamples(plain, 1500),
	})
}

func TestStoredForm(t *testing.T) {
	t.Parallel()
	l := Links{Rules: []Rule{{[]byte("d"), chunk.Avg, chunk.Grid{Duration: 10, Align: 3}, 7, nil}}}
	s := state{options: Options{5, 48, true, KeepSum, 2, 1}, labeled: true, fingerprint: fingerprintOf(nil), chunks: 1, links: l.encode()}
	s.tail.Append(Sample{Time: 9, Value: 2})
	const want = "3e0530" + "023ff0000000000000" + "cbf29ce484222325" + "01" + "07000164040a0307" +
		"01" + "094000000000000000" + "004000000000000000" + "00202000"
	if got := hex.EncodeToString(s.encode(nil)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestCountersTakeThreeBytesASample(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	k, n := store.Key("counter"), seeds.Cases(100_000)
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for _, step := range []int{1, 100, 1000} {
		must(t, store.Update(func(txn *engine.Txn) error {
			s, x := New(txn, k, plain, nil), Sample{Time: 1.7e12}
			for range n {
				x.Time, x.Value = x.Time+15_000, x.Value+float64(1+rng.IntN(step))
				_, err := s.Add(x, 0)
				must(t, err)
			}
			info, err := s.Info()
			size := float64(info.Bytes) / float64(n)
			if t.Logf("steps of up to %d: %.2f bytes a sample", step, size); size > 3 {
				t.Fail()
			}
			return cmp.Or(err, s.Save())
		}, k))
	}
}

// withRules returns the payload of a series that has a rule for every aggregator.
func withRules(t testing.TB, store *engine.Store, o Options) (payload []byte, links []byte) {
	k := store.Key("source")
	must(t, store.Update(func(txn *engine.Txn) error {
		s, l := New(txn, k, o, nil), Links{}
		for a := chunk.Min; a <= chunk.CountAll; a++ {
			l.Rules = append(l.Rules, Rule{Dest: []byte(a.String()), Aggregator: a, Duration: 5000, Align: 7})
		}
		must(t, cmp.Or(s.saveLinks(l), appendSamples(o, 60)(txn, k)))
		rec, _, err := txn.Get(k)
		must(t, err)
		payload, err = rdb.Dump(nil, txn, k, rec, math.MaxInt64)
		links = l.encode()
		return err
	}, k))
	return payload, links
}

func TestRulesSurviveSerialization(t *testing.T) {
	t.Parallel()
	store := newStore(t)
	for _, o := range []Options{plain, {ChunkSize: 48, Policy: Block, Uncompressed: true}} {
		payload, want := withRules(t, store, o)
		loaded, err := rdb.Load(payload, math.MaxInt32)
		must(t, err)
		k := store.Key("restored")
		must(t, store.Update(func(txn *engine.Txn) error {
			must(t, rdb.Store(txn, k, &loaded, 0))
			s, err := Open(txn, k, nil)
			if err == nil && !slices.Equal(s.links, want) {
				t.Errorf("got the rules %+v", s.decodedLinks())
			}
			return err
		}, k))
	}
}

// A payload is either rejected or stored as a value that can be read.
func FuzzRestore(f *testing.F) {
	const footerLen = 10
	store := newStore(f)
	var footer []byte
	for _, o := range []Options{plain, {ChunkSize: 48, Policy: Block, Uncompressed: true}} {
		payload, _ := withRules(f, store, o)
		f.Add(payload[:len(payload)-footerLen])
		footer = payload[len(payload)-footerLen:]
	}
	k := store.Key("restored")
	f.Fuzz(func(t *testing.T, body []byte) {
		loaded, _, err := rdb.OpenBare(slices.Concat(body, footer), 1<<20)
		if err != nil || loaded.Type != Code {
			return
		}
		err = store.Update(func(txn *engine.Txn) error {
			if err := rdb.Store(txn, k, &loaded, 0); err != nil {
				return err
			}
			rec, _, err := txn.Get(k)
			must(t, err)
			_, err = verify(rec)
			must(t, err)
			_, err = rdb.Dump(nil, txn, k, rec, math.MaxInt64)
			return err
		}, k)
		if !errors.Is(err, rdb.ErrFormat) {
			must(t, err)
		}
	})
}
