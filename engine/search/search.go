package search

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/source"
)

// preloadHits is the number of keys that are read from the disk concurrently.
const preloadHits = 64

// Search returns the shard's best Offset+Limit hits, or all k for KNN. Gather turns the results of
// one or more shards into the answer.
func (s *Shard) Search(ctx context.Context, t *engine.Txn, r *Request) (*Result, error) {
	if r.Offset < 0 || r.Limit < 0 {
		return nil, fmt.Errorf("LIMIT %d %d is negative", r.Offset, r.Limit)
	}
	if limit := s.limits().MaxResults; limit > 0 && r.wanted() > limit {
		return nil, fmt.Errorf("LIMIT exceeds maximum of %d; see search-max-search-results", limit)
	}
	if len(r.Winners) > 0 && !r.LoadAll {
		// A coordinator of an earlier release would put any hits in place of its own, even if they
		// are not loaded or normalized. If it gets none, it repeats the search with LoadAll.
		return &Result{K: -1}, nil
	}
	x := &searchRun{run: s.newRun(ctx, t, &r.Query), r: r}
	defer x.close()
	res, err := x.search(ctx)
	if errors.Is(err, ErrSnapshot) {
		x.closeView()
		x.r, x.retried = r, true
		res, err = x.search(ctx)
	}
	return res, MapTimeout(err)
}

// searchRun is the state of one call of Search.
type searchRun struct {
	*run
	r       *Request
	order   plan.Order
	markups []markupColumn
	winners map[string]bool // see Request.Winners
	bytes   int64           // of the current hits
}

// prepare is the argument of openView.
func (x *searchRun) prepare() (fields int, err error) {
	for _, r := range []*Request{x.r.Companion, x.r} {
		if r == nil {
			continue
		}
		if err = x.parse(&r.Query); err != nil {
			return 0, err
		}
		fields = max(fields, x.parsed.FieldsUsed())
		if i, ok := x.schema.FieldOrPath(r.SortBy); ok {
			fields = max(fields, i+1)
		}
	}
	if x.r.Companion != nil {
		x.parsed = nil // the view must not depend on one of the queries
	}
	if x.r.Load != nil {
		x.loader, err = source.NewLoader(x.schema, *x.r.Load)
	}
	return fields, err
}

func (x *searchRun) search(ctx context.Context) (res *Result, err error) {
	if err = x.openView(ctx, x.prepare); err != nil {
		return nil, err
	}
	companion := x.r.Companion
	if res, err = x.answer(ctx); err == nil && companion != nil {
		x.r, x.parsed = companion, nil
		res.Companion, err = x.answer(ctx)
	}
	if err != nil {
		return nil, err
	}
	res.Reach = x.barrier
	return res, nil
}

// answer runs x.r on the view.
func (x *searchRun) answer(ctx context.Context) (*Result, error) {
	if x.parsed == nil {
		if err := x.parse(&x.r.Query); err != nil {
			return nil, err
		}
	}
	if err := x.match(ctx, x.r.Profile); err != nil {
		return nil, err
	}
	return x.collect(ctx)
}

// collect turns the matches into a result.
func (x *searchRun) collect(ctx context.Context) (res *Result, err error) {
	r := x.r
	if x.order, err = x.matches.OrderBy(r.SortBy, r.Descending); err != nil {
		return nil, err
	}
	if x.order.Scores = r.WithScores; r.OmitSkipped && x.k() < 0 {
		x.order.Unnamed = max(min(r.Skip, r.Offset), 0)
	}
	if x.bytes = 0; x.loader != nil {
		x.markups = markupColumns(x.schema, r)
	}
	if len(r.Winners) > 0 {
		x.winners = make(map[string]bool, len(r.Winners))
		for _, h := range r.Winners {
			x.winners[string(h.Key)] = true
		}
	}
	res = &Result{K: x.k(), Complete: true}
	if res.Hits, err = x.hits(ctx); err != nil {
		return nil, err
	}
	res.Omitted = int(min(int64(x.order.Unnamed), x.matches.Total()))
	if r.ExplainScore {
		if err = x.explain(ctx, res); err != nil {
			return nil, err
		}
	}
	if r.WithScores && x.scorer == plan.BM25StdNorm {
		if res.MaxScore, err = x.maxScore(ctx); err != nil {
			return nil, err
		}
		for i := range res.Hits {
			res.MaxScore = max(res.MaxScore, res.Hits[i].Score) // changed keys may score higher
		}
	}
	res.Total, res.Warnings = x.matches.Total(), x.warnings()
	if r.Profile {
		x.profile.Segments, x.profile.Scored, x.profile.Root = len(x.parts), x.matches.Scored(), x.matches.Profile()
		res.Profile = []Profile{x.profile}
	}
	return res, nil
}

