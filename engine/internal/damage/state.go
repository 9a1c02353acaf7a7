package damage

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	iofs "io/fs"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/keys"
)

const (
	// stateFile exists while there is damage. It is in store/, so that every release removes it
	// when it installs another store. Pebble ignores it, and does not copy it into checkpoints.
	stateFile     = datadir.StoreDir + "/damage.json"
	maxStateBytes = 16 << 20
	// loadTimeout limits how long the verification of saved damage delays a start.
	loadTimeout = 2 * time.Second
)

type state struct {
	Damage []Damage `json:"damage"`
}

// load restores the saved damage and verifies it, because an operator may have replaced the files.
// Files that it has no time for count as damaged until Run has verified them.
func (t *Tracker) load() {
	var saved state
	f, err := t.dir.FS.Open(t.dir.Join(stateFile))
	if errors.Is(err, iofs.ErrNotExist) {
		return
	}
	if err == nil {
		err = errors.Join(json.NewDecoder(io.LimitReader(f, maxStateBytes)).Decode(&saved), f.Close())
	}
	if err != nil {
		t.o.Logger.Warn("store: failed to read the list of damaged files; the next scrub will find them again", "err", err)
	}
	t.unsaved = true
	for _, d := range saved.Damage {
		if f, live, _ := t.lookup(d.File); live {
			slots := slices.DeleteFunc(d.Slots, func(r SlotRange) bool { return r.First > r.Last || r.Last >= keys.Slots })
			t.damaged[f.name()] = &entry{file: f, slots: Merge(slots)}
		}
	}
	ctx, cancel := context.WithTimeout(t.ctx, loadTimeout)
	defer cancel()
	for _, d := range t.Damage() {
		t.check(ctx, d.File)
	}
}

// save writes the state file if it is out of date. Run retries after an error. The caller has
// called acquire.
func (t *Tracker) save() {
	if !t.unsaved || t.o.ReadOnly {
		return
	}
	var err error
	if damage := t.Damage(); len(damage) > 0 {
		text, _ := json.Marshal(state{damage})
		err = fsutil.ReplaceFile(t.dir.FS, t.dir.Join(stateFile), append(text, '\n'))
	} else {
		_ = t.dir.FS.Remove(t.dir.Join(stateFile)) // load tolerates a stale file
	}
	if t.unsaved = err != nil; t.unsaved && t.o.DB.ShouldLog(stateFile) {
		t.o.Logger.Warn("store: failed to save the list of damaged files; retrying", "err", err)
	}
}
