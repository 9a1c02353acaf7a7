package replication

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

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

func TestOldReplicaVetoesDeltasThroughAChain(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	b.follow(a)
	converge(t, a, b)
	conn, ended := acking(t, b, "old")
	poll.Until(t, "the veto reaches the primary", a.m.needsWholeValues)
	a.must(a.m.CheckReplicasRead(2))
	_ = conn.Close()
	if <-ended; !b.m.needsWholeValues() {
		t.Error("the veto has ended with the connection")
	}
	b.m.mu.Lock()
	for address := range b.m.deltaVetoes {
		b.m.deltaVetoes[address] = time.Now()
	}
	b.m.mu.Unlock()
	poll.Until(t, "the veto ends", func() bool { return !a.m.needsWholeValues() })
}

func TestOldReplicaNeverReceivesDeltas(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a")
	a.put(0, 1, 2000)
	_, ended := acking(t, a, "old")
	poll.Until(t, "the replica is online", func() bool { return a.m.GoodReplicas(time.Hour) == 1 })
	a.edit(1) // this store has no veto
	poll.Until(t, "the old replica is disconnected", func() bool { return len(ended) > 0 })
	if err := <-ended; !errors.Is(err, errDeltas) {
		t.Errorf("the session ended with %v, want errDeltas", err)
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
