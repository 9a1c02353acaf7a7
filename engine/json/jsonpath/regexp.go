package jsonpath

import (
	"bufio"
	"errors"
	"io"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"github.com/cairndb/cairn/engine/json"
)

const (
	// maxPatternBytes and maxInstructions limit the memory of a regular expression. An expression
	// that exceeds them exhausts the budget, however large.
	maxPatternBytes = 4 << 10
	maxInstructions = 20_000
	// maxPatterns limits the compiled expressions that an evaluation retains. Patterns can come
	// from the document.
	maxPatterns = 16
	// compileCost is the number of steps for each byte and each instruction of a pattern. foldCost
	// applies to bytes instead if case folding may have to enumerate Unicode ranges.
	compileCost = 32
	foldCost    = 8 << 10
	// classCost is the number of steps for each Unicode class, such as \pL, which has hundreds of
	// ranges.
	classCost = 8 << 10
	// classRanges is an upper bound for the ranges of a Unicode class, and maxCopiedRanges limits
	// the ranges in a one-pass matcher.
	classRanges     = 1 << 10
	maxCopiedRanges = 16 << 10
	// instructionsPerStep is the number of instructions that one step runs on one byte. Few of a
	// pattern's instructions are usually active at a time.
	instructionsPerStep = 8
)

// dialect is the syntax of a regular expression, and how much of a string it must match.
type dialect uint8

const (
	goRegexp       dialect = iota // =~
	partialIRegexp                // search()
	entireIRegexp                 // match()
)

type patternKey struct {
	expr    string
	dialect dialect
}

type pattern struct {
	re           *regexp.Regexp // nil if the pattern is malformed
	instructions int
}

// matches reports whether s is a string that the regular expression expr matches. As in Redis and
// RFC 9535, a malformed expression matches nothing.
func (e *Evaluator) matches(s, expr json.Value, d dialect) bool {
	if s.Kind() != json.String || expr.Kind() != json.String {
		return false
	}
	if expr.Len() > maxPatternBytes {
		e.Budget = -1
		return false
	}
	text := expr.Bytes()
	p, ok := e.patterns[patternKey{string(text), d}]
	if !ok {
		if e.patterns == nil || len(e.patterns) == maxPatterns {
			e.patterns = map[patternKey]pattern{}
		}
		p = e.compile(string(text), d)
		e.patterns[patternKey{string(text), d}] = p
	}
	switch {
	case !e.Spend(len(text)/bytesPerStep+(s.Len()+1)*p.instructions/instructionsPerStep) || p.re == nil:
		return false
	case s.Paged():
		return p.re.MatchReader(bufio.NewReader(&textReader{s: s}))
	}
	return p.re.Match(s.Bytes())
}

func (e *Evaluator) compile(expr string, d dialect) pattern {
	cost := compileCost
	if mayFoldRanges(expr) {
		cost = foldCost
	}
	classes := strings.Count(expr, `\p`) + strings.Count(expr, `\P`)
	if !e.Spend(cost*(len(expr)+1) + classCost*classes) {
		return pattern{}
	}
	if d != goRegexp {
		var valid bool
		if expr, valid = translateIRegexp(expr); !valid {
			return pattern{}
		}
	}
	if d == entireIRegexp {
		expr = "^(?:" + expr + ")$"
	}
	tree, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		// Apart from a reversed range, Go rejects a translated expression only for its size.
		var cause *syntax.Error
		if d != goRegexp && errors.As(err, &cause) && cause.Code != syntax.ErrInvalidCharRange {
			e.Budget = -1
		}
		return pattern{}
	}
	n := instructions(tree)
	if n > maxInstructions {
		e.Budget = -1
	}
	if !e.Spend(compileCost * n) {
		return pattern{}
	}
	// If a program starts with "^", Go builds a one-pass matcher, which copies character classes
	// for each instruction: ^\pL{990}$ takes about 10 MB. A leading group prevents that.
	if n*(len(expr)+classRanges*classes) > maxCopiedRanges {
		expr = "()" + expr
	}
	re, _ := regexp.Compile(expr) // nil if it is malformed
	return pattern{re, n}
}

// mayFoldRanges reports whether expr may have both flags and a range beyond ASCII.
func mayFoldRanges(expr string) bool {
	return strings.Contains(expr, "(?") && strings.Contains(expr, "-") &&
		(strings.Contains(expr, `\x{`) || utf8.RuneCountInString(expr) < len(expr))
}

// instructions estimates the size of the program for re, without expanding its repetitions.
func instructions(re *syntax.Regexp) int {
	n := 1
	if re.Op == syntax.OpLiteral {
		n = len(re.Rune)
	}
	for _, sub := range re.Sub {
		n += instructions(sub)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return min(n, maxInstructions+1)
}

// textReader reads a string that is in pages.
type textReader struct {
	s      json.Value
	offset int
}

func (r *textReader) Read(p []byte) (int, error) {
	text := textAt(r.s, r.offset)
	if len(text) == 0 {
		return 0, io.EOF
	}
	n := copy(p, text)
	r.offset += n
	return n, nil
}
