// Package names maintains an index of key names. The store orders its records by slot and hash, so
// only this index can find the keys with a prefix at a cost that depends on their number.
//
// The index is a second Pebble instance, which is derived from the store and local to the node. It
// is built once scans have shown that it is needed, so a store without such scans pays nothing. It
// is never required: it is discarded after any failure, and a scan then reads the store instead.
//
// An entry is db(1) name, and its value is the generation of the name's slot. Emptying a slot
// starts a new generation, which invalidates its entries without reading them.
//
// Invariant: if a slot is covered, its valid entries are exactly the names that it stores, expired
// ones included, once the pending changes are applied. Changes are recorded under the slot's write
// lock, and the builder reads a slot under its read lock, so the two are ordered.
package names

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/wake"
)

const (
	// MinKeys is the number of keys up to which a scan of the store needs no index.
	MinKeys = 4096
	// sparse is the number of records that a scan may read for each key with its prefix. Beyond
	// that, the index is faster.
	sparse = 8
	// buildWaste is the number of records that scans must have read in vain before the index is built.
	buildWaste = 4 * MinKeys

	// After a failure, the delay before the next build doubles from minBackoff to maxBackoff.
	minBackoff, maxBackoff = time.Minute, time.Hour
	// roomPoll is how often an idle index checks that the disk still has room for it.
	roomPoll = 10 * time.Second
	// flushPoll is how often the index checks whether Pebble has caught up.
	flushPoll = 5 * time.Millisecond
	// buildPoll is how often a waiting build checks whether it may continue.
	buildPoll = 20 * time.Millisecond
)

var errNoRoom = errors.New("the data needs its disk space")

// Source is the store from which the index is derived.
type Source interface {
	// Keys returns the number of keys in all databases.
	Keys() int64
	// HasRoom reports whether the disk has room for an index of this size.
	HasRoom(bytes int64) bool
	// Purging reports whether a purge is running. The build waits, because a purge ends with Erase.
	Purging() bool
	// ReadNames reads some names of a slot, starting at a position, which is 0 at first. It passes
	// them to add while it holds the slot's read lock. It returns the next position, or 0 at the end.
	ReadNames(slot uint16, position uint64, add func(db uint8, name []byte)) (next uint64, err error)
}

// Options configure an Index.
type Options struct {
	FS     vfs.FS
	Dir    string
	Logger *slog.Logger
	Source Source
	// Cache is the store's block cache. The index takes its memory from it.
	Cache         *pebble.Cache
	MemTableBytes int64
	// NewPacer returns a function that pauses background work while the store serves requests.
	NewPacer func() func()
}

// Index is the index of one store. A nil Index lists nothing and records nothing.
type Index struct {
	o       Options
	current atomic.Pointer[instance] // nil while there is no index
	waste   atomic.Int64             // see NoteScan
	wake    chan struct{}

	mu      wake.Mutex // held while the index is built, created or discarded
	backoff time.Duration
	retryAt time.Time
}

// Open returns the index in o.Dir. It uses the existing files only if they were closed at the given
// position, which identifies the store's contents. Otherwise they are rebuilt.
func Open(o Options, position string) *Index {
	x := &Index{o: o, wake: make(chan struct{}, 1)}
	if files, _ := o.FS.List(o.Dir); len(files) == 0 { // create reports a directory that cannot be read
		return x
	}
	in, err := reopen(&x.o, x.wake, position)
	if err != nil {
		o.Logger.Info("store: rebuilding the index of key names", "reason", err)
		x.waste.Store(buildWaste)
		x.logRemoval(x.discard())
		return x
	}
	x.current.Store(in)
	return x
}

// Close closes the index after Run has returned. If position is not empty, it saves the index for
// the next Open.
func (x *Index) Close(position string) {
	if x == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if in := x.current.Swap(nil); in == nil {
		return
	} else if position == "" {
		in.close()
	} else if err := in.saveAndClose(position); err != nil {
		x.o.Logger.Warn("store: failed to save the index of key names; the next start will rebuild it", "err", err)
	}
}

