package search

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

func TestManyExpiredFields(t *testing.T) {
	t.Parallel()
	const docs = 200
	f := newFixture(t, 0)
	f.create([]string{"SCHEMA", "about", "TEXT", "offer", "TAG"})
	expire := func(field string) {
		for i := range docs {
			must(t, f.update(fmt.Sprint(i), func(t *engine.Txn, k engine.Key) error {
				h, err := types.OpenHash(t, k)
				if err == nil {
					_, err = h.SetExpiry([]byte(field), f.now.Load()+1, 0)
				}
				return errors.Join(err, h.Save())
			}))
		}
		f.now.Add(2)
	}
	count := func(ctx context.Context, text string) (int64, error) {
		n, _, err := f.shard.Count(ctx, nil, &request(text).Query)
		return n, err
	}
	expect := func(text string, want int64) {
		t.Helper()
		if n, err := count(t.Context(), text); n != want || err != nil {
			t.Errorf("%s: counted %d, %v; want %d", text, n, err, want)
		}
	}
	for i := range docs {
		f.write("HSET", fmt.Sprint(i), "about", fmt.Sprintf("a%d b%d c%d d%d", i, i, i, i), "offer", "sale", "note", "x")
	}
	f.limits.MaxBytes = 32 << 10 // less than a segment of all documents

	expire("note") // not indexed
	expect("@offer:{sale}", docs)
	expire("offer")
	expect("@offer:{sale}", 0)
	expect("a0|a199", 2)

	// A query that matches all of the documents waits for the deletions.
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := count(ctx, "*"); !errors.Is(err, ErrTimeout) {
		t.Errorf("got error %v", err)
	}
	f.store.SetActiveExpire(true)
	expect("*", docs)
}
