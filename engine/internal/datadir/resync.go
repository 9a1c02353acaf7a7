package datadir

import (
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine/fsutil"
)

// Without room for two stores, a store is replaced in place, one slot range at a time. It is first
// set aside, and an empty store is installed instead:
//
//	resync/CAIRN, resync/store/   a data directory without a log, whose slots are old or new
//	resync/PROGRESS               belongs to package replication
//
// Every release therefore sees a node without data, and none can take the mixed store for a copy.
// resync/ is obsolete once the log of the outer directory is no longer empty.
const (
	ResyncDir    = "resync"
	ProgressFile = "PROGRESS"
)

// Resync returns the directory of the store that was set aside.
func (d Dir) Resync() Dir { return Dir{FS: d.FS, Path: d.Join(ResyncDir)} }

// HasResync reports whether a store was set aside.
func (d Dir) HasResync() bool { return d.Resync().has(ProgressFile) }

// IsSetAside reports whether this is the resync/ of another directory, and has no log of its own.
func (d Dir) IsSetAside() bool { return d.has(ProgressFile) && !d.has(LogDir) }

// SetAside moves the store to resync/, and deletes the log and the search indexes. The directory
// must be locked, and the store flushed and closed. The commit point is that of Install.
func (d Dir) SetAside(progress []byte) error {
	aside := d.Resync()
	for _, step := range []func() error{
		d.DiscardStaged,
		d.RemoveResync,
		func() error { return d.LinkStore(aside.Join(StoreDir)) },
		func() error { return aside.WriteVersion(MaxFormat) },
		func() error { return fsutil.ReplaceFile(d.FS, aside.Join(ProgressFile), progress) },
		func() error { return d.FS.MkdirAll(d.Join(NewStoreDir), 0o755) },
		func() error { return d.FS.MkdirAll(d.Join(NewLogDir), 0o755) },
		d.RemoveSearch,
		d.Install,
	} {
		if err := step(); err != nil {
			return fmt.Errorf("engine: setting the store aside: %w", err)
		}
	}
	return nil
}

// LinkStore creates a directory with hard links to Pebble's files. The store must be closed.
func (d Dir) LinkStore(to string) error {
	from := d.Join(StoreDir)
	names, err := d.FS.List(from)
	if err := errors.Join(err, d.FS.MkdirAll(to, 0o755)); err != nil {
		return err
	}
	for _, name := range names {
		if isSearchFile(name) {
			continue
		}
		if err := d.FS.Link(d.FS.PathJoin(from, name), d.FS.PathJoin(to, name)); err != nil {
			return err
		}
	}
	return errors.Join(fsutil.SyncDir(d.FS, to), fsutil.SyncDir(d.FS, d.FS.PathDir(to)))
}

// RemoveResync deletes resync/. An interruption leaves no progress without its store.
func (d Dir) RemoveResync() error {
	if !d.has(ResyncDir) {
		return nil
	}
	aside := d.Resync()
	if err := errors.Join(d.FS.RemoveAll(aside.Join(ProgressFile)), aside.Sync()); err != nil {
		return err
	}
	return d.FS.RemoveAll(aside.Path)
}
