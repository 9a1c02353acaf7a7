package tables

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/tools/seeds"
)

func TestMirrorVisitsOnlyChanges(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	var m mirror[int, int]
	var present [12]bool
	for range 2000 {
		var want, wantAdded, wantRemoved, added []int
		odds := 1 + rng.IntN(20)
		for i := range present {
			if rng.IntN(odds) == 0 {
				if present[i] = !present[i]; present[i] {
					wantAdded = append(wantAdded, i)
				} else {
					wantRemoved = append(wantRemoved, i)
				}
			}
			if present[i] {
				want = append(want, i)
			}
		}
		shared, before := m.items, slices.Clone(m.items)
		removed := m.update(fileList[int]{len(want), func(yield func(fileID, func() int) bool) {
			for _, i := range want {
				yield(i, func() int { return i })
			}
		}}, func(i int) int { added = append(added, i); return i })
		if !slices.Equal(m.items, want) || !slices.Equal(added, wantAdded) || !slices.Equal(removed, wantRemoved) || !slices.Equal(shared, before) {
			t.Fatalf("from %v to %v: got %v, added %v, removed %v; the old list is %v", before, want, m.items, added, removed, shared)
		}
	}
}

func TestBudget(t *testing.T) {
	t.Parallel()
	var b budget
	holders, readable := []byte("---"), true
	var claims [3]claim
	for i := range claims {
		claims[i] = claim{size: 10, revoke: func() { holders[i] = '-' }, grant: func() (int64, bool) {
			if readable {
				holders[i] = 'x'
			}
			return 10, readable
		}}
	}
	expect := func(limit int64, want string, missing int64) {
		t.Helper()
		for b.grantNext(limit) {
		}
		if string(holders) != want || b.missing != missing {
			t.Fatalf("got %s with %d bytes missing, want %s with %d", holders, b.missing, want, missing)
		}
	}
	b.request(&claims[1], 1)
	b.request(&claims[2], 2)
	expect(25, "-xx", 0)
	b.request(&claims[0], 0)
	expect(25, "xx-", 10)
	b.request(&claims[0], 2)
	expect(25, "xx-", 10) // equal ranks do not displace each other
	b.request(&claims[0], 3)
	expect(25, "-xx", 10)
	readable = false
	expect(30, "-xx", 10)
	readable = true
	b.retry(claims[0].failedAt)
	expect(30, "-xx", 10)
	b.retry(time.Now().Add(retryPause))
	expect(30, "xxx", 0)
}

// TestLoaderAccountsForMetadata changes the files while memory and the page cache are scarce.
func TestLoaderAccountsForMetadata(t *testing.T) {
	t.Parallel()
	for _, limit := range []int64{300, 2000, 1 << 30} {
		d := newTestDB(t, Options{MemoryBytes: limit, BufferedBytes: 40 << 10, MaxOpenFiles: 10}, pebble.DBCompressionNone)
		p := &pebbleTest{testDB: d, rng: rand.New(rand.NewPCG(seeds.Next(t), 0)), loader: newLoader(d.set, nil, nil)}
		for range 12 {
			p.write(p.rng, 500)
			p.round(beforeVersion)
			p.check(7)
			var indexes, filters int64
			v, files := d.set.view.Load(), map[*table]bool{}
			for _, e := range slices.Concat(v.runs...) {
				if m := e.table.metadata.Load(); m != nil && !files[e.table] {
					if indexes += m.bytes; m.filter.count > 0 {
						filters += int64(m.filterBlock.Length)
					}
				}
				files[e.table] = true
			}
			for _, e := range v.blobs {
				if m := e.metadata.Load(); m != nil {
					indexes += m.bytes
				}
			}
			if st := v.stats; st.IndexBytes != indexes || st.FilterBytes != filters || filters > limit || st.FileBytes-st.DirectBytes > 40<<10 {
				t.Fatalf("limit %d: got %+v with %d bytes of indexes and %d of filters", limit, st, indexes, filters)
			}
			if got, want := len(p.loader.files), len(files)+len(v.blobs); got != want {
				t.Fatalf("the loader tracks %d files, want %d", got, want)
			}
		}
	}
}
