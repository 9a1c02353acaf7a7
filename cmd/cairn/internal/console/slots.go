package console

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/keys"
)

const (
	// slotParts is the number of equal slot ranges in the ring diagram.
	slotParts = 512
	topSlots  = 8
	// slotLoadTTL is how long the measured slot load is cached.
	slotLoadTTL = 2 * time.Second
)

// slotCounts holds the per-slot statistics for the ring diagram.
type slotCounts struct {
	Parts []int64     `json:"parts"`
	Top   []slotCount `json:"top"` // the slots with the highest counts
}

type slotCount struct {
	Slot  int   `json:"slot"`
	Count int64 `json:"count"`
}

// slotLoad retains the per-slot command times between requests.
type slotLoad struct {
	at     time.Time
	counts *[keys.Slots]int64
	deltas slotCounts
}

// slots returns the distribution of keys, bytes or load over the slots.
func (c *Console) slots(s *session, r *http.Request) (any, error) {
	var req struct{ By string }
	if err := read(r, &req); err != nil {
		return nil, err
	}
	if req.By != "keys" && req.By != "bytes" && req.By != admin.ByLoad {
		return nil, httpError{http.StatusBadRequest, "slots are counted by keys, bytes or load"}
	}
	w := s.watcher
	w.mu.Lock()
	load := w.load
	primaries := w.primaries()
	w.mu.Unlock()
	if req.By == admin.ByLoad && time.Since(load.at) < slotLoadTTL {
		return load.deltas, nil
	}
	counts, err := w.client.SlotCounts(r.Context(), primaries, req.By)
	if counts == nil {
		return nil, err
	} // partial counts are better than none
	if req.By != admin.ByLoad {
		return countsOf(counts), nil
	}
	now := slotLoad{at: time.Now(), counts: counts}
	if load.counts != nil {
		now.deltas = countsOf(admin.Deltas(load.counts, counts))
	} else {
		now.deltas = countsOf(new([keys.Slots]int64))
	}
	w.mu.Lock()
	w.load = now
	w.mu.Unlock()
	return now.deltas, nil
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

// primaries returns the addresses of the primaries that own slots, in slot order. w.mu must be
// held.
func (w *watcher) primaries() (addrs []string) {
	for _, m := range w.report.Members() {
		if m.Slots != "" && m.Address != "" {
			addrs = append(addrs, m.Address)
		}
	}
	return addrs
}

// nodes returns the addresses of all nodes. w.mu must be held.
func (w *watcher) nodes() (addrs []string) {
	for _, m := range w.report.Members() {
		if m.Address != "" {
			addrs = append(addrs, m.Address)
		}
	}
	return addrs
}

// ownerOf returns the address of the primary that owns a key, or "" if unknown. w.mu must be held.
func (w *watcher) ownerOf(key string) string { return w.ownerOfSlot(int(keys.Slot([]byte(key)))) }

// ownerOfSlot is like ownerOf, but takes a slot. A negative slot has no owner.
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
