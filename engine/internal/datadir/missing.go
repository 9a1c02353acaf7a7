package datadir

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"slices"

	"github.com/cairndb/cairn/engine/fsutil"
)

// firstStartFile is durable before the version file is, and is removed once the store exists. A
// directory with a version file and no store has therefore lost it, unless this file is present.
const firstStartFile = VersionFile + ".first"

// ErrStoreMissing indicates that a directory had a store, but its log is gone.
var ErrStoreMissing = errors.New("engine: the store is missing")

func (d Dir) markFirstStart() error {
	if err := fsutil.ReplaceFile(d.FS, d.Join(firstStartFile), nil); err != nil {
		return fmt.Errorf("engine: creating the data directory: %w", err)
	}
	return nil
}

// MarkStoreCreated durably records that the directory has had a store. The store must be open.
func (d Dir) MarkStoreCreated() error {
	if !d.has(firstStartFile) {
		return nil
	}
	if err := d.Sync(); err != nil { // the store's entries must not be lost with the file gone
		return err
	}
	return errors.Join(d.FS.Remove(d.Join(firstStartFile)), d.Sync())
}

// CheckStore returns ErrStoreMissing if the directory has lost its log, with or without Pebble's
// files. Those never suffice, because the latest writes are only in the log. If only the log
// remains, recovery decides whether it is sufficient.
func (d Dir) CheckStore() error {
	if d.has(firstStartFile) || d.has(ProgressFile) { // the store of a resync in place has no log
		return nil
	}
	names, err := d.FS.List(d.Join(LogDir))
	if err != nil && !errors.Is(err, iofs.ErrNotExist) {
		return fmt.Errorf("engine: reading the data directory: %w", err)
	}
	if slices.ContainsFunc(names, func(name string) bool { return name != "lost+found" }) {
		return nil
	}
	return fmt.Errorf("%w: %s has had one, but %s/ is absent or empty: mount its volume or restore a backup; "+
		"if only the log is lost, cairn repair-log keeps the older writes; to start without the data, empty the data directory",
		ErrStoreMissing, d.Path, LogDir)
}
