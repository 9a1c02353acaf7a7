// Package damage finds, confirms and remembers the damaged files of a data directory.
//
// A failed read only makes a file a suspect. It is damaged if a second read, which bypasses the
// page cache, fails too, and the file is still live afterwards. Files are therefore never pinned.
// Damage ends when the file is found to be intact or goes out of use.
//
// Names are relative to the data directory, such as store/000012.sst.
package damage

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// pollInterval is the minimum time between two reads of a suspect, and how often damaged files
	// are checked for having gone out of use. Without either, nothing is polled.
	pollInterval = time.Second
	// Further failed reads make a damaged file a suspect again, because the damage may have spread.
	// The time between two reads grows with the age of the damage, within these limits.
	minRecheckInterval = 10 * time.Second
	maxRecheckInterval = 5 * time.Minute
)

// Damage describes a damaged file. See engine.Damage.
type Damage struct {
	File  string      `json:"file"`
	Slots []SlotRange `json:"slots,omitempty"`
}

// Options connect a Tracker to an open store.
type Options struct {
	DB       *lsm.DB
	Log      *wal.Log
	Logger   *slog.Logger
	ReadOnly bool
	// RetireSegment makes the next start independent of a damaged log segment. It is retried until
	// it succeeds.
	RetireSegment func(ctx context.Context, s wal.SegmentInfo) error
	// Vacant reports whether a slot is certain to hold nothing. Only ExciseDropped calls it.
	Vacant func(slot uint16) bool
}

// entry is a damaged file. It is immutable, except for retired.
type entry struct {
	finding
	since, readAt time.Time
	retired       atomic.Bool // Options.RetireSegment has succeeded
}

func (e *entry) recheckDue() bool {
	return time.Since(e.readAt) >= min(max(e.readAt.Sub(e.since), minRecheckInterval), maxRecheckInterval)
}

// Tracker holds the suspected and the damaged files. It is safe for concurrent use.
type Tracker struct {
	dir    datadir.Dir
	o      Options
	ctx    context.Context
	cancel context.CancelCauseFunc

	wake, wakeRetirer chan struct{}
	// turn serializes confirmations and all changes to damaged. It guards unsaved.
	turn    chan struct{}
	unsaved bool
	// rewriteAfter is the earliest time for rewriteRemainders, by wake.Nanos.
	rewriteAfter atomic.Int64

	mu       sync.Mutex // never held during I/O
	damaged  map[string]*entry
	suspects map[string]bool
	checking bool // a suspect is being read
	indexes  Indexes
}

// New returns a Tracker. Until Open, only Suspect may be called.
func New(dir datadir.Dir) *Tracker {
	t := &Tracker{
		dir: dir, damaged: map[string]*entry{}, suspects: map[string]bool{},
		wake: make(chan struct{}, 1), wakeRetirer: make(chan struct{}, 1), turn: make(chan struct{}, 1),
	}
	t.ctx, t.cancel = context.WithCancelCause(context.Background())
	return t
}

// Open connects the Tracker to its store, and restores the saved damage.
func (t *Tracker) Open(o Options) {
	t.o = o
	t.load()
}

// Close cancels all reads and makes Run return. It must be called only once.
func (t *Tracker) Close() {
	t.cancel(storeerr.ErrClosed)
	t.turn <- struct{}{} // the directory may soon belong to another store
}

func (t *Tracker) acquire(ctx context.Context) error {
	select {
	case t.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t *Tracker) release() { <-t.turn }

// Name returns the name of the file at path.
func (t *Tracker) Name(path string) string {
	fs := t.dir.FS
	return fs.PathBase(fs.PathDir(path)) + "/" + fs.PathBase(path)
}

// Suspect schedules the confirmation of a file after a failed read. It does not block.
func (t *Tracker) Suspect(path string) {
	name := t.Name(path)
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.suspects[name] {
		t.suspects[name] = true
		wake.Notify(t.wake)
	}
}

// Settled reports whether every suspect has been read.
func (t *Tracker) Settled() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.suspects) == 0 && !t.checking
}

// Damage returns the damaged files, by directory and number. Their slots must not be modified.
func (t *Tracker) Damage() (all []Damage) {
	for _, e := range t.entries() {
		all = append(all, Damage{File: e.name(), Slots: e.slots})
	}
	slices.SortFunc(all, func(a, b Damage) int { return compareNames(a.File, b.File) })
	return all
}

