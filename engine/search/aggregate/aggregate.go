// Package aggregate runs the pipelines of FT.AGGREGATE and FT.HYBRID, on one shard or on many.
// The package is not a stable API.
//
// Each shard and the coordinator parse the same Spec. A shard runs the leading APPLY and FILTER
// steps, and the partial form of the step that follows them, which produces partial groups, a
// sorted run, or a truncated stream. The coordinator merges these results, and runs the remaining
// steps. A standalone node is treated as a single shard.
//
// Inside a pipeline, column 0 of a row is its position, which breaks all ties. The position is
// initially the key's name, and becomes a sequence number after a sort or a grouping. Sorts and
// groups therefore do not depend on the division of documents among shards, or on what was spilled
// to disk.
package aggregate

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/search/expr"
)

// The names of the columns that do not come from a document's fields.
const (
	KeyColumn   = "__key"
	ScoreColumn = "__score"
)

// Source is a stream of rows that is not safe for concurrent use. The caller owns each row. After
// an error, only Close may be called.
type Source interface {
	Next(ctx context.Context) (row expr.Row, ok bool, err error)
	Close() error
}

// Env holds the resources for one call of Shard, Combine or Fuse.
type Env struct {
	Memory  int     // bytes for sorts and groups; 0 means 16 MiB
	Budget  *Budget // shared with other aggregations; nil means unlimited
	TempDir string  // for spill files; created on first use. If it is empty, spilling is an error
	Disk    int64   // bytes that one step may spill; 0 means 4 GiB
	FS      vfs.FS  // nil means vfs.Default
	// UnreservedBytes is the part of Memory that can be used without reserving it from Budget. It
	// is at most 1 MiB; 0 means 1 MiB.
	UnreservedBytes int
	// RowBytes limits a row that APPLY or REDUCE has extended; 0 means 64 MiB.
	RowBytes int
	// DiskFull, unless it is nil, reports whether spilling must stop for lack of disk space.
	DiskFull func() bool
}

// Wanted describes the columns that the input of Shard must have, besides KeyColumn and the
// distances that the query yields.
type Wanted struct {
	All    bool         // LOAD *
	Load   []Projection // the fields that LOAD names
	Fields []string     // fields of the schema that steps read without a LOAD
	Scores bool         // ScoreColumn
	// Operands names the JSON columns that steps read. They must be loaded as single values, even
	// in dialect 3, which otherwise returns arrays.
	Operands []string
}

// Projection loads a field of the schema, a hash field or a JSON path as the column As.
type Projection struct{ Identifier, As string }

// Pipeline is a parsed Spec. It is safe for concurrent use.
type Pipeline struct {
	wanted  Wanted
	columns []Projection    // the columns of the input that are visible, in the order of the reply
	listed  map[string]bool // the columns of the input that LOAD * does not add again
	steps   []step
}

// step is a *compute, a *sortStep, a *limitStep or a *groupStep.
type step interface {
	run(in Source, r *run) Source
}

// distributed is a step that needs the rows of all shards.
type distributed interface {
	step
	partial(in Source, r *run) Source
	combine(shards []Source, r *run) Source
}

// run is the state that the steps of one execution share.
type run struct {
	env        Env // Memory is the share of one step
	unreserved int // one step's share of maxUnreservedBytes
	total      int64
	counter    step // the step whose input Rows.Total counts, if any
}

// newRun prepares an execution. inMemory means that the input rows are already in memory, so
// counting all of them is cheap.
func newRun(steps []step, e Env, inMemory bool) *run {
	r := &run{env: e}
	if e.Memory <= 0 {
		r.env.Memory = 16 << 20
	}
	if e.RowBytes <= 0 {
		r.env.RowBytes = defaultRowBytes
	}
	if e.Disk <= 0 {
		r.env.Disk = 4 << 30
	}
	if e.FS == nil {
		r.env.FS = vfs.Default
	}
	if e.Budget == nil {
		r.env.Budget = &Budget{Limit: math.MaxInt64}
	}
	buffering := 0
	for _, s := range steps {
		switch s := s.(type) {
		case *groupStep:
			buffering++
			r.counter = nil
		case *sortStep:
			buffering++
			if !s.nearest {
				r.counter = s
			}
		case *limitStep:
			if buffering > 0 || inMemory {
				r.counter = s
			}
		}
	}
	r.env.Memory /= max(1, buffering)
	r.unreserved = min(cmp.Or(e.UnreservedBytes, maxUnreservedBytes), maxUnreservedBytes) / max(1, buffering)
	return r
}

