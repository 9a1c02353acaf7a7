package delta

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
)

func noise(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

func TestEncode(t *testing.T) {
	t.Parallel()
	b, x := noise(1, 16<<10), []byte("12345678")
	for name, c := range map[string]struct {
		base, value []byte
		limit       int // 0 if there is no delta
	}{
		"unchanged":      {b, b, 30},
		"overwritten":    {b, slices.Concat(b[:100], x, b[108:9000], x, b[9008:]), 60},
		"longer header":  {b, slices.Concat(x, b), 40},
		"shorter header": {b, b[8:], 30},
		"appended":       {b, slices.Concat(b, x), 40},
		"inserted":       {b, slices.Concat(x, b[8:5000], x, b[5000:]), 60},
		"capped list":    {b, slices.Concat(noise(2, 300), b[:len(b)-200]), 340},
		"moved":          {b, slices.Concat(b[:1000], b[1020:9000], b[1000:1020], b[9000:]), 70},
		"padded":         {b[:2000], slices.Concat(b[:2000], make([]byte, 9000), x), 60},
		"sparse":         {nil, append(make([]byte, 16000), 1), 50},
		"unrelated":      {b, noise(2, len(b)), 0},
		"new":            {nil, b, 0},
		"small":          {b[:MinValue-1], b[:MinValue-1], 0},
		"much shorter":   {b, b[:2000], 0},
	} {
		d, ok := Encode(nil, c.base, c.value, 3)
		if ok != (c.limit > 0) || ok && len(d) > c.limit {
			t.Errorf("%s: got %d bytes, %v; want at most %d", name, len(d), ok, c.limit)
		}
		if got, fits := d.Apply(nil, c.base); ok && (!fits || !bytes.Equal(got, c.value) || len(d.Prefix()) < 3) {
			t.Errorf("%s: the delta does not yield the value", name)
		}
	}
}

func TestEncodingIsStable(t *testing.T) {
	t.Parallel()
	base := noise(1, 2000)
	d, _ := Encode(nil, base, slices.Concat([]byte("ab"), base, make([]byte, 100), []byte("c")), 2)
	if got, want := hex.EncodeToString(d), "db0f9a1a5ad6a09caa383da7da9c5970b710026162d00f0100640001630000"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCorruptDeltaIsNotApplied(t *testing.T) {
	t.Parallel()
	base := noise(1, 2000)
	value := slices.Concat(base[:900], []byte("new"), base[900:], make([]byte, 50))
	d, _ := Encode(nil, base, value, 0)
	for bit := range 8 * len(d) {
		flipped := slices.Clone(d)
		flipped[bit/8] ^= 1 << (bit % 8)
		for _, bad := range []Delta{flipped, d[:bit/8]} {
			if _, ok := bad.Apply(nil, base); ok || len(bad.Prefix()) > len(bad) {
				t.Errorf("%x was applied", bad)
			}
		}
	}
}

// TestReplayOverNewerValues replays short histories, in which values recur, over each of their
// states.
func TestReplayOverNewerValues(t *testing.T) {
	t.Parallel()
	rng, b, key := rand.New(rand.NewPCG(1, 1)), noise(1, 2000), []byte("k")
	values := [][]byte{nil, b, b[5:], slices.Concat(b, b[:9]), slices.Concat(b[:70], b[90:]), make([]byte, 1500)}
	for range 2000 {
		history := [][]byte{values[rng.IntN(len(values))]}
		var batches [2]pebble.Batch
		for i := range 6 {
			batch, v := &batches[i/3], values[rng.IntN(len(values))]
			if d, ok := Encode(nil, history[i], v, 0); ok {
				_ = batch.Merge(key, d, nil)
			} else if v == nil {
				_ = batch.DeleteRange(key, []byte("l"), nil)
			} else {
				_ = batch.Set(key, v, nil)
			}
			history = append(history, v)
		}
		for from, stored := range history {
			var missed bool
			for i := range batches {
				stored, missed = replay(t, &Resolver{Coalesce: rng.IntN(2) == 0}, &batches[i], stored)
			}
			if missed || !bytes.Equal(stored, history[len(history)-1]) {
				t.Fatalf("the replay over state %d has a wrong result; missed the last delta: %v", from, missed)
			}
		}
	}
}

// replay applies a batch to the value of its only key.
func replay(t *testing.T, r *Resolver, b *pebble.Batch, stored []byte) (_ []byte, missed bool) {
	for reader := b.Reader(); len(reader) > 0; {
		if kind, key, value, _, _ := reader.Next(); kind == Kind {
			r.Add(key, value)
		}
	}
	if err := r.Load(nil, func([]byte) ([]byte, error) { return slices.Clone(stored), nil }); err != nil {
		t.Fatal(err)
	}
	err := r.Resolve(b.Repr()[batchrepr.HeaderLen:], func(kind pebble.InternalKeyKind, _, value []byte) error {
		if missed = kind == Kind; kind == pebble.InternalKeyKindSet {
			stored = slices.Clone(value)
		} else if !missed {
			stored = nil
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return stored, missed
}

func BenchmarkEncode(b *testing.B) {
	base := noise(1, 16<<10)
	for name, value := range map[string][]byte{"edited": slices.Concat(base[:9000], []byte{1}, base[9001:]), "unrelated": noise(2, len(base))} {
		b.Run(name, func(b *testing.B) {
			var d Delta
			for b.Loop() {
				d, _ = Encode(d, base, value, 0)
			}
		})
	}
}
