package searchcmd_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/internal/commandtest"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/seeds"
)

// gearShop returns a function that runs a line on a node with five documents. Their vectors are the
// letters a to e, as one INT8 each.
func gearShop(t *testing.T, directives ...string) func(line string) wire.Value {
	c := commandtest.Connect(t, commandtest.StartNode(t, handlers.NewTable(), directives...))
	do := func(line string) wire.Value { return c.Do(commandtest.SplitLine(line)...) }
	for _, line := range []string{
		"FT.CREATE gear SCORE_FIELD rank SCHEMA name TEXT kind TAG price NUMERIC v AS my-v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2",
		"HSET 1 name red kind tent price 10 v a rank 0.25",
		"HSET 2 name blue kind tent price 20 v b rank 1",
		"HSET 3 name red kind lamp price 30 v c rank 0.5",
		"HSET 4 name blue kind lamp price 40 v d rank 1",
		"HSET 5 name red kind tent price 50 v e rank 1",
	} {
		if v := do(line); v.IsError() {
			t.Fatalf("%s: %s", line, v)
		}
	}
	return do
}

// joinRows prints rows of strings as "name value ...; name value ...".
func joinRows(rows []wire.Value) string {
	texts := make([]string, len(rows))
	for i, row := range rows {
		texts[i] = strings.Join(row.Strings(), " ")
	}
	return strings.Join(texts, "; ")
}

func TestCursorReturnsEachRowOnce(t *testing.T) {
	do := gearShop(t)
	const open = "FT.AGGREGATE gear * SORTBY 2 @price DESC WITHCURSOR COUNT 1"
	var batches []string
	var last string
	for v, count := do(open), " COUNT 3"; ; v, count = do("FT.CURSOR READ gear "+last+count), "" {
		if len(v.Elems) != 2 {
			t.Fatalf("after %q: %s", batches, v)
		}
		batches = append(batches, joinRows(v.Elems[0].Elems[1:]))
		if v.Elems[1].Int() == 0 {
			break
		}
		last = v.Elems[1].Text
	}
	if want := []string{"price 50", "price 40; price 30; price 20", "price 10"}; !slices.Equal(batches, want) {
		t.Errorf("got %q, want %q", batches, want)
	}
	deleted := do(open).Elems[1].Text
	if v := do("FT.CURSOR DEL gear " + deleted); v.Text != "OK" {
		t.Errorf("FT.CURSOR DEL: %s", v)
	}
	for _, id := range []string{last, deleted} {
		if v := do("FT.CURSOR READ gear " + id); !strings.Contains(v.Text, "Cursor not found") {
			t.Errorf("reading a cursor that has ended: %s", v)
		}
	}
}

func TestCursorEndsWithItsIndex(t *testing.T) {
	for _, drop := range []string{"FT.DROPINDEX gear", "FLUSHDB"} {
		do := gearShop(t)
		id := do("FT.AGGREGATE gear * WITHCURSOR COUNT 1").Elems[1].Text
		do(drop)
		if v := do("FT.CURSOR READ gear " + id); !v.IsError() || !strings.Contains(v.Text, "index was dropped") {
			t.Errorf("after %s: %s", drop, v)
		}
	}
}

func TestCursorOutlivesItsAlias(t *testing.T) {
	do := gearShop(t)
	do("FT.ALIASADD shop gear")
	id := do("FT.AGGREGATE shop * SORTBY 1 @price WITHCURSOR COUNT 1").Elems[1].Text
	do("FT.ALIASDEL shop")
	if v := do("FT.CURSOR READ gear " + id); v.IsError() || joinRows(v.Elems[0].Elems[1:]) != "price 20" {
		t.Errorf("got %s", v)
	}
}

// The length of a distance's alias must be limited, because the coordinator applies the alias after
// the memory of the hits has been counted.
func TestReturnedNamesAreBounded(t *testing.T) {
	v := gearShop(t)(`FT.SEARCH gear "*=>[KNN 5 @my\\-v $v AS d]" PARAMS 2 v a DIALECT 2 RETURN 3 d AS ` + strings.Repeat("x", 1025))
	if !strings.Contains(v.Text, "longer than 1024 bytes") {
		t.Errorf("got %.100s", v)
	}
}

func TestHybridFilterIsParsedSeparately(t *testing.T) {
	v := gearShop(t)(`FT.HYBRID gear SEARCH red VSIM @my-v a RANGE 2 RADIUS 1 FILTER "blue) | (red"`)
	if !strings.Contains(v.Text, "Syntax error") {
		t.Errorf("got %s", v)
	}
}

func TestHybridWithNumberOfSubqueries(t *testing.T) {
	do := gearShop(t)
	if v := do("FT.HYBRID gear 2 SEARCH red VSIM @my-v a"); v.Field("total_results").Int() != 5 {
		t.Errorf("two subqueries: got %s", v)
	}
	if v := do("FT.HYBRID gear 3 SEARCH red VSIM @my-v a"); !strings.Contains(v.Text, "exactly 2") {
		t.Errorf("three subqueries: got %s", v)
	}
}

