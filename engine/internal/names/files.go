package names

import (
	"encoding/json"
	"errors"
	"fmt"
	iofs "io/fs"
	"log/slog"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// The index has no log, so its files are valid only after a clean close. closedFile exists from
// then until the next open. The saved state also names the position of the store, which another
// release, a repair or a full sync may have changed meanwhile.
const closedFile = "CLOSED"

// stateKey holds the savedState. It would be the entry of the empty name, which is never listed.
var stateKey = []byte{0}

type savedState struct {
	Position    string   `json:"position"`
	Generations []uint32 `json:"generations"`
	Uncovered   []uint16 `json:"uncovered"`
	Invalid     int64    `json:"invalid"`
}

// removeFiles empties the directory durably. The directory stays, because it may be a symbolic link.
func removeFiles(o *Options) error {
	files, err := o.FS.List(o.Dir)
	if errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	for _, name := range files {
		err = errors.Join(err, o.FS.RemoveAll(o.FS.PathJoin(o.Dir, name)))
	}
	return errors.Join(err, fsutil.SyncDir(o.FS, o.Dir))
}

// create replaces any existing files with an index that covers no slot.
func create(o *Options, wakeWorker chan<- struct{}) (*instance, error) {
	if err := removeFiles(o); err != nil {
		return nil, err
	}
	if err := fsutil.Mkdir(o.FS, o.Dir, 0o750); err != nil {
		return nil, err
	}
	in, err := openInstance(o, wakeWorker)
	if err != nil {
		return nil, err
	}
	for slot := range uint16(keys.Slots) {
		in.slots.all[slot].generation.Store(1)
		in.slots.setCovered(slot, false)
	}
	return in, nil
}

// reopen opens the files that were closed at a position.
func reopen(o *Options, wakeWorker chan<- struct{}, position string) (*instance, error) {
	if err := o.FS.Remove(o.FS.PathJoin(o.Dir, closedFile)); err != nil {
		return nil, fmt.Errorf("it was not closed cleanly: %w", err)
	}
	if err := fsutil.SyncDir(o.FS, o.Dir); err != nil {
		return nil, err
	}
	in, err := openInstance(o, wakeWorker)
	if err != nil {
		return nil, err
	}
	if err := in.loadState(position); err != nil {
		in.close()
		return nil, err
	}
	return in, nil
}

func (in *instance) loadState(position string) error {
	text, closer, err := in.db.Get(stateKey)
	if err != nil {
		return err
	}
	var state savedState
	if err := errors.Join(json.Unmarshal(text, &state), closer.Close()); err != nil {
		return err
	}
	if state.Position != position || len(state.Generations) != keys.Slots {
		return errors.New("the store has changed since it was closed")
	}
	for slot, generation := range state.Generations {
		in.slots.all[slot].generation.Store(generation)
	}
	for _, slot := range state.Uncovered {
		in.slots.setCovered(slot%keys.Slots, false)
	}
	in.slots.invalid.Store(state.Invalid)
	return nil
}

// saveAndClose closes the index so that reopen accepts it. No more changes may be recorded.
func (in *instance) saveAndClose(position string) error {
	in.failOn(in.save(position))
	if in.close(); in.failure.Err() != nil {
		return in.failure.Err()
	}
	return fsutil.ReplaceFile(in.o.FS, in.o.FS.PathJoin(in.o.Dir, closedFile), nil)
}

func (in *instance) save(position string) error {
	state := savedState{Position: position, Invalid: in.slots.invalid.Load()}
	for slot := range uint16(keys.Slots) {
		s := &in.slots.all[slot]
		if state.Generations = append(state.Generations, s.generation.Load()); s.uncovered.Load() {
			state.Uncovered = append(state.Uncovered, slot)
		}
	}
	text, err := json.Marshal(state)
	in.mu.Lock()
	err = errors.Join(err, in.apply(), in.db.Set(stateKey, text, pebble.NoSync))
	in.mu.Unlock()
	if err != nil {
		return err
	}
	in.pacing.hurried.Store(true)
	flushed, err := in.db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
	case <-in.failure.Done():
	}
	return nil
}

func openInstance(o *Options, wakeWorker chan<- struct{}) (in *instance, err error) {
	in = &instance{o: o, wake: wakeWorker, closing: make(chan struct{})}
	in.build.pace = in.newPacer()
	in.failure = storeerr.NewFailure(func(error) { wake.Notify(wakeWorker) })
	fs := storefs.New(o.FS, storefs.Options{Dir: o.Dir, Failure: in.failure, Lagging: &in.congested, TablePacer: in.newPacer})
	po := &pebble.Options{
		FS:                 fs,
		Cache:              o.Cache,
		FormatMajorVersion: pebble.FormatColumnarBlocks,
		DisableWAL:         true,
		MemTableSize:       uint64(o.MemTableBytes),
		// See instance.maintain.
		MemTableStopWritesThreshold: 1 << 20,
		L0StopWritesThreshold:       math.MaxInt32,
		// A list seeks in every sublevel, and new names are spread over all of the next level.
		L0CompactionThreshold: 2 * compactionDepth,
		LBaseMaxBytes:         8 * o.MemTableBytes,
		MaxManifestFileSize:   1 << 20,
		Logger:                pebbleLogger{o.Logger, in.failure},
		EventListener: &pebble.EventListener{
			BackgroundError: in.failure.Set,
			DataCorruption:  func(info pebble.DataCorruptionInfo) { in.failure.Set(info.Details) },
		},
	}
	in.db, err = fs.OpenPebble(po)
	return in, err
}

// pebbleLogger turns Pebble's fatal errors into a failure of the index.
type pebbleLogger struct {
	logger  *slog.Logger
	failure *storeerr.Failure
}

func (pebbleLogger) Infof(string, ...any) {}

func (l pebbleLogger) Errorf(format string, args ...any) {
	l.logger.Warn("store: index of key names: " + fmt.Sprintf(format, args...))
}

func (l pebbleLogger) Fatalf(format string, args ...any) { l.failure.Set(fmt.Errorf(format, args...)) }
