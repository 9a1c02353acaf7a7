package aggregate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/vector"
)

// Fusion is the method by which FT.HYBRID combines its two rankings.
type Fusion struct {
	Linear      bool    // false means reciprocal rank fusion (RRF)
	Constant    float64 // RRF: a document scores 1/(Constant+rank) in each list, from rank 1
	Alpha, Beta float64 // Linear: the weights of the text score and of the similarity
	// The columns for the text score, the similarity and the combined score. Each may be empty.
	TextAs, VectorAs, As string
}

// Candidate is a document in a ranking.
type Candidate struct {
	Key    string
	Score  float64  // the text score, or the Similarity
	Fields expr.Row // the columns of Wanted
}

// Similarity converts a distance to a score that grows with the similarity. It is between 0 and 1,
// except for the inner product of vectors that are not normalized.
func Similarity(m vector.Metric, distance float64) float64 {
	if m == vector.L2 {
		return 1 / (1 + distance)
	}
	return (2 - distance) / 2
}

// Hybrid is the fusion and the pipeline of FT.HYBRID.
type Hybrid struct {
	pipeline *Pipeline
	fusion   Fusion
}

// ParseHybrid parses the clauses that follow the fusion. Without LOAD, rows have the key and the
// combined score. Without a final LIMIT or MAX, the result has 10 rows at most.
func ParseHybrid(s *schema.Schema, spec Spec, f Fusion) (*Hybrid, error) {
	var yielded []string
	for _, name := range []string{f.TextAs, f.VectorAs, f.As} {
		if name == KeyColumn || name == ScoreColumn && name != f.As || slices.Contains(yielded, name) {
			return nil, errorf("Property `%.100s` specified more than once", name)
		}
		if name != "" {
			yielded = append(yielded, name)
		}
	}
	p := newParser(s, spec, yielded)
	p.alwaysScored = true
	if err := p.parse(spec.Args); err != nil {
		return nil, err
	}
	if p.endGroup(); !p.grouped && !p.loaded {
		p.show(KeyColumn, KeyColumn)
		if f.As == "" { // a named score replaces it
			p.show(ScoreColumn, ScoreColumn)
		}
	}
	limited := false
	for _, s := range p.steps {
		_, groups := s.(*groupStep)
		limited = limited && !groups || windowOf(s) != nil
	}
	if !limited {
		p.addLimit(window{count: defaultLimit})
	}
	return &Hybrid{p.Pipeline, f}, nil
}

// Wanted returns the columns that candidates must have.
func (h *Hybrid) Wanted() Wanted { return h.pipeline.wanted }

// Fuse combines two rankings, each best first and already merged across shards, and runs the
// pipeline on the documents in descending order of their combined scores.
func (h *Hybrid) Fuse(text, vectors []Candidate, e Env) *Rows {
	type document struct {
		key    string
		score  float64
		scores expr.Row
		fields expr.Row
	}
	f := h.fusion
	var documents []*document
	byKey := map[string]*document{}
	add := func(list []Candidate, weight float64, as string) {
		for i, c := range list {
			d := byKey[c.Key]
			if d == nil {
				d = &document{key: c.Key, fields: c.Fields}
				byKey[c.Key], documents = d, append(documents, d)
			}
			if f.Linear {
				d.score += weight * c.Score
			} else {
				d.score += 1 / (f.Constant + float64(i+1))
			}
			if as != "" {
				d.scores = d.scores.Set(as, expr.NumberValue(c.Score))
			}
		}
	}
	add(text, f.Alpha, f.TextAs)
	add(vectors, f.Beta, f.VectorAs)
	slices.SortFunc(documents, func(a, b *document) int {
		return cmp.Or(cmp.Compare(b.score, a.score), strings.Compare(a.key, b.key))
	})
	rows := make([]expr.Row, len(documents))
	for i, d := range documents {
		score := expr.NumberValue(d.score)
		row := d.scores.Set(KeyColumn, expr.StringValue(d.key)).Set(ScoreColumn, score)
		if f.As != "" {
			row = row.Set(f.As, score)
		}
		rows[i] = h.pipeline.project(expr.NumberValue(float64(i)), append(row, d.fields...))
	}
	return finish(fromRows(rows), h.pipeline.steps, newRun(h.pipeline.steps, e, true))
}
