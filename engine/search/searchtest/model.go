package searchtest

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/vector"
)

// Value is the content of a key: a hash, a JSON document, or else something that no index covers.
type Value struct {
	Hash map[string]string
	JSON string
}

// Model holds the keys of one index, and answers queries by evaluating each of them. Fill it with
// Apply or, where the outcome of writes is unknown, with Set from the keys of a server.
type Model struct {
	schema *schema.Schema
	values map[string]Value
	docs   map[string]*schema.Document // the keys that the index must hold
}

// NewModel returns a model without keys.
func NewModel(s *schema.Schema) *Model {
	return &Model{schema: s, values: map[string]Value{}, docs: map[string]*schema.Document{}}
}

// Apply runs a command of Workload.Write. It returns false if a server must reply WRONGTYPE.
func (m *Model) Apply(args []string) bool {
	key := args[1]
	v, exists := m.values[key]
	switch args[0] {
	case "DEL":
		m.Delete(key)
		return true
	case "SET":
		m.Set(key, Value{})
		return true
	case "JSON.SET":
		if exists && v.JSON == "" {
			return false
		}
		m.Set(key, Value{JSON: args[3]})
		return true
	}
	if exists && v.Hash == nil {
		return false
	}
	if !exists {
		v.Hash = map[string]string{}
	}
	if args[0] == "HDEL" {
		delete(v.Hash, args[2])
	}
	for i := 2; args[0] == "HSET" && i < len(args); i += 2 {
		v.Hash[args[i]] = args[i+1]
	}
	if m.Set(key, v); len(v.Hash) == 0 {
		m.Delete(key)
	}
	return true
}

// Delete removes a key.
func (m *Model) Delete(key string) {
	delete(m.values, key)
	delete(m.docs, key)
}

// Set replaces the content of a key.
func (m *Model) Set(key string, v Value) {
	m.Delete(key)
	m.values[key] = v
	if raw, ok := m.inputs(v); ok && m.schema.Covers([]byte(key)) {
		if d, err := m.schema.Analyze([]byte(key), raw); err == nil {
			m.docs[key] = d
		}
	}
}

// Get returns the content of a key.
func (m *Model) Get(key string) (Value, bool) {
	v, ok := m.values[key]
	return v, ok
}

// Document returns what the index must hold for a key, or nil.
func (m *Model) Document(key string) *schema.Document { return m.docs[key] }

// Docs returns the number of documents that the index must hold.
func (m *Model) Docs() int { return len(m.docs) }

func (m *Model) inputs(v Value) (schema.Raw, bool) {
	inputs := m.schema.Inputs()
	raw := make(schema.Raw, len(inputs))
	if m.schema.On == schema.OnHash {
		for i, in := range inputs {
			if value, ok := v.Hash[in.Identifier]; ok {
				raw[i] = [][]byte{[]byte(value)}
			}
		}
		return raw, v.Hash != nil
	}
	root, err := json.Parse([]byte(v.JSON))
	for i := 0; err == nil && i < len(inputs); i++ {
		eval := jsonpath.Evaluator{Budget: math.MaxInt32}
		err = eval.Each(inputs[i].Path, root, func(_ json.Location, match json.Value) bool {
			raw[i] = append(raw[i], match.Encode(nil))
			return true
		})
	}
	return raw, err == nil
}

// Hit is one result of a search.
type Hit struct {
	Key   string
	Score float64 // counts only with Search.WithScores

	// Matches also sets these, and Check ignores them.
	Sort     expr.Value // of Search.SortBy
	Distance expr.Value // Null unless the query yields one for the document
}

// Matches returns all results of s in order, without regard to its Offset and Limit.
func (m *Model) Matches(s *Search) ([]Hit, error) {
	q, err := query.Parse(m.schema, s.Text, s.Options)
	if err != nil {
		return nil, err
	}
	sc := newScorer(m, q, s.Scorer)
	var hits []Hit
	for key, d := range m.docs {
		if len(s.InKeys) > 0 && !slices.Contains(s.InKeys, key) || !q.Matches(d) {
			continue
		}
		h := Hit{Key: key, Score: sc.score(d), Distance: m.distance(q, d)}
		if h.Sort = h.Distance; !slices.Contains(q.Yielded(), s.SortBy) {
			if field, ok := m.schema.Field(s.SortBy); ok {
				h.Sort = d.Fields[field].Sort
			}
		}
		if q.KNN == nil || h.Distance.Kind != expr.Null {
			hits = append(hits, h)
		}
	}
	sortHits(hits, func(a, b Hit) int { return cmp.Compare(b.Score, a.Score) })
	if q.KNN != nil {
		sortHits(hits, func(a, b Hit) int { return cmp.Compare(a.Distance.Num, b.Distance.Num) })
		hits = hits[:min(len(hits), q.KNN.K)]
	}
	if s.SortBy != "" {
		sortHits(hits, func(a, b Hit) int {
			if s.Descending && a.Sort.Kind != expr.Null && b.Sort.Kind != expr.Null {
				a, b = b, a
			}
			return expr.Compare(a.Sort, b.Sort)
		})
	}
	if s.Scorer == "BM25STD.NORM" {
		normalize(hits)
	}
	return hits, nil
}

