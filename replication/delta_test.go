package replication

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
)

// edit prepends text to the first keys of put, which is logged as deltas once they are large.
func (n *node) edit(count int) {
	store := n.m.Store()
	store.SetLogDeltas(true)
	for i := range count {
		k := store.Key(fmt.Sprint("key:", i))
		n.must(store.Update(func(tx *engine.Txn) error {
			r, _, err := tx.Get(k)
			return errors.Join(err, tx.Put(k, r.Header, fmt.Appendf(nil, "%x:%s", store.End()*0x9E3779B97F4A7C15, r.Value)))
		}, k))
	}
}

// TestResyncInPlaceAppliesDeltas edits keys before, while and after their range is copied.
func TestResyncInPlaceAppliesDeltas(t *testing.T) {
	t.Parallel()
	p := newTightPair(t)
	var reached atomic.Bool
	p.atRange(keys.Slots/2, func() {
		for range 3 {
			p.a.edit(tightKeys)
		}
		reached.Store(true)
	})
	p.b.needFullSync(func() { p.a.edit(tightKeys) })
	poll.Within(t, "the resync is halfway", testTimeout, reached.Load)
	if converge(t, p.a, p.b); p.a.m.Store().DeltasEnd() == 0 {
		t.Error("no delta was logged")
	}
}
