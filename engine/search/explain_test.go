package search

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/searchtest"
)

var wordScorers = []string{"BM25STD", "BM25STD.NORM", "BM25STD.TANH", "BM25", "TFIDF", "TFIDF.DOCNORM", "DISMAX", "DOCSCORE"}

func checkExplanations(t testing.TB, r *Request, hits []Hit) {
	t.Helper()
	for _, h := range hits {
		if e := h.Explanation; e == nil || e.Text == "" || !(math.Abs(e.Value-h.Score) <= 1e-12*h.Score) {
			t.Fatalf("%q, %s: %s has the score %v, but the explanation %+v", r.Text, r.Scorer, h.Key, h.Score, e)
		}
	}
}

// compareExplanations checks that explanations add up to the scores, and do not change the hits.
// Four rounds cover all scorers.
func (c *comparison) compareExplanations(txn *engine.Txn, s *searchtest.Search, round int) {
	shards := 1 + round%3
	for _, scorer := range wordScorers[round%4*2:][:2] {
		r := requestOf(s)
		r.Scorer, r.WithScores = scorer, true
		plain, err := c.gather(txn, r, shards)
		must(c.t, err)
		r.ExplainScore = true
		res, err := c.gather(txn, r, shards)
		must(c.t, err)
		checkExplanations(c.t, r, res.Hits)
		if !slices.EqualFunc(plain.Hits, res.Hits, func(a, b Hit) bool {
			return a.Explanation == nil && string(a.Key) == string(b.Key) && a.Score == b.Score && a.Loaded == b.Loaded
		}) {
			c.t.Fatalf("%q, %s: got %+v, want %+v", s.Args(), scorer, res.Hits, plain.Hits)
		}
	}
}

func TestExplanationOfAChangedKey(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA t TEXT")
	for _, scorer := range wordScorers {
		for _, key := range []string{"changed", "deleted", "same"} {
			f.write("HSET", key, "t", "red fox")
		}
		r := request("red fox")
		r.Scorer, r.WithScores, r.ExplainScore = scorer, true, true
		res := f.resultWithChange(r, func() {
			f.write("HSET", "changed", "t", "red red quick brown fox")
			f.write("DEL", "deleted")
		})
		if checkExplanations(t, r, res.Hits); len(res.Hits) != 3 {
			t.Errorf("%s: got %s", scorer, summary(res.Total, res.Hits))
		}
	}
}

func TestOnlyThePageIsExplained(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 50)
	f.create(strings.Fields("SCHEMA t TEXT"))
	for i := range 150 {
		f.write("HSET", "k"+strconv.Itoa(i), "t", strings.Repeat("word ", 1+i%7))
	}
	r := request("word")
	r.WithScores, r.ExplainScore, r.Offset, r.Limit, r.Skip = true, true, 120, 5, 120
	res, err := f.shard.Search(t.Context(), nil, r)
	must(t, err)
	if first := slices.IndexFunc(res.Hits, func(h Hit) bool { return h.Explanation != nil }); first != 120 || len(res.Hits) != 125 {
		t.Errorf("of %d hits, the first with an explanation is %d", len(res.Hits), first)
	}
	for _, shards := range []int{1, 3} {
		r.Skip, f.shardRequests = 0, 0
		res, err = f.gather(nil, r, shards)
		must(t, err)
		if checkExplanations(t, r, res.Hits); len(res.Hits) != 5 || f.shardRequests != 1 {
			t.Errorf("%d shards: got %d hits from %d requests", shards, len(res.Hits), f.shardRequests)
		}
	}

	r = request(strings.Repeat("word ", 50))
	r.WithScores, r.Limit, f.limits.MaxBytes = true, 150, 512<<10
	f.search(r)
	r.ExplainScore = true
	if _, err = f.gather(nil, r, 1); !errors.Is(err, plan.ErrMemory) {
		t.Errorf("explanations beyond the memory limit: got %v", err)
	}
}

// The best payloads are in the last documents, which have the worst scores for their words.
func TestHammingRanksAllMatches(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 200)
	f.create(strings.Fields("PAYLOAD_FIELD p SCHEMA t TEXT"))
	for i := range 256 {
		f.write("HSET", fmt.Sprintf("k%03d", i), "t", strings.Repeat("word ", 1+(255-i)/32), "p", string([]byte{byte(i)}))
	}
	f.write("HSET", "k254", "large", strings.Repeat("x", 256<<10))
	f.write("HSET", "k253", "p", "\xff\xff")
	r := request("word")
	r.Scorer, r.Payload, r.Load, r.Limit, r.WithScores, r.ExplainScore = "HAMMING", []byte{0xff}, nil, 8, true, true
	for _, shards := range []int{1, 3} {
		res, err := f.gather(nil, r, shards)
		must(t, err)
		checkExplanations(t, r, res.Hits)
		if got, want := summary(res.Total, res.Hits), "256 k255 k127 k191 k223 k239 k247 k251 k254"; got != want {
			t.Errorf("%d shards: got %s, want %s", shards, got, want)
		}
	}
}
