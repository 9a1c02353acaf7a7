package lsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/cairndb/cairn/engine/internal/compaction"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
)

// Open opens or creates the Pebble instance in o.Dir.
func Open(o Options) (*DB, error) {
	d := &DB{
		o: o, comparer: comparer, smallVolume: o.onSmallVolume(),
		flushed: make(chan struct{}, 1), flatten: make(chan struct{}, 1),
	}
	d.limitedFS = storefs.Limit(o.FS, o.pebbleFiles())
	disk := d.limitedFS
	if o.ReadOnly {
		var err error
		if disk, err = storefs.NewScratch(disk, o.Dir); err != nil {
			return nil, err
		}
	}
	d.fs = storefs.New(disk, storefs.Options{
		Log: o.Log, Ballast: o.Ballast, Lagging: o.Lagging, Failure: o.Failure, OnCorrupt: d.noteCorrupt,
		Dir: o.Dir, OnReadError: o.OnReadError, Unlogged: o.Log == nil && !o.ReadOnly,
		RewritePacer: d.rewritePacer, Gradual: d.erasesAtPace,
	})
	err := d.inspect()
	if err == nil {
		d.tables = d.newTableSet()
		po := d.pebbleOptions()
		d.cache = pebble.NewCache(po.CacheSize)
		po.Cache = d.cache
		po.DisableConsistencyCheck = true // inspect has checked the size of every file
		if d.DB, err = d.fs.OpenPebble(po); err == nil {
			// Pebble has its own reference. Keep ours after an error, because an abandoned attempt
			// to open Pebble may still use the cache.
			d.cache.Unref()
		}
	}
	if err != nil {
		d.fs.StopWaiting()
		err = storeerr.Wrap(err)
		if isMissingFile(err) && !errors.Is(err, storeerr.ErrCorrupt) {
			err = fmt.Errorf("%w: %w", storeerr.ErrCorrupt, err)
		}
		return nil, fmt.Errorf("opening %s: %w", o.Dir, err)
	}
	d.files = NewFiles(d.DB, d.fs, o.Dir)
	return d, nil
}

// tableFiles returns how many of the MaxOpenFiles descriptors the table set may use for reads.
func (o *Options) tableFiles() int {
	if o.ReadOnly || o.DisableTables {
		return 0
	}
	return o.MaxOpenFiles / 2
}

// pebbleFiles returns how many of the MaxOpenFiles descriptors Pebble may use to read tables and
// blob files.
func (o *Options) pebbleFiles() int {
	const (
		perJob = 2 // a flush or compaction writes a table and a blob file
		// other covers the directories and MANIFESTs, and the file that the table set is loading.
		other = 12
		least = 8
	)
	return max(o.MaxOpenFiles-o.tableFiles()-perJob*(o.Compactions+1)-other, least)
}

// isMissingFile reports whether opening the store failed because a file is missing or has the wrong
// size.
func isMissingFile(err error) bool {
	return errors.Is(err, iofs.ErrNotExist) || strings.Contains(err.Error(), "object size mismatch")
}

// pebbleOptions returns the options for one call of pebble.Open.
func (d *DB) pebbleOptions() *pebble.Options {
	po := d.o.pebbleOptions(d.comparer)
	po.FS, po.Logger, po.EventListener = d.fs, pebbleLogger{d}, d.events()
	po.MaxOpenFiles = d.o.pebbleFiles()
	po.DisableAutomaticCompactions = d.o.ReadOnly
	po.DisableTableStats = d.o.ReadOnly // only compactions need them
	d.scheduler.Store(compaction.NewScheduler(d.o.Compactions, d.CompactionLoad))
	po.Experimental.CompactionScheduler = d.scheduler.Load()
	po.Experimental.ValueSeparationPolicy = d.valueSeparationPolicy
	po.Experimental.ShortAttributeExtractor = attributeOf
	po.Experimental.SpanPolicyFunc = d.spanPolicy
	// A queued excision that hits a bad block would make every later flush fail.
	po.Experimental.DisableIngestAsFlushable = func() bool { return true }
	d.eraser.Attach(po)
	return po
}

