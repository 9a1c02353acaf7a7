package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"strconv"
	"sync"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tablebuild"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// Builder creates a data directory from sorted tables, bypassing the log, memtables and
// compactions. Call Begin, write tables with NewTableWriter, then call Assemble and Commit. After a
// crash, any step before Commit can be repeated.
type Builder struct {
	dir  datadir.Dir
	o    Options
	lock io.Closer

	tableOptions sstable.WriterOptions
	tableBytes   int64

	formatMu sync.Mutex
	format   int // a data format that the version file is known to record
}

// builtOffset is where the log of a built store starts. A log that starts at 0 is assumed to hold
// all of the data, so an empty replica would replay it instead of requesting a full sync.
const builtOffset = 4096

// NewBuilder creates dir if necessary and locks it until Close.
func NewBuilder(dir string, o Options) (*Builder, error) {
	if err := o.ensureDefaults(); err != nil {
		return nil, err
	}
	d := datadir.Dir{FS: o.FS, Path: dir}
	if err := d.Create(); err != nil {
		return nil, err
	}
	lock, err := d.Lock(o.ReadOnly)
	if err != nil {
		return nil, err
	}
	b := &Builder{dir: d, o: o, lock: lock}
	b.tableOptions, b.tableBytes = o.tuning().LastLevel()
	return b, nil
}

// TableBytes returns the target size of a table.
func (b *Builder) TableBytes() int64 { return b.tableBytes }

// Begin marks the directory as incomplete, so that Open rejects it. It fails if the directory
// already holds a store.
func (b *Builder) Begin() error { return b.dir.MarkIncomplete(1) }

// needFormat records that the tables need a data format. This is written durably to the version
// file, because Assemble may run in a later process.
func (b *Builder) needFormat(format int) error {
	b.formatMu.Lock()
	defer b.formatMu.Unlock()
	if format <= max(b.format, 1) {
		return nil
	}
	if err := b.dir.MarkIncomplete(format); err != nil {
		return err
	}
	b.format = format
	return nil
}

// WriteFile atomically and durably replaces a small file in the data directory.
func (b *Builder) WriteFile(name string, content []byte) error {
	return fsutil.ReplaceFile(b.o.FS, b.dir.Join(name), content)
}

// BuildResult describes a store that Assemble has created.
type BuildResult struct {
	Keys      int64
	Databases int // one more than the highest database that has keys
}

// Assemble creates the store and the log from tables whose key ranges do not overlap. It leaves the
// tables in place. tmp names a scratch directory on the same file system; any existing contents are
// deleted.
func (b *Builder) Assemble(tmp string, tables []string) (r BuildResult, err error) {
	fs, o := b.o.FS, b.o
	o.SuspendExpiry = true
	o.LogSegmentBytes = 1 << 20 // segments are preallocated, and these stay almost empty
	version, err := b.dir.ReadVersion()
	if err != nil {
		return r, err
	}
	if err := fs.RemoveAll(tmp); err != nil {
		return r, err
	}
	if err := b.ingest(tmp, tables, o); err != nil {
		return r, err
	}
	if err := createBuiltLog(fs.PathJoin(tmp, datadir.LogDir), o); err != nil {
		return r, err
	}
	// A clean close stores the summary of the counters, which makes the first start fast.
	s, err := Open(tmp, o)
	if err != nil {
		return r, err
	}
	for db := range dbtable.MaxLogical {
		if n := s.DBCounts(uint8(db)).Keys; n > 0 {
			r.Keys, r.Databases = r.Keys+n, db+1
		}
	}
	s.world.RLock()
	err = s.raiseFormat(version.Format)
	s.world.RUnlock()
	if err := errors.Join(err, s.Close()); err != nil {
		return r, err
	}
	for _, name := range []string{datadir.StoreDir, datadir.LogDir} {
		if err := fs.RemoveAll(b.dir.Join(name)); err != nil {
			return r, err
		}
		if err := fs.Rename(fs.PathJoin(tmp, name), b.dir.Join(name)); err != nil {
			return r, err
		}
	}
	return r, errors.Join(fsutil.SyncDir(fs, tmp), b.dir.Sync())
}

