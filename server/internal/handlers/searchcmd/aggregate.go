package searchcmd

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/aggregate"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/searchnet"
	"github.com/cairndb/cairn/server/resp"
)

// aggregateRequest is a parsed FT.AGGREGATE.
type aggregateRequest struct {
	query      search.Query
	spec       aggregate.Spec
	withCursor bool
	count      int // rows in each reply of the cursor
	maxIdle    time.Duration
}

func aggregateCommand(c *command.Ctx) { runAggregate(c, c.Args[2:], nil) }

// runAggregate aggregates the index c.Args[1]. args holds the query and its options.
func runAggregate(c *command.Ctx, args [][]byte, p *profile) {
	a := &arguments{all: args[1:]}
	r := parseAggregate(c, args[0], a)
	if r.withCursor && p != nil {
		a.fail("FT.PROFILE does not support cursor")
	}
	if a.failed(c) {
		return
	}
	maxRows := c.Node.Config.Search().MaxAggregateResults
	run(c, noSuchIndex(r.query.Index), func(ctx context.Context, k *call) error {
		stream, err := k.service.Aggregate(ctx, k.caller, &r.query, r.spec)
		if err != nil {
			return err
		}
		if r.withCursor {
			return k.openCursor(ctx, r, &aggregation{stream, maxRows, k.service.MaxCursorBytes()})
		}
		g := &aggregation{stream, maxRows, k.service.MaxReplyBytes()}
		defer stream.Close()
		b, err := g.read(ctx, k.out, math.MaxInt)
		// The result may end exactly at a limit, so check whether another row follows.
		if err == nil && b.more {
			_, b.more, err = stream.Next(ctx)
		}
		if err := cmp.Or(err, b.requireAll()); err != nil {
			return err
		}
		p.begin(k.out)
		g.write(k.out, b)
		p.end(k.out, nil)
		return nil
	})
}

func parseAggregate(c *command.Ctx, text []byte, a *arguments) *aggregateRequest {
	r := &aggregateRequest{query: newQuery(c, c.Args[1], text), count: defaultCursorCount}
	clauses := newClauseReader(a, c.Node.Config.Search().MaxAggregateResults)
	for a.more() {
		switch {
		case clauses.accept():
		case a.accept("withcursor"):
			r.withCursor = true
		case r.withCursor && a.accept("count"):
			r.count = cmp.Or(a.integer("COUNT", 0, math.MaxInt), defaultCursorCount)
		case r.withCursor && a.accept("maxidle"):
			r.maxIdle = time.Duration(min(a.integer("MAXIDLE", 1, math.MaxInt), math.MaxInt32)) * time.Millisecond
		case !a.queryOption(&r.query):
			a.failUnknown()
		}
	}
	r.spec = clauses.spec(&r.query)
	return r
}

// clauseReader separates the clauses of a pipeline from the other options of a command.
type clauseReader struct {
	*arguments
	texts    []string // all arguments
	clauses  []string
	maxLimit int
}

func newClauseReader(a *arguments, maxLimit int) *clauseReader {
	fromStart := arguments{all: a.all}
	r := &clauseReader{arguments: a, texts: fromStart.rest(), maxLimit: maxLimit}
	a.err = cmp.Or(a.err, fromStart.err)
	return r
}

// accept consumes a clause, and reports whether the next argument started one.
func (r *clauseReader) accept() bool {
	rest := r.texts[r.at:]
	n := aggregate.ClauseLength(rest)
	if strings.EqualFold(rest[0], "limit") {
		limit := arguments{all: r.all[r.at+1:]}
		limit.limit(r.maxLimit)
		r.err = limit.err
	}
	r.clauses = append(r.clauses, rest[:n]...)
	r.at += n
	return n > 0
}

// spec returns the pipeline, with the parameters of q if a clause may refer to one.
func (r *clauseReader) spec(q *search.Query) aggregate.Spec {
	spec := aggregate.Spec{Args: r.clauses}
	if slices.ContainsFunc(r.clauses, func(arg string) bool { return strings.Contains(arg, "$") }) {
		spec.Params = make(map[string]string, len(q.Options.Params))
		for name, value := range q.Options.Params {
			spec.Params[name] = string(value)
		}
	}
	return spec
}

// aggregation is a running FT.AGGREGATE.
type aggregation struct {
	stream   *searchnet.Stream
	maxRows  int // of each reply; unlimited unless positive
	maxBytes int // of each reply, which must be complete before it is sent
}

// batch is the encoded rows of one reply.
type batch struct {
	rows     resp.Writer
	maxBytes int
	count    int
	more     bool // the source may have more rows
}

// requireAll returns an error if a limit ended the batch.
func (b *batch) requireAll() error {
	switch {
	case !b.more:
		return nil
	case len(b.rows.Buf) > b.maxBytes:
		return fmt.Errorf("ERR the reply exceeds %d bytes; use LIMIT or WITHCURSOR", b.maxBytes)
	}
	return fmt.Errorf("ERR the result has more than %d rows (search-max-aggregate-results); use LIMIT or WITHCURSOR", b.count)
}

// fill encodes up to count rows, and stops early after maxBytes.
func (b *batch) fill(ctx context.Context, in aggregate.Source, count int, write func(*resp.Writer, expr.Row)) error {
	for b.more = true; b.count < count && len(b.rows.Buf) <= b.maxBytes; b.count++ {
		row, ok, err := in.Next(ctx)
		if !ok || err != nil {
			b.more = false
			return err
		}
		if write(&b.rows, row); b.rows.Incomplete() {
			return b.rows.Meter.Err()
		}
	}
	return nil
}

// read encodes the next count rows, or fewer if a reply cannot hold them.
func (g *aggregation) read(ctx context.Context, out *resp.Writer, count int) (*batch, error) {
	if g.maxRows > 0 {
		count = min(count, g.maxRows)
	}
	b := &batch{rows: resp.Writer{Proto3: out.Proto3, Meter: out.Meter}, maxBytes: g.maxBytes}
	return b, b.fill(ctx, g.stream, count, writeAggregateRow)
}

func writeAggregateRow(out *resp.Writer, row expr.Row) {
	if !out.Proto3 {
		writeRow(out, row)
		return
	}
	out.Map(2)
	out.Simple("extra_attributes")
	writeRow(out, row)
	out.Simple("values")
	out.Array(0)
}

// framingBytes is the space reserved for the usual framing around the rows of a reply, so that
// writing the last few bytes does not grow a large buffer.
const framingBytes = 256

func (g *aggregation) write(out *resp.Writer, b *batch) {
	out.Ensure(len(b.rows.Buf) + framingBytes)
	if out.Proto3 {
		beginResults(out, b.count)
		out.Raw(b.rows.Buf)
		endResults(out, g.stream.Total(), g.stream.Warnings())
		return
	}
	out.Array(1 + b.count)
	out.Int(g.stream.Total())
	out.Raw(b.rows.Buf)
}
