package searchnet

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/aggregate"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/server/internal/budget"
)

// spillDir is the subdirectory of the data directory for sorts and groups that exceed their memory.
const spillDir = "spill"

// Env returns the resources for one aggregation.
func (s *Service) Env() aggregate.Env {
	return aggregate.Env{
		Memory: s.queryMemory(), Budget: &s.buffers, UnreservedBytes: int(s.buffers.Limit / unreservedShare), RowBytes: s.MaxReplyBytes(),
		TempDir: filepath.Join(s.o.Config.Dir(), spillDir), FS: s.o.FS, DiskFull: s.diskFull,
	}
}

// diskFull reports whether temporary files would use the store's reserve of disk space.
func (s *Service) diskFull() bool {
	a := s.current.Load()
	if a == nil {
		return false
	}
	free, reserve := a.store.DiskSpace()
	return free < reserve
}

// parsePipeline returns the same pipeline on the coordinator and on the shards.
func parsePipeline(sc *schema.Schema, q *search.Query, spec aggregate.Spec) (*aggregate.Pipeline, error) {
	parsed, err := query.Parse(sc, q.Text, q.Options)
	if err != nil {
		return nil, err
	}
	p, err := aggregate.Parse(sc, spec, parsed.Yielded())
	if err == nil && parsed.KNN != nil {
		p = p.Nearest(parsed.KNN.K, parsed.KNN.As)
	}
	return p, err
}

// Stream is the result of an aggregation. It implements aggregate.Source, and must be closed.
type Stream struct {
	s        *Service
	rows     *aggregate.Rows
	warnings []string
	index    string // never an alias
	prefixes []string
	// incarnation identifies the index in the catalog of attachment. It is 0 if that catalog lacked
	// the index.
	attachment  *attachment
	incarnation uint64
	inMemory    bool // every shard has sent all its rows
	// received is the size of the rows that a transaction has read in advance. reserved is the part
	// of that size that a cursor has reserved from Service.buffers.
	received, reserved int

	timeout  time.Duration // as in search.Query
	deadline time.Time     // zero if there is none
	// ctx is parent with the deadline. It is cached, because Next is called for every row.
	parent, ctx context.Context
	cancel      context.CancelFunc
}

