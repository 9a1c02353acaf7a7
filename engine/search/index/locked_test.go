package index

import (
	"errors"
	"testing"

	"github.com/cairndb/cairn/engine"
)

func TestTransactionDuringAlter(t *testing.T) {
	t.Parallel()
	const docs = 20
	for label, c := range map[string]struct {
		smallDB int64
		missed  bool // another node may have reported the new generation as built
		fields  int  // that the query uses
		// previous is set if the old generation answers, and behind if the query fails. Otherwise all
		// keys are evaluated directly.
		previous, behind bool
	}{
		"large":     {smallDB: 1, fields: 1, previous: true},
		"new field": {smallDB: 1, fields: 2, behind: true},
		"small":     {smallDB: 100, fields: 2},
		"missed":    {smallDB: 1, fields: 1, missed: true},
	} {
		t.Run(label, func(t *testing.T) {
			n := newNode(t, Options{smallDB: c.smallDB})
			n.fill(0, docs, "first")
			f := n.useManualFollower()
			n.done(f.m.Put(n.ctx, n.entry(0, "i", plain)))
			f.viewNow()
			f.finishBackfills()
			put := f.m.PutLocked
			if c.missed {
				put = f.m.PutMissedLocked
			}
			n.update(func(t *engine.Txn) error { return put(t, n.entry(0, "i", plain+" n NUMERIC")) })
			f.viewNow()

			txn := n.s.NewTxn()
			txn.LockWorld()
			defer txn.Discard()
			n.must(setHash(txn, n.key(0, "a:0"), "t", "changed"))
			v, stale, err := f.m.ViewLocked(txn, 0, "i", c.fields)
			if c.behind {
				if !errors.Is(err, ErrBehind) {
					t.Errorf("got %v, want %v", err, ErrBehind)
				}
				return
			}
			n.must(err)
			defer v.Release()
			indexed, err := documents(v.Parts)
			n.must(err)
			wantIndexed, wantStale := 0, docs
			if c.previous {
				wantIndexed, wantStale = docs, 1
			} else {
				n.must(n.compare(txn, v, stale))
			}
			if len(indexed) != wantIndexed || len(stale) != wantStale || v.Indexing != c.previous {
				t.Errorf("got %d documents, %d stale keys and Indexing = %t", len(indexed), len(stale), v.Indexing)
			}
		})
	}
}
