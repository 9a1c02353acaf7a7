package datadir

import (
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine/fsutil"
)

// A store that is fetched from another node is assembled next to the one in use:
//
//	store.new/, log.new/   being fetched, or fetched
//	INSTALL                both are complete, and must replace store/ and log/
//
// Creating INSTALL is the commit point. Every later step is idempotent, so the next Open after a
// crash completes the installation: if X.new still exists, it has not replaced X yet.

// ErrIncomplete indicates that Install found no complete store to install.
var ErrIncomplete = errors.New("engine: there is no complete store to install")

// Install replaces the store and the log with the staged ones, which must be complete and synced.
// The directory must be locked, and the store closed.
func (d Dir) Install() error {
	for _, name := range []string{NewStoreDir, NewLogDir} {
		if _, err := d.FS.Stat(d.Join(name)); err != nil {
			return fmt.Errorf("%w: %w", ErrIncomplete, err)
		}
	}
	// The format of the staged store is known only once its log has been replayed. This also syncs
	// the directory.
	if err := d.WriteVersion(MaxFormat); err != nil {
		return fmt.Errorf("engine: installing: %w", err)
	}
	const content = "the folders *.new replace those without the suffix\n"
	if err := fsutil.ReplaceFile(d.FS, d.Join(installFile), []byte(content)); err != nil {
		return fmt.Errorf("engine: installing: %w", err)
	}
	return d.finishInstall()
}

// DiscardStaged removes the staged files, unless an installation or repair that needs them has
// passed its commit point.
func (d Dir) DiscardStaged() error {
	if d.beingReplaced() {
		return nil
	}
	return errors.Join(d.FS.RemoveAll(d.Join(NewStoreDir)), d.FS.RemoveAll(d.Join(NewLogDir)), d.FS.RemoveAll(d.Join(NewSlotsFile)),
		d.FS.RemoveAll(d.Join(OldStoreDir)))
}

func (d Dir) beingReplaced() bool { return d.has(installFile) || d.has(RepairFile) }

// finishInstall completes the installation if INSTALL exists.
func (d Dir) finishInstall() error {
	if !d.has(installFile) {
		return nil
	}
	for _, name := range []string{StoreDir, LogDir} {
		if err := d.replace(name); err != nil {
			return fmt.Errorf("engine: installing %s: %w", name, err)
		}
	}
	if err := errors.Join(d.ClearLogRepaired(), d.ClearUnlogged()); err != nil {
		return fmt.Errorf("engine: installing: %w", err)
	}
	if err := d.FS.Remove(d.Join(installFile)); err != nil {
		return fmt.Errorf("engine: installing: %w", err)
	}
	return d.Sync()
}

// replace replaces a subdirectory with its staged version.
func (d Dir) replace(name string) error {
	if !d.has(name + newSuffix) {
		return nil // already renamed
	}
	if err := d.FS.RemoveAll(d.Join(name)); err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		return err
	}
	return fsutil.Rename(d.FS, d.Join(name+newSuffix), d.Join(name))
}
