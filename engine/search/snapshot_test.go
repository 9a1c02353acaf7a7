package search

import (
	"context"
	"errors"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/source"
)

// swapKeys is the number of keys that swap writes.
const swapKeys = 120

// swap moves the tag "on" to the other half of the keys, and stores the turn in all of them.
func (f *fixture) swap(turn int) (err error) {
	t := f.store.NewTxn()
	t.LockWorld()
	defer t.Discard()
	for i := 0; i < swapKeys && err == nil; i++ {
		name, state := "k"+strconv.Itoa(i), []string{"on", "off"}[(i+turn)%2]
		err = apply(t, f.store.Key(name), []string{"HSET", name, "state", state, "turn", strconv.Itoa(turn)})
	}
	return errors.Join(err, t.Commit())
}

func TestQueriesSeeWholeTransactions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 500)
	f.create(strings.Fields("SCHEMA state TAG"))
	must(t, f.swap(0))
	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	writer.Go(func() {
		defer stop()
		for turn := 1; turn < 200 && ctx.Err() == nil; turn++ {
			if err := f.swap(turn); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Duration(turn%8) * 100 * time.Microsecond) // varies the overlap
		}
	})
	r := request("@state:{on}")
	r.Limit, r.Companion = swapKeys, request("@state:{off}")
	for ctx.Err() == nil {
		res := f.search(r)
		if res.Total != swapKeys/2 || len(res.Hits) != swapKeys/2 || res.Companion.Total != swapKeys/2 {
			t.Fatalf("got the totals %d and %d, and %d hits; want %d", res.Total, res.Companion.Total, len(res.Hits), swapKeys/2)
		}
		want, _ := res.Hits[0].Fields.Get("turn")
		for _, h := range append(res.Hits, res.Companion.Hits...) {
			if got, _ := h.Fields.Get("turn"); got.Str != want.Str {
				t.Fatalf("%s: got turn %s, want %s", h.Key, got.Str, want.Str)
			}
		}
	}
}

func TestCursorReadsItsSnapshot(t *testing.T) {
	t.Parallel()
	for label, c := range map[string]struct {
		change func(*fixture)
		want   error
	}{
		"transactions": {func(f *fixture) { must(f.t, errors.Join(f.swap(1), f.swap(2), f.swap(3))) }, nil},
		"deletion":     {func(f *fixture) { f.write("DEL", "k0") }, nil},
		"swap": {func(f *fixture) {
			t := f.store.NewTxn()
			t.LockWorld()
			must(f.t, errors.Join(t.SwapDB(0, 1), t.Commit()))
		}, ErrSnapshot},
		"memory": {func(f *fixture) { must(f.t, f.swap(1)) }, ErrSnapshot},
	} {
		t.Run(label, func(t *testing.T) {
			f := newFixture(t, 0)
			f.create(strings.Fields("SCHEMA state TAG"))
			must(t, f.swap(0))
			if label == "memory" {
				f.limits.MaxBytes = swapKeys * savedOverhead
			}
			rows, err := f.shard.Rows(t.Context(), nil, &request("@state:{on}").Query, Wanted{Load: source.Selection{All: true}})
			must(t, err)
			defer rows.Close()
			c.change(f)
			for n := 0; ; n++ {
				row, ok, err := rows.Next(t.Context())
				if !ok {
					if !errors.Is(err, c.want) || err == nil && n != swapKeys/2 {
						t.Errorf("got %v after %d rows, want %v", err, n, c.want)
					}
					return
				}
				if turn, _ := row.Get("turn"); turn.Str != "0" {
					t.Fatalf("got the row %v, want turn 0", row)
				}
			}
		})
	}
}

// openCursor starts an aggregation that loads whole keys.
func (f *fixture) openCursor(text string) *Rows {
	f.t.Helper()
	rows, err := f.shard.Rows(f.t.Context(), nil, &request(text).Query, Wanted{Load: source.Selection{All: true}})
	must(f.t, err)
	f.t.Cleanup(func() { must(f.t, rows.Close()) })
	return rows
}

