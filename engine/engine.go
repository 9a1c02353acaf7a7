// Package engine implements a durable, embeddable store. Open opens a data directory. Store.Update
// and Store.View run a function that writes or reads a declared set of keys. Package types
// implements the data types and has an example. The package is a stable API.
//
// A store consists of a write-ahead log on top of Pebble, with slot locks, transactions, counters
// and expiry. The package has no protocol or network code. Names marked "For the server" connect
// the store to Cairn's other components. They stay compatible, but applications do not need them.
//
// # Terminology
//
//   - A meta record (or just record) holds the header of a user key and, if it is small, the value.
//   - A sub-key holds one element of a large collection or one chunk of a large string. The
//     sub-keys of a value share an id, which its meta record refers to. An id that no record refers
//     to is dead. A value that is stored in sub-keys is spread; one that is stored in its record is
//     inline.
//   - A write is unsaved while it is in the log and in memory, but not in Pebble. Draining applies
//     unsaved writes to Pebble.
//   - A collection is resident if all of its sub-keys are in memory.
//   - The world lock is the store-wide lock. Holding it exclusively locks every slot.
//
// # Invariants
//
// First, every change to the store is a log record. A record is appended to the log's buffer and
// applied under the locks of its slots, so each slot's writes are applied in log order. Different
// slots are written concurrently, but commits return in log order.
//
// Second, meta records are applied to the record cache, elements and the expiry index to in-memory
// trees, and the rest (dead ids) to Pebble's memtable. The drainer writes the cache and the trees
// to Pebble and then stores the applied offset there. Pebble contains all of the log up to that
// offset, and may contain any part of the log after it.
//
// Third, Pebble's own WAL is disabled. After a crash, Pebble reverts to its last flush, and the log
// is replayed from the applied offset found there. Log records hold absolute values, or deltas
// that verify their result (package delta), so replay is idempotent. The log is synced before each
// write to Pebble's MANIFEST, so Pebble is never ahead of the log.
//
// Fourth, a slot's data (records, sub-keys, expiry index and counters) changes only under the
// slot's write lock, and in a single log record.
//
// # Source layout
//
// A transaction (txn.go) takes slot locks (locks.go, which documents the lock order), reads records
// (lookup.go) and sub-keys (sub.go), and commits its writes as one log record (commit.go). Large
// values are written in parts (parts.go, bulk.go). A point read checks memory first and then the
// disk (reads.go, fetch.go); an iteration merges both (scan.go, subiter.go), and one for a prefix
// uses an index of names (scan_prefix.go, scan_past.go, names.go). Records from another node are
// applied by replica*.go, and slots are transferred by slot*.go. format.go raises the data format
// when a key needs it. metadata.go stores the function libraries and the search catalog, and
// indexer.go and observer.go serve search, and logmarks.go and logchanges.go the change feed.
// offline.go and build.go work on a store that is not open. meter.go, fold.go, pack.go, spill.go
// and removal.go bound the memory of a transaction. purge*.go erase deleted data from the files.
//
// The background workers are:
//
//   - the drainer (drain.go), which writes the net result of many changes to Pebble, in key order;
//   - admission control (admission.go), which stalls or rejects writes;
//   - the expirer (expiry.go), which follows each slot's time-ordered index (expiryindex.go);
//   - the evictor (evict.go), which keeps the data within a limit (limit.go);
//   - the reclaimer (reclaim.go), which deletes the sub-keys of dead ids and flushed databases; and
//   - the sweeper (internal/sweep), which frees their disk space.
//
// The components that do not depend on Store are internal packages:
//
//   - recordcache and subtree are the write-back caches of records and of sub-keys. To avoid
//     stepping over tombstones, they keep collections that fit resident, give slots with high key
//     churn an ordered index, and skip known runs of tombstones in larger collections.
//   - writeset holds a transaction's writes, and counters the exact counts of keys and bytes.
//   - lsm opens and tunes Pebble, on the file system of storefs and with the scheduler of
//     compaction. tables and diskio read Pebble's files directly, and erase purges them.
//   - datadir manages the layout, version and lock of the data directory, and diskspace monitors
//     its volume.
//   - logrecord, slotbatch and dbtable encode log records, slots in transit and the database table.
//   - integrity checks a snapshot, offline repairs a closed store, and tablebuild writes the tables
//     of a new one.
//   - names is the index of key names, which finds the keys with a prefix.
//   - idle lets the workers sleep, and fieldkeys counts the keys that have expiring fields.
package engine

import (
	"errors"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

// Errors that callers can test for with errors.Is.
var (
	// ErrReadOnly indicates that the store currently rejects writes, because the disk is full or
	// nearly full or the log has failed. It wraps the cause. The write was not applied.
	ErrReadOnly = errors.New("engine: writes are refused")
	// ErrUncertain indicates that the write was applied in memory and may or may not be in the log.
	ErrUncertain = errors.New("engine: the write may have been applied")
	// ErrCorrupt indicates that stored bytes fail their checksum or cannot be decoded.
	ErrCorrupt = storeerr.ErrCorrupt
	// ErrClosed indicates that the store is closed.
	ErrClosed = storeerr.ErrClosed
	// ErrTooLarge indicates that a transaction exceeds MaxTxnBytes.
	ErrTooLarge = errors.New("engine: transaction is too large")
	// ErrElement indicates that an element exceeds MaxElement bytes.
	ErrElement = errors.New("engine: the element is too large")
	// ErrBusy indicates that too many flushed databases are awaiting removal. Retry later.
	ErrBusy = errors.New("engine: too many flushed databases are awaiting removal")
	// ErrDataDir indicates that the directory holds no store, or one of an unsupported version.
	ErrDataDir = datadir.ErrInvalid
	// ErrLocked indicates that another process has the data directory open.
	ErrLocked = datadir.ErrLocked
	// ErrStoreMissing indicates that the data directory has lost its log, or its entire store, for
	// example because a volume is not mounted.
	ErrStoreMissing = datadir.ErrStoreMissing

	errSlots     = errors.New("engine: bug: the keys are in two slots")
	errNotLocked = errors.New("engine: the key is not locked for writing: pass it to Store.Update, or lock its slot with Txn.Lock")
	errNoFields  = errors.New("engine: Options.ExpireFields is not set: set it to types.ExpireFields")
)

// MaxTxnBytes is the maximum number of bytes that one transaction may write: 1 GiB.
const MaxTxnBytes = logrecord.MaxTxnBytes

// MaxElement is the maximum combined size of a sub-key and its value, in bytes. An element is never
// split: it is stored in one piece, and is copied in memory several times when it is written.
const MaxElement = 64 << 20

// Key identifies a user key. DB is the physical database number; see Store.DB.
type Key struct {
	Slot uint16
	DB   uint8
	Name []byte
}

// Record is a key's meta record. Value holds the bytes after the header. It is valid until the
// transaction ends and must not be modified.
type Record struct {
	keys.Header
	Value []byte
}

// Offset is a byte position in the log. It is also the replication offset.
type Offset = uint64