func TestReducersRetainBoundedValues(t *testing.T) {
	do := gearShop(t)
	reducers := ""
	for i := range 100 {
		reducers += " REDUCE FIRST_VALUE 1 @x AS r" + strconv.Itoa(i)
	}
	v := do("FT.AGGREGATE gear * APPLY $p AS x GROUPBY 0" + reducers + " PARAMS 2 p " + strings.Repeat("x", 1<<20) + " DIALECT 2")
	if !strings.Contains(v.Text, "REDUCE could make a row larger") {
		t.Errorf("got %.100s", v)
	}
}

func TestDropDeletesKeysDuringBackfill(t *testing.T) {
	seeds.SkipSequential(t)
	c := commandtest.Connect(t, commandtest.StartNode(t, handlers.NewTable(), "--search-timeout", "0"))
	for i := range 12_000 { // queries do not wait for the backfill of so many keys
		c.Do("HSET", strconv.Itoa(i), "n", "1")
	}
	c.Expect("+OK", "FT.CREATE", "x", "SCHEMA", "n", "NUMERIC")
	c.Expect("+OK", "FT.DROPINDEX", "x", "DD")
	c.Expect(":0", "DBSIZE")
}

func TestAggregateRowLimit(t *testing.T) {
	do := gearShop(t, "--search-max-aggregate-results", "3")
	if v := do("FT.AGGREGATE gear red"); len(v.Elems) != 1+3 {
		t.Errorf("at the limit: %s", v)
	}
	if v := do("FT.AGGREGATE gear *"); !strings.Contains(v.Text, "search-max-aggregate-results") {
		t.Errorf("beyond the limit: %s", v)
	}
	if v := do("FT.AGGREGATE gear * WITHCURSOR"); len(v.Elems) != 2 || len(v.Elems[0].Elems) != 1+3 || v.Elems[1].Int() == 0 {
		t.Errorf("with a cursor: %s", v)
	}
}

func TestAggregateInRESP3(t *testing.T) {
	do := gearShop(t)
	do("HELLO 3")
	v := do("FT.AGGREGATE gear * GROUPBY 1 @kind REDUCE SUM 1 @price AS sum LIMIT 1 1")
	results := v.Field("results").Elems
	if v.Kind != '%' || v.Field("total_results").Int() != 2 || len(results) != 1 {
		t.Fatalf("got %s", v)
	}
	if row := results[0].Field("extra_attributes"); row.Kind != '%' || row.Field("sum").Text != "80" {
		t.Errorf("got %s", v)
	}
}

func TestHybrid(t *testing.T) {
	do := gearShop(t)
	// The text ranking is 5, 3, 1, with the scores 1, 0.5 and 0.25. From "a", the distances of the
	// documents 1 to 5 are 0, 1, 4, 9 and 16.
	const search = "FT.HYBRID gear SEARCH red SCORER DOCSCORE "
	for _, protocol := range []int{2, 3} {
		do("HELLO " + strconv.Itoa(protocol))
		for _, c := range []struct {
			clauses string
			total   int64
			want    string
		}{
			{"VSIM @my-v $v LIMIT 0 1", 5, "__key 1 __score 0.032266458496"}, // 1/63 + 1/61
			{"VSIM @my-v a KNN 4 K 2 EF_RUNTIME 9 SHARD_K_RATIO 0.5 COMBINE RRF 2 CONSTANT 0 LOAD 1 @__key", 4,
				"__key 1; __key 5; __key 2; __key 3"},
			{"VSIM @my-v $v COMBINE RRF 4 WINDOW 1 CONSTANT 1", 2, "__key 1 __score 0.5; __key 5 __score 0.5"},
			{"YIELD_SCORE_AS t VSIM @my-v $v RANGE 4 RADIUS 4 EPSILON 0.01 FILTER \"@kind:{lamp} | @price:[20 20]\" YIELD_SCORE_AS s " +
				"COMBINE LINEAR 6 ALPHA 1 BETA 10 YIELD_SCORE_AS both LOAD 1 @price LIMIT 0 3", 4,
				"s 0.5 both 5 price 20; t 0.5 s 0.2 both 2.5 price 30; t 1 both 1 price 50"},
			{"VSIM @my-v $v KNN 2 K 1 FILTER 3 @name:blue POLICY ADHOC LOAD 1 @kind FILTER @price>10 " +
				"GROUPBY 1 @kind REDUCE SUM 1 @price AS sum SORTBY 2 @sum DESC", 2, "kind tent sum 70; kind lamp sum 30"},
			{"VSIM @my-v $v COMBINE RRF 6 WINDOW 1 CONSTANT 1 YIELD_SCORE_AS r LIMIT 0 1", 2, "r 0.5 __key 1"},
			{"VSIM @my-v $v LOAD * NOSORT LIMIT 0 1", 5, "name red kind tent price 10 v a rank 0.25"},
		} {
			v := do(search + c.clauses + " PARAMS 2 v a")
			if got := joinRows(v.Field("results").Elems); got != c.want || v.Field("total_results").Int() != c.total {
				t.Errorf("%s: got %s, want %q of %d", c.clauses, v, c.want, c.total)
			}
		}
	}
}