func sortHits(hits []Hit, compare func(a, b Hit) int) {
	slices.SortFunc(hits, func(a, b Hit) int { return cmp.Or(compare(a, b), cmp.Compare(a.Key, b.Key)) })
}

func normalize(hits []Hit) {
	var best float64
	for _, h := range hits {
		best = max(best, h.Score)
	}
	for i := 0; best > 0 && i < len(hits); i++ {
		hits[i].Score /= best
	}
}

// distance returns the distance that q yields for d. Generated queries yield at most one.
func (m *Model) distance(q *query.Query, d *schema.Document) (least expr.Value) {
	within := func(field int, target []float32, radius float64) {
		for _, v := range d.Fields[field].Vectors {
			distance := float64(vector.Distance(m.schema.Fields[field].Vector.Metric, target, v))
			if distance <= radius && (least.Kind == expr.Null || distance < least.Num) {
				least = expr.NumberValue(distance)
			}
		}
	}
	if q.KNN != nil {
		within(q.KNN.Field, q.KNN.Vector, math.Inf(1))
	}
	query.Walk(q.Root, func(n query.Node) bool {
		if r, ok := n.(*query.VectorRange); ok && r.As != "" {
			within(r.Field, r.Vector, float64(r.Radius))
		}
		return true
	})
	return least
}

// Check compares the answer of a single shard with the model: total, keys, order and scores.
func (m *Model) Check(s *Search, total int64, hits []Hit) error { return m.check(s, total, hits, true) }

// CheckSharded is like Check for several shards. Each shard scores by its own statistics, so
// CheckSharded ignores the scores, and the order if it depends on them.
func (m *Model) CheckSharded(s *Search, total int64, hits []Hit) error {
	return m.check(s, total, hits, false)
}

func (m *Model) check(s *Search, total int64, hits []Hit, scores bool) error {
	all, err := m.Matches(s)
	if err != nil {
		return fmt.Errorf("%q: %w", s.Args(), err)
	}
	want := all[min(s.Offset, len(all)):min(s.Offset+s.Limit, len(all))]
	fail := func(format string, args ...any) error {
		return fmt.Errorf("%q: %s\n got %s\nwant %s", s.Args(), fmt.Sprintf(format, args...), describe(hits), describe(want))
	}
	if total != int64(len(all)) || len(hits) != len(want) {
		return fail("%d hits of %d, want %d of %d", len(hits), total, len(want), len(all))
	}
	unseen := make(map[string]Hit, len(all))
	for _, h := range all {
		unseen[h.Key] = h
	}
	byScore := s.SortBy == "" && !strings.Contains(s.Text, "KNN")
	for i, got := range hits {
		own, ok := unseen[got.Key]
		delete(unseen, got.Key)
		switch {
		case !ok:
			return fail("%s does not match, or is repeated", got.Key)
		case scores && s.WithScores && !near(got.Score, own.Score):
			return fail("%s scores %v, want %v", got.Key, got.Score, own.Score)
		case got.Key == want[i].Key || byScore && !scores:
		case !byScore || !near(own.Score, want[i].Score) || !hasRoundedTie(all, own.Score):
			return fail("hit %d is %s, want %s", i, got.Key, want[i].Key)
		}
	}
	return nil
}

func near(a, b float64) bool { return math.Abs(a-b) <= 1e-9*max(math.Abs(a), math.Abs(b)) }

// hasRoundedTie reports whether only rounding separates some hit's score from this one. Such hits
// may be in any order.
func hasRoundedTie(all []Hit, score float64) bool {
	return slices.ContainsFunc(all, func(h Hit) bool { return h.Score != score && near(h.Score, score) })
}

func describe(hits []Hit) string {
	var text []byte
	for _, h := range hits[:min(len(hits), 20)] {
		text = fmt.Appendf(text, "%s=%v ", h.Key, h.Score)
	}
	return string(text)
}
