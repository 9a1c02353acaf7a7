package engine

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/damage"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// Search indexes are derived from the keys by following the log; see package search/index. This
// file implements the store's side, except for the catalog (metadata.go) and the decoding of log
// records (package logrecord).

// Indexer maintains the search indexes of a store. For the server.
type Indexer interface {
	// CatalogChanged reports the new value of a catalog entry, which is nil if it was deleted. It
	// is called under the world lock, even for an uncommitted write and for its rollback. It may
	// retain value, and must not use the store.
	CatalogChanged(db uint8, name string, value []byte)
	// Flushing is called before t flushes a logical database, or all of them if db is negative. It
	// may call t.SetCatalog.
	Flushing(t *Txn, db int) error
	// Checkpoint links the files of the indexes into the new directory dir. It returns a hold on
	// the part of the log that the indexes have not applied yet, or a nil hold if that part has
	// already been dropped. If there are no files to link, ok is false.
	Checkpoint(dir string) (hold *wal.Hold, ok bool)
}

// indexerBacklog is the amount of log that is retained for existing indexes until an Indexer is
// set, such as during a start or a restore. Without that log, they would have to be verified.
const indexerBacklog = 1 << 30

// SetIndexer registers x, and reports the existing catalog entries to it. From then on, x must hold
// the log that it needs. A nil x removes it. For the server.
func (s *Store) SetIndexer(x Indexer) error {
	s.world.Lock()
	defer s.world.Unlock()
	s.hooks.indexer = nil
	files, _ := x.(damage.Indexes)
	s.damage.SetIndexes(files)
	if x == nil {
		return nil
	}
	err := s.Catalog(func(db uint8, name string, value []byte) error {
		x.CatalogChanged(db, name, value)
		return nil
	})
	if err == nil {
		s.hooks.indexer = x
		s.awaitsIndexer.Store(false)
	}
	return err
}

func (t *Txn) notifyFlushing(db int) error {
	if x := t.s.hooks.indexer; x != nil {
		return x.Flushing(t, db)
	}
	return nil
}

// Resources are the parts of a store that its indexes share. For the server.
type Resources struct {
	FS       vfs.FS // its open tables count against Options.MaxOpenFiles
	Cache    *pebble.Cache
	ReadOnly bool
	Clean    bool // the store's last close was clean
}

// Resources returns the store's resources. They are valid until it is closed. For the server.
func (s *Store) Resources() Resources {
	return Resources{FS: s.db.LimitedFS(), Cache: s.db.Cache(), ReadOnly: s.o.ReadOnly, Clean: s.recovery.Clean}
}

// SearchDir returns the directory of the search indexes, which may not exist. If indexes have
// arrived with the store, by a full sync or a restore, it first moves them there. Call it before
// the indexes are opened. For the server.
func (s *Store) SearchDir() (dir string, err error) {
	if !s.o.ReadOnly {
		err = s.dir.InstallSearch()
	}
	return s.dir.Join(datadir.SearchDir), err
}

// loan is the part of the caches' memory that the search indexes have borrowed.
type loan struct {
	mu sync.Mutex
	// fromIndexes is the amount borrowed from Options.IndexBytes, and fromRecords the amount
	// borrowed from the record cache.
	fromIndexes atomic.Int64
	fromRecords int64
}

// BorrowMemory asks the store to shrink its caches so that the caller can use the memory. bytes is
// the total that the caller wants, and the result is the total granted. The store first lends the
// part of Options.IndexBytes that it does not need, and then up to Options.RecordCacheLoanBytes of
// the record cache. The store's own needs may grow, so the caller must repeat the call every few
// seconds. For the server.
func (s *Store) BorrowMemory(bytes int64) (granted int64) {
	l := &s.loan
	l.mu.Lock()
	defer l.mu.Unlock()
	indexBytes := s.limiter.indexBytes.Load()
	fromIndexes := max(min(bytes, s.o.IndexBytes-indexBytes), 0)
	if want := max(min(bytes-fromIndexes, s.o.RecordCacheLoanBytes), 0); want != l.fromRecords {
		l.fromRecords = s.records.Lend(want)
	}
	if l.fromIndexes.Swap(fromIndexes) != fromIndexes {
		s.limiter.reportMemory()
	}
	return fromIndexes + l.fromRecords
}

// DiskSpace returns the free disk space, or the maximum value if it is unknown, and the reserve
// below which writes are rejected. Both are in bytes. Log that only LogRetention keeps counts as
// free.
func (s *Store) DiskSpace() (free, reserve uint64) {
	a := &s.admission
	if a.space.Total() == 0 {
		return math.MaxUint64, a.space.Reserve()
	}
	return a.space.Usable(), a.space.Reserve()
}

