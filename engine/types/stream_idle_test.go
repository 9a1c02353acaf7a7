package types

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
)

// pendingGroup creates a consumer group with n pending entries, delivered one millisecond apart.
func pendingGroup(h *streamTest, n int) *streamTest {
	h.begin()
	for i := range n {
		h.add(StreamID{uint64(1 + i), 0}, "f", "v")
	}
	h.must(h.s.Save())
	g, err := h.s.CreateGroup([]byte("g"), StreamID{}, 0)
	h.must(err)
	c := h.consumer(g, "one")
	for i := range n {
		h.must(g.AddPending(c, StreamID{uint64(1 + i), 0}, h.ms+int64(i), 1))
	}
	h.must(g.Save())
	h.t.EndCommand()
	h.must(h.t.Commit())
	h.ms += int64(n)
	return h
}

// visitedBlocks returns the number of blocks that the last search visited.
func visitedBlocks(g *Group) (n int) {
	a := g.ages()
	for i := range a.blocks {
		if a.blocks[i].round == a.round {
			n++
		}
	}
	return n
}

// TestClaimVisitsFewBlocks checks that the cost of a claim depends on the number of entries
// returned, not on the number pending.
func TestClaimVisitsFewBlocks(t *testing.T) {
	t.Parallel()
	const n = 100 * ageBlockEntries
	h := pendingGroup(newStreamTest(t, engine.DefaultPacking()), n)
	next := uint64(1)
	for i := range 300 {
		h.begin()
		g := h.group("g")
		c := h.consumer(g, "two")
		opts := ClaimIdleOptions{MinIdle: n / 2, Count: 10}
		if i%3 == 2 {
			opts.MinIdle = 10 * n // no entry has been idle this long
		}
		claimed := uint64(0)
		h.must(g.ClaimIdle(c, &opts, func(p PendingEntry, _ Fields) bool {
			if p.ID.Ms != next {
				t.Errorf("claimed %v, want %d-0", p.ID, next)
			}
			next++
			claimed++
			return true
		}))
		maxBlocks := 2
		if opts.MinIdle > n {
			maxBlocks, opts.Count = 1, 0
		}
		if blocks := visitedBlocks(g); i > 0 && (blocks > maxBlocks || claimed != opts.Count) {
			t.Errorf("claim %d: claimed %d entries and visited %d of %d blocks", i, claimed, blocks, len(g.ages().blocks))
		}
		h.must(g.Save())
		h.t.EndCommand()
		h.must(h.t.Commit())
	}
}

// TestClaimSkipsDeleted checks that deleted entries stay pending, hide no other entry, and do not
// wake a blocked consumer.
func TestClaimSkipsDeleted(t *testing.T) {
	t.Parallel()
	const n, trimmed, deleted = 3000, 500, 2 * claimBatch
	h := pendingGroup(newStreamTest(t, engine.DefaultPacking()), n)
	h.begin()
	_, err := h.s.Trim(Trim{MaxLen: n - trimmed})
	h.must(err)
	var ids []StreamID
	for i := range uint64(deleted) {
		ids = append(ids, StreamID{trimmed + 1 + i, 0})
	}
	_, err = h.s.Delete(ids)
	h.must(err)
	h.must(h.s.Save())
	g := h.group("g")
	c := h.consumer(g, "two")
	next := uint64(trimmed + deleted + 1)
	claim := func(opts ClaimIdleOptions) ClaimIdleOptions {
		h.must(g.ClaimIdle(c, &opts, func(p PendingEntry, _ Fields) bool {
			if p.ID.Ms != next {
				t.Errorf("claimed %v, want %d-0", p.ID, next)
			}
			next++
			return true
		}))
		return opts
	}
	if claim(ClaimIdleOptions{MinIdle: 100, Count: 1}); c.Pending() != 1 {
		t.Errorf("claimed %d entries, want 1", c.Pending())
	}
	// The oldest entry that is still in the stream has been idle for n-next+1 ms.
	if got, want := claim(ClaimIdleOptions{MinIdle: 500}).Wait, int64(500-(n-next+1)); got != want {
		t.Errorf("the next claim is due in %d ms, want %d", got, want)
	}
	if claim(ClaimIdleOptions{MinIdle: 1}); next != n+1 || g.Pending() != n {
		t.Errorf("claimed up to %d, and %d entries are pending; want %d", next-1, g.Pending(), n)
	}
	h.must(g.Save())
	h.t.EndCommand()
	h.must(h.t.Commit())
}

// TestAgeIndexIsBounded checks that the age index stays proportional to the pending entries, even
// if no more searches for idle entries occur.
func TestAgeIndexIsBounded(t *testing.T) {
	t.Parallel()
	h := pendingGroup(newStreamTest(t, engine.DefaultPacking()), 1000)
	for i := range uint64(200) {
		h.begin()
		g := h.group("g")
		c := h.consumer(g, "two")
		if i == 0 {
			h.must(g.ClaimIdle(c, &ClaimIdleOptions{MinIdle: 1 << 40, Count: 1}, nil))
		}
		var ids []StreamID
		for range ageBlockEntries {
			id := StreamID{h.s.LastID().Ms + 1, 0}
			h.add(id, "f", "v")
			ids = append(ids, id)
		}
		h.must(g.Deliver(c, 0, false, func(StreamID, Fields) {}))
		_, err := g.Acknowledge(ids)
		h.must(err)
		if a := g.ages(); a != nil && len(a.blocks) > 100 {
			t.Fatalf("too many blocks: %d for %d pending entries", len(a.blocks), g.Pending())
		}
		h.must(g.Save())
		h.t.EndCommand()
		h.must(h.t.Commit())
	}
}

func BenchmarkIdle(b *testing.B) {
	for _, n := range []int{10_000, 100_000, 1_000_000} {
		store, err := engine.Open("d", engine.Options{FS: vfs.NewMem(), CacheBytes: 256 << 20, RecordCacheBytes: 256 << 20, FreeSpaceReserve: 1})
		if err != nil {
			b.Fatal(err)
		}
		h := pendingGroup(&streamTest{TB: b, store: store, t: store.NewTxn(), k: key("s"), ms: 1000}, n)
		each := func(name string, fn func(g *Group, c *Consumer)) {
			b.Run(fmt.Sprintf("%s/%d", name, n), func(b *testing.B) {
				for b.Loop() {
					h.begin()
					g := h.group("g")
					fn(g, h.consumer(g, "two"))
					h.must(g.Save())
					h.t.EndCommand()
					h.must(h.t.Commit())
				}
			})
		}
		take := func(PendingEntry, Fields) bool { return true }
		each("claim none", func(g *Group, c *Consumer) {
			h.must(g.ClaimIdle(c, &ClaimIdleOptions{MinIdle: 1 << 40, Count: 10}, take))
		})
		each("claim 10", func(g *Group, c *Consumer) {
			h.ms++
			h.must(g.ClaimIdle(c, &ClaimIdleOptions{MinIdle: 1, Count: 10}, take))
		})
		each("list none", func(g *Group, _ *Consumer) {
			h.must(g.EachIdle(nil, StreamID{}, MaxStreamID, 1<<40, func(PendingEntry, *Consumer) bool { return true }))
		})
		h.must(store.Close())
	}
}
