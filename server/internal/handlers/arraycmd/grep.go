package arraycmd

import (
	"bytes"
	"math"
	"regexp"
	"time"

	"github.com/cairndb/cairn/engine/types/array"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/glob"
)

const maxPredicates = 250

type predicateKind uint8

const (
	exact predicateKind = iota
	substring
	globPattern
	regularExpression
)

var predicateNames = [...]string{exact: "exact", substring: "match", globPattern: "glob", regularExpression: "re"}

type predicate struct {
	kind    predicateKind
	pattern []byte
	regexp  *regexp.Regexp
	size    int // of regexp, in instructions
}

// grep is a parsed ARGREP request.
type grep struct {
	selection
	predicates  []predicate
	all, noCase bool
	timer       matchTimer

	folded, widened []byte // buffers for the current value
}

// argrepWithin returns the handler of ARGREP for a time limit; see matchTime.
func argrepWithin(limit time.Duration) func(*command.Ctx, *array.Array) {
	return func(c *command.Ctx, a *array.Array) { argrep(c, a, limit) }
}

func argrep(c *command.Ctx, a *array.Array, limit time.Duration) {
	g := grep{limit: math.MaxUint64}
	if !validBound(c.Args[2]) || !validBound(c.Args[3]) {
		c.Out.Error(errIndex)
		return
	}
	if !g.parse(c) {
		return
	}
	cost, compiles := g.cost()
	if compiles && onEventLoop(c) {
		c.RunAgain()
		return
	}
	if text := g.compile(); text != "" {
		c.Out.Error(text)
		return
	}
	switch {
	case !open(c, a):
	case a.Size() > command.MaxWeight/cost && onEventLoop(c):
		c.RunAgain()
	default:
		g.Range = array.Range{First: bound(c.Args[2], a), Last: bound(c.Args[3], a)}
		g.filter = &g
		g.timer = matchTimer{left: limit, running: cost > 1 || compiles}
		g.reply(c, a)
	}
}

func validBound(b []byte) bool {
	_, ok := parseIndex(b)
	return ok || string(b) == "-" || string(b) == "+"
}

func bound(b []byte, a *array.Array) uint64 {
	if string(b) == "+" {
		return max(a.Len(), 1) - 1
	}
	return indexOf(b) // 0 for "-"
}

// parse reads the predicates and options, which may be in any order, or replies with an error.
func (g *grep) parse(c *command.Ctx) bool {
	for i := 4; i < len(c.Args); i++ {
		kind := 0
		for kind < len(predicateNames) && !c.ArgIs(i, predicateNames[kind]) {
			kind++
		}
		hasValue := i+1 < len(c.Args)
		ok := true
		switch {
		case kind < len(predicateNames) && hasValue:
			i++
			ok = g.add(c, predicate{kind: predicateKind(kind), pattern: c.Args[i]})
		case c.ArgIs(i, "limit") && hasValue:
			i++
			g.limit, ok = limitArg(c, i)
		case c.ArgIs(i, "and"), c.ArgIs(i, "or"):
			g.all = c.ArgIs(i, "and")
		case c.ArgIs(i, "withvalues"):
			g.withValues = true
		case c.ArgIs(i, "nocase"):
			g.noCase = true
		default:
			c.SyntaxError()
			return false
		}
		if !ok {
			return false
		}
	}
	if len(g.predicates) == 0 {
		c.SyntaxError()
	}
	return len(g.predicates) > 0
}

func (g *grep) add(c *command.Ctx, p predicate) bool {
	switch {
	case len(g.predicates) == maxPredicates:
		c.Out.Error("ERR too many predicates, maximum is 250")
	case p.kind == regularExpression && len(p.pattern) > maxRegexpLen:
		c.Out.Error("ERR regular expression is too long, maximum is 2048 bytes")
	default:
		g.predicates = append(g.predicates, p)
		return true
	}
	return false
}

// cost returns the worst-case work for each byte of an element, and whether there is a regular
// expression, whose cost is not known before it is compiled.
func (g *grep) cost() (perByte uint64, compiles bool) {
	for _, p := range g.predicates {
		if perByte++; p.kind == globPattern {
			perByte += uint64(len(p.pattern))
		}
		compiles = compiles || p.kind == regularExpression
	}
	return perByte, compiles
}

// compile prepares the predicates, and returns an error reply or "".
func (g *grep) compile() (errText string) {
	budget := maxInstructions
	for i := 0; i < len(g.predicates) && errText == ""; i++ {
		switch p := &g.predicates[i]; {
		case p.kind == regularExpression:
			before := budget
			p.regexp, errText = compileRegexp(p.pattern, g.noCase, &budget)
			p.size = before - budget
		case p.kind != globPattern && g.noCase:
			p.pattern = appendLower(nil, p.pattern)
		}
	}
	return errText
}

// matches reports whether the predicates select a value, or returns errMatchTime.
func (g *grep) matches(value []byte) (bool, error) {
	g.timer.startElement(len(value))
	folded := value
	if g.noCase {
		g.folded = appendLower(g.folded[:0], value)
		folded = g.folded
	}
	for i := range g.predicates {
		var matched bool
		switch p := &g.predicates[i]; p.kind {
		case exact:
			matched = bytes.Equal(folded, p.pattern)
		case substring:
			matched = bytes.Contains(folded, p.pattern)
		case globPattern:
			if int64(len(p.pattern))*int64(len(value)) > maxGlobSteps {
				return false, errGlobSize
			}
			matched = glob.Match(p.pattern, value, g.noCase)
		case regularExpression:
			matched = g.matchRegexp(p, value)
		}
		if g.timer.expired() {
			return false, errMatchTime
		}
		if matched != g.all {
			return matched, nil
		}
	}
	return g.all, nil
}

// matchRegexp returns an arbitrary result if the timer expires.
func (g *grep) matchRegexp(p *predicate, value []byte) bool {
	if int64(p.size)*int64(len(value)) <= maxUntimedSteps {
		return p.regexp.Match(widen(&g.widened, value))
	}
	return p.regexp.MatchReader(&timedReader{rest: value, size: p.size, timer: &g.timer})
}

// appendLower appends b with its ASCII letters in lower case.
func appendLower(dst, b []byte) []byte {
	for _, c := range b {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst
}
