package epoch

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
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
	meta  *metadb.BoltMetaDB // the WAL's metadata, which the WAL does not close
	snaps raft.SnapshotStore
}

// openWAL is a StoreOpener. The error wraps errUnreadable if the state is corrupt.
func openWAL(_ vfs.FS, dir string, log *slog.Logger) (Store, error) {
	logger := raftLogger(log)
	s := &walStore{dir: filepath.Join(dir, "log"), meta: &metadb.BoltMetaDB{}}
	err := s.openLog(logger)
	if err == nil {
		s.snaps, err = openSnapshots(dir, logger)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *walStore) openLog(logger hclog.Logger) (err error) {
	if err := os.MkdirAll(s.dir, dirMode); err != nil {
		return err
	}
	// bbolt memory-maps its file, so reading a truncated one causes a fault that would crash the
	// process.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil { // raft-wal does not validate its files
			err = fmt.Errorf("%w: %v", errUnreadable, r)
		}
	}()
	s.WAL, err = wal.Open(s.dir, wal.WithSegmentSize(walSegment), wal.WithLogger(logger), wal.WithMetaStore(s.meta))
	if err != nil {
		return unreadable(err)
	}
	return s.readAll()
}

// stable lists the keys that Raft stores in addition to its entries.
var stable = []string{currentTerm, "LastVoteTerm", "LastVoteCand"}

// unreadable wraps err in errUnreadable unless it is a system error that may be transient.
func unreadable(err error) error {
	for _, transient := range []error{
		syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EACCES, syscall.EPERM, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM,
	} {
		if errors.Is(err, transient) {
			return fmt.Errorf("epoch: open the Raft log: %w", err)
		}
	}
	return fmt.Errorf("%w: %w", errUnreadable, err)
}

// readAll verifies the log, which is short, by reading all of it.
func (s *walStore) readAll() error {
	for _, name := range stable {
		if _, err := s.Get([]byte(name)); err != nil {
			return fmt.Errorf("%w: %s: %w", errUnreadable, name, err)
		}
	}
	first, err1 := s.FirstIndex()
	last, err2 := s.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	var entry raft.Log
	for i := first; i <= last && last > 0; i++ {
		if err := s.GetLog(i, &entry); err != nil {
			return fmt.Errorf("%w: entry %d: %w", errUnreadable, i, err)
		}
	}
	return nil
}

// openSnapshots opens the snapshots in a member's directory and verifies the newest. Raft would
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
	if err != nil || len(known) == 0 || known[0].ID != newest {
		return nil, fmt.Errorf("%w: snapshot %s is corrupt (%v)", errUnreadable, newest, err)
	}
	_, content, err := snaps.Open(newest) // verifies the checksum
	if err != nil {
		return nil, fmt.Errorf("%w: snapshot %s: %w", errUnreadable, newest, err)
	}
	return snaps, content.Close()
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
