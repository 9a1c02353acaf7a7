package search

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine/search/plan"
)

// eagerResults is the greatest Offset+Limit for which the shards of a multi-shard query load their
// hits in the first request.
const eagerResults = 100

// winnerMargins has an entry for each attempt to load only the winners: the number of hits on each
// side of the page that are loaded too, because concurrent writes can move them into it.
var winnerMargins = []int{0, 64, 1024}

// Gather answers r from the given number of shards. queryShards sends a request to all of them, and
// returns results that count each slot once. For large results Gather first asks for names and sort
// keys, and then repeats the search with the fields of only those hits that are in the final result
// (the winners). The answer comes entirely from the last call, and so from one snapshot per shard.
func Gather(ctx context.Context, r *Request, shards int, queryShards func(context.Context, *Request) ([]*Result, error)) (*Result, error) {
	if r.Companion != nil {
		return gatherPair(ctx, r, queryShards)
	}
	first := *r
	switch {
	case shards <= 1:
		first.Skip, first.OmitSkipped = r.Offset, true
	case r.wanted() > eagerResults && !r.ExplainScore:
		first.Skip = math.MaxInt
	}
	parts, err := queryShards(ctx, &first)
	first.OmitSkipped = false
	if len(parts) > 1 && slices.ContainsFunc(parts, func(p *Result) bool { return p.Omitted > 0 }) {
		parts, err = queryShards(ctx, &first) // slots have moved, so the results must be merged
	}
	if err != nil {
		return nil, err
	}
	first.Skip, first.LoadAll = 0, true
	for attempt := 0; ; attempt++ {
		complete := attempt == 0 || !slices.ContainsFunc(parts, func(p *Result) bool { return !p.Complete })
		if res := Merge(r, parts); complete && res.satisfies(r) || attempt > 0 && first.Winners == nil {
			return res, nil
		}
		if first.Winners = nil; complete && !r.ExplainScore && attempt < len(winnerMargins) {
			first.Winners = winners(r, parts, winnerMargins[attempt])
		}
		if parts, err = queryShards(ctx, &first); err != nil {
			return nil, err
		}
	}
}

// satisfies reports whether the hits have all that r asks for.
func (res *Result) satisfies(r *Request) bool {
	loaded := r.Load == nil || !slices.ContainsFunc(res.Hits, func(h Hit) bool { return !h.Loaded })
	return loaded && (!r.ExplainScore || res.explained())
}

// winners returns the keys of the page of r, and of margin hits on each side.
func winners(r *Request, parts []*Result, margin int) (keys []Hit) {
	wide := *r
	wide.Offset = max(r.Offset-margin, 0)
	wide.Limit = min(r.wanted(), math.MaxInt-margin) + margin - wide.Offset
	for _, h := range Merge(&wide, parts).Hits {
		keys = append(keys, Hit{Key: h.Key})
	}
	return keys
}

// gatherPair answers a request with a companion, in one round.
func gatherPair(ctx context.Context, r *Request, queryShards func(context.Context, *Request) ([]*Result, error)) (*Result, error) {
	first, second := *r, *r.Companion
	first.LoadAll, second.LoadAll, first.Companion = true, true, &second
	parts, err := queryShards(ctx, &first)
	if err != nil {
		return nil, err
	}
	companions := make([]*Result, len(parts))
	for i, p := range parts {
		companions[i] = p.Companion
	}
	if slices.Contains(companions, nil) { // a node of an earlier release has ignored the field
		if companions, err = queryShards(ctx, &second); err != nil {
			return nil, err
		}
	}
	res := Merge(r, parts)
	res.Companion = Merge(r.Companion, companions)
	return res, nil
}

// Merge combines the results of shards: it removes duplicates, keeps the nearest k for KNN, orders
// the hits, and applies Offset and Limit. It must be called even for a single result. Only a single
// result may omit hits.
func Merge(r *Request, parts []*Result) *Result {
	res, omitted := &Result{K: -1}, 0
	for i, p := range parts {
		if i == 0 {
			res.K, omitted = p.K, p.Omitted
		}
		res.Total += p.Total
		res.Hits = append(res.Hits, p.Hits...)
		res.Profile = append(res.Profile, p.Profile...)
		for _, w := range p.Warnings {
			if !slices.Contains(res.Warnings, w) {
				res.Warnings = append(res.Warnings, w)
			}
		}
	}
	if len(parts) > 1 {
		res.removeDuplicates()
	}
	if res.K >= 0 {
		slices.SortFunc(res.Hits, byDistance)
		res.Hits = res.Hits[:min(res.K, len(res.Hits))]
		res.Total = int64(len(res.Hits))
	}
	if r.normalizes() {
		res.normalizeScores(parts)
	}
	slices.SortFunc(res.Hits, r.order(res.K >= 0))
	res.Hits = res.Hits[min(r.Offset-omitted, len(res.Hits)):min(r.wanted()-omitted, len(res.Hits))]
	return res
}

// removeDuplicates keeps only one hit for each key. Two nodes can report the same key while its
// slot migrates, if one of them ignores Query.Exclude.
func (res *Result) removeDuplicates() {
	seen := make(map[string]struct{}, len(res.Hits))
	res.Hits = slices.DeleteFunc(res.Hits, func(h Hit) bool {
		if _, dup := seen[string(h.Key)]; dup {
			res.Total--
			return true
		}
		seen[string(h.Key)] = struct{}{}
		return false
	})
}

// normalizeScores divides the scores by the greatest one of all shards.
func (res *Result) normalizeScores(parts []*Result) {
	for _, p := range parts {
		res.MaxScore = max(res.MaxScore, p.MaxScore)
	}
	if res.MaxScore > 0 {
		for i := range res.Hits {
			h := &res.Hits[i]
			if h.Score /= res.MaxScore; h.Explanation != nil {
				h.Explanation = h.Explanation.Normalized(res.MaxScore)
			}
		}
	}
}

// wanted returns Offset+Limit, without overflow.
func (r *Request) wanted() int { return r.Offset + min(r.Limit, math.MaxInt-r.Offset) }

// order returns the function that orders the request's hits.
func (r *Request) order(knn bool) func(a, b Hit) int {
	switch {
	case r.SortBy != "":
		return func(a, b Hit) int {
			return cmp.Or(plan.CompareSortKeys(a.SortKey, b.SortKey, r.Descending), bytes.Compare(a.Key, b.Key))
		}
	case knn:
		return byDistance
	}
	return func(a, b Hit) int { return cmp.Or(cmp.Compare(b.Score, a.Score), bytes.Compare(a.Key, b.Key)) }
}

func byDistance(a, b Hit) int {
	return cmp.Or(cmp.Compare(a.Distance, b.Distance), bytes.Compare(a.Key, b.Key))
}

func (q *Query) normalizes() bool {
	scorer, err := plan.ParseScorer(q.Scorer)
	return err == nil && scorer == plan.BM25StdNorm
}