// maxScore returns the greatest score of any match.
func (x *run) maxScore(ctx context.Context) (float64, error) {
	best, err := x.matches.Top(ctx, 1, plan.Order{})
	if len(best) == 0 {
		return 0, err
	}
	return best[0].Score, nil
}

// hits ranks the matches and loads the best, except for the unnamed ones. It removes those that no
// longer match. If too few remain, it ranks again with more spare candidates.
func (x *searchRun) hits(ctx context.Context) ([]Hit, error) {
	want := x.r.wanted()
	if x.k() >= 0 {
		want = x.k()
	} else if x.r.Limit == 0 {
		return nil, nil
	}
	var earlier map[string]Hit // loaded in earlier rounds
	for spare := 0; ; {
		candidates, err := x.matches.Top(ctx, max(want, want+spare), x.order)
		if err != nil {
			return nil, err
		}
		x.lap(&x.profile.Ranking)
		omitted := min(x.order.Unnamed, len(candidates))
		hits, lost, err := x.loadCandidates(ctx, candidates[omitted:], omitted, want, earlier)
		x.lap(&x.profile.Loading)
		if err != nil || len(lost) == 0 {
			return hits, err
		}
		if err = x.matches.Remove(ctx, lost); err != nil {
			return nil, err
		}
		if n := omitted + len(hits); n == want || int64(n) == x.matches.Total() {
			return hits, nil
		}
		earlier = make(map[string]Hit, len(hits))
		for _, h := range hits {
			earlier[string(h.Key)] = h
		}
		spare = 2 * (spare + len(lost))
	}
}

// loadCandidates returns the hits with ranks in [first, want), and the candidates that no longer
// match.
func (x *searchRun) loadCandidates(ctx context.Context, candidates []plan.Candidate, first, want int, earlier map[string]Hit) (hits []Hit, lost []plan.Ref, err error) {
	x.memory.Refund(x.bytes)
	skip, end, want := x.r.Skip-first, x.r.wanted()-first, want-first
	hits, x.bytes = make([]Hit, 0, min(want, len(candidates))), 0
	if x.r.LoadAll {
		end = want
	}
	for i, preloaded := 0, 0; i < len(candidates) && len(hits) < want; i++ {
		c := &candidates[i]
		h := earlier[string(c.Key)]
		switch {
		case h.Loaded:
		case x.loader == nil || len(hits) < skip || len(hits) >= end || x.winners != nil && !x.winners[string(c.Key)]:
			h = x.hit(c)
		default:
			if i >= preloaded && x.winners == nil {
				preloaded = min(len(candidates), i+min(preloadHits, end-len(hits)))
				x.preload(candidates[i:preloaded])
			}
			row, changed, ok, err := x.load(ctx, c, x.loader, x.order)
			if err != nil {
				return nil, nil, err
			}
			if !ok {
				lost = append(lost, c.Ref)
				continue
			}
			h = x.hit(c)
			if x.fill(&h, row); changed != nil && x.r.ExplainScore {
				if h.Explanation, err = x.matches.ExplainChanged(ctx, c, changed); err != nil {
					return nil, nil, err
				}
			}
		}
		if err = x.account(&h); err != nil {
			return nil, nil, err
		}
		hits = append(hits, h)
	}
	return hits, lost, nil
}

func (x *searchRun) hit(c *plan.Candidate) Hit {
	h := Hit{Key: c.Key, Score: c.Score, Distance: x.matches.Distance(c.Ref), Fingerprint: c.Fingerprint}
	if x.r.SortBy != "" {
		h.SortKey = c.Sort
	}
	if x.loader != nil {
		h.Fields = x.matches.AppendDistances(nil, c.Ref)
	}
	return h
}

func (x *searchRun) fill(h *Hit, row expr.Row) {
	bytes := int64(0)
	for _, m := range x.markups {
		if bytes += int64(m.apply(x.parsed, row)); x.limits.MaxBytes > 0 && bytes > x.limits.MaxBytes {
			break // account rejects the hit
		}
	}
	h.Fields, h.Loaded = appendNew(slices.Clip(h.Fields), row), true
}

// hitBytes is the size of the Hit struct.
const hitBytes = 144

func (h *Hit) bytes() int {
	return hitBytes + len(h.Key) + len(h.SortKey.Str) + h.Fields.Bytes() + h.Explanation.Bytes()
}

// Bytes estimates the memory of the hits.
func (res *Result) Bytes() (n int) {
	for i := range res.Hits {
		n += res.Hits[i].bytes()
	}
	if res.Companion != nil {
		n += res.Companion.Bytes()
	}
	return n
}

// ReplyBytes estimates the size of a reply with the hits.
func (res *Result) ReplyBytes() int {
	const framing = 32
	return res.Bytes() - len(res.Hits)*(hitBytes-framing)
}

func (x *searchRun) account(h *Hit) error {
	bytes := int64(h.bytes())
	x.bytes += bytes
	return x.memory.Charge(bytes)
}