// Erase deletes the files, which hold the names of deleted keys too. An existing index is rebuilt.
func (x *Index) Erase() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.current.Load() != nil {
		x.waste.Store(buildWaste)
		defer wake.Notify(x.wake)
	}
	return x.discard()
}

// NoteScan reports that a scan of the store has examined some names, of which matched had its
// prefix. Unless the scan is background work, its waste also speeds up a running build.
func (x *Index) NoteScan(examined, matched int, background bool) {
	if x == nil {
		return
	}
	wasted := examined - sparse*matched
	if in := x.current.Load(); in != nil {
		if !background && wasted > 0 && in.slots.missing.Load() > 0 {
			in.pacing.addCredit(wasted)
			wake.Notify(x.wake)
		}
		return
	}
	switch waste := x.waste.Add(int64(wasted)); {
	case waste < 0:
		x.waste.Store(0)
	case waste >= buildWaste:
		wake.Notify(x.wake)
	}
}

// Stats describes an index.
type Stats struct {
	// State is "none", "building" or "ready".
	State string
	Bytes int64 // disk space
}

// Stats returns the current state.
func (x *Index) Stats() Stats {
	switch in := x.instance(); {
	case in == nil:
		return Stats{State: "none"}
	case in.slots.missing.Load() > 0:
		return Stats{"building", in.diskBytes.Load()}
	default:
		return Stats{"ready", in.diskBytes.Load()}
	}
}

func (x *Index) instance() *instance {
	if x == nil {
		return nil
	}
	return x.current.Load()
}

// Run builds and maintains the index until stop is closed.
func (x *Index) Run(stop <-chan struct{}) {
	for {
		var due <-chan time.Time
		if wait := x.step(); wait != untilWoken {
			due = time.After(wait)
		}
		select {
		case <-stop:
			return
		case <-x.wake:
		case <-due:
		}
	}
}

const untilWoken time.Duration = -1

// step does a few milliseconds of work, and returns the time until there may be more.
func (x *Index) step() time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	in := x.current.Load()
	if in == nil {
		return x.createIfWanted()
	}
	// Only a rebuild removes the entries of emptied slots. Those entries pay for it.
	if in.slots.invalid.Load() > x.o.Source.Keys()+MinKeys {
		x.waste.Store(buildWaste)
		x.logRemoval(x.discard())
		return 0
	}
	wait, err := in.maintain()
	if err != nil {
		x.fail(err)
	}
	return wait
}

func (x *Index) createIfWanted() time.Duration {
	if x.waste.Load() < buildWaste || time.Now().Before(x.retryAt) {
		return untilWoken
	}
	x.waste.Store(0)
	if x.o.Source.Keys() <= MinKeys || !x.o.Source.HasRoom(0) {
		return untilWoken
	}
	in, err := create(&x.o, x.wake)
	if err != nil {
		x.fail(err)
		return untilWoken
	}
	x.current.Store(in)
	return 0
}

// fail discards the index, and delays the next one.
func (x *Index) fail(cause error) {
	x.backoff = min(max(2*x.backoff, minBackoff), maxBackoff)
	x.retryAt = time.Now().Add(x.backoff)
	x.o.Logger.Warn("store: discarding the index of key names; scans for a prefix read all names until it is rebuilt",
		"err", cause, "retry_after", x.backoff)
	x.logRemoval(x.discard())
}

// discard closes the index, if there is one, and deletes its files.
func (x *Index) discard() error {
	if in := x.current.Load(); in != nil {
		in.close() // first, because Page.Outdated relies on the changes being recorded until then
		x.current.Store(nil)
	}
	return removeFiles(&x.o)
}

func (x *Index) logRemoval(err error) {
	if err != nil {
		x.o.Logger.Warn("store: failed to delete the index of key names", "dir", x.o.Dir, "err", err)
	}
}
