package aggregate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/tools/seeds"
)

func testSchema(t testing.TB, on string) *schema.Schema {
	text := "ON HASH SCHEMA kind TAG tags TAG price NUMERIC stock NUMERIC"
	if on == "json" {
		text = "ON JSON SCHEMA $.kind AS kind TAG SORTABLE $.price AS price NUMERIC"
	}
	s, err := schema.Parse(strings.Fields(text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// parseRows parses lines of "key name=value ...".
func parseRows(text string) (rows []expr.Row) {
	for line := range strings.SplitSeq(text, "\n") {
		words := strings.Fields(line)
		row := expr.Row{{Name: KeyColumn, Value: expr.StringValue(words[0])}}
		for _, word := range words[1:] {
			name, value, _ := strings.Cut(word, "=")
			if f, err := strconv.ParseFloat(value, 64); err == nil {
				row = row.Set(name, expr.NumberValue(f))
			} else {
				row = row.Set(name, expr.StringValue(value))
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// supply returns the columns of a document that a shard would supply.
func supply(w Wanted, doc expr.Row) (row expr.Row) {
	for _, c := range doc {
		if w.All || c.Name == KeyColumn || c.Name == "distance" || slices.Contains(w.Fields, c.Name) ||
			c.Name == ScoreColumn && w.Scores {
			row = append(row, c)
		}
		for _, p := range w.Load {
			if p.Identifier == c.Name {
				row = row.Set(p.As, c.Value)
			}
		}
	}
	return row
}

// start runs a pipeline on documents that are distributed round-robin over the shards.
func start(p *Pipeline, docs []expr.Row, shards int, e Env) *Rows {
	sources := make([]Source, shards)
	for i := range sources {
		var rows []expr.Row
		for j := i; j < len(docs); j += shards {
			rows = append(rows, supply(p.Wanted(), docs[j]))
		}
		sources[i] = p.Shard(fromRows(rows), e)
	}
	return p.Combine(sources, e)
}

// render reads and closes a result.
func render(ctx context.Context, rows *Rows) string {
	var out strings.Builder
	err := each(ctx, rows, func(row expr.Row) error {
		words := make([]string, len(row))
		for i, c := range row {
			words[i] = c.Name + "=" + fmt.Sprintf([...]string{"null%s", "%s", "%s", "[%s]"}[c.Value.Kind], c.Value)
		}
		fmt.Fprintf(&out, "{%s}\n", strings.Join(words, " "))
		return nil
	})
	if err = errors.Join(err, rows.Close()); err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprint(out.String(), "total ", rows.Total())
}

func spilling(memory int) Env { return Env{Memory: memory, TempDir: "tmp", FS: vfs.NewMem()} }

// TestDataDriven supports these commands:
//
//	docs: replaces the documents, one on each line.
//	run [json] [knn=K]: runs a pipeline on one shard, and again with spilling on three.
//	parse [json]: reports the error or the wanted columns of the pipeline on each line.
//	fuse text=(key,...) vectors=(key,...) [linear]: scores come from __score and distance.
func TestDataDriven(t *testing.T) {
	datadriven.Walk(t, "testdata/pipelines", func(t *testing.T, path string) {
		var docs []expr.Row
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s, spec := testSchema(t, "hash"), Spec{Args: strings.Fields(d.Input)}
			if d.HasArg("json") {
				s = testSchema(t, "json")
			}
			switch d.Cmd {
			case "docs":
				docs = parseRows(d.Input)
				return ""
			case "parse":
				return parseLines(s, d.Input)
			case "fuse":
				return fuse(t, d, s, spec, docs)
			}
			var k int
			var yielded []string
			if d.MaybeScanArgs(t, "knn", &k) {
				yielded = []string{"distance"}
			}
			p, err := Parse(s, spec, yielded)
			if err != nil {
				t.Fatal(err)
			}
			if yielded != nil {
				p = p.Nearest(k, "distance")
			}
			want := render(t.Context(), start(p, docs, 1, Env{}))
			if got := render(t.Context(), start(p, docs, 3, spilling(8))); got != want {
				t.Errorf("%s: three shards return\n%s", d.Pos, got)
			}
			return want
		})
	})
}

func parseLines(s *schema.Schema, input string) string {
	var out strings.Builder
	for line := range strings.SplitSeq(input, "\n") {
		if p, err := Parse(s, Spec{Args: strings.Fields(line)}, nil); err != nil {
			fmt.Fprintf(&out, "%s => %v\n", line, err)
		} else {
			fmt.Fprintf(&out, "%s => %+v\n", line, p.Wanted())
		}
	}
	return out.String()
}

func fuse(t *testing.T, d *datadriven.TestData, s *schema.Schema, spec Spec, docs []expr.Row) string {
	f := Fusion{Constant: 1}
	if d.HasArg("linear") {
		f = Fusion{Linear: true, Alpha: 0.25, Beta: 2, TextAs: "text", VectorAs: "similarity", As: "both"}
	}
	h, err := ParseHybrid(s, spec, f)
	if err != nil {
		t.Fatal(err)
	}
	ranking := func(arg, column string) (list []Candidate) {
		var keys []string
		d.ScanArgs(t, arg, &keys)
		for _, key := range keys {
			doc := docs[slices.IndexFunc(docs, func(doc expr.Row) bool { return doc[0].Value.Str == key })]
			score, _ := doc.Get(column)
			list = append(list, Candidate{key, score.Num, supply(h.Wanted(), doc)})
		}
		return list
	}
	return render(t.Context(), h.Fuse(ranking("text", ScoreColumn), ranking("vectors", "distance"), Env{}))
}

// randomDocs returns documents in order of key. Their numbers are integers, so sums are exact.
func randomDocs(r *rand.Rand, n int) []expr.Row {
	lines := make([]string, n)
	for i := range lines {
		lines[i] = fmt.Sprintf("doc:%05d tags=t%d,t%d stock=%d", i, r.IntN(5), r.IntN(40), r.IntN(1000))
		if r.IntN(8) > 0 {
			lines[i] += fmt.Sprintf(" kind=k%d", r.IntN(12))
		}
		if r.IntN(8) > 0 {
			lines[i] += fmt.Sprintf(" price=%d", r.IntN(30)-10)
		}
	}
	return parseRows(strings.Join(lines, "\n"))
}

// randomPipeline returns steps that all read and produce the columns kind, price and stock.
func randomPipeline(r *rand.Rand) string {
	pick := func(options ...string) string { return options[r.IntN(len(options))] }
	text := "LOAD 5 __key kind price stock tags " + pick("", "APPLY split(@tags) AS kind ")
	for range 1 + r.IntN(4) {
		text += pick(
			"FILTER exists(@price)&&@price>-5",
			"APPLY @stock%7 AS stock",
			"SORTBY 4 @kind "+pick("ASC", "DESC")+" @price DESC "+pick("", "MAX 3", "MAX 1000"),
			fmt.Sprint("SORTBY 1 @stock LIMIT ", r.IntN(20), " ", 1+r.IntN(100)),
			"GROUPBY 1 @kind REDUCE "+pick("SUM", "MIN", "MAX", "COUNT_DISTINCT", "FIRST_VALUE")+" 1 @price AS price"+
				" REDUCE COUNT 0 AS stock REDUCE TOLIST 1 @price REDUCE AVG 1 @stock REDUCE QUANTILE 2 @stock 0.3",
			"GROUPBY 2 @price @kind REDUCE FIRST_VALUE 4 @stock BY @stock "+pick("ASC", "DESC")+" AS stock",
		) + " "
	}
	return text + pick("", "", "LIMIT 2 15", "LIMIT 0 0")
}

func mustParse(t testing.TB, text string) *Pipeline {
	p, err := Parse(testSchema(t, "hash"), Spec{Args: strings.Fields(text)}, nil)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return p
}

func TestShardsAndSpillsDoNotChangeResults(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range seeds.Cases(200) {
		docs, text := randomDocs(r, 1+r.IntN(150)), randomPipeline(r)
		p := mustParse(t, text)
		want := render(t.Context(), start(p, docs, 1, Env{}))
		if strings.HasPrefix(want, "error") {
			t.Fatalf("%s: %s", text, want)
		}
		shards, e := 1+r.IntN(5), spilling(1<<(9+r.IntN(10)))
		if got := render(t.Context(), start(p, docs, shards, e)); got != want {
			t.Fatalf("%s\n%d shards with %d bytes:\n%s\nwant:\n%s", text, shards, e.Memory, got, want)
		}
		if left, _ := e.FS.List(e.TempDir); len(left) > 0 {
			t.Fatalf("%s: files remain: %q", text, left)
		}
	}
}

// TestGroupLargerThanMemory compares a spilled run with a direct computation, on real files.
func TestGroupLargerThanMemory(t *testing.T) {
	docs := randomDocs(rand.New(rand.NewPCG(seeds.Next(t), 0)), 2000)
	var stocks []float64
	var sum, squares float64
	for _, doc := range docs {
		v, _ := doc.Get("stock")
		stocks, sum, squares = append(stocks, v.Num), sum+v.Num, squares+v.Num*v.Num
	}
	slices.Sort(stocks)
	p := mustParse(t, "GROUPBY 0 REDUCE QUANTILE 2 @stock 0.75 AS q REDUCE COUNT_DISTINCT 1 @stock AS d "+
		"REDUCE STDDEV 1 @stock AS s APPLY floor(@s*@s*1999*2000+0.5) AS s")
	want := fmt.Sprintf("{q=%v d=%d s=%.0f}\ntotal 1", stocks[1499], len(slices.Compact(slices.Clone(stocks))), 2000*squares-sum*sum)
	if got := render(t.Context(), start(p, docs, 2, Env{Memory: 8 << 10, TempDir: t.TempDir()})); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestResultsShareOneBudget(t *testing.T) {
	docs := randomDocs(rand.New(rand.NewPCG(seeds.Next(t), 0)), 100)
	wide := "APPLY format('%s" + strings.Repeat("x", 15_000) + "',@__key) AS s " // 1.5 MB in all
	for _, step := range []string{"SORTBY 1 @s MAX 100", "GROUPBY 1 @s"} {
		p, e := mustParse(t, wide+step), spilling(16<<20)
		e.Budget = &Budget{Limit: 5 << 20}
		var open []*Rows
		for range 8 {
			rows := start(p, docs, 1, e)
			open = append(open, rows)
			if _, _, err := rows.Next(t.Context()); err != nil {
				t.Fatal(err)
			}
			if used := e.Budget.Used(); used == 0 || used > e.Budget.Limit/2 {
				t.Fatalf("%s: %d open results hold %d bytes", step, len(open), used)
			}
		}
		rest := e.Budget.Limit - e.Budget.Used()
		e.Budget.Reserve(int(rest)) // as running steps would
		last := start(p, docs, 1, e)
		if _, _, err := last.Next(t.Context()); err != nil || e.Budget.Used() != e.Budget.Limit {
			t.Fatalf("%s: %d bytes are reserved, %v", step, e.Budget.Used(), err)
		}
		want := render(t.Context(), open[0])
		for i, rows := range append(open[1:], last) {
			if got := render(t.Context(), rows); got != want {
				t.Errorf("%s: result %d differs: %.100s", step, i+1, got)
			}
		}
		if left := e.Budget.Used(); left != rest {
			t.Errorf("%s: closed results hold %d bytes", step, left-rest)
		}
	}
}

func TestElementsOfOneRowSpillAtMemoryLimit(t *testing.T) {
	p := mustParse(t, "APPLY split(@tags) AS l GROUPBY 1 @kind REDUCE TOLIST 1 @l")
	g := p.steps[1].(*groupStep)
	table := &groupTable{step: g, spill: newRun(p.steps, spilling(100_000), false).newSpill(g.ordering(), 1)}
	defer table.close()
	table.reset()
	items := make([]expr.Value, 1000)
	for i := range items {
		items[i] = expr.NumberValue(float64(i))
	}
	row := expr.Row{{}, {Name: "kind", Value: expr.StringValue(strings.Repeat("k", 10_000))}, {Name: "l", Value: expr.ListValue(items)}}
	if err := table.addRow(t.Context(), row); err != nil || len(table.runs) < 90 {
		t.Errorf("10 MB of elements were spilled in %d runs, %v", len(table.runs), err)
	}
}

func TestRandomSample(t *testing.T) {
	docs := randomDocs(rand.New(rand.NewPCG(seeds.Next(t), 0)), 10)
	p := mustParse(t, "GROUPBY 0 REDUCE RANDOM_SAMPLE 2 @__key 5")
	seen := map[string]bool{}
	for range 100 { // a document is missed with a probability of 2^-100
		rows := start(p, docs, 3, Env{})
		row, _, err := rows.Next(t.Context())
		if err = errors.Join(err, rows.Close()); err != nil {
			t.Fatal(err)
		}
		sample := strings.Split(row[0].Value.String(), ",")
		if slices.Sort(sample); len(slices.Compact(sample)) != 5 {
			t.Fatalf("the sample is %q", sample)
		}
		for _, key := range sample {
			seen[key] = true
		}
	}
	if len(seen) != len(docs) {
		t.Errorf("only %v were sampled", seen)
	}
}

func TestMigratingDocumentAppearsOnce(t *testing.T) {
	p := mustParse(t, "LOAD 1 __key SORTBY 1 @price")
	rows := p.Combine([]Source{
		p.Shard(fromRows(parseRows("a price=1\nb price=2")), Env{}),
		p.Shard(fromRows(parseRows("b price=2\nc price=3")), Env{}),
	}, Env{})
	if got := render(t.Context(), rows); strings.Count(got, "{") != 3 {
		t.Errorf("got %s", got)
	}
}

func TestFailures(t *testing.T) {
	docs := randomDocs(rand.New(rand.NewPCG(1, 0)), 100)
	const sorted = "SORTBY 1 @stock MAX 100"
	long := strings.Repeat("x", 20000)
	words := strings.Repeat("a,", 300)
	for _, c := range []struct {
		pipeline string
		env      Env
		want     string
	}{
		{sorted, Env{Memory: 1000}, "more than 1000 bytes of memory"},
		{sorted, Env{Memory: 1000, Disk: 100, TempDir: "tmp", FS: vfs.NewMem()}, "100 bytes of disk space"},
		{sorted, Env{Memory: 1000, TempDir: "tmp", FS: errorfs.Wrap(vfs.NewMem(), errorfs.ErrInjected)}, "temporary file"},
		{sorted, Env{Memory: 1000, TempDir: "tmp", FS: vfs.NewMem(), DiskFull: func() bool { return true }}, "nearly full"},
		{"APPLY format('%s" + long + "',@__key) AS s GROUPBY 0 REDUCE TOLIST 1 @s", spilling(1 << 19), "TOLIST"},
		{"APPLY split('" + words + "') AS a APPLY @a AS b GROUPBY 2 @a @b", Env{}, "expands one row"},
	} {
		if got := render(t.Context(), start(mustParse(t, c.pipeline), docs, 1, c.env)); !strings.Contains(got, c.want) {
			t.Errorf("%.40s: got %.100s, want %q", c.pipeline, got, c.want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got := render(ctx, start(mustParse(t, sorted), docs, 2, Env{})); got != "error: context canceled" {
		t.Errorf("after cancellation: %s", got)
	}
	foreign := mustParse(t, "GROUPBY 1 @kind").Combine([]Source{fromRows(slices.Clone(docs))}, Env{})
	if got := render(t.Context(), foreign); !strings.Contains(got, "malformed") {
		t.Errorf("with rows that are not partial groups: %s", got)
	}
}

func TestPipelineLimits(t *testing.T) {
	for text, want := range map[string]string{
		strings.Repeat("FILTER 1 ", MaxSteps+1):                       "steps",
		"LOAD 4000" + strings.Repeat(" a", 4000):                      "properties",
		strings.Repeat("FILTER '"+strings.Repeat("x", 60000)+"' ", 5): "longer than",
	} {
		_, err := Parse(testSchema(t, "hash"), Spec{Args: strings.Fields(text)}, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got error %v, want %q", text, err, want)
		}
	}
}

// FuzzPipeline checks that no pipeline panics, and that spilling does not change its result.
func FuzzPipeline(f *testing.F) {
	r := rand.New(rand.NewPCG(1, 0))
	for range 8 {
		f.Add(randomPipeline(r))
	}
	f.Add("LOAD * ADDSCORES LIMIT 1 2 SORTBY 1 other MAX 0 GROUPBY 0 REDUCE STDDEV 1 x AS y")
	s, docs := testSchema(f, "hash"), randomDocs(r, 20)
	f.Fuzz(func(t *testing.T, text string) {
		spec := Spec{Args: strings.Fields(text)}
		if h, err := ParseHybrid(s, spec, Fusion{}); err == nil {
			render(t.Context(), h.Fuse([]Candidate{{"a", 1, docs[0]}}, []Candidate{{"b", 1, docs[1]}}, Env{}))
		}
		p, err := Parse(s, spec, nil)
		if err != nil {
			return
		}
		want, got := render(t.Context(), start(p, docs, 1, Env{})), render(t.Context(), start(p, docs, 1, spilling(2000)))
		inexact := slices.ContainsFunc([]string{"RANDOM", "STDDEV", "SUM", "AVG"}, func(name string) bool {
			return strings.Contains(strings.ToUpper(text), name)
		})
		if got != want && !inexact {
			t.Fatalf("with spilling:\n%s\nwithout:\n%s", got, want)
		}
	})
}

func TestLargeRowsAreMergedInSeveralPasses(t *testing.T) {
	s := newRun(nil, spilling(100<<10), false).newSpill(orderBy(nil), math.MaxInt)
	defer s.close()
	const runs = 5
	for i := range runs {
		row := expr.Row{{Value: expr.NumberValue(float64(-i))}, {Value: expr.StringValue(strings.Repeat("x", maxUnreservedBytes))}}
		if err := s.write(t.Context(), fromRows([]expr.Row{row})); err != nil {
			t.Fatal(err)
		}
	}
	written, next := s.size, 1-runs
	rows, err := s.finish(t.Context(), nil)
	if err != nil || s.size <= 2*written {
		t.Fatalf("%d bytes became %d, want several merges (%v)", written, s.size, err)
	}
	err = each(t.Context(), rows, func(row expr.Row) error {
		if row[0].Value.Num == float64(next) {
			next++
		}
		return nil
	})
	if err != nil || next != 1 {
		t.Errorf("the rows are in order up to %d (%v)", next, err)
	}
}
