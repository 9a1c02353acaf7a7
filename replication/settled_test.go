package replication

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
)

func TestSettledOffset(t *testing.T) {
	t.Parallel()
	a, shard := newNode(t, "a"), strings.Repeat("1", 40)
	a.put(0, 100, 100)
	early := a.m.Store().End()
	a.put(100, 200, 100)
	late := a.m.Store().End()

	// This Manager runs no goroutines, so the test can change its shard.
	m := &Manager{o: a.m.o}
	m.o.Shard = func() (string, bool) { return shard, true }
	expect := func(want engine.Offset, when string) {
		t.Helper()
		if got := m.loadSettled(a.m.Store()); got != want {
			t.Errorf("%s: got the offset %d, want %d", when, got, want)
		}
	}
	m.saveSettled(a.m.Store(), late)
	m.saveSettled(a.m.Store(), early)
	expect(late, "while a member catches up")
	m.saveSettled(a.m.Store(), a.m.Store().End()+1)
	expect(late, "while this node catches up")

	shard = strings.Repeat("2", 40)
	expect(0, "in another shard")
	m.saveSettled(a.m.Store(), early)
	expect(early, "after a save in that shard")
}
