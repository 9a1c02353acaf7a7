package types

import (
	"testing"

	"github.com/cairndb/cairn/engine"
)

// TestTrimReferenced trims ten entries in nodes of three, of which 2 and 8 are pending and 9 and 10
// undelivered. The expected counts are those of Redis 8.8.
func TestTrimReferenced(t *testing.T) {
	t.Parallel()
	packing := engine.DefaultPacking()
	packing.StreamNodeEntries = 3
	for _, c := range []struct {
		trim    Trim
		removed uint64
	}{
		{Trim{MaxLen: 5, References: DropReferences}, 5},
		{Trim{MaxLen: 5, Approximate: true, Limit: 2, References: DropReferences}, 0},
		{Trim{MaxLen: 1, Approximate: true, Limit: 4, References: DropReferences}, 3},
		{Trim{Approximate: true, Limit: 300, References: DropReferences}, 10},
		{Trim{Approximate: true, Limit: 4, References: OnlyAcknowledged}, 2},
		{Trim{MaxLen: 1, Approximate: true, Limit: 300, References: OnlyAcknowledged}, 6},
		{Trim{ByID: true, MinID: StreamID{6, 0}, References: OnlyAcknowledged}, 4},
	} {
		h := newStreamTest(t, packing)
		h.begin()
		for i := range uint64(10) {
			h.add(StreamID{1 + i, 0}, "f", "v")
		}
		g, err := h.s.CreateGroup([]byte("g"), StreamID{8, 0}, 8)
		h.must(err)
		for _, ms := range []uint64{2, 8} {
			h.must(g.AddPending(h.consumer(g, "one"), StreamID{ms, 0}, h.ms, 1))
		}
		h.must(g.Save())
		removed, err := h.s.Trim(c.trim)
		h.must(err)
		if removed != c.removed || !h.s.MaxDeletedID().IsZero() {
			t.Errorf("%+v: removed %d, want %d; max deleted ID %v", c.trim, removed, c.removed, h.s.MaxDeletedID())
		}
		h.t.EndCommand()
		h.must(h.t.Commit())
	}
}

// A trim by ID keeps an emptied node whose deleted last entry it does not cover, until a later trim
// does. The expected counts are those of Redis 8.8.
func TestTrimKeepsEmptyNodeAsRedis(t *testing.T) {
	t.Parallel()
	packing := engine.DefaultPacking()
	packing.StreamNodeEntries = 3
	for _, references := range []References{KeepReferences, DropReferences, OnlyAcknowledged} {
		for _, nodes := range []uint64{1, 2} {
			h := newStreamTest(t, packing)
			h.begin()
			for i := range 3 * nodes {
				h.add(StreamID{1 + i, 0}, "f", "v")
			}
			g, err := h.s.CreateGroup([]byte("g"), StreamID{8, 0}, 8)
			h.must(err)
			h.must(g.Save())
			h.must(h.s.DeleteReferenced([]StreamID{{3, 0}}, KeepReferences, func(Outcome) {}))
			for i := range uint64(2) {
				_, err := h.s.Trim(Trim{ByID: true, MinID: StreamID{3 + i, 0}, References: references})
				h.must(err)
				if got := h.s.NodeCount(); got != nodes-i {
					t.Errorf("references %d, trim to %d: got %d nodes, want %d", references, 3+i, got, nodes-i)
				}
			}
			h.t.EndCommand()
			h.must(h.t.Commit())
		}
	}
}
