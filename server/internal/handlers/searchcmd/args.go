package searchcmd

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

const (
	// maxList limits the items of an option such as RETURN or PARAMS, and the arguments of a definition.
	maxList    = 1 << 16
	maxDialect = 4
	// maxNameBytes limits the name of an index, an alias, a synonym group or a returned value.
	maxNameBytes = 1024
)

// arguments reads the options of a command. Its methods return copies. After an error they return
// zero values and more reports false, so that callers need to check err only once.
type arguments struct {
	all [][]byte
	at  int
	err error // its text is the reply
}

func (a *arguments) more() bool { return a.err == nil && a.at < len(a.all) }

// fail records the first error.
func (a *arguments) fail(format string, values ...any) {
	if a.err == nil {
		a.err = fmt.Errorf(format, values...)
	}
}

// failUnknown rejects the next argument.
func (a *arguments) failUnknown() {
	a.fail("Unknown argument `%s` at position %d for <main>", command.Excerpt(a.all[a.at]), a.at+1)
}

// accept consumes the next argument if it is the keyword, which is in lower case.
func (a *arguments) accept(keyword string) bool {
	if !a.more() || !command.EqualFold(a.all[a.at], keyword) {
		return false
	}
	a.at++
	return true
}

// next consumes an argument of the named option. The result is not a copy.
func (a *arguments) next(option string) []byte {
	if !a.more() {
		a.fail("Bad arguments for %s: Expected an argument, but none provided", option)
		return nil
	}
	a.at++
	return a.all[a.at-1]
}

func (a *arguments) text(option string) string { return string(a.next(option)) }

func (a *arguments) checkName(name string) {
	if len(name) > maxNameBytes {
		a.fail("ERR the name is longer than %d bytes", maxNameBytes)
	}
}

// integer consumes an integer in [lo, hi].
func (a *arguments) integer(option string, lo, hi int) int {
	n, ok := resp.ParseInt(a.next(option))
	switch {
	case !ok:
		a.fail("Bad arguments for %s: Could not convert argument to expected type", option)
	case n < int64(lo) || n > int64(hi):
		a.fail("Bad arguments for %s: Value is outside acceptable bounds", option)
	default:
		return int(n)
	}
	return 0
}

func (a *arguments) float(option string) float64 {
	f, err := strconv.ParseFloat(a.text(option), 64)
	if err != nil || math.IsNaN(f) {
		a.fail("Bad arguments for %s: Could not convert argument to expected type", option)
	}
	return f
}

// list consumes a count and that many arguments.
func (a *arguments) list(option string) []string {
	n := a.integer(option, 0, maxList)
	if n > len(a.all)-a.at {
		a.fail("Bad arguments for %s: Expected an argument, but none provided", option)
		return nil
	}
	a.at += n
	return stringsOf(a.all[a.at-n : a.at])
}

// rest consumes all remaining arguments.
func (a *arguments) rest() []string {
	if len(a.all)-a.at > maxList {
		a.fail("ERR too many arguments: the limit is %d", maxList)
		return nil
	}
	from := a.at
	a.at = len(a.all)
	return stringsOf(a.all[from:])
}

func stringsOf(args [][]byte) []string {
	texts := make([]string, len(args))
	for i, arg := range args {
		texts[i] = string(arg)
	}
	return texts
}

// failed replies with the error, if there is one.
func (a *arguments) failed(c *command.Ctx) bool {
	if a.err != nil {
		c.Out.Error(a.err.Error())
	}
	return a.err != nil
}

// newQuery returns a query with the default options.
func newQuery(c *command.Ctx, index, text []byte) search.Query {
	return search.Query{
		Index: string(index), Text: string(text),
		Options: query.Options{Dialect: c.Node.Config.Search().Dialect, Slop: -1},
	}
}

