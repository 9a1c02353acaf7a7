package searchnet

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/internal/budget"
)

// errReservedName rejects a definition with the name of the label index.
var errReservedName = errors.New("ERR the name is reserved for a built-in index")

// backfillInterval is how often a label query checks whether the label index is complete.
const backfillInterval = 20 * time.Millisecond

// seriesQuery is the part of a request for opSeries.
type seriesQuery struct {
	Request *search.SeriesRequest
	// Readable holds the glob patterns of the keys that the user may read. The shards must apply
	// them, because each shard aggregates its series into groups before it responds.
	Readable []string
	Page     search.SeriesPage
}

func (q *seriesQuery) valid() bool {
	return q != nil && q.Request != nil && (q.Request.Reducer == 0 || q.Request.Range != nil)
}

// Series answers a label query on the time series whose keys match one of the glob patterns in
// readable. It passes the result to yield in pages, in order of name, and never omits a shard. In
// a transaction there is only one page.
func (s *Service) Series(ctx context.Context, c Caller, r *search.SeriesRequest, readable []string, yield func(search.SeriesPart) error) error {
	s.queries.Add(1)
	q := seriesQuery{Request: r, Readable: readable}
	if c.Txn == nil {
		q.Page.Bytes = s.seriesPageBytes()
	}
	for {
		page, charged, err := s.seriesPage(ctx, c, q)
		if err == nil {
			err = yield(page)
		}
		if err != nil || page.Next == "" {
			return err
		}
		budget.TaskOf(ctx).Refund(charged)
		q.Page.From = page.Next
	}
}

// seriesPageBytes returns the size of each shard's part of a page.
func (s *Service) seriesPageBytes() int64 {
	shards := 1
	if s.o.Cluster != nil {
		shards = max(len(s.currentLayout().shards), 1)
	}
	return int64(max(s.MaxReplyBytes()/2/shards, 1))
}

// seriesPage returns one page, and the memory that it has charged to the request.
func (s *Service) seriesPage(ctx context.Context, c Caller, q seriesQuery) (page search.SeriesPart, charged int, err error) {
	var g *gathered
	err = budget.TaskOf(ctx).Repeat(func() (err error) {
		ctx, cancel := s.WithTimeout(ctx, 0)
		defer cancel()
		g, err = s.scatter(ctx, c, Definition{Schema: &schema.Schema{}}, &request{
			Op: opSeries, Search: &search.Request{DB: c.DB}, Series: &q,
		})
		return err
	})
	if err != nil {
		return page, 0, s.countTimeout(err)
	}
	if g.partial {
		return page, 0, errClusterDown
	}
	parts := make([]search.SeriesPart, len(g.parts))
	for i, p := range g.parts {
		parts[i] = search.SeriesPart{Rows: p.Series, Next: p.NextSeries}
		charged += p.bytes()
	}
	return search.MergeSeriesPage(q.Request, q.Page.From, parts), charged, nil
}

// series answers opSeries. A primary creates the label index if it is missing, and waits for its
// backfill. A transaction can do neither, and a replica cannot create it, so they scan the keys.
func (j *shardJob) series(ctx context.Context) (*response, error) {
	res := &response{}
	// A store in an earlier format has no series, and a read must not raise its format. However,
	// the current transaction may have written the first series, which does not raise the format
	// until it commits.
	early, wrote := j.a.store.Format() < catalogFormat, false
	if early && j.t != nil {
		j.t.ChangedKeys(func(engine.Key) { wrote = true })
	}
	if early && !wrote {
		return res, j.step(ctx, true, func() (engine.Offset, error) { return j.a.store.End(), nil })
	}
	o := j.seriesOptions()
	for {
		err := j.repeatable(ctx, true, func() (engine.Offset, error) {
			part, barrier, err := j.a.shard.SeriesPage(ctx, j.t, j.request.Series.Request, o)
			if err == nil {
				res.Series, res.NextSeries = part.Rows, part.Next
				err = res.charge(ctx)
			}
			return barrier, err
		})
		missing := errors.Is(err, index.ErrNoIndex)
		switch {
		case o.Scan || !missing && !errors.Is(err, search.ErrLabelsIndexing):
			return res, err
		case j.t != nil:
			if o.Scan = true; missing && !early && !j.a.store.Following() {
				j.s.spawn(func() { j.s.createLabelIndexLater(o.DB) })
			}
		case !missing:
			if wake.Sleep(ctx, backfillInterval) != nil {
				return nil, err
			}
		case j.claim.replica:
			return nil, errNotServed // the coordinator asks the primary
		default:
			paused := j.s.o.Host.WriteDelay(nil) != nil
			o.Scan = j.a.store.Following() || paused || !j.s.createLabelIndex(ctx, o.DB)
		}
	}
}

func (j *shardJob) seriesOptions() search.SeriesOptions {
	patterns := make([]glob.Pattern, len(j.request.Series.Readable))
	for i, p := range j.request.Series.Readable {
		patterns[i] = glob.Compile(p)
	}
	all := slices.Contains(j.request.Series.Readable, "*") // as a glob, it would reject the empty key
	return search.SeriesOptions{
		DB: j.search.DB, Slots: (*index.SlotSet)(j.claim.slots), Cluster: j.s.o.Cluster != nil, Separate: j.request.Importing,
		Page: j.request.Series.Page, Pause: j.pause,
		Readable: func(key []byte) bool {
			return all || slices.ContainsFunc(patterns, func(p glob.Pattern) bool { return p.Match(key) })
		},
	}
}

// createLabelIndex creates the label index and reports whether it succeeded. A failure is only
// logged, because queries must also work while writes fail.
func (s *Service) createLabelIndex(ctx context.Context, db int) bool {
	err := s.merge(ctx, []index.Entry{search.LabelEntry(db)}, false)
	if err != nil {
		s.log.Debug("search: failed to create the index of labels; the next label query retries", "db", db, "err", err)
	}
	return err == nil
}

// createLabelIndexLater creates the label index that a transaction found missing, once that
// transaction has ended.
func (s *Service) createLabelIndexLater(db int) {
	if !s.creatingLabels.CompareAndSwap(false, true) {
		return
	}
	defer s.creatingLabels.Store(false)
	ctx, cancel := context.WithTimeout(s.ctx, defineTimeout)
	defer cancel()
	s.createLabelIndex(ctx, db)
}
