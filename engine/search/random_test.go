package search

import (
	"maps"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/searchtest"
	"github.com/cairndb/cairn/engine/search/source"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// Random schemas, writes and queries give the same results through the index as by evaluating every
// key: on one shard, on several, as rows, and inside a transaction.
func TestAgreesWithEvaluator(t *testing.T) {
	t.Parallel()
	for range seeds.Cases(soak.Size(4, 8)) {
		t.Run("", func(t *testing.T) {
			seed := seeds.Next(t)
			w := searchtest.New(seed, "i", 20+int(seed%3)*40)
			c := &comparison{fixture: newFixture(t, 3+int(seed%11)), w: w, model: searchtest.NewModel(w.Schema())}
			c.writeSome(nil, int(seed%2)*40)
			c.create(w.Create()[2:])
			for round := range 12 {
				c.writeSome(nil, 15)
				var txn *engine.Txn
				if round%4 == 3 {
					txn = c.store.NewTxn()
					txn.LockWorld()
					t.Cleanup(txn.Discard) // after a failure
					c.writeSome(txn, 5)
				}
				for range 4 {
					c.compareSearch(txn, w.Search(), 1)
				}
				c.compareSearch(txn, w.Search(), 3)
				c.compareRows(txn, w.Search())
				c.compareExplanations(txn, w.Search(), round)
				c.compareCollapsed(txn, w.Search(), round)
				if txn != nil {
					must(t, txn.Commit())
				}
			}
		})
	}
}

type comparison struct {
	*fixture
	w     *searchtest.Workload
	model *searchtest.Model
}

func (c *comparison) writeSome(txn *engine.Txn, n int) {
	for range n {
		args := c.w.Write()
		if c.model.Apply(args); txn == nil {
			c.write(args...)
		} else {
			must(c.t, apply(txn, c.store.Key(args[1]), args))
		}
	}
}

func requestOf(s *searchtest.Search) *Request {
	r := &Request{
		Index: s.Index, Text: s.Text, Options: s.Options, Scorer: s.Scorer,
		SortBy: s.SortBy, Descending: s.Descending, Offset: s.Offset, Limit: s.Limit, WithScores: s.WithScores,
	}
	for _, key := range s.InKeys {
		r.InKeys = append(r.InKeys, []byte(key))
	}
	if !s.NoContent {
		r.Load = &source.Selection{All: true}
	}
	return r
}

func (c *comparison) expected(s *searchtest.Search) map[string]searchtest.Hit {
	all, err := c.model.Matches(s)
	must(c.t, err)
	byKey := map[string]searchtest.Hit{}
	for _, h := range all {
		byKey[h.Key] = h
	}
	return byKey
}

func (c *comparison) compareSearch(txn *engine.Txn, s *searchtest.Search, shards int) {
	res, err := c.gather(txn, requestOf(s), shards)
	if err != nil {
		c.t.Fatalf("%q: %v", s.Args(), err)
	}
	var hits []searchtest.Hit
	for _, h := range res.Hits {
		hits = append(hits, searchtest.Hit{Key: string(h.Key), Score: h.Score})
	}
	check := c.model.Check
	if shards > 1 {
		check = c.model.CheckSharded
	}
	if err := check(s, res.Total, hits); err != nil {
		c.t.Fatalf("%d shards, transaction %t, %q\n%v", shards, txn != nil, c.w.Create(), err)
	}
	if s.NoContent {
		return
	}
	expected := c.expected(s)
	for _, h := range res.Hits {
		value, _ := c.model.Get(string(h.Key))
		want := maps.Clone(value.Hash)
		if want == nil {
			want = map[string]string{"$": ""}
		}
		if d := expected[string(h.Key)].Distance; d.Kind != expr.Null {
			want["distance"] = d.String()
		}
		got := map[string]string{}
		for _, column := range h.Fields {
			if got[column.Name] = column.Value.String(); column.Name == "$" {
				got["$"] = "" // its numbers are printed in another form
			}
		}
		if !maps.Equal(got, want) {
			c.t.Fatalf("%q: %s has %q, want %q", s.Args(), h.Key, got, want)
		}
	}
}

func (c *comparison) compareRows(txn *engine.Txn, s *searchtest.Search) {
	sc := c.w.Schema()
	wanted := Wanted{Scores: true}
	for _, f := range sc.Fields {
		if f.Type == schema.Text || f.Type == schema.Tag {
			wanted.Fields = append(wanted.Fields, f.Name)
		}
	}
	rows, err := c.shard.Rows(c.t.Context(), txn, &requestOf(s).Query, wanted)
	must(c.t, err)
	defer rows.Close()
	expected := c.expected(s)
	for {
		row, ok, err := rows.Next(c.t.Context())
		if must(c.t, err); !ok {
			break
		}
		key := row[0].Value.Str
		want, ok := expected[key]
		delete(expected, key)
		score, _ := row.Get(ScoreColumn)
		if distance, _ := row.Get("distance"); !ok || score.String() != expr.FormatNumber(want.Score) || expr.Compare(distance, want.Distance) != 0 {
			c.t.Fatalf("%q: got the row %v, want %+v", s.Args(), row, want)
		}
		value, _ := c.model.Get(key)
		for _, name := range wanted.Fields {
			i, _ := sc.Field(name)
			text, present := value.Hash[name]
			if sc.Fields[i].Sortable {
				sort := c.model.Document(key).Fields[i].Sort
				text, present = sort.Str, sort.Kind != expr.Null
			} else if sc.On == schema.OnJSON {
				continue
			}
			if got, ok := row.Get(name); got.Str != text || ok != present {
				c.t.Fatalf("%q: %s of %s is %q, want %q", s.Args(), name, key, got.Str, text)
			}
		}
	}
	if len(expected) > 0 {
		c.t.Fatalf("%q: no rows for %q", s.Args(), slices.Sorted(maps.Keys(expected)))
	}
}

// compareCollapsed counts the values of up to two fields, which choice selects.
func (c *comparison) compareCollapsed(txn *engine.Txn, s *searchtest.Search, choice int) {
	var wanted Wanted
	for i, fields := 0, c.w.Schema().Fields; i < choice%3; i++ {
		wanted.Fields = append(wanted.Fields, fields[(choice/3+2*i)%len(fields)].Name)
	}
	want, _ := c.countRows(txn, &requestOf(s).Query, wanted, false)
	if got, _ := c.countRows(txn, &requestOf(s).Query, wanted, true); !maps.Equal(got, want) {
		c.t.Fatalf("%q, fields %q: got %v, want %v", s.Args(), wanted.Fields, got, want)
	}
}
