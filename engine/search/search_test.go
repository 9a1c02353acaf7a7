package search

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/source"
	"github.com/cairndb/cairn/engine/types"
)

// summary prints the total, and each hit with its fields.
func summary(total int64, hits []Hit) string {
	text := strconv.FormatInt(total, 10)
	for _, h := range hits {
		text += " " + string(h.Key)
		for _, c := range h.Fields {
			text += "," + c.Name + "=" + c.Value.String()
		}
	}
	return text
}

func (f *fixture) expect(r *Request, want string) {
	f.t.Helper()
	if res := f.search(r); summary(res.Total, res.Hits) != want {
		f.t.Errorf("%s: got %q, want %q", r.Text, summary(res.Total, res.Hits), want)
	}
}

// searchWithChange runs change after the matches of r are found, and before they are loaded.
func (f *fixture) searchWithChange(r *Request, change func()) string {
	res := f.resultWithChange(r, change)
	return summary(res.Total, res.Hits)
}

func (f *fixture) resultWithChange(r *Request, change func()) *Result {
	x := &searchRun{run: f.shard.newRun(f.t.Context(), nil, &r.Query), r: r}
	defer x.close()
	must(f.t, x.openView(f.t.Context(), x.prepare))
	must(f.t, x.match(f.t.Context(), false))
	change()
	res, err := x.collect(f.t.Context())
	must(f.t, err)
	return Merge(r, []*Result{res})
}

