package searchcmd

import (
	"math"
	"strings"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/aggregate"
	"github.com/cairndb/cairn/server/command"
)

// hybridRequest is a parsed FT.HYBRID.
type hybridRequest struct {
	query  search.Query // the SEARCH clause, with the options of the command
	vsim   vsimClause
	fusion aggregate.Fusion
	window int // the number of documents that each ranking contributes
	spec   aggregate.Spec
}

type vsimClause struct {
	field, vector   string // vector is "$parameter", or the bytes themselves
	method          string // empty, KNN or RANGE
	k, ef           int
	radius, epsilon float64 // radius is NaN until it is given
	filter, policy  string
}

func parseHybrid(c *command.Ctx, a *arguments) *hybridRequest {
	r := &hybridRequest{
		vsim:   vsimClause{k: 10, radius: math.NaN()},
		fusion: aggregate.Fusion{Constant: 60, Alpha: 0.3, Beta: 0.7},
		window: 20,
	}
	if a.countFollows() && a.integer("the number of subqueries", 0, math.MaxInt) != 2 {
		a.fail("FT.HYBRID supports exactly 2 subqueries")
	}
	if !a.accept("search") {
		a.fail("SEARCH argument is required")
	}
	r.query = newQuery(c, c.Args[1], a.next("SEARCH"))
	for a.more() && !a.accept("vsim") {
		if a.accept("scorer") {
			r.query.Scorer = strings.ToUpper(a.text("SCORER"))
		} else if !a.yield(&r.fusion.TextAs) && !a.rejectUnsupportedOption() {
			a.fail("Unknown argument `%s` in SEARCH", command.Excerpt(a.all[a.at]))
		}
	}
	r.parseVsim(a)
	clauses := newClauseReader(a, c.Node.Config.Search().MaxAggregateResults)
	for a.more() {
		switch {
		case clauses.accept():
		case a.accept("combine"):
			r.parseCombine(a)
		case a.accept("nosort"):
			// NOSORT permits any order, so sorting by score is still valid.
		case a.accept("withcursor"):
			a.fail("ERR the option WITHCURSOR is not supported by FT.HYBRID")
		case !a.queryOption(&r.query):
			a.failUnknown()
		}
	}
	r.query.Options.Dialect = max(r.query.Options.Dialect, 2) // vector queries need dialect 2
	r.spec = clauses.spec(&r.query)
	return r
}

// yield consumes YIELD_SCORE_AS and its name, and reports whether they were next.
func (a *arguments) yield(name *string) bool {
	if !a.accept("yield_score_as") {
		return false
	}
	*name = a.text("YIELD_SCORE_AS")
	return true
}

// block consumes a count, and calls option until that many arguments are consumed. option reports
// whether it recognizes the next argument.
func (a *arguments) block(name string, option func(*arguments) bool) {
	n := len(a.list(name))
	if a.err != nil {
		return
	}
	inner := &arguments{all: a.all[a.at-n : a.at]}
	for inner.more() {
		if !option(inner) {
			inner.fail("Unknown argument `%s` in %s", command.Excerpt(inner.all[inner.at]), name)
		}
	}
	a.err = inner.err
}

// countFollows reports whether the next argument is a count and not a keyword or a query.
func (a *arguments) countFollows() bool {
	return a.more() && len(a.all[a.at]) > 0 && strings.Trim(string(a.all[a.at]), "0123456789") == ""
}

// nonNegative consumes a finite number that is at least 0.
func (a *arguments) nonNegative(option string) float64 {
	f := a.float(option)
	if f < 0 || math.IsInf(f, 0) {
		a.fail("Bad arguments for %s: Value is outside acceptable bounds", option)
	}
	return f
}

func (r *hybridRequest) parseVsim(a *arguments) {
	v := &r.vsim
	v.field, v.vector = strings.TrimPrefix(a.text("VSIM"), "@"), a.text("VSIM")
	for {
		switch {
		case v.method == "" && a.accept("knn"):
			v.method = "KNN"
			a.block(v.method, r.methodOption)
		case v.method == "" && a.accept("range"):
			v.method = "RANGE"
			if a.block(v.method, r.methodOption); math.IsNaN(v.radius) {
				a.fail("Missing required argument RADIUS")
			}
		case v.filter == "" && a.accept("filter"):
			if a.countFollows() {
				a.block("FILTER", v.filterOption)
			} else {
				v.filter = a.text("FILTER")
			}
		case !v.tuningOption(a) && !a.yield(&r.fusion.VectorAs):
			return
		}
	}
}

func (r *hybridRequest) methodOption(a *arguments) bool {
	switch v, knn := &r.vsim, r.vsim.method == "KNN"; {
	case knn && a.accept("k"):
		v.k = a.integer("K", 1, math.MaxInt32)
	case knn && a.accept("ef_runtime"):
		v.ef = a.integer("EF_RUNTIME", 1, math.MaxInt32)
	case !knn && a.accept("radius"):
		v.radius = a.nonNegative("RADIUS")
	case !knn && a.accept("epsilon"):
		v.epsilon = a.nonNegative("EPSILON")
	default:
		return v.tuningOption(a) || a.yield(&r.fusion.VectorAs)
	}
	return true
}

func (v *vsimClause) filterOption(a *arguments) bool {
	if a.at > 0 {
		return v.tuningOption(a)
	}
	v.filter = a.text("FILTER")
	return true
}

// tuningOption consumes an option that clients send inside or after a counted block.
func (v *vsimClause) tuningOption(a *arguments) bool {
	switch {
	case a.accept("policy"):
		if a.accept("adhoc") || a.accept("adhoc_bf") {
			v.policy = "ADHOC_BF"
		} else if v.policy = "BATCHES"; !a.accept("batches") {
			a.fail("Bad arguments for POLICY: Expected ADHOC or BATCHES")
		}
	case a.accept("batch_size"): // no effect
		a.integer("BATCH_SIZE", 1, math.MaxInt)
	case a.accept("shard_k_ratio"): // no effect: each shard returns k documents
		a.nonNegative("SHARD_K_RATIO")
	default:
		return false
	}
	return true
}

func (r *hybridRequest) parseCombine(a *arguments) {
	f := &r.fusion
	if f.Linear = a.accept("linear"); !f.Linear && !a.accept("rrf") {
		a.fail("Bad arguments for COMBINE: Expected RRF or LINEAR")
	}
	if a.countFollows() {
		a.block("COMBINE", func(a *arguments) bool {
			switch {
			case a.accept("window"):
				r.window = a.integer("WINDOW", 1, math.MaxInt32)
			case !f.Linear && a.accept("constant"):
				f.Constant = a.nonNegative("CONSTANT")
			case f.Linear && a.accept("alpha"):
				f.Alpha = a.float("ALPHA")
			case f.Linear && a.accept("beta"):
				f.Beta = a.float("BETA")
			default:
				return a.yield(&f.As)
			}
			return true
		})
	}
	a.yield(&f.As)
}
