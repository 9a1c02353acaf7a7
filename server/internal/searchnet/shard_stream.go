package searchnet

import (
	"context"
	"errors"
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/aggregate"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/source"
)

// A batch of an aggregation ends after this many rows or bytes.
const (
	batchRows  = 1000
	batchBytes = 256 << 10
)

var errNestedTooLarge = errors.New("ERR the aggregation is too large for MULTI or a script; see search-memory")

// shardStream runs this shard's part of an aggregation. It implements batchSource.
type shardStream struct {
	*shardJob
	documents *documentSource
	source    aggregate.Source
	closing   sync.Once
}

// documentSource records when the pipeline has read all documents. From then on, its remaining rows
// do not depend on the slots.
type documentSource struct {
	*search.Rows
	done bool

	// A pipeline holds several copies of a row, so after reading a row of more than wideBytes it
	// must acquire the semaphore wideRowSem, which only one pipeline holds at a time. wideRowSem is
	// nil in a transaction, because its holder may be waiting for that transaction.
	wideRowSem chan struct{}
	wideBytes  int
	holdsSem   bool
}

func (d *documentSource) Next(ctx context.Context) (expr.Row, bool, error) {
	row, ok, err := d.Rows.Next(ctx)
	d.done = !ok
	if d.wideRowSem != nil && !d.holdsSem && row.Bytes() > d.wideBytes {
		select {
		case d.wideRowSem <- struct{}{}:
			d.holdsSem = true
		case <-ctx.Done():
			return nil, false, ctx.Err()
		}
	}
	return row, ok, err
}

func (d *documentSource) releaseSem() {
	if d.holdsSem {
		d.holdsSem = false
		<-d.wideRowSem
	}
}

// openStream starts an aggregation and returns its first batch. A GROUPBY or SORTBY reads all
// documents for that batch, so if slots are lost meanwhile, the coordinator can still ask again.
func (j *shardJob) openStream(ctx context.Context) (*response, error) {
	q := &j.search.Query
	p, err := parsePipeline(j.schema, q, *j.request.Spec)
	if err != nil {
		return nil, err
	}
	stream := &shardStream{shardJob: j}
	err = j.repeatable(ctx, false, func() (engine.Offset, error) {
		rows, err := j.a.shard.Rows(ctx, j.t, q, wantedBy(p, q))
		if err == nil {
			stream.documents = &documentSource{Rows: rows, wideBytes: int(j.s.maxQueryBytes() / rowCopies)}
			if j.t == nil {
				stream.documents.wideRowSem = j.s.wideRowSem
			}
			stream.source = p.Shard(stream.documents, j.s.Env())
		}
		return 0, err
	})
	if err != nil {
		return nil, err
	}
	if !j.a.register(stream) {
		stream.closeSource()
		return nil, errLoading
	}
	warnings := stream.documents.Warnings()
	res, err := stream.batch(ctx, true)
	if err == nil {
		res.Warnings = warnings
	}
	return res, err
}

func wantedBy(p *aggregate.Pipeline, q *search.Query) search.Wanted {
	w := p.Wanted()
	load := source.Selection{All: w.All, Dialect: q.Options.Dialect, Scalars: w.Operands, Typed: true}
	for _, f := range w.Load {
		load.Fields = append(load.Fields, source.Projection{Identifier: f.Identifier, As: f.As})
	}
	return search.Wanted{Load: load, Fields: w.Fields, Scores: w.Scores}
}

func (a *attachment) register(stream *shardStream) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.detached {
		a.streams[stream] = struct{}{}
	}
	return !a.detached
}

func (st *shardStream) next(ctx context.Context) (res *response, err error) {
	if !st.a.retain() {
		return nil, errNotServed
	}
	defer st.a.release()
	err = st.a.run(ctx, func(ctx context.Context) error {
		res, err = st.batch(ctx, false)
		return err
	})
	return res, err
}

// batch reads the next rows. A transaction reads them all, because a cursor outlives its lock.
// Only the first batch is charged here, because only that one can be repeated.
func (st *shardStream) batch(ctx context.Context, first bool) (*response, error) {
	res := &response{}
	defer func() {
		if res.rest == nil {
			st.close()
		}
	}()
	err := st.step(ctx, !st.documents.done, func() (engine.Offset, error) {
		err := st.read(ctx, res)
		if err == nil && first {
			err = res.charge(ctx)
		}
		return st.documents.Barrier(), err
	})
	if err != nil {
		return nil, err
	}
	if res.More {
		res.rest = st
	}
	return res, nil
}

func (st *shardStream) read(ctx context.Context, res *response) error {
	defer st.documents.releaseSem()
	for size := 0; ; {
		if st.t != nil && int64(size) > st.s.maxQueryBytes() {
			return errNestedTooLarge
		}
		if res.More = st.t == nil && (len(res.Rows) == batchRows || size >= batchBytes); res.More {
			return nil
		}
		row, ok, err := st.source.Next(ctx)
		if !ok || err != nil {
			return err
		}
		res.Rows = append(res.Rows, row)
		size += row.Bytes()
	}
}

// close closes the stream. If Detach has started, it leaves that to Detach, which closes the
// streams before the indexes.
func (st *shardStream) close() {
	a := st.a
	if !a.retain() {
		return
	}
	defer a.release()
	a.mu.Lock()
	delete(a.streams, st)
	a.mu.Unlock()
	st.closeSource()
}

func (st *shardStream) closeSource() {
	st.closing.Do(func() {
		if err := st.source.Close(); err != nil {
			st.s.log.Warn("search: failed to release an aggregation", "err", err)
		}
	})
}