func (t *Tracker) entries() []*entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.damaged))
}

func (t *Tracker) entry(name string) *entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.damaged[name]
}

// record adds or updates a damaged file. The caller has called acquire.
func (t *Tracker) record(found finding) {
	name, e := found.name(), &entry{finding: found, since: time.Now(), readAt: time.Now()}
	old := t.entry(name)
	known := old != nil && old.cause != nil
	if known {
		e.since = old.since
		e.retired.Store(old.retired.Load() && old.pos == e.pos)
	}
	t.mu.Lock()
	t.damaged[name] = e
	t.mu.Unlock()
	if !known || !slices.Equal(old.slots, e.slots) {
		t.unsaved = true
		t.o.Logger.Error("store: a second read has confirmed that a file is damaged", "file", name, "slots", e.slots, "err", e.cause)
	}
	wake.Notify(t.wake)
	wake.Notify(t.wakeRetirer)
}

// forget removes a file from the damaged ones. The caller has called acquire.
func (t *Tracker) forget(name string) {
	if t.entry(name) == nil {
		return
	}
	t.mu.Lock()
	delete(t.damaged, name)
	t.mu.Unlock()
	t.unsaved = true
	t.o.Logger.Info("store: a damaged file is intact again or no longer in use", "file", name)
}

// Run confirms suspects and maintains the damaged files until Close.
func (t *Tracker) Run() {
	var retirer sync.WaitGroup // a flush can take long, and must not delay confirmations
	defer retirer.Wait()
	retirer.Go(func() {
		t.repeat(t.wakeRetirer, func() bool {
			again := t.retireSegments()
			return t.rewriteRemainders() || again
		})
	})
	recent := map[string]time.Time{}
	t.repeat(t.wake, func() (again bool) {
		maps.DeleteFunc(recent, func(_ string, at time.Time) bool { return time.Since(at) >= pollInterval })
		for name := t.nextSuspect(recent); name != "" && t.ctx.Err() == nil; name = t.nextSuspect(recent) {
			t.check(t.ctx, name)
			recent[name] = time.Now()
		}
		t.maintain()
		return !t.Settled() || len(t.entries()) > 0
	})
}

// repeat calls step whenever it is woken, and after pollInterval if step asks for that.
func (t *Tracker) repeat(woken <-chan struct{}, step func() (again bool)) {
	for t.ctx.Err() == nil {
		var poll <-chan time.Time
		if step() {
			poll = time.After(pollInterval)
		}
		select {
		case <-woken:
		case <-poll:
		case <-t.ctx.Done():
		}
	}
}

// nextSuspect removes and returns a suspect that has not been read recently, or "".
func (t *Tracker) nextSuspect(recent map[string]time.Time) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.suspects {
		if e := t.damaged[name]; recent[name].IsZero() && (e == nil || e.recheckDue()) {
			delete(t.suspects, name)
			t.checking = true
			return name
		}
	}
	t.checking = false
	return ""
}

// check confirms a file, which remains a suspect if the result is unknown.
func (t *Tracker) check(ctx context.Context, name string) {
	if err := t.Confirm(ctx, name); err != nil && !errors.Is(err, storeerr.ErrCorrupt) {
		t.Suspect(name)
	}
}

// maintain forgets obsolete files. It also rereads files with I/O errors, because a device may
// recover.
func (t *Tracker) maintain() {
	if t.acquire(t.ctx) != nil {
		return
	}
	defer t.release()
	for _, e := range t.entries() {
		if t.ctx.Err() != nil {
			break
		}
		if obsolete, _ := t.obsolete(&e.file); obsolete {
			t.forget(e.name())
		} else if diskio.IsMediaError(e.cause) {
			t.Suspect(e.name())
		}
	}
	t.save()
}

func (t *Tracker) retireSegments() (again bool) {
	for _, e := range t.entries() {
		if e.dir != datadir.LogDir || e.cause == nil || e.retired.Load() {
			continue
		}
		err := t.o.RetireSegment(t.ctx, e.segment)
		e.retired.Store(err == nil)
		again = again || err != nil
		if err != nil && t.ctx.Err() == nil && t.o.DB.ShouldLog(e.name()) {
			t.o.Logger.Warn("store: a restart still depends on a damaged log segment; retrying", "file", e.name(), "err", err)
		}
	}
	return again
}
