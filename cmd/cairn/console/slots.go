package console

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/admin"
	"github.com/cairndb/cairn/engine/keys"
)

const (
	// slotParts is into how many parts of the same length the slots are divided for the picture.
	slotParts = 512
	topSlots  = 8
	// slotsFresh is for how long what the nodes have said of their slots is shown.
	slotsFresh = 2 * time.Second
)

// slotCounts are what the slots have, for the picture.
type slotCounts struct {
	Parts []int64     `json:"parts"`
	Top   []slotCount `json:"top"` // the slots that have most
}

type slotCount struct {
	Slot  int   `json:"slot"`
	Count int64 `json:"count"`
}

// slotLoad keeps the time that commands took, slot by slot, from one look to the next.
type slotLoad struct {
	at     time.Time
	counts *[keys.Slots]int64
	grown  slotCounts
}

// slots answers with what lies in which slots, or which of them are busy.
func (c *Console) slots(s *session, r *http.Request) (any, error) {
	var ask struct{ By string }
	if err := read(r, &ask); err != nil {
		return nil, err
	}
	if ask.By != "keys" && ask.By != "bytes" && ask.By != admin.ByLoad {
		return nil, refusal{http.StatusBadRequest, "slots are counted by keys, bytes or load"}
	}
	w := s.watcher
	w.mu.Lock()
	load := w.load
	primaries := w.primaries()
	w.mu.Unlock()
	if ask.By == admin.ByLoad && time.Since(load.at) < slotsFresh {
		return load.grown, nil
	}
	counts, err := w.asker.SlotCounts(r.Context(), primaries, ask.By)
	if counts == nil {
		return nil, err
	} // what some nodes say is better than nothing
	if ask.By != admin.ByLoad {
		return countsOf(counts), nil
	}
	now := slotLoad{at: time.Now(), counts: counts}
	if load.counts != nil {
		now.grown = countsOf(admin.Grown(load.counts, counts))
	} else {
		now.grown = countsOf(new([keys.Slots]int64))
	}
	w.mu.Lock()
	w.load = now
	w.mu.Unlock()
	return now.grown, nil
}

func countsOf(counts *[keys.Slots]int64) slotCounts {
	out := slotCounts{Parts: make([]int64, slotParts), Top: []slotCount{}}
	for slot, n := range counts {
		out.Parts[slot*slotParts/keys.Slots] += n
		if n > 0 {
			out.Top = append(out.Top, slotCount{slot, n})
		}
	}
	slices.SortFunc(out.Top, func(x, y slotCount) int { return cmp.Or(cmp.Compare(y.Count, x.Count), x.Slot-y.Slot) })
	out.Top = out.Top[:min(len(out.Top), topSlots)]
	return out
}

// primaries are the addresses of the primaries with slots, in the order of these. w.mu is held.
func (w *watcher) primaries() (addrs []string) {
	for _, m := range w.report.Members() {
		if m.Slots != "" && m.Address != "" {
			addrs = append(addrs, m.Address)
		}
	}
	return addrs
}

// nodes returns the addresses of all nodes. w.mu is held.
func (w *watcher) nodes() (addrs []string) {
	for _, m := range w.report.Members() {
		if m.Address != "" {
			addrs = append(addrs, m.Address)
		}
	}
	return addrs
}

// ownerOf is the address of the primary that has a key, "" if none is known. w.mu is held.
func (w *watcher) ownerOf(key string) string { return w.ownerOfSlot(int(keys.Slot([]byte(key)))) }

// ownerOfSlot is ownerOf for a slot. A negative slot has no owner.
func (w *watcher) ownerOfSlot(slot int) string {
	if w.report == nil || slot < 0 {
		return ""
	}
	id := owners(w.report)[slot]
	for _, m := range w.report.Members() {
		if m.ID == id {
			return m.Address
		}
	}
	return ""
}
