package search

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/source"
)

// numbered joins count copies of format, each with its own number.
func numbered(format string, count int) string {
	items := make([]string, count)
	for i := range items {
		items[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(items, ",")
}

// All values but the first two are below the fixture's limit of 1 MiB, and grow when analyzed.
func TestLargeDocumentFailsQueries(t *testing.T) {
	t.Parallel()
	array := func(item string, count int) string { return "[" + strings.Repeat(item+",", count) + item + "]" }
	for _, c := range []struct{ path, kind, small, large string }{
		{"f", "TEXT", "x", strings.Repeat("x", 2<<20)},
		{"$", "TEXT", `"x"`, `"` + strings.Repeat("x", 2<<20) + `"`},
		{"f", "TEXT", "x", numbered("w%d", 40_000)},
		{"f", "TEXT", "x", strings.Repeat("x ", 400_000)},
		{"f", "TAG", "x", numbered("w%d", 40_000)},
		{"$", "TAG", `"x"`, "[" + numbered(`"w%d"`, 40_000) + "]"},
		{"$", "NUMERIC", "1", array("1", 150_000)},
		{"$", "GEO", `"1,1"`, array(`"1,1"`, 120_000)},
		{"$[*]", "VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2", "[[1]]", array("[1]", 70_000)},
	} {
		t.Run(c.path+" "+strings.Fields(c.kind)[0], func(t *testing.T) {
			on, set := "HASH", "HSET"
			if c.path != "f" {
				on, set = "JSON", "JSON.SET"
			}
			f := declare(t, "ON "+on+" SCHEMA "+c.path+" AS f "+c.kind)
			f.write(set, "k", "f", c.small)
			f.write(set, "small", "f", c.small)
			if res := f.search(request("*")); res.Total != 2 {
				t.Fatalf("got %d small documents, want 2", res.Total)
			}

			// A transaction evaluates its own writes without the index.
			txn := f.store.NewTxn()
			txn.LockWorld()
			defer txn.Discard()
			must(t, apply(txn, f.store.Key("k"), []string{set, "k", "f", c.large}))
			wantError := func(txn *engine.Txn) {
				t.Helper()
				if _, err := f.gather(txn, request("*"), 1); err == nil || !strings.Contains(err.Error(), `key "k" cannot be indexed`) {
					t.Errorf("got %v, want an error that names the key", err)
				}
				partial := request("*")
				partial.AllowPartial = true
				res, err := f.gather(txn, partial, 1)
				if must(t, err); res.Total != 1 || len(res.Warnings) != 1 {
					t.Errorf("got %d documents and the warnings %q, want one of each", res.Total, res.Warnings)
				}
			}
			wantError(txn)
			must(t, txn.Commit())
			wantError(nil)
			f.reopenIndexes()
			wantError(nil)

			info, err := f.indexes.Info(t.Context(), 0, "i")
			if must(t, err); info.Docs != 1 || info.LastErrorKey != "k" || !strings.Contains(info.LastError, "total-memory") {
				t.Errorf("got %+v, want one document and a failure of k", info)
			}
			f.write(set, "k", "f", c.small)
			if res := f.search(request("*")); res.Total != 2 {
				t.Errorf("got %d documents after the correction, want 2", res.Total)
			}
			f.write(set, "k", "f", c.large)
			wantError(nil)
			f.write("DEL", "k")
			f.search(request("*"))
		})
	}
}

func TestLargeShapeFailsOnlyShapeQueries(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA s GEOSHAPE FLAT")
	f.write("HSET", "k", "s", "POLYGON(("+numbered("%d 0", 10_001)+",0 1))")
	within := request("@s:[INTERSECTS $p]")
	within.Options.Params = map[string][]byte{"p": []byte("POINT(1 0.5)")}
	for _, step := range []func(){func() {}, func() { f.write("HSET", "k", "other", "x") }, f.reopenIndexes} {
		step()
		if res := f.search(request("*")); res.Total != 1 {
			t.Errorf("got %d documents, want 1", res.Total)
		}
		if _, err := f.gather(nil, within, 1); err == nil || !strings.Contains(err.Error(), "simplify the shape") {
			t.Errorf("got %v, want an error about the shape", err)
		}
	}
	f.write("HSET", "k", "s", "POLYGON((0 0,10000 0,0 1))")
	if res := f.search(within); res.Total != 1 {
		t.Errorf("got %d shapes after the correction, want 1", res.Total)
	}
}

func TestSortByLongValues(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA t TEXT")
	common := strings.Repeat("x", 300)
	for key, value := range map[string]string{"a": common + "3", "b": common + "1", "c": common + "2", "d": common[:40], "e": common[:40] + "y"} {
		f.write("HSET", key, "t", value)
	}
	r := request("*")
	r.SortBy, r.Load, r.Limit = "t", nil, 3
	f.expect(r, "5 d b c")
	r.Descending = true
	f.expect(r, "5 e a c")
}

func TestLargeDocumentsAreLoadedInTurn(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA t TEXT")
	f.write("HSET", "small", "t", "mouse")
	f.write("HSET", "large", "t", "whale", "unindexed", strings.Repeat("x", 2<<20))

	other := f.shard.newRun(t.Context(), nil, &Query{})
	must(t, other.awaitTurn())
	if res := f.search(request("mouse")); len(res.Hits) != 1 {
		t.Errorf("got %d small documents, want 1", len(res.Hits))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := f.shard.Search(ctx, nil, request("whale")); !errors.Is(err, ErrTimeout) {
		t.Errorf("during another query's turn: got %v, want %v", err, ErrTimeout)
	}
	other.close()

	// An idle cursor does not keep its turn.
	rows, err := f.shard.Rows(t.Context(), nil, &request("whale").Query, Wanted{Load: source.Selection{All: true}})
	must(t, err)
	defer rows.Close()
	_, _, err = rows.Next(t.Context())
	must(t, err)
	if res := f.search(request("whale")); res.Bytes() < 2<<20 {
		t.Errorf("got %d bytes, want the large document", res.Bytes())
	}
}
