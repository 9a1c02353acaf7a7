package search

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/aggregate"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/schema"
)

// countRows returns how many documents have each row apart from the key, and the number of rows.
func (f *fixture) countRows(txn *engine.Txn, q *Query, w Wanted, collapse bool) (counts map[string]int, n int) {
	rows, err := f.shard.Rows(f.t.Context(), txn, q, w)
	must(f.t, err)
	defer rows.Close()
	if collapse {
		rows.Collapse()
	}
	for counts = map[string]int{}; ; n++ {
		row, ok, err := rows.Next(f.t.Context())
		if must(f.t, err); !ok {
			return counts, n
		}
		counts[fmt.Sprint(row[1:])] += rows.Count()
	}
}

const collapseSchema = "SCHEMA g TAG s TAG SORTABLE n NUMERIC"

// collapseFixture has missing values, dead documents, and long tags that differ only after the
// part that the index stores.
func collapseFixture(t *testing.T) *fixture {
	f := newFixture(t, 100)
	f.create(strings.Fields(collapseSchema))
	for i := range 330 {
		tag := []string{"a", "A", "a,b", ""}[i%4]
		if i%30 == 0 {
			tag = strings.Repeat("x", schema.MaxSortBytes) + strconv.Itoa(i%90)
		}
		f.write([]string{"HSET", "k" + strconv.Itoa(i%310), "n", strconv.Itoa(i % 3), "s", tag, "g", tag}[:8-i%11/10*4]...)
	}
	return f
}

func TestCollapsedRows(t *testing.T) {
	t.Parallel()
	f, masked := collapseFixture(t), request("*")
	masked.Slots = new(index.SlotSet)
	for slot := range uint16(8000) {
		masked.Slots.Add(slot)
	}
	for _, r := range []*Request{request("*"), masked, request("@n:[1 2]"), request("*")} {
		for _, fields := range [][]string{nil, {"g"}, {"s"}, {"n", "g"}} {
			want, documents := f.countRows(nil, &r.Query, Wanted{Fields: fields}, false)
			got, rows := f.countRows(nil, &r.Query, Wanted{Fields: fields}, true)
			if !maps.Equal(got, want) || rows >= documents*3/4 {
				t.Errorf("%s, fields %q: %d rows for %d documents; got %v, want %v", r.Text, fields, rows, documents, got, want)
			}
		}
	}
}

// plainRows hides the methods of aggregate.Collapser.
type plainRows struct{ rows *Rows }

func (p plainRows) Next(ctx context.Context) (expr.Row, bool, error) { return p.rows.Next(ctx) }
func (p plainRows) Close() error                                     { return p.rows.Close() }

func TestCollapsedGroups(t *testing.T) {
	t.Parallel()
	f := collapseFixture(t)
	s, err := schema.Parse(strings.Fields(collapseSchema))
	must(t, err)
	run := func(p *aggregate.Pipeline, wrap func(*Rows) aggregate.Source) (result string) {
		rows, err := f.shard.Rows(t.Context(), nil, &request("*").Query, Wanted{Fields: p.Wanted().Fields})
		must(t, err)
		out := p.Combine([]aggregate.Source{p.Shard(wrap(rows), aggregate.Env{})}, aggregate.Env{})
		defer out.Close()
		for {
			row, ok, err := out.Next(t.Context())
			if must(t, err); !ok {
				return result
			}
			result += fmt.Sprintln(row)
		}
	}
	for _, clauses := range []string{
		"GROUPBY 1 @g REDUCE COUNT 0", "GROUPBY 0 REDUCE COUNT 0", "GROUPBY 2 @s @n REDUCE COUNT 0 AS c SORTBY 2 @c DESC",
		"GROUPBY 1 @s REDUCE MIN 1 @n REDUCE MAX 1 @n REDUCE COUNT_DISTINCT 1 @g REDUCE TOLIST 1 @n",
		"GROUPBY 1 @g REDUCE SUM 1 @n", "GROUPBY 1 @g REDUCE QUANTILE 2 @n 0.4", "GROUPBY 1 @g REDUCE COUNT_DISTINCT 1 @__key",
		"FILTER @n>0 GROUPBY 1 @g REDUCE COUNT 0",
	} {
		p, err := aggregate.Parse(s, aggregate.Spec{Args: strings.Fields(clauses)}, nil)
		must(t, err)
		got, want := run(p, func(r *Rows) aggregate.Source { return r }), run(p, func(r *Rows) aggregate.Source { return plainRows{r} })
		if got != want {
			t.Errorf("%s: got\n%swant\n%s", clauses, got, want)
		}
	}
}