func (f *fixture) expectRows(rows *Rows, want int, wantErr error) {
	f.t.Helper()
	for n := 0; ; n++ {
		if _, ok, err := rows.Next(f.t.Context()); !ok {
			if n != want || !errors.Is(err, wantErr) {
				f.t.Errorf("got %d rows and %v, want %d and %v", n, err, want, wantErr)
			}
			return
		}
	}
}

// The test is not parallel, because it measures the allocations of the process.
func TestIdleCursorsCopyOnlyWhatFits(t *testing.T) {
	const cursors, keyBytes = 100, 2 << 20
	f := declare(t, "SCHEMA state TAG")
	f.limits.MaxBytes = 8 << 20
	for i := range 64 {
		f.write("HSET", "large", "state", "on", strconv.Itoa(i), strings.Repeat("x", keyBytes/64))
	}
	var all []*Rows
	for range cursors {
		all = append(all, f.openCursor("*"))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f.write("HSET", "large", "state", "off")
	runtime.ReadMemStats(&after)
	if copies := (after.TotalAlloc - before.TotalAlloc) / keyBytes; copies > cursors/2 {
		t.Errorf("the write allocated %d times the size of the key", copies)
	}
	f.expectRows(all[0], 1, nil)
	f.expectRows(all[cursors-1], 0, ErrSnapshot)
}

func TestAbandonedCursorLeavesMemory(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA state TAG")
	f.limits.MaxBytes = 8 << 20
	write := func(state string, keys int) {
		for i := range keys {
			f.write("HSET", state+strconv.Itoa(i), "state", state, "data", strings.Repeat("x", 100<<10))
		}
	}
	write("old", 90)
	write("new", 25) // more than a query may use regardless of others
	f.openCursor("*")
	write("old", 90)
	rows := f.openCursor("@state:{new}")
	write("new", 25)
	f.expectRows(rows, 25, nil)
}

func TestLostKeysDoNotFailOtherKeys(t *testing.T) {
	t.Parallel()
	s := new(snapshot)
	s.memory.Limit = 1
	name := func(i int) []byte { return []byte(strconv.Itoa(i)) }
	const lost = 50_000
	for i := range lost {
		s.save(name(i), new(savedKey))
	}
	for i := range 2 * lost {
		if _, err := s.find(name(i)); errors.Is(err, ErrSnapshot) != (i < lost) {
			t.Fatalf("key %d: got %v", i, err)
		}
	}
	s.save(name(lost), new(savedKey)) // one too many to record
	for _, i := range []int{0, lost} {
		if _, err := s.find(name(i)); !errors.Is(err, ErrSnapshot) {
			t.Errorf("key %d: got %v, want %v", i, err, ErrSnapshot)
		}
	}
}

func TestQueryWaitsForTheFirstBuild(t *testing.T) {
	t.Parallel()
	const docs = 12_000 // more than a small database
	f := newFixture(t, 0)
	for i := range docs {
		f.write("HSET", strconv.Itoa(i), "a", "1", "b", "1")
	}
	for version, c := range []struct{ schema, text string }{{"a NUMERIC", "@a:[1]"}, {"a NUMERIC b NUMERIC", "@b:[1]"}} {
		blocker := f.store.NewTxn() // keeps the follower from finishing
		_, err := f.indexes.Put(t.Context(), index.Entry{Name: "i", Version: index.Version{Counter: uint64(version + 1)}, Args: strings.Fields("SCHEMA " + c.schema)})
		must(t, err)
		blocker.Lock([]uint16{f.store.Key("0").Slot}, true)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		var n int64
		n, _, err = f.shard.Count(ctx, nil, &request(c.text).Query)
		cancel()
		if blocker.Discard(); !errors.Is(err, ErrTimeout) && n != docs {
			t.Errorf("%s: got %d documents and %v, want all or a timeout", c.text, n, err)
		}
		if res := f.search(request(c.text)); res.Total != docs {
			t.Errorf("%s: got %d documents, want %d", c.text, res.Total, docs)
		}
	}
}