// SearchUsage is the disk space of the search indexes, in bytes. For the server.
type SearchUsage struct {
	Files int64 // all segments
	// Live is the part of Files that counts against the limit. It excludes the space that a merge
	// or the removal of a dropped index will free, because evicting keys would not free that space.
	Live int64
	// Data is the value that DataBytes had at a log offset that the indexes have already applied.
	Data int64
}

// DataBytes returns the size of the keys and values that counts against the limit.
func (s *Store) DataBytes() int64 { return dataSize(s.liveCounts()) }

// SetSearchUsage reports the size of the indexes. The caller must hold no lock of the store.
// For the server.
func (s *Store) SetSearchUsage(u SearchUsage) {
	l := &s.limiter
	if old := l.search.Swap(&u); u.Live > 0 && (old == nil || old.Live == 0) {
		l.tolerateExcess() // the indexes were loaded, or have just been written
	} else {
		l.update(0)
	}
}

// Published returns the offset up to which all commits are visible, even to lock-free readers. It
// is at the end of a record, and covers every write that has been acknowledged. For the server.
func (s *Store) Published() Offset { return s.published.Load() }

// PlanTruncation announces that the store is about to be closed, and that its log may then be
// truncated at an offset by Rewind or Repair. The indexes use it to avoid verifying every slot.
// For the server.
func (s *Store) PlanTruncation(at Offset) { s.truncation.Store(&at) }

// PlannedTruncation returns the offset that was passed to PlanTruncation. For the server.
func (s *Store) PlannedTruncation() (at Offset, planned bool) {
	if p := s.truncation.Load(); p != nil {
		return *p, true
	}
	return 0, false
}

// ReadImports makes the slots that are being imported visible to Get, GetSub and WalkSub. A value
// in such a slot may be incomplete. It implies SetNoTouch, and remains in effect after Commit.
// For the server.
func (t *Txn) ReadImports() { t.readsImports, t.noTouch = true, true }

// readsImport reports whether the transaction reads a slot that is being imported. All data of
// such a slot is in Pebble, and none of it may enter the caches.
func (t *Txn) readsImport(slot uint16) bool {
	return t.readsImports && t.s.slots[slot].importing != nil
}

// DueKeys calls fn, until it returns false, for each key of a logical database that has expired but
// has not been deleted yet, and for each key that has such a field. name is valid only during the
// call. t must either be nil or hold the world lock. Its uncommitted writes are ignored.
// For the server.
func (s *Store) DueKeys(ctx context.Context, t *Txn, db int, fn func(name []byte, field bool) bool) error {
	now, locked := s.nowMillis(), t != nil
	if locked {
		now = t.ExpiryNow()
	}
	for _, slot := range s.expiries.dueSlots(now) {
		if t == nil {
			t = s.NewTxn()
		}
		if !locked {
			t.Lock([]uint16{slot}, false)
		}
		more, err := t.dueKeys(slot, s.DB(db), now, fn)
		if !locked {
			t.Discard()
		}
		if err = errors.Join(err, context.Cause(ctx)); err != nil || !more {
			return err
		}
	}
	return nil
}

func (t *Txn) dueKeys(slot uint16, db uint8, now int64, fn func(name []byte, field bool) bool) (more bool, err error) {
	s := t.s
	if err := s.closing(); err != nil {
		return false, err
	}
	earliest := s.expiries.earliest[slot].Load()
	if earliest == 0 || earliest >= now {
		return true, nil
	}
	var w expiryIter
	if err := w.open(t, slot, keys.AppendExpirySeek(nil, slot, earliest)); err != nil {
		return false, err
	}
	first, more := int64(0), true
	for ok := w.First(); ok && more; ok = w.Next() {
		p, ok := w.entry()
		if !ok {
			continue
		}
		if first == 0 {
			first = max(p.ExpireAt, 1)
		}
		if p.ExpireAt >= now {
			break
		}
		more = p.DB != db || fn(p.Name, p.Expiry == keys.ExpireField)
	}
	if err := w.close(); err != nil {
		return false, err
	}
	// A replica runs no expirer, so the slot's earliest expiry time must be advanced here. The read
	// lock suffices, because concurrent readers store the same value.
	if s.following.Load() {
		s.expiries.set(slot, first)
	}
	return more, nil
}

// ChangedKeys calls fn for each key that the transaction has written or deleted, and reports
// whether it has removed all keys before that. The name is valid until the transaction ends.
// For the server.
func (t *Txn) ChangedKeys(fn func(Key)) (flushed bool) {
	for _, o := range t.set.All(t.set.Start()) {
		if o.Meta && !o.Superseded {
			p, _ := keys.Parse(o.Key)
			fn(Key{Slot: p.Slot, DB: p.DB, Name: p.Name})
		}
	}
	return t.set.Flushed()
}
