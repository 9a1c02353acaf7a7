package text

import "unicode/utf8"

// MaxDistance is the largest edit distance of a fuzzy term.
const MaxDistance = 3

// MaxSpellingDistance is the largest edit distance of a spelling correction.
const MaxSpellingDistance = 4

// Fuzzy matches the terms within a Levenshtein distance of a word, counted in characters.
type Fuzzy struct {
	word     []rune
	distance int
}

// NewFuzzy returns a matcher for a distance of at most MaxSpellingDistance.
func NewFuzzy(word string, distance int) Fuzzy { return Fuzzy{[]rune(word), distance} }

// Match reports whether term is near enough. It computes only the diagonal band of the distance
// matrix that can hold a match, so it takes linear time and does not allocate.
func (f Fuzzy) Match(term string) bool {
	d, n := f.distance, len(f.word)
	if len(term) < n-d || len(term) > (n+d)*utf8.UTFMax {
		return false
	}
	// After i characters of term, band[k] is their distance from word[:i+k-d]. The extra cell
	// always holds far.
	far := d + 1
	var band [2*MaxSpellingDistance + 2]int
	for k := range band {
		band[k] = far
		if j := k - d; j >= 0 && j <= min(n, d) {
			band[k] = j
		}
	}
	i := 0
	for _, r := range term {
		i++
		best, left := far, far
		for k := 0; k <= 2*d; k++ {
			cost := far
			switch j := i + k - d; {
			case j == 0:
				cost = i
			case j > 0 && j <= n:
				cost = band[k]
				if f.word[j-1] != r {
					cost = 1 + min(cost, left, band[k+1])
				}
			}
			band[k], left, best = cost, cost, min(best, cost)
		}
		if best > d {
			return false
		}
	}
	k := n - i + d
	return k >= 0 && k <= 2*d && band[k] <= d
}

// Wildcard is a pattern in which * stands for any characters and ? for one.
type Wildcard struct{ items []int16 } // bytes, anyRun and anyChar

const (
	anyRun  = -1
	anyChar = -2
)

// NewWildcard compiles a pattern. A backslash makes the next byte literal.
func NewWildcard(pattern string) Wildcard {
	items := make([]int16, 0, len(pattern))
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\' && i+1 < len(pattern):
			i++
			items = append(items, int16(pattern[i]))
		case c == '?':
			items = append(items, anyChar)
		case c != '*':
			items = append(items, int16(c))
		case len(items) == 0 || items[len(items)-1] != anyRun:
			items = append(items, anyRun)
		}
	}
	return Wildcard{items}
}

// Prefix returns the literal text with which the pattern begins.
func (w Wildcard) Prefix() string {
	var prefix []byte
	for _, c := range w.items {
		if c < 0 {
			break
		}
		prefix = append(prefix, byte(c))
	}
	return string(prefix)
}

// EndsWithStar reports whether the pattern also matches every continuation of a match.
func (w Wildcard) EndsWithStar() bool { return len(w.items) > 0 && w.items[len(w.items)-1] == anyRun }

// Match reports whether the pattern matches all of term. Only the last * is ever retried, so the
// time is at most the product of both lengths.
func (w Wildcard) Match(term string) bool {
	p, t := 0, 0
	retryP, retryT := -1, 0
	for t < len(term) {
		switch {
		case p < len(w.items) && w.items[p] == anyRun:
			p++
			retryP, retryT = p, t
		case p < len(w.items) && w.items[p] == anyChar:
			_, size := utf8.DecodeRuneInString(term[t:])
			p, t = p+1, t+size
		case p < len(w.items) && w.items[p] == int16(term[t]):
			p, t = p+1, t+1
		case retryP < 0:
			return false
		default:
			_, size := utf8.DecodeRuneInString(term[retryT:])
			retryT += size
			p, t = retryP, retryT
		}
	}
	return p == len(w.items) || p == len(w.items)-1 && w.items[p] == anyRun
}
