package query

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/text"
)

// An index holds only the start of a long word or tag, and no result may depend on the rest. The
// parser therefore rejects terms that could equal a truncated one, and a pattern reports the
// truncated terms on which it cannot decide.

const (
	// maxWordBytes leaves room for the edits of a fuzzy term and for the ending that a stem lacks.
	maxWordBytes = text.MaxWordBytes - 24
	maxTagBytes  = schema.MaxTagBytes - 1
)

// checkLength fails if a term is too long to be compared with those of the fields.
func (p *parser) checkLength(fields []int, term string) {
	if len(fields) == 0 {
		return
	}
	kind, limit := "word", maxWordBytes
	if p.schema.Fields[fields[0]].Type == schema.Tag {
		kind, limit = "tag", maxTagBytes
	}
	if len(term) > limit {
		p.failf("ERR a %s in the query exceeds the limit of %d bytes; search for a shorter prefix, or index a hash of the value", kind, limit)
	}
}

// reach is the part of a truncated term on which the result of a pattern depends.
type reach uint8

const (
	reachStart      reach = iota // only the part that the index holds
	reachFirstMatch              // also the rest, unless the start matches
	reachEnd
)

func wildcardReach(pattern string, w text.Wildcard) reach {
	switch {
	case w.EndsWithStar():
		return reachFirstMatch
	case !strings.Contains(pattern, "*") && len(pattern)*utf8.UTFMax < text.MaxWordBytes:
		return reachStart
	}
	return reachEnd
}

// Undecided reports whether term may be truncated, and the missing part could change the result of
// Match. term must start with Prefix.
func (n *Pattern) Undecided(term string) bool {
	return len(term) >= n.truncatedAt && (n.reach == reachEnd || n.reach == reachFirstMatch && !n.Match(term))
}

// Undecided reports whether a pattern of q cannot decide on a term of d.
func (q *Query) Undecided(d *schema.Document) (found bool) {
	Walk(q.Root, func(n Node) bool {
		if p, ok := n.(*Pattern); ok {
			undecided := func(t schema.Term) bool { return strings.HasPrefix(t.Text, p.Prefix) && p.Undecided(t.Text) }
			for _, f := range p.Fields {
				found = found || slices.ContainsFunc(d.Fields[f].Terms, undecided)
			}
		}
		return !found
	})
	return found
}
