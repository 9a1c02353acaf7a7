package searchtest

import (
	"math"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
)

// scorer computes scores by their definition, one document at a time. It orders its operations as
// package plan does, so that equal scores stay equal after rounding.
type scorer struct {
	m             *Model
	q             *query.Query
	name          string
	averageLength float64
	counts        map[wordKey]float64 // the number of documents that have a word
	merged        map[query.Node]bool
}

type wordKey struct {
	node query.Node
	text string
}

func newScorer(m *Model, q *query.Query, name string) *scorer {
	s := &scorer{m: m, q: q, name: name, counts: map[wordKey]float64{}, merged: map[query.Node]bool{}}
	for _, d := range m.docs {
		s.averageLength += float64(d.Length)
	}
	if s.averageLength /= float64(len(m.docs)); s.averageLength == 0 {
		s.averageLength = 1
	}
	return s
}

func (s *scorer) score(d *schema.Document) float64 {
	sum := s.add(0, s.q.Root, d, 1)
	switch s.name {
	case "DISMAX":
		return sum
	case "DOCSCORE":
		return float64(d.Score)
	case "BM25STD.TANH":
		return math.Tanh(sum * float64(d.Score) / 4)
	case "BM25", "TFIDF", "TFIDF.DOCNORM":
		return sum * float64(d.Score) / s.spread(d)
	}
	return sum * float64(d.Score)
}

func (s *scorer) matches(n query.Node, d *schema.Document) bool {
	sub := *s.q
	sub.Root = n
	return sub.Matches(d)
}

// add returns sum plus the weighted score of n.
func (s *scorer) add(sum float64, n query.Node, d *schema.Document, weight float64) float64 {
	if !s.matches(n, d) {
		return sum
	}
	switch n := n.(type) {
	case *query.All:
		sum += weight
	case *query.Optional:
		sum = s.add(sum, n.Child, d, weight*n.Weight)
	case *query.And:
		for _, c := range n.Children {
			sum = s.add(sum, c, d, weight*n.Weight)
		}
	case *query.Or:
		var best float64
		for _, c := range n.Children {
			if s.name == "DISMAX" || !s.hasWords(n) {
				best = max(best, s.add(0, c, d, weight*n.Weight))
			} else {
				sum = s.add(sum, c, d, weight*n.Weight)
			}
		}
		sum += best
	case *query.Term:
		sum = s.addWords(sum, n, d, weight*n.Weight)
	case *query.Pattern:
		sum = s.addWords(sum, n, d, weight*n.Weight)
	}
	return sum
}

// textFields returns the fields of a Term or Pattern if they are TEXT fields.
func (s *scorer) textFields(n query.Node) (fields []int) {
	switch n := n.(type) {
	case *query.Term:
		fields = n.Fields
	case *query.Pattern:
		fields = n.Fields
	}
	if len(fields) == 0 || s.m.schema.Fields[fields[0]].Type != schema.Text {
		return nil
	}
	return fields
}

func (s *scorer) hasWords(root query.Node) (found bool) {
	query.Walk(root, func(n query.Node) bool {
		_, negated := n.(*query.Not)
		found = found || s.textFields(n) != nil
		return !negated
	})
	return found
}

