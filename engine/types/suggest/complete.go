package suggest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/cairndb/cairn/engine"
)

const (
	// maxResultBytes bounds the memory of a query's results, each of which takes resultOverhead
	// besides its bytes. A query may hold twice this much before it sorts and trims its results.
	maxResultBytes = 64 << 20
	resultOverhead = 80
	// exactScore is the score of a string that equals the prefix, which ranks it first.
	exactScore = math.MaxInt32
	// skipAfter is the number of consecutive mismatches after which a fuzzy query seeks.
	skipAfter = 8
)

// Errors returned by Complete.
var (
	ErrLongPrefix  = fmt.Errorf("the prefix exceeds %d bytes", MaxString)
	ErrLargeResult = errors.New("the result exceeds 64 MiB: use a smaller MAX")
)

// Query describes a request for completions.
type Query struct {
	Prefix []byte
	// Max is the maximum number of results. It must be positive.
	Max int64
	// Fuzzy also matches the prefixes at a Levenshtein distance of 1.
	Fuzzy        bool
	WithPayloads bool
}

// Complete returns the best strings that start with the prefix, ignoring case. Their scores are
// reduced for the difference in length and for a fuzzy match. Ties are ordered by string.
func (d *Dictionary) Complete(q Query) ([]Suggestion, error) {
	if len(q.Prefix) > MaxString {
		return nil, ErrLongPrefix
	}
	q.Prefix = fold(q.Prefix)
	r := &ranking{Query: q, prefixLen: utf8.RuneCount(q.Prefix), txn: d.txn}
	err := d.scanMatches(r)
	if r.err != nil {
		return nil, r.err
	}
	if !r.trim() {
		return nil, ErrLargeResult
	}
	return r.best, err
}

// scanMatches adds each match to r once.
func (d *Dictionary) scanMatches(r *ranking) error {
	prefixes, err := d.spellings(r.Prefix)
	if r.Fuzzy { // scanFuzzy covers the prefix as it was given
		prefixes = slices.DeleteFunc(prefixes, func(p []byte) bool { return bytes.Equal(p, r.Prefix) })
	}
	more := true
	for i := 0; i < len(prefixes) && more && err == nil; i++ {
		err = d.scanPrefix(prefixes[i], func(s Suggestion) bool {
			more = r.add(s, 0)
			return more
		})
	}
	if !r.Fuzzy || !more || err != nil {
		return err
	}
	return d.scanFuzzy(r, prefixes)
}

// scanPrefix is like scan, for the strings whose folded form starts with prefix.
func (d *Dictionary) scanPrefix(prefix []byte, fn func(Suggestion) bool) error {
	return d.scan(prefix, func(s Suggestion) bool {
		if bytes.HasPrefix(s.folded, prefix) {
			return fn(s)
		}
		return bytes.HasPrefix(subKey(s.folded, s.String), prefix) // a prefix with a zero byte
	})
}

// scanFuzzy skips the ranges of strings that share a prefix that cannot match. It omits the strings
// that start with one of the sorted prefixes in done.
func (d *Dictionary) scanFuzzy(r *ranking, done [][]byte) error {
	for from, more := []byte(nil), true; more; {
		mismatches, start := 0, from
		more = false
		err := d.scan(start, func(s Suggestion) bool {
			distance, decidedAt := prefixDistance(r.Prefix, s.folded)
			if distance <= 1 {
				mismatches = 0
				return startsWithAny(s.folded, done) || r.add(s, distance)
			}
			if mismatches++; mismatches < skipAfter || decidedAt == 0 || bytes.IndexByte(s.folded[:decidedAt], 0) >= 0 {
				return true
			}
			from, more = bytes.Clone(s.folded[:decidedAt]), true
			from[decidedAt-1]++ // UTF-8 has no byte 0xff
			return false
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// prefixDistance returns the least Levenshtein distance between prefix and a prefix of s, or 2 if
// it exceeds 1. If decidedAt is positive, no string that starts with s[:decidedAt] matches.
func prefixDistance(prefix, s []byte) (distance, decidedAt int) {
	same := commonLen(prefix, s)
	if same == len(prefix) {
		return 0, 0
	}
	_, p := utf8.DecodeRune(prefix[same:])
	_, n := utf8.DecodeRune(s[same:])
	for _, skip := range [][2]int{{p, n}, {p, 0}, {0, n}} { // substitution, deletion, insertion
		want, at := prefix[same+skip[0]:], same+skip[1]
		matched := commonLen(want, s[at:])
		if matched == len(want) {
			return 1, 0
		}
		_, next := utf8.DecodeRune(s[at+matched:])
		decidedAt = max(decidedAt, at+matched+max(next, 1))
	}
	if decidedAt > len(s) {
		return 2, 0
	}
	return 2, decidedAt
}

// commonLen returns the length in bytes of the common prefix of a and b, rounded down to a
// character boundary.
func commonLen(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	for n > 0 && n < len(a) && !utf8.RuneStart(a[n]) {
		n--
	}
	return n
}

// ranking collects the best results of a query.
type ranking struct {
	Query
	prefixLen int // in characters
	best      []Suggestion
	size      int
	full      bool // best[Max-1] is the result that a new one has to beat

	txn     *engine.Txn
	charged int   // the greatest size charged so far
	err     error // from charging memory
}

func compareResults(a, b Suggestion) int {
	return cmp.Or(cmp.Compare(b.Score, a.Score), bytes.Compare(a.String, b.String))
}

func (s *Suggestion) size() int { return resultOverhead + len(s.String) + len(s.Payload) }

// add ranks a match, and reports whether the results are within their memory limit.
func (r *ranking) add(s Suggestion, distance int) bool {
	if bytes.Equal(s.String, r.Prefix) {
		s.Score = exactScore
	}
	if distance > 0 {
		s.Score = float32(float64(s.Score) * math.Exp(-2))
	}
	s.Score = float32(float64(s.Score) / math.Sqrt(1+math.Abs(float64(utf8.RuneCount(s.folded)-r.prefixLen))))
	if r.full && compareResults(s, r.best[r.Max-1]) > 0 {
		return true
	}
	result := Suggestion{String: bytes.Clone(s.String), Score: s.Score}
	if r.WithPayloads {
		result.Payload = bytes.Clone(s.Payload)
	}
	r.best, r.size = append(r.best, result), r.size+result.size()
	if r.size > r.charged {
		if r.err, r.charged = r.txn.Charge(r.size-r.charged), r.size; r.err != nil {
			return false
		}
	}
	return int64(len(r.best))/2 < r.Max && r.size <= 2*maxResultBytes || r.trim()
}

// trim sorts the results and keeps the best. It reports whether they are within their memory limit.
func (r *ranking) trim() bool {
	slices.SortFunc(r.best, compareResults)
	if r.full = int64(len(r.best)) >= r.Max; r.full {
		r.best = slices.Delete(r.best, int(r.Max), len(r.best))
	}
	r.size = 0
	for i := range r.best {
		r.size += r.best[i].size()
	}
	return r.size <= maxResultBytes
}