// inspect determines the comparer and checks the files of an existing store, before it is opened.
func (d *DB) inspect() error {
	found, err := pebble.Peek(d.o.Dir, d.fs)
	switch {
	case errors.Is(err, iofs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !found.Exists:
		return d.checkUnused()
	}
	if err := d.checkWatermark(found.ManifestFilename); err != nil {
		return err
	}
	if d.comparer, err = comparerOf(d.fs, found.OptionsFilename); err != nil {
		return err
	}
	po := d.pebbleOptions()
	po.ReadOnly, po.CacheSize = true, 1<<20
	db, err := d.fs.OpenPebble(po)
	if err != nil {
		return err
	}
	return errors.Join(d.checkManifest(db, found.ManifestFilename), d.checkBlobFiles(db), db.Close())
}

// checkUnused fails if a directory without a current MANIFEST has tables. Pebble would create an
// empty store there, and delete them.
func (d *DB) checkUnused() error {
	names, err := d.fs.List(d.o.Dir)
	if err != nil || !slices.ContainsFunc(names, isDataFile) {
		return err
	}
	return fmt.Errorf("%w: the store has SSTables, but its file marker.manifest.* is missing. If only that file was lost, "+
		"create an empty file marker.manifest.000001.MANIFEST-N, where MANIFEST-N is the store's newest MANIFEST", storeerr.ErrCorrupt)
}

// checkWatermark fails if the MANIFEST has lost a change that the log cannot repeat.
func (d *DB) checkWatermark(path string) error {
	was := d.fs.Watermark()
	if was.Name != d.fs.PathBase(path) {
		return nil
	}
	f, err := d.fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if valid, err := verifyManifest(f); valid < was.Synced {
		return CorruptFileError(was.Name, cmp.Or(err, fmt.Errorf("it has %d bytes, but had at least %d", valid, was.Synced)))
	}
	return nil
}

// checkManifest fails unless the log continues the store that the MANIFEST describes. Pebble takes
// an invalid record or a truncation for the MANIFEST's end, and deletes the tables that later
// records list. That is harmless only if the log can replace them, as it can after a torn write.
func (d *DB) checkManifest(db *pebble.DB, path string) error {
	if d.o.Log == nil {
		return nil
	}
	applied, err := (&DB{DB: db}).AppliedOffset(false)
	if err == nil && applied >= d.o.Log.Start() {
		return nil
	}
	return cmp.Or(VerifyFile(context.Background(), d.o.FS, path), err, fmt.Errorf(
		"%w: the store has applied the log up to offset %d, but the log holds %d to %d: a log segment is missing, or %s is truncated",
		storeerr.ErrCorrupt, applied, d.o.Log.Start(), d.o.Log.End(), d.fs.PathBase(path)))
}

// subKeyCacheShare gives the table reader 1/subKeyCacheShare of the block cache's memory.
const subKeyCacheShare = 4

// newTableSet returns the Set for the store's files, or nil if it cannot have one: a read-only
// store has no workers, and the legacy comparer's filters hold prefixes.
func (d *DB) newTableSet() *tables.Set {
	if d.o.DisableTables || d.o.ReadOnly || d.comparer != comparer {
		return nil
	}
	cacheBytes := d.o.CacheBytes / subKeyCacheShare
	return tables.NewSet(tables.Options{
		FS:            d.o.FS,
		Dir:           d.o.Dir,
		Reader:        d.readerOptions(),
		MemoryBytes:   d.o.IndexBytes,
		BufferedBytes: d.o.BufferedBytes,
		SpareBytes:    d.o.SpareBytes,
		MaxOpenFiles:  d.o.tableFiles(),
		CacheBytes:    cacheBytes,
		OnCacheUse:    func() { d.cache.Reserve(int(cacheBytes)) },
		OnMemory:      d.o.OnIndexBytes,
		OnReads:       d.emptyIdleCache,
		OnError:       d.noteTableError,
	})
}

func (d *DB) readerOptions() sstable.ReaderOptions {
	po := d.o.pebbleOptions(d.comparer)
	po.EnsureDefaults()
	return po.MakeReaderOptions()
}

// checkBlobFiles verifies that every blob file in the MANIFEST exists, as Pebble does for sstables.
// A file with the wrong size is logged, and reads from it return an error.
func (d *DB) checkBlobFiles(db *pebble.DB) (err error) {
	for f := range db.DebugCurrentVersion().BlobFiles.All() {
		name := d.fs.PathJoin(d.o.Dir, f.Physical.FileNum.String()+storefs.BlobSuffix)
		info, statErr := d.fs.Stat(name)
		switch {
		case errors.Is(statErr, iofs.ErrNotExist):
			err = errors.Join(err, fmt.Errorf("%w: blob file %s is missing. Restore it from a backup or another copy. "+
				"To start without its values, create an empty file of that name; reading them will return an error", storeerr.ErrCorrupt, name))
		case statErr != nil:
			err = errors.Join(err, statErr)
		case uint64(info.Size()) != f.Physical.Size:
			d.noteCorrupt(name, fmt.Errorf("%w: file size is %d bytes, expected %d; reading its values will return an error", storeerr.ErrCorrupt, info.Size(), f.Physical.Size))
		}
	}
	return err
}
