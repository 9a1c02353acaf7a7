package vectorsetcmd

import (
	"bytes"
	"math"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/vectorset"
	"github.com/cairndb/cairn/engine/types/vectorset/filter"
	"github.com/cairndb/cairn/server/command"
)

const (
	defaultCount = 10
	// filterBytesPerPass is the length of a filter that costs about as much as reading the set.
	filterBytesPerPass = 4
)

// simRequest holds the options of VSIM.
type simRequest struct {
	vectorset.Query
	withScores bool
	filterLen  int
}

// parse parses the options from args[i], or replies with an error.
func (r *simRequest) parse(c *command.Ctx, i int) (ok bool) {
	r.Count, r.Epsilon = defaultCount, 1
	for ok = true; i < len(c.Args) && ok; i++ {
		switch {
		case c.ArgIs(i, "withscores"):
			r.withScores = true
		case c.ArgIs(i, "withattribs"):
			r.WithAttributes = true
		case c.ArgIs(i, "truth"):
			r.Exact = true
		case c.ArgIs(i, "nothread"):
		default:
			ok = r.parseValue(c, i)
			i++
		}
	}
	return ok
}

// parseValue parses an option that has a value.
func (r *simRequest) parseValue(c *command.Ctx, i int) (ok bool) {
	switch more := i+1 < len(c.Args); {
	case more && c.ArgIs(i, "count"):
		r.Count, ok = c.IntArgAtLeast(i+1, 1, "ERR invalid COUNT")
	case more && c.ArgIs(i, "ef"):
		r.EF, ok = c.IntArgInRange(i+1, 1, maxEF, "ERR invalid EF")
	case more && c.ArgIs(i, "filter-ef"):
		r.FilterEF, ok = c.IntArgAtLeast(i+1, 1, "ERR invalid FILTER-EF")
	case more && c.ArgIs(i, "epsilon"):
		r.Epsilon, ok = types.ParseDouble(c.Args[i+1])
		if ok = ok && r.Epsilon > 0; !ok {
			c.Out.Error("ERR invalid EPSILON")
		}
	case more && c.ArgIs(i, "filter"):
		f, err := filter.Parse(c.Args[i+1])
		if ok = err == nil; !ok {
			c.Out.Error("ERR " + err.Error())
		}
		r.Accept, r.filterLen = func(_, attributes []byte) bool { return f.Match(attributes) }, len(c.Args[i+1])
	default:
		c.Out.Error("ERR syntax error in VSIM command")
	}
	return ok
}

// target returns the vector that VSIM searches for and the index of its first option, or replies
// with an error.
func target(c *command.Ctx, s *vectorset.Set) (v []float32, next int, ok bool) {
	if c.ArgIs(2, "ele") {
		e, found, err := s.Get(c.Args[3])
		switch {
		case err != nil:
			c.Fail(err)
		case !found:
			c.Out.Error("ERR element not found in set")
		default:
			return s.Dequantize(e), 4, true
		}
		return nil, 0, false
	}
	switch v, rest := parseVector(c.Args[2:]); {
	case v == nil:
		c.Out.Error(errVector)
	case len(v) == s.Dim || len(v) == s.InputDim:
		return v, len(c.Args) - len(rest), true
	case s.InputDim != 0:
		c.Out.Error(inputMismatch(len(v), s.InputDim))
	default:
		c.Out.Error(dimensionMismatch(len(v), s.Dim))
	}
	return nil, 0, false
}

func vsim(c *command.Ctx) {
	s, ok := open(c)
	if !ok {
		return
	}
	if !s.Exists() {
		c.Out.Array(0)
		return
	}
	var r simRequest
	v, next, ok := target(c, s)
	if !ok || !r.parse(c, next) || moveToWorker(c, int64(s.Dim)*int64(s.InputDim)+s.Bytes()*int64(r.filterLen/filterBytesPerPass)) {
		return
	}
	var err error
	if len(v) != s.Dim { // as in Redis, a vector of the reduced dimension is not projected
		v, err = s.Project(v)
	}
	if err == nil {
		r.Target, err = s.Quantize(v)
	}
	var matches []vectorset.Match
	if err == nil {
		matches, err = s.Search(r.Query)
	}
	if err != nil {
		fail(c, err)
		return
	}
	r.reply(c, matches)
}

func (r *simRequest) reply(c *command.Ctx, matches []vectorset.Match) {
	both := r.withScores && r.WithAttributes
	switch {
	case both && !c.Out.Proto3:
		c.Out.Array(3 * len(matches))
	case r.withScores || r.WithAttributes:
		c.Out.Map(len(matches))
	default:
		c.Out.Array(len(matches))
	}
	for _, m := range matches {
		c.Out.Bulk(m.Name)
		if both && c.Out.Proto3 {
			c.Out.Array(2)
		}
		if r.withScores {
			c.Out.Double(m.Score())
		}
		if r.WithAttributes {
			replyAttributes(c, m.Attributes)
		}
	}
}

// vlinks implements VLINKS. It replies with a single layer, which has up to as many neighbors as
// the lowest layer in Redis.
func vlinks(c *command.Ctx) {
	r := simRequest{withScores: len(c.Args) == 4 && c.ArgIs(3, "withscores")}
	if len(c.Args) > 3 && !r.withScores {
		c.WrongArity()
		return
	}
	s, e, ok := openElement(c)
	if !ok {
		return
	}
	e.Vector = bytes.Clone(e.Vector)
	matches, err := s.Search(vectorset.Query{
		Target: e, Count: 2 * int64(s.M), Epsilon: math.Inf(1),
		Accept: func(name, _ []byte) bool { return !bytes.Equal(name, c.Args[2]) },
	})
	if err != nil {
		fail(c, err)
		return
	}
	c.Out.Array(1)
	r.reply(c, matches)
}