func TestKeysChangeBeforeLoading(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA n NUMERIC")
	for i := range 10 {
		f.write("HSET", "k"+strconv.Itoa(i), "n", strconv.Itoa(i))
	}
	r := request("@n:[0 20]")
	r.SortBy, r.Limit = "n", 6
	got := f.searchWithChange(r, func() {
		f.write("DEL", "k0")
		f.write("HSET", "k1", "n", "21")
		f.write("SET", "k2", "string")
		f.write("HSET", "k3", "n", "5.5")
		f.write("HSET", "k4", "n", "invalid")
		f.write("HSET", "k5", "other", "x")
	})
	if want := "10 k0,n=0 k1,n=1 k2,n=2 k3,n=3 k4,n=4 k5,n=5"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func blob(x float32) string {
	return string(binary.LittleEndian.AppendUint32(nil, math.Float32bits(x)))
}

func TestVectorsChangeBeforeLoading(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
	for text, want := range map[string]string{
		"*=>[KNN 3 @v $v AS d]":                           "3 k0,d=0 k1,d=1 k2,d=4",
		"@v:[VECTOR_RANGE 5 $v]=>{$YIELD_DISTANCE_AS: d}": "3 k0,d=0 k1,d=1 k2,d=4",
	} {
		for i := range 6 {
			f.write("HSET", "k"+strconv.Itoa(i), "v", blob(float32(i)))
		}
		r := request(text)
		r.Options.Params, r.Load, r.SortBy = map[string][]byte{"v": []byte(blob(0))}, &source.Selection{}, "d"
		got := f.searchWithChange(r, func() {
			f.write("DEL", "k0")
			f.write("HSET", "k1", "v", blob(2.5))
		})
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestNoResultContradictsTheQuery(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 50)
	f.create(strings.Fields("SCHEMA g TAG"))
	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	writer.Go(func() {
		for i := range 3000 {
			args := [][]string{{"HSET", "", "g", "yes"}, {"HSET", "", "g", "no"}, {"DEL", ""}}[i%3]
			if err := f.update("k"+strconv.Itoa(i%20), func(t *engine.Txn, k engine.Key) error { return apply(t, k, args) }); err != nil {
				t.Error(err)
			}
		}
		stop()
	})
	for ctx.Err() == nil {
		res := f.search(request("@g:{yes}"))
		for _, h := range res.Hits {
			if g, _ := h.Fields.Get("g"); g.Str != "yes" || int64(len(res.Hits)) != min(10, res.Total) {
				t.Fatalf("got %s", summary(res.Total, res.Hits))
			}
		}
	}
}

func TestExpiry(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA g TAG INDEXMISSING n NUMERIC")
	for _, key := range []string{"field", "key", "stays"} {
		f.write("HSET", key, "g", "x", "n", "1")
	}
	at := f.now.Load() + 1000
	must(t, f.update("key", func(t *engine.Txn, k engine.Key) error {
		rec, _, err := t.Get(k)
		rec.ExpireAt = at
		return errors.Join(err, t.Put(k, rec.Header, rec.Value))
	}))
	must(t, f.update("field", func(t *engine.Txn, k engine.Key) error {
		h, err := types.OpenHash(t, k)
		if err == nil {
			_, err = h.SetExpiry([]byte("g"), at, 0)
		}
		return errors.Join(err, h.Save())
	}))
	names := func(text string) *Request {
		r := request(text)
		r.Load = nil
		return r
	}
	f.expect(names("@g:{x}"), "3 field key stays")
	f.now.Store(at + 1)
	f.expect(names("@g:{x}"), "1 stays")
	f.expect(names("ismissing(@g)"), "1 field")
	if n, _, err := f.shard.Count(t.Context(), nil, &names("*").Query); n != 2 || err != nil {
		t.Errorf("counted %d, %v", n, err)
	}
}

func TestGatherLoadsOnlyWinners(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 100)
	f.create(strings.Fields("SCHEMA n NUMERIC"))
	for i := range 300 {
		f.write("HSET", "k"+strconv.Itoa(i), "n", strconv.Itoa(i))
	}
	r := request("*")
	r.SortBy, r.Offset, r.Limit = "n", 200, 2
	for _, c := range []struct {
		deleted              string // between the first two requests
		want                 string
		shardRequests, loads int
	}{
		{"absent", "300 k200,n=200 k201,n=201", 2, 2},
		{"k200", "299 k201,n=201 k202,n=202", 3, 1 + 2 + 2*64},
	} {
		loads := 0
		f.shardRequests = 0
		res, err := Gather(t.Context(), r, 3, func(ctx context.Context, r *Request) ([]*Result, error) {
			defer f.write("DEL", c.deleted)
			parts, err := f.queryShards(ctx, nil, r, 3)
			for _, p := range parts {
				loads += len(slices.DeleteFunc(slices.Clone(p.Hits), func(h Hit) bool { return !h.Loaded }))
			}
			return parts, err
		})
		must(t, err)
		if got := summary(res.Total, res.Hits); got != c.want || f.shardRequests != c.shardRequests || loads != c.loads {
			t.Errorf("got %q from %d requests and %d loads, want %+v", got, f.shardRequests, loads, c)
		}
	}
}

// A coordinator of an earlier release sends Winners without LoadAll, and uses any returned hits as
// they are.
func TestEarlierCoordinatorGetsNoWinners(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA n NUMERIC")
	f.write("HSET", "k", "n", "1")
	r := request("*")
	r.Winners = []Hit{{Key: []byte("k")}}
	for want, loadAll := range []bool{false, true} {
		r.LoadAll = loadAll
		res, err := f.shard.Search(t.Context(), nil, r)
		if must(t, err); len(res.Hits) != want {
			t.Errorf("LoadAll %t: got %d hits, want %d", loadAll, len(res.Hits), want)
		}
	}
}

func TestSingleShardOmitsEarlierPages(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 100)
	f.create(strings.Fields("SCHEMA n NUMERIC"))
	for i := range 300 {
		f.write("HSET", fmt.Sprintf("k%03d", i), "n", strconv.Itoa(i%30)) // groups of ten tie
	}
	r := request("*")
	r.SortBy, r.Limit = "n", 2
	for offset, want := range map[int]string{
		205: "300 k170,n=20 k200,n=20", 209: "300 k290,n=20 k021,n=21", 299: "300 k299,n=29", 300: "300", 400: "300",
	} {
		r.Offset = offset
		// Two shards answer if slots move after the coordinator has counted one.
		for shards := 1; shards <= 2; shards++ {
			res, err := Gather(t.Context(), r, 1, func(ctx context.Context, r *Request) ([]*Result, error) {
				parts, err := f.queryShards(ctx, nil, r, shards)
				if err == nil && shards == 1 && len(parts[0].Hits) > r.Limit {
					t.Errorf("offset %d: the shard returned %d hits", offset, len(parts[0].Hits))
				}
				return parts, err
			})
			must(t, err)
			if got := summary(res.Total, res.Hits); got != want {
				t.Errorf("offset %d, %d shards: got %q, want %q", offset, shards, got, want)
			}
		}
	}

	r.Offset, r.Skip, r.OmitSkipped = 205, 205, true
	if got, want := f.searchWithChange(r, func() { f.write("DEL", "k170") }), "300 k170,n=20 k200,n=20"; got != want {
		t.Errorf("after a deletion: got %q, want %q", got, want)
	}
}