// texts returns the words of a Term, or those of d that a Pattern accepts.
func (s *scorer) texts(n query.Node, d *schema.Document) (texts []string) {
	switch n := n.(type) {
	case *query.Term:
		return n.Texts
	case *query.Pattern:
		for _, f := range n.Fields {
			for _, t := range d.Fields[f].Terms {
				if strings.HasPrefix(t.Text, n.Prefix) && n.Match(t.Text) {
					texts = append(texts, t.Text)
				}
			}
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

func (s *scorer) addWords(sum float64, n query.Node, d *schema.Document, weight float64) float64 {
	fields := s.textFields(n)
	if fields == nil {
		return sum + weight
	}
	words := slices.Collect(slices.Chunk(s.texts(n, d), 1))
	merged := s.isMerged(n)
	if merged {
		words = [][]string{s.texts(n, d)}
	}
	var best float64
	for _, texts := range words {
		var freq float64
		for _, f := range fields {
			freq += float64(s.m.schema.Fields[f].Weight * float64(occurrences(&d.Fields[f], texts)))
		}
		switch {
		case s.name == "DISMAX":
			best = max(best, weight*freq)
		case freq > 0 && merged:
			sum += float64(s.word(weight, freq, s.countMatches(n), d))
		case freq > 0:
			sum += float64(s.word(weight, freq, s.count(n, fields, texts[0]), d))
		}
	}
	return sum + best
}

func occurrences(v *schema.Values, texts []string) (n int) {
	for _, text := range texts {
		if t := v.Find(text); t != nil {
			n += max(1, len(t.Positions))
		}
	}
	return n
}

// isMerged reports whether n is a Pattern with so many terms that they score as one word.
func (s *scorer) isMerged(n query.Node) bool {
	if _, ok := n.(*query.Pattern); !ok {
		return false
	}
	if _, ok := s.merged[n]; !ok {
		var all []string
		for _, d := range s.m.docs {
			all = append(all, s.texts(n, d)...)
		}
		slices.Sort(all)
		s.merged[n] = len(slices.Compact(all)) > s.q.MaxExpansions
	}
	return s.merged[n]
}

// countMatches returns the number of documents that have any term of a Pattern.
func (s *scorer) countMatches(n query.Node) float64 {
	key := wordKey{node: n}
	if _, ok := s.counts[key]; !ok {
		for _, d := range s.m.docs {
			if s.matches(n, d) {
				s.counts[key]++
			}
		}
	}
	return s.counts[key]
}

func (s *scorer) count(n query.Node, fields []int, text string) float64 {
	key := wordKey{n, text}
	if _, ok := s.counts[key]; !ok {
		for _, d := range s.m.docs {
			if slices.ContainsFunc(fields, func(f int) bool { return d.Fields[f].Find(text) != nil }) {
				s.counts[key]++
			}
		}
	}
	return s.counts[key]
}

func (s *scorer) word(weight, freq, count float64, d *schema.Document) float64 {
	const k1, b = 1.2, 0.75
	docs := float64(len(s.m.docs))
	coarse := weight * math.Logb(1+docs/count)
	switch s.name {
	case "TFIDF":
		return coarse * (freq / float64(max(1, d.MaxFreq)))
	case "TFIDF.DOCNORM":
		return coarse * (freq / float64(max(1, d.Length)))
	case "BM25":
		return coarse * (freq / (freq + float64(float64(float32(k1))*(0.5+0.5*s.averageLength))))
	}
	norm := k1*(1-b) + float64(k1*b/s.averageLength*float64(d.Length))
	return weight * math.Log(1+(docs-count+0.5)/(count+0.5)) * (freq * (k1 + 1) / (freq + norm))
}

func children(n query.Node) []query.Node {
	switch n := n.(type) {
	case *query.And:
		return n.Children
	case *query.Or:
		return n.Children
	}
	return nil
}

// spread returns the penalty for the distance between the children of the root.
func (s *scorer) spread(d *schema.Document) float64 {
	var sum float64
	var previous []uint32
	for _, c := range children(s.q.Root) {
		current := s.positions(c, d)
		if len(current) == 0 {
			continue
		}
		least := math.Inf(1)
		for _, a := range previous {
			for _, b := range current {
				least = min(least, math.Abs(float64(a)-float64(b)))
			}
		}
		if previous != nil {
			sum += least * least
		}
		previous = current
	}
	return max(1, math.Sqrt(sum))
}

func (s *scorer) positions(n query.Node, d *schema.Document) (positions []uint32) {
	if !s.matches(n, d) {
		return nil
	}
	for _, c := range children(n) {
		positions = append(positions, s.positions(c, d)...)
	}
	for _, f := range s.textFields(n) {
		for _, text := range s.texts(n, d) {
			if t := d.Fields[f].Find(text); t != nil {
				positions = append(positions, t.Positions...)
			}
		}
	}
	return positions
}
