package epoch

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
)

// walSegment is the size of a log segment. An entry may be larger than a segment. raft-wal
// preallocates each segment file when it creates it, and creates the next one only after it has
// sealed the current one.
const walSegment = 1 << 20

// walStore is the default Store: raft-wal and Raft's snapshot files. Both use the operating
// system's file system directly.
type walStore struct {
	*wal.WAL
	dir   string
	meta  *walMeta // the WAL's metadata, which the WAL does not close
	snaps raft.SnapshotStore
}

// openWAL is a StoreOpener. The error wraps ErrCorrupt if the state is corrupt.
func openWAL(_ vfs.FS, dir string, log *slog.Logger) (Store, error) {
	logger := raftLogger(log)
	s := &walStore{dir: filepath.Join(dir, "log")}
	s.meta = &walMeta{path: filepath.Join(s.dir, metadb.FileName)}
	err := s.openLog(logger)
	if err == nil {
		s.snaps, err = openSnapshots(dir, logger)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *walStore) openLog(logger hclog.Logger) error {
	if err := os.MkdirAll(s.dir, dirMode); err != nil {
		return err
	}
	return unreadable(catchCorruption(func() (err error) {
		s.WAL, err = wal.Open(s.dir, wal.WithSegmentSize(walSegment), wal.WithLogger(logger), wal.WithMetaStore(s.meta))
		if err != nil {
			return err
		}
		return s.verifySegments()
	}))
}

// unreadable wraps err in ErrCorrupt unless it is a system error that may be transient.
func unreadable(err error) error {
	if err == nil || errors.Is(err, ErrCorrupt) {
		return err
	}
	for _, transient := range []error{
		syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EACCES, syscall.EPERM, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM,
	} {
		if errors.Is(err, transient) {
			return fmt.Errorf("epoch: open the Raft log: %w", err)
		}
	}
	return fmt.Errorf("%w: %w", ErrCorrupt, err)
}

// openSnapshots opens the snapshots in a member's directory and checks for the newest. Raft would
// skip a corrupt snapshot and continue from an older one or none, silently losing the entries in
// between.
func openSnapshots(dir string, logger hclog.Logger) (raft.SnapshotStore, error) {
	snaps, err := raft.NewFileSnapshotStoreWithLogger(dir, 2, logger)
	if err != nil {
		return nil, err
	}
	newest, err := newestSnapshot(filepath.Join(dir, "snapshots"))
	if err != nil || newest == "" {
		return snaps, err
	}
	known, err := snaps.List()
	if err != nil || len(known) == 0 || known[0].ID != newest || !strings.HasPrefix(newest, fmt.Sprintf("%d-%d-", known[0].Term, known[0].Index)) {
		return nil, fmt.Errorf("%w: snapshot %s is corrupt (%v)", ErrCorrupt, newest, err)
	}
	return snaps, nil
}

// newestSnapshot returns the name ("term-index-time") of the newest complete snapshot.
func newestSnapshot(dir string) (name string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var newest [3]uint64
	for _, e := range entries {
		var at [3]uint64
		if n, _ := fmt.Sscanf(e.Name(), "%d-%d-%d", &at[0], &at[1], &at[2]); n < 3 || strings.HasSuffix(e.Name(), ".tmp") {
			continue
		}
		if name == "" || isNewer(at, newest) {
			name, newest = e.Name(), at
		}
	}
	return name, nil
}

func isNewer(a, b [3]uint64) bool {
	for i := range a {
		if a[i] != b[i] {
			return a[i] > b[i]
		}
	}
	return false
}

func (s *walStore) Snapshots() raft.SnapshotStore { return s.snaps }

// HasFreeSpace reports whether two segments can be written.
func (s *walStore) HasFreeSpace() bool {
	f, err := os.CreateTemp(s.dir, "probe-*.tmp")
	if err != nil {
		return false
	}
	defer os.Remove(f.Name())
	_, err = f.Write(make([]byte, 2*walSegment))
	return errors.Join(err, f.Close()) == nil
}

func (s *walStore) Close() error {
	if s.WAL == nil {
		return s.meta.Close()
	}
	return errors.Join(s.WAL.Close(), s.meta.Close())
}