func TestMergeRemovesDuplicates(t *testing.T) {
	t.Parallel()
	hit := func(key string, score float64) Hit { return Hit{Key: []byte(key), Score: score} }
	res := Merge(request("*"), []*Result{
		{K: -1, Total: 2, Hits: []Hit{hit("moving", 2), hit("b", 1)}, Warnings: []string{"w"}},
		{K: -1, Total: 2, Hits: []Hit{hit("moving", 2), hit("a", 1)}, Warnings: []string{"w"}},
	})
	if got := summary(res.Total, res.Hits); got != "3 moving a b" || len(res.Warnings) != 1 {
		t.Errorf("got %q with the warnings %q", got, res.Warnings)
	}
}

func TestHighlight(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA title AS t TEXT body TEXT g TAG")
	f.write("HSET", "k", "title", "a fox", "body", "foxes run", "g", "fox")
	r := request("fox")
	r.Highlight = &query.HighlightOptions{}
	f.expect(r, "1 k,title=a <b>fox</b>,body=<b>foxes</b> run,g=fox")
	r.Highlight.Fields = []string{"t"}
	r.Load = &source.Selection{Fields: []source.Projection{{Identifier: "t", As: "name"}, {Identifier: "body"}}}
	f.expect(r, "1 k,name=a <b>fox</b>,body=foxes run")
}

func TestProfile(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA t TEXT g TAG")
	f.write("HSET", "1", "t", "fox", "g", "x")
	f.write("HSET", "2", "t", "fox")
	r := request("fox @g:{x}")
	r.Profile = true
	p := f.search(r).Profile[0]
	got := fmt.Sprint(p.Loaded, " ", p.Root.Type, p.Root.Count)
	for _, c := range p.Root.Children {
		got += fmt.Sprint(" ", c.Type, ":", c.Term, c.Count)
	}
	if want := "1 INTERSECT1 TEXT:fox1 TAG:x1"; got != want { // the rarer tag runs first
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTagValues(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA g TAG n NUMERIC")
	f.write("HSET", "1", "g", "B,a")
	q := &Query{Index: "i"}
	if tags, _, err := f.shard.TagValues(t.Context(), nil, q, "g"); err != nil || !slices.Equal(tags, []string{"a", "b"}) {
		t.Errorf("got %q, %v", tags, err)
	}
	for field, want := range map[string]string{"n": "Not a tag field", "x": "No such field"} {
		if _, _, err := f.shard.TagValues(t.Context(), nil, q, field); err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %q", field, err, want)
		}
	}
}

func TestErrors(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
	f.write("HSET", "k", "t", "fox", "large", strings.Repeat("x", 100_000))
	f.limits.MaxResults, f.limits.MaxBytes = 100, 50_000
	for want, change := range map[string]func(r *Request){
		plan.ErrMemory.Error():         func(*Request) {},
		index.ErrNoIndex.Error():       func(r *Request) { r.Index = "other" },
		ErrVersion.Error():             func(r *Request) { r.Version.Counter = 2 },
		"LIMIT exceeds maximum of 100": func(r *Request) { r.Offset, r.Limit = math.MaxInt, math.MaxInt },
		"KNN k exceeds maximum of 100": func(r *Request) { r.Text = "*=>[KNN 101 @v $v]" },
		"Property `x` not loaded":      func(r *Request) { r.SortBy = "x" },
		"No such scorer x":             func(r *Request) { r.Scorer = "x" },
	} {
		r := request("fox")
		r.Options.Params = map[string][]byte{"v": []byte(blob(0))}
		change(r)
		if _, err := f.gather(nil, r, 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	expired, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()
	if _, err := f.shard.Search(expired, nil, request("fox")); !errors.Is(err, ErrTimeout) {
		t.Errorf("after the deadline: got %v", err)
	}
}