// queryOption consumes an option that FT.SEARCH and FT.AGGREGATE share, and reports whether the
// next argument was one.
func (a *arguments) queryOption(q *search.Query) bool {
	o := &q.Options
	switch {
	case a.accept("verbatim"):
		o.Verbatim = true
	case a.accept("nostopwords"):
		o.NoStopWords = true
	case a.accept("inorder"):
		o.InOrder = true
	case a.accept("slop"):
		o.Slop = a.integer("SLOP", -1, math.MaxInt32)
	case a.accept("language"):
		o.Language = strings.ToLower(a.text("LANGUAGE"))
	case a.accept("infields"):
		o.InFields = a.list("INFIELDS")
	case a.accept("params"):
		a.params(o)
	case a.accept("dialect"):
		a.dialect(o)
	case a.accept("scorer"):
		q.Scorer = strings.ToUpper(a.text("SCORER"))
	case a.accept("timeout"):
		q.Timeout = a.timeout()
	case a.accept("format"):
		if format := a.next("FORMAT"); !command.EqualFold(format, "string") {
			a.fail("FORMAT %s is not supported", command.Excerpt(format))
		}
	case a.accept("expander"): // stems and synonyms are expanded by default
		if name := a.next("EXPANDER"); !command.EqualFold(name, "sbstem") && !command.EqualFold(name, "synonym") {
			a.fail("ERR the expander %s is not supported", command.Excerpt(name))
		}
	case a.accept("withcount"), a.accept("withoutcount"): // totals are always exact
	default:
		return a.rejectUnsupportedOption()
	}
	return true
}

func (a *arguments) rejectUnsupportedOption() bool {
	for _, option := range []string{"payload", "withpayloads", "explainscore"} {
		if a.accept(option) {
			a.fail("ERR the option %s is not supported", strings.ToUpper(option))
			return true
		}
	}
	return false
}

// timeout consumes a duration in milliseconds, where 0 means no limit, and returns it as a value
// for Query.Timeout.
func (a *arguments) timeout() time.Duration {
	if ms := a.integer("TIMEOUT", 0, math.MaxInt); ms > 0 {
		return time.Duration(min(ms, math.MaxInt32)) * time.Millisecond
	}
	return -1
}

func (a *arguments) dialect(o *query.Options) {
	n, ok := resp.ParseInt(a.next("DIALECT"))
	if !ok || n < 1 || n > maxDialect {
		a.fail("DIALECT requires a non negative integer >=1 and <= %d", maxDialect)
	}
	o.Dialect = int(n)
}

func (a *arguments) params(o *query.Options) {
	n := a.integer("PARAMS", 0, maxList)
	switch {
	case o.Params != nil:
		a.fail("Multiple PARAMS are not allowed. Parameters can be defined only once")
	case n == 0 || n%2 != 0:
		a.fail("Parameters must be specified in PARAM VALUE pairs")
	}
	o.Params = map[string][]byte{}
	for ; n > 0 && a.err == nil; n -= 2 {
		name := a.text("PARAMS")
		if _, duplicate := o.Params[name]; duplicate {
			a.fail("Duplicate parameter `%.128s`", name)
		}
		o.Params[name] = bytes.Clone(a.next("PARAMS"))
	}
}

// limit consumes the arguments of LIMIT. Unless maximum is 0, it bounds each of them.
func (a *arguments) limit(maximum int) (offset, count int) {
	offset, count = a.integer("LIMIT", 0, math.MaxInt), a.integer("LIMIT", 0, math.MaxInt)
	switch {
	case a.err != nil:
		a.err = errLimit
	case count == 0 && offset != 0:
		a.fail("The `offset` of the LIMIT must be 0 when `num` is 0")
	case maximum > 0 && offset > maximum:
		a.fail("OFFSET exceeds maximum of %d", maximum)
	case maximum > 0 && count > maximum:
		a.fail("LIMIT exceeds maximum of %d", maximum)
	}
	return offset, count
}

var errLimit = errors.New("LIMIT needs two numeric arguments")