// ingest creates a store in dir whose last level consists of the tables.
func (b *Builder) ingest(dir string, tables []string, o Options) error {
	s := newStore(dir, o)
	defer s.abandon()
	if err := s.open(); err != nil {
		return err
	}
	w := b.NewTableWriter(o.FS.PathJoin(dir, "applied"))
	defer w.Abort()
	if err := w.tables.Set(keys.AppliedKey, binary.BigEndian.AppendUint64(nil, builtOffset)); err != nil {
		return err
	}
	paths, err := w.Finish()
	if err != nil {
		return err
	}
	for i, table := range tables { // Pebble removes the paths that it has ingested
		link := o.FS.PathJoin(dir, strconv.Itoa(i)+storefs.TableSuffix)
		if err := vfs.LinkOrCopy(o.FS, table, link); err != nil {
			return err
		}
		paths = append(paths, link)
	}
	if err := s.db.Ingest(context.Background(), paths); err != nil {
		return storeerr.Wrap(err)
	}
	return s.failure.Err()
}

// createBuiltLog replaces the log in dir with an empty one that starts at builtOffset, in a term
// that no other node knows.
func createBuiltLog(dir string, o Options) error {
	if err := o.FS.RemoveAll(dir); err != nil {
		return err
	}
	start := wal.Start{Offset: builtOffset, Terms: []wal.Term{{ID: newReplicationID("")}}}
	log, err := wal.Create(dir, start, wal.Options{FS: o.FS, SegmentSize: o.LogSegmentBytes, Now: o.Now})
	if err != nil {
		return err
	}
	return log.Close()
}

// Commit lets Open accept the directory. Assemble must have succeeded, possibly in an earlier run.
func (b *Builder) Commit() error {
	version, err := b.dir.ReadVersion()
	if err != nil {
		return err
	}
	return b.dir.WriteVersion(version.Format)
}

// Close unlocks the directory.
func (b *Builder) Close() error { return b.lock.Close() }

// TableWriter writes slots, in ascending order, into a series of tables for Builder.Assemble.
// Different writers can run concurrently.
type TableWriter struct {
	b      *Builder
	tables *tablebuild.Writer
}

// NewTableWriter returns a writer whose tables have paths that start with prefix.
func (b *Builder) NewTableWriter(prefix string) *TableWriter {
	o := tablebuild.Options{FS: b.o.FS, Table: b.tableOptions, TableBytes: b.tableBytes, Now: b.o.Now}
	return &TableWriter{b: b, tables: tablebuild.NewWriter(prefix, o)}
}

// InlineString is a string that fits into its meta record.
type InlineString struct {
	Name, Value []byte
	ExpireAt    int64 // unix milliseconds, or 0
	DB          uint8 // logical database number
}

// AddSlot writes one slot, which consists of strs and of the keys that the store from holds in that
// slot. No key may be in both. strs must be sorted by keys.Hash of the name, then by database, then
// by name. from may be nil; otherwise its expiry must be suspended, and it must have no open
// transaction.
func (w *TableWriter) AddSlot(slot uint16, strs []InlineString, from *Store) error {
	if from != nil {
		if err := w.b.needFormat(from.SlotFormat()); err != nil {
			return err
		}
	}
	src, err := openSlotSource(from, slot)
	if err != nil {
		return err
	}
	at := func(i int) *tablebuild.String { return (*tablebuild.String)(&strs[i]) }
	return w.tables.AddSlot(tablebuild.Strings{Len: len(strs), At: at}, src)
}

// openSlotSource drains s, which may be nil, and returns one of its slots.
func openSlotSource(s *Store, slot uint16) (*tablebuild.Source, error) {
	if s == nil || s.SlotCounts(slot).Keys == 0 {
		return tablebuild.EmptySource(slot), nil
	}
	if s.drainer.drained.Load() < s.log.End() {
		if err := s.drainer.drain(); err != nil {
			return nil, err
		}
	}
	var stored keys.Counters
	s.counters.Logged(&stored, slot)
	return tablebuild.NewSource(s.db, slot, &stored, s.dbs.Load())
}

// AddLibraries copies the function libraries of a store. AddSlot must not be called afterwards.
func (w *TableWriter) AddLibraries(from *Store) error {
	if text := from.Libraries(); text != nil {
		return w.tables.Set(keys.LibrariesKey, *text)
	}
	return nil
}

// AddCatalog copies the search catalog of a store. Call it after AddLibraries. AddSlot must not be
// called afterwards.
func (w *TableWriter) AddCatalog(from *Store) error {
	return from.Catalog(func(db uint8, name string, value []byte) error {
		if err := w.b.needFormat(formatOfCatalog(db)); err != nil {
			return err
		}
		return w.tables.Set(keys.AppendCatalog(nil, db, name), value)
	})
}

// Finish makes the tables durable and returns their paths.
func (w *TableWriter) Finish() (paths []string, err error) { return w.tables.Finish() }

// Abort releases the writer's resources, and does nothing after Finish. The caller removes the
// files.
func (w *TableWriter) Abort() { w.tables.Abort() }