// Wanted returns the columns that a shard must supply.
func (p *Pipeline) Wanted() Wanted { return p.wanted }

// Nearest returns the pipeline for a KNN query. Before any other step, it selects the k rows of all
// shards that have the smallest values in the column distance.
func (p *Pipeline) Nearest(k int, distance string) *Pipeline {
	q := *p
	cut := &sortStep{keys: []sortKey{{name: distance}}, count: k, nearest: true}
	q.steps = append([]step{cut}, p.steps...)
	return &q
}

// split returns the number of steps that need no other shard.
func (p *Pipeline) split() int {
	for i, s := range p.steps {
		if _, ok := s.(distributed); ok {
			return i
		}
	}
	return len(p.steps)
}

// Shard runs a shard's part of the pipeline. Its rows are meaningful only as input to Combine.
// Closing the result also closes the source in.
func (p *Pipeline) Shard(in Source, e Env) Source {
	n := p.split()
	r := newRun(p.steps[:min(n+1, len(p.steps))], e, false)
	out := transform(in, func(row expr.Row) (expr.Row, bool, error) {
		key, _ := row.Get(KeyColumn)
		return p.project(key, row), true, nil
	})
	if c, ok := in.(Collapser); ok && p.collapsibleGroup() != nil {
		c.Collapse()
		return p.collapsibleGroup().partialCounted(out, c.Count, r)
	}
	for _, s := range p.steps[:n] {
		out = s.run(out, r)
	}
	if n < len(p.steps) {
		return p.steps[n].(distributed).partial(out, r)
	}
	return out
}

// project returns the position and the visible columns of an input row.
func (p *Pipeline) project(position expr.Value, in expr.Row) expr.Row {
	out := append(make(expr.Row, 0, len(in)+2), expr.Column{Value: position})
	for _, c := range p.columns {
		if v, ok := in.Get(c.Identifier); ok {
			out = append(out, expr.Column{Name: c.As, Value: v})
		}
	}
	if p.wanted.All {
		for _, c := range in {
			if !p.listed[c.Name] {
				out = append(out, c)
			}
		}
	}
	return out
}

// Combine merges the results of Shard, and runs the rest of the pipeline. Closing the result closes
// the shards.
func (p *Pipeline) Combine(shards []Source, e Env) *Rows {
	r, n := newRun(p.steps, e, false), p.split()
	if n == len(p.steps) {
		return finish(interleave(shards), nil, r)
	}
	return finish(p.steps[n].(distributed).combine(shards, r), p.steps[n+1:], r)
}

func finish(in Source, steps []step, r *run) *Rows {
	for _, s := range steps {
		in = s.run(in, r)
	}
	return &Rows{in: in, run: r}
}

// Rows is the result of a pipeline. It is a Source.
type Rows struct {
	in       Source
	run      *run
	returned int64
}

// Next returns the next row. The first call may do all the work of the pipeline.
func (r *Rows) Next(ctx context.Context) (expr.Row, bool, error) {
	row, ok, err := r.in.Next(ctx)
	if !ok || err != nil {
		return nil, false, err
	}
	r.returned++
	return row[1:], true, nil
}

// Total returns the number of rows that have reached the final SORTBY or LIMIT. If there is no such
// step, or only a LIMIT that stops reading documents early, it is the number of rows returned.
func (r *Rows) Total() int64 { return max(r.run.total, r.returned) }

// Close releases the pipeline's memory, spill files and sources.
func (r *Rows) Close() error { return r.in.Close() }

// errMalformed reports rows that are not from Shard with the same Spec, or a corrupt spill file.
var errMalformed = errors.New("ERR malformed partial result of an aggregation")
