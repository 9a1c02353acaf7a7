package heal

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// recordFile is in the data directory, outside the store, so that it outlives a repair.
	recordFile     = "scrub.json"
	maxRecordBytes = 16 << 20
	// maxEvents limits the history, and maxFiles the lists of corrupt files.
	maxEvents = 32
	maxFiles  = 100
	// savePeriod is the interval between saves of a scrub's position, and between attempts to save.
	savePeriod = 30 * time.Second
)

// record is the state that survives a restart. No data depends on it, so a node starts without it.
type record struct {
	Created time.Time `json:"created"`

	// Ended is the end of the last pass, and Completed that of the last one that verified all files.
	Ended     time.Time `json:"ended,omitzero"`
	Completed time.Time `json:"completed,omitzero"`
	// Position is set until the current pass ends.
	Position *position `json:"position,omitempty"`
	// Found, Uncompared and Error are the results of the current or last pass.
	Found      []string `json:"found,omitempty"`
	Uncompared Slots    `json:"uncompared,omitzero"`
	Error      string   `json:"error,omitempty"`

	Differences differences `json:"differences,omitempty"`

	// HandedOver and Repaired are the times of the last automatic actions, for their rate limits.
	HandedOver time.Time             `json:"handed_over,omitzero"`
	Repaired   [maxRepairs]time.Time `json:"repaired,omitzero"` // oldest first
	History    []Event               `json:"history,omitempty"`
}

// position is where an interrupted pass resumes.
type position struct {
	// File is the last file that was read, and Slot the next slot to compare.
	File string `json:"file,omitempty"`
	Slot uint16 `json:"slot,omitempty"`
	// Skipped is set if a file could not be verified.
	Skipped bool `json:"skipped,omitempty"`
}

// An Action is a response to a disk fault.
type Action string

// The actions.
const (
	Handover Action = "handover"
	Repair   Action = "repair"
)

// An Event is a handover or repair that has ended.
type Event struct {
	Time      time.Time `json:"time"` // when it ended
	Action    Action    `json:"action"`
	Automatic bool      `json:"automatic"`
	Cause     string    `json:"cause"`
	// Peer is the address of the new primary, or of the source of the copy.
	Peer     string        `json:"peer,omitempty"`
	Duration time.Duration `json:"duration"`
	Error    string        `json:"error,omitempty"`
}

// add appends e to the history. Of consecutive failures of an action, only the last is kept, so
// that retries do not displace the other events.
func (r *record) add(e Event) {
	if n := len(r.History); n > 0 && e.Error != "" && r.History[n-1].Error != "" && r.History[n-1].Action == e.Action {
		r.History = r.History[:n-1]
	}
	r.History = append(r.History, e)
	r.History = slices.Delete(r.History, 0, max(0, len(r.History)-maxEvents))
}

// update calls fn with h.mu held, and saves the record in the background.
func (h *Healer) update(fn func(r *record)) {
	h.locked(func() { fn(&h.record) })
	wake.Notify(h.wakeSaver)
}

func (h *Healer) recordPath() string { return h.o.FS.PathJoin(h.o.Config.Dir(), recordFile) }

func (h *Healer) load() {
	f, err := h.o.FS.Open(h.recordPath())
	if err == nil {
		defer f.Close()
		err = json.NewDecoder(io.LimitReader(f, maxRecordBytes)).Decode(&h.record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.o.Logger.Warn("scrub: failed to read the history; starting a new one", "path", h.recordPath(), "err", err)
	}
	if err != nil || h.record.Created.IsZero() {
		h.update(func(r *record) { *r = record{Created: time.Now()} })
	}
}

// runSaver saves the record after each update, and periodically if it has changed otherwise.
func (h *Healer) runSaver(ctx context.Context) {
	var saved []byte
	for running, failing := true, false; running; {
		running = sleep(ctx, savePeriod, h.wakeSaver)
		var text []byte
		var err error
		h.locked(func() { text, err = json.Marshal(&h.record) })
		if err == nil && !slices.Equal(text, saved) {
			err = fsutil.ReplaceFile(h.o.FS, h.recordPath(), text)
		}
		if err == nil {
			saved = text
		} else if !failing {
			h.o.Logger.Warn("scrub: failed to save the history; retrying", "err", err)
		}
		failing = err != nil
	}
}
