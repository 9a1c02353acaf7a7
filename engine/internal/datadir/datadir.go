// Package datadir creates, validates and locks a data directory, and atomically replaces the store
// in it. The layout is:
//
//	CAIRN         one line with the format version; written first
//	CAIRN.first   exists until the first store has been created; see missing.go
//	LOCK          locked while a process has the directory open
//	ballast       reserves space for Pebble's MANIFEST when the disk is full; optional
//	disk-probe    exists briefly while the disk is being tested
//	log/          log segments
//	store/        Pebble
//	search/       search indexes; see search.go
//	names/        the index of key names, if scans have needed it; see package names
//	checkpoints/  checkpoints that are being sent
//	store.new/, log.new/, INSTALL   see install.go
//	store.old/                      hard links to the files of a replaced store, being deleted
//	slots.new, REPAIR               see engine/internal/offline/slotrepair.go
//	resync/                         see resync.go
//	LOG-REPAIRED, UNLOGGED          see logrepair.go
//
// The directory may also contain other files, such as nodes.conf or a configuration file.
package datadir

import (
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// The names of the entries that other packages access.
const (
	VersionFile   = "CAIRN"
	BallastFile   = "ballast"
	ProbeFile     = "disk-probe"
	LogDir        = "log"
	StoreDir      = "store"
	NamesDir      = "names"
	CheckpointDir = "checkpoints"
	NewStoreDir   = StoreDir + newSuffix
	NewLogDir     = LogDir + newSuffix
	OldStoreDir   = StoreDir + ".old"
	NewSlotsFile  = "slots" + newSuffix
	RepairFile    = "REPAIR"
)

const (
	lockFile    = "LOCK"
	installFile = "INSTALL"
	newSuffix   = ".new"
)

var (
	// ErrInvalid indicates that the directory holds no store, or one of an unsupported version.
	ErrInvalid = errors.New("engine: not a data directory of this version")
	// ErrLocked indicates that another process has the directory open.
	ErrLocked = errors.New("engine: data directory is in use by another process")
)

// foreignNames are files that indicate that a directory belongs to another database, or has lost
// its version file.
var foreignNames = []string{"appendonlydir", "appendonly.aof", "CURRENT", "IDENTITY", "PG_VERSION", "ibdata1", LogDir, StoreDir}

// Dir is the location of a data directory, which need not exist.
type Dir struct {
	FS   vfs.FS
	Path string
}

// Join returns the path of an entry of the directory.
func (d Dir) Join(name string) string { return d.FS.PathJoin(d.Path, name) }

// Sync makes the directory's entries durable.
func (d Dir) Sync() error { return fsutil.SyncDir(d.FS, d.Path) }

func (d Dir) has(name string) bool {
	_, err := d.FS.Stat(d.Join(name))
	return err == nil
}

// Open creates or validates the directory, and locks it until lock is closed. It completes or
// removes the operations that a crash has interrupted; for a slot repair it calls finishRepair.
func (d Dir) Open(finishRepair func() error) (lock io.Closer, err error) {
	if err := d.Create(); err != nil {
		return nil, err
	}
	current, err := d.validate(false)
	if err != nil {
		return nil, err
	}
	if lock, err = d.Lock(false); err != nil {
		return nil, err
	}
	err = d.cleanUp(finishRepair)
	if err == nil && !d.has(VersionFile) {
		err = d.markFirstStart()
	}
	if err == nil && !current {
		err = d.WriteVersion(1)
	}
	if err != nil {
		_ = lock.Close()
		return nil, err
	}
	return lock, nil
}

// OpenReadOnly validates and locks an existing directory without modifying it. It fails if a crash
// has interrupted the replacement of the store.
func (d Dir) OpenReadOnly() (lock io.Closer, err error) {
	if _, err := d.validate(true); err != nil {
		return nil, err
	}
	if lock, err = d.Lock(true); err != nil {
		return nil, err
	}
	if d.beingReplaced() {
		_ = lock.Close()
		return nil, fmt.Errorf("%w: %s is being replaced by another node's store: open it for writing once", ErrInvalid, d.Path)
	}
	return lock, nil
}

// Create creates the directory if it does not exist.
func (d Dir) Create() error {
	if err := d.FS.MkdirAll(d.Path, 0o755); err != nil {
		return fmt.Errorf("engine: creating the data directory: %w", err)
	}
	// The directory's own entry must survive a power loss too. The parent may be unreadable.
	_ = fsutil.SyncDir(d.FS, d.FS.PathDir(d.Path))
	return nil
}

// validate checks that the directory holds a supported store or, unless mustExist is set, none. It
// reports whether the version file is up to date.
func (d Dir) validate(mustExist bool) (current bool, err error) {
	names, err := d.FS.List(d.Path)
	if err != nil {
		return false, fmt.Errorf("engine: reading the data directory: %w", err)
	}
	if slices.Contains(names, VersionFile) {
		return d.CheckVersion()
	}
	for _, n := range names {
		if slices.Contains(foreignNames, n) {
			return false, fmt.Errorf("%w: %s has a %q but no %s file: choose a different or empty directory", ErrInvalid, d.Path, n, VersionFile)
		}
	}
	if mustExist {
		return false, fmt.Errorf("%w: %s has no %s file", ErrInvalid, d.Path, VersionFile)
	}
	return false, nil
}

func (d Dir) cleanUp(finishRepair func() error) error {
	err := d.finishInstall()
	if d.has(RepairFile) {
		err = errors.Join(err, finishRepair())
	}
	if err != nil {
		return err
	}
	return d.FS.RemoveAll(d.Join(CheckpointDir))
}

// Lock locks the directory against other processes, without validating it. If readOnly is set, it
// also succeeds without the permission to create the lock file.
func (d Dir) Lock(readOnly bool) (io.Closer, error) {
	lock, err := d.FS.Lock(d.Join(lockFile))
	unwritable := errors.Is(err, iofs.ErrPermission) || errors.Is(err, syscall.EROFS)
	switch {
	case err == nil:
		return lock, nil
	case unwritable && readOnly:
		return io.NopCloser(nil), nil // a process without write access cannot interfere
	case unwritable:
		return nil, fmt.Errorf("engine: the data directory %s is not writable: %w", d.Path, err)
	case errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EACCES) || strings.Contains(err.Error(), "lock held"):
		return nil, fmt.Errorf("%w: %s: %w", ErrLocked, d.Path, err)
	}
	return nil, fmt.Errorf("engine: locking the data directory %s: %w", d.Path, err)
}
