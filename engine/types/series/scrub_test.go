package series

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/erasetest"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// TestPurgeExpiredSamples checks that a purge leaves exactly the samples within the retention.
// Samples are compressed, so it reads what is stored instead of searching the files.
func TestPurgeExpiredSamples(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ written, retained int }{{5, 2}, {5000, 2}, {5000, 1500}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			store, o := newStore(t), plain
			o.Retention = int64(c.retained-1) * 1000
			k := store.Key("series")
			must(t, store.Update(func(tx *engine.Txn) error { return appendSamples(o, c.written)(tx, k) }, k))
			stored := func() (n int) {
				must(t, store.View(func(tx *engine.Txn) error {
					s, err := Open(tx, k, nil)
					if err != nil {
						return err
					}
					return s.samples(0, math.MaxInt64, false, func(Sample) bool { n++; return true })
				}, k))
				return n
			}
			if n := stored(); n <= c.retained {
				t.Fatalf("wrong control: only %d samples are stored", n)
			}
			_, err := store.Purge(t.Context(), nil)
			must(t, err)
			if n := stored(); n != c.retained {
				t.Errorf("%d samples are stored, want %d", n, c.retained)
			}
		})
	}
}

func TestPurgeErasesNamesInRules(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	store := newStoreOn(t, fs)
	anySlot := func(_ engine.Key, name []byte) (engine.Key, bool, error) { return store.Key(string(name)), true, nil }
	gone := []string{erasetest.Marker(), erasetest.Marker()}
	source, dest, other := store.Key("source"), store.Key("dest"), store.Key("other")
	goneDest, goneSource := store.Key(gone[0]), store.Key(gone[1])
	all := []engine.Key{source, dest, other, goneDest, goneSource}
	must(t, store.Update(func(tx *engine.Txn) error {
		s, grid := New(tx, source, plain, anySlot), chunk.Grid{Duration: 10}
		must(t, s.CreateRule(New(tx, goneDest, plain, anySlot), chunk.Sum, grid))
		must(t, s.CreateRule(New(tx, dest, plain, anySlot), chunk.Sum, grid))
		s = New(tx, goneSource, plain, anySlot)
		must(t, s.CreateRule(New(tx, other, plain, anySlot), chunk.Sum, grid))
		_, err := tx.Delete(goneDest)
		must(t, err)
		_, err = tx.Delete(goneSource)
		return err
	}, all...))

	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	migrating := func(uint16) bool { return true }
	if _, err := store.Reclaim(ctx, engine.ReclaimOptions{Migrating: migrating}, nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v during a migration, want a timeout", err)
	}
	offset, err := store.Reclaim(t.Context(), engine.ReclaimOptions{KeepLinks: true, Migrating: migrating}, nil)
	must(t, err)
	_, err = store.PurgeTo(t.Context(), offset, nil)
	must(t, err)
	erasetest.Require(t, fs, "data", gone...)

	_, err = store.Purge(t.Context(), nil)
	must(t, err)
	erasetest.Forbid(t, fs, "data", gone...)
	must(t, store.View(func(tx *engine.Txn) error {
		s, err := Open(tx, source, anySlot)
		must(t, err)
		l, err := s.Links()
		if len(l.Rules) != 1 || string(l.Rules[0].Dest) != "dest" {
			t.Errorf("got %+v, want the rule for dest", l)
		}
		return err
	}, all...))
}

// A twin that is not purged gives the expected aggregates.
func TestPurgeErasesExpiredSamplesOfOpenBucket(t *testing.T) {
	t.Parallel()
	fs, o := vfs.NewMem(), plain
	o.Retention, o.Policy = 25, KeepLast
	store, twin := newStoreOn(t, fs), newStore(t)
	k := store.Key("{s}")
	update := func(store *engine.Store, fn func(s *Series)) {
		t.Helper()
		must(t, store.Update(func(tx *engine.Txn) error {
			s, err := Open(tx, k, sameSlot)
			if err != nil {
				s = New(tx, k, o, sameSlot)
			}
			fn(s)
			return s.Save()
		}, k))
	}
	add := func(s *Series, samples ...Sample) {
		for _, x := range samples {
			_, err := s.Add(x, 0)
			must(t, err)
		}
	}
	// The first expired sample is the result of the aggregator "first", and the minimum.
	secret := Sample{Time: 30, Value: math.Pi}
	for _, store := range []*engine.Store{store, twin} {
		update(store, func(s *Series) {
			for a := chunk.Min; a <= chunk.CountAll; a++ {
				must(t, s.CreateRule(New(s.txn, store.Key(fmt.Sprint("{s}", a)), plain, sameSlot), a, chunk.Grid{Duration: 100}))
			}
			add(s, Sample{Time: 10, Value: 1}, Sample{Time: 20, Value: 9}, secret, Sample{Time: 50, Value: 4}, Sample{Time: 70, Value: 5})
		})
	}
	_, err := store.Purge(t.Context(), nil)
	must(t, err)
	erasetest.Forbid(t, fs, "data", string(chunk.AppendFloat(nil, secret.Value)))
	update(store, func(s *Series) {
		must(t, s.samples(0, s.cutoff()-1, false, func(x Sample) bool { t.Errorf("%v is stored", x); return true }))
	})

	var results [2][]Sample
	for i, store := range []*engine.Store{store, twin} {
		update(store, func(s *Series) {
			add(s, Sample{Time: 60, Value: 7}, Sample{Time: 70, Value: 2}, Sample{Time: 110, Value: 3})
			for _, r := range s.decodedLinks().Rules {
				d, err := s.dest(&r)
				must(t, err)
				results[i] = append(results[i], d.Last())
			}
		})
	}
	for i, want := range results[1] {
		if got := results[0][i]; got.Exists() != want.Exists() || want.Exists() && !near(got, want) {
			t.Errorf("%s: got %v after a late sample and a duplicate, want %v", chunk.Min+chunk.Aggregator(i), got, want)
		}
	}
}