// Aggregate starts FT.AGGREGATE on all shards. The query's timeout also covers reading the result.
func (s *Service) Aggregate(ctx context.Context, c Caller, q *search.Query, spec aggregate.Spec) (*Stream, error) {
	stream := &Stream{s: s, timeout: q.Timeout}
	err := s.coordinate(ctx, c, *q, func(ctx context.Context, def Definition, q search.Query) error {
		stream.renew()
		p, err := parsePipeline(def.Schema, &q, spec)
		if err != nil {
			return err
		}
		if a := s.current.Load(); a != nil && a.indexes != nil {
			stream.attachment, stream.incarnation = a, a.indexes.Incarnation(q.DB, q.Index)
		}
		g, err := s.scatter(ctx, c, def, &request{Op: opAggregate, Search: &search.Request{Query: q}, Spec: &spec})
		if err != nil {
			return err
		}
		stream.index, stream.prefixes = def.Entry.Name, def.Schema.Prefixes
		stream.combine(p, g, budget.TaskOf(ctx))
		if c.Txn != nil {
			for _, row := range g.parts[0].Rows {
				stream.received += row.Bytes()
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return stream, nil
}

func (st *Stream) combine(p *aggregate.Pipeline, g *gathered, memory *budget.Task) {
	st.inMemory = true
	sources := make([]aggregate.Source, len(g.parts))
	for i, part := range g.parts {
		size := part.bytes()
		sources[i] = &partSource{rows: part.Rows, rest: part.rest, size: size, memory: memory, charged: size}
		st.inMemory = st.inMemory && part.rest == nil
		for _, w := range part.Warnings {
			if !slices.Contains(st.warnings, w) {
				st.warnings = append(st.warnings, w)
			}
		}
	}
	if g.partial {
		st.warnings = append(st.warnings, partialWarning)
	}
	st.rows = p.Combine(sources, st.s.Env())
}

// renew starts the timeout again.
func (st *Stream) renew() {
	st.parent, st.deadline = nil, time.Time{}
	if timeout := st.s.timeoutOf(st.timeout); timeout > 0 {
		st.deadline = time.Now().Add(timeout)
	}
}

// Next returns the next row.
func (st *Stream) Next(ctx context.Context) (expr.Row, bool, error) {
	if ctx != st.parent {
		st.stopTimer()
		st.parent, st.ctx = ctx, ctx
		if !st.deadline.IsZero() {
			st.ctx, st.cancel = context.WithDeadline(ctx, st.deadline)
		}
	}
	row, ok, err := st.rows.Next(st.ctx)
	if err != nil {
		err = st.s.countTimeout(err)
	}
	return row, ok, err
}

func (st *Stream) stopTimer() {
	if st.cancel != nil {
		st.cancel()
	}
}

// Total is aggregate.Rows.Total. It is valid after the first call of Next.
func (st *Stream) Total() int64 { return st.rows.Total() }

// Warnings returns the reasons why the result may be incomplete.
func (st *Stream) Warnings() []string { return st.warnings }

// reserve reserves shared memory for the received rows beyond one ordinary batch, and reports
// whether they fit.
func (st *Stream) reserve() bool {
	excess := st.received - batchBytes
	if excess > 0 && st.s.buffers.Reserve(excess) {
		st.reserved = excess
	}
	return st.reserved >= excess
}

// Close releases the aggregation on all shards.
func (st *Stream) Close() error {
	st.stopTimer()
	st.s.buffers.Release(st.reserved)
	st.reserved = 0
	return st.rows.Close()
}

// batchSource returns the further batches of one shard's rows. It closes itself after the last
// batch or an error.
type batchSource interface {
	next(ctx context.Context) (*response, error)
	close()
}

// partSource reads the batches of one shard as rows.
type partSource struct {
	rows []expr.Row
	rest batchSource // nil after the last batch
	err  error

	size    int          // of the latest batch
	memory  *budget.Task // of the latest request that has read a batch
	charged int          // bytes charged to memory
}

// reserve waits until the current request has the memory for a batch like the latest one.
func (p *partSource) reserve(ctx context.Context) error {
	if memory := budget.TaskOf(ctx); memory != p.memory {
		p.memory, p.charged = memory, 0
	}
	missing := p.size - p.charged
	if missing <= 0 {
		return nil
	}
	p.charged = p.size
	return p.memory.Charge(missing)
}

func (p *partSource) Next(ctx context.Context) (expr.Row, bool, error) {
	for len(p.rows) == 0 {
		rest := p.rest
		if rest == nil {
			return nil, false, p.err
		}
		if err := p.reserve(ctx); err != nil {
			return nil, false, err
		}
		p.rest = nil
		switch res, err := rest.next(ctx); {
		case errors.Is(err, errNotServed), errors.Is(err, errNoResponse), errors.Is(err, errLoading):
			p.err = errSlotsLost // other rows of these slots are already in the result
		case err != nil:
			p.err = err
		default:
			p.rows, p.rest, p.size = res.Rows, res.rest, res.bytes()
			if err := p.reserve(ctx); err != nil {
				return nil, false, err
			}
		}
	}
	row := p.rows[0]
	p.rows[0], p.rows = nil, p.rows[1:]
	return row, true, nil
}

func (p *partSource) Close() error {
	if p.rest != nil {
		p.rest.close()
	}
	p.rows, p.rest = nil, nil
	return nil
}

// remoteStream is an aggregation on another node, which ends when its link closes.
type remoteStream struct {
	s    *Service
	node slotmap.NodeID
	link *link
}

func (r *remoteStream) next(ctx context.Context) (*response, error) {
	return r.s.exchange(ctx, r.node, r.link, &request{Op: opNext})
}

func (r *remoteStream) close() { r.link.close() }
