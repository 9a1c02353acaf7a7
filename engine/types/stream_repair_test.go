package types

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
)

// streamWithEmptyHead returns a stream whose first node has no entries. The IDs are 101 to last.
func streamWithEmptyHead(t *testing.T, last uint64) *streamTest {
	h := newStreamTest(t, engine.DefaultPacking())
	h.t.WriteInParts(4 << 10)
	h.begin()
	for ms := range last {
		h.add(StreamID{1 + ms, 0}, "f", fmt.Sprint(ms))
	}
	g, err := h.s.CreateGroup([]byte("g"), StreamID{150, 0}, 150)
	h.must(err)
	h.must(g.AddPending(h.consumer(g, "c"), StreamID{150, 0}, h.ms, 1))
	_, err = h.s.Delete([]StreamID{{100, 0}})
	h.must(err)
	_, err = h.s.Trim(Trim{ByID: true, MinID: StreamID{100, 0}})
	h.must(err)
	h.end()
	return h
}

// dropEmptyHead is a trim that removes no entry from streamWithEmptyHead.
var dropEmptyHead = Trim{ByID: true, MinID: StreamID{101, 0}}

func TestTrimOfEmptyNodeIsSaved(t *testing.T) {
	t.Parallel()
	h := streamWithEmptyHead(t, 300)
	h.begin()
	if removed, err := h.s.Trim(dropEmptyHead); removed != 0 || err != nil {
		t.Fatalf("got %d removed entries (%v), want none", removed, err)
	}
	h.must(h.t.Commit())
	checkStore(t, h.store)
}

// visible returns the entries and the pending entries that clients see.
func (h *streamTest) visible() (entries []string) {
	h.must(h.s.Range(StreamID{}, MaxStreamID, false, func(id StreamID, f Fields) bool {
		entries = append(entries, fmt.Sprintf("%v %q", id, f.rest))
		return true
	}))
	g, err := h.s.Group([]byte("g"))
	h.must(err)
	h.must(g.EachPending(nil, StreamID{}, MaxStreamID, false, func(p PendingEntry, c *Consumer) bool {
		entries = append(entries, fmt.Sprintf("%v pending for %s after %v", p.ID, c.Name, g.LastID))
		return true
	}))
	return entries
}

// TestRepairStream corrupts streams as XTRIM did in 1.0.0-rc.1, which saved the meta record only if
// it had removed entries. Later trims of such a stream spread the corruption.
func TestRepairStream(t *testing.T) {
	t.Parallel()
	for name, trims := range map[string][]Trim{
		"one lost node":            {dropEmptyHead},
		"several lost nodes":       {dropEmptyHead, dropEmptyHead, dropEmptyHead},
		"entries before the first": {dropEmptyHead, {ByID: true, MinID: StreamID{250, 0}}},
		"wrong length":             {dropEmptyHead, {ByID: true, MinID: StreamID{950, 0}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := streamWithEmptyHead(t, 2000)
			for _, trim := range trims {
				h.begin()
				removed, err := h.s.Trim(trim)
				if h.must(err); removed == 0 {
					h.t.MarkClean(h.k)
				}
				h.must(h.t.Commit())
			}
			report, err := h.store.Check(t.Context())
			h.must(err)
			if text := fmt.Sprint(report.Err()); !strings.Contains(text, `key "s" in database 0`) || !strings.Contains(text, "CAIRN.XREPAIR") {
				t.Errorf("got the report %q, want one that names the key and the repair", text)
			}

			h.begin()
			before, added := h.visible(), h.s.Added()
			for _, want := range []bool{true, false} {
				if repaired, err := h.s.Repair(); repaired != want || err != nil {
					t.Fatalf("Repair: got %v (%v), want %v", repaired, err, want)
				}
				h.end()
				h.begin()
			}
			if after := h.visible(); !slices.Equal(after, before) || h.s.Len() != uint64(len(before)-1) || h.s.Added() != added {
				t.Errorf("got %d entries and a length of %d, want the %d from before", len(after)-1, h.s.Len(), len(before)-1)
			}
			_, err = h.s.Trim(Trim{MaxLen: 10})
			h.must(err)
			h.end()
			checkStore(t, h.store)
		})
	}
}

func TestRepairRejectsOtherCorruption(t *testing.T) {
	t.Parallel()
	h := streamWithEmptyHead(t, 300)
	h.begin()
	defer h.t.Discard()
	h.must(h.t.DeleteSub(h.k.Slot, h.s.rec.ID, groupKey([]byte("g"))))
	if repaired, err := h.s.Repair(); repaired || !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("got %v (%v), want ErrCorrupt", repaired, err)
	}
}
