package epoch

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/engine/wake"
)

// Store persists a member's Raft entries, term, vote and snapshots. Every write is durable when it
// returns.
type Store interface {
	raft.LogStore
	raft.MonotonicLogStore
	raft.StableStore
	io.Closer
	// Snapshots returns the member's snapshots.
	Snapshots() raft.SnapshotStore
	// HasFreeSpace reports whether the disk could accept further entries.
	HasFreeSpace() bool
}

// StoreOpener opens or creates the Store in a member's directory, which exists. Deleting the
// directory must delete the Store. The error wraps ErrCorrupt if the files are corrupt.
type StoreOpener func(files vfs.FS, dir string, log *slog.Logger) (Store, error)

// storage adapts a Store to a disk that can fail.
//
// A full or failing disk must neither crash the node, whose data may be intact, nor make a voter
// forget its promises. Corrupt state is therefore never partially used: opening it fails with
// ErrCorrupt, and the node rejoins the Raft group as a new voter.
type storage struct {
	Store
	// failingSince is the time (wake.Nanos) at which appends started to fail, or 0.
	failingSince atomic.Int64
	corruption   atomic.Pointer[error] // set if a write has found the store corrupt
	probing      atomic.Bool           // see probe
	stopping     chan struct{}         // closed when Raft is shutting down
	end          func()                // lets Raft shut down even if the disk is failing
}

func newStorage(store Store) *storage {
	s := &storage{Store: store, stopping: make(chan struct{})}
	s.end = sync.OnceFunc(func() { close(s.stopping) })
	return s
}

const (
	// reopenAfter is how long appends must have been failing before the log is reopened.
	reopenAfter = time.Second
	// termRetryInterval is the time between attempts to write the term.
	termRetryInterval = 200 * time.Millisecond
)

// StoreLog implements raft.LogStore.
func (s *storage) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. It records when appends started to fail.
func (s *storage) StoreLogs(logs []*raft.Log) error {
	err := s.check(s.Store.StoreLogs(logs))
	if err == nil {
		s.failingSince.Store(0)
	} else {
		s.failingSince.CompareAndSwap(0, wake.Nanos())
	}
	return err
}

// SetUint64 implements raft.StableStore. Raft panics if it cannot write the term, so that write is
// retried until the disk has space. In the meantime this member neither votes nor follows. During
// shutdown the write reports success. This is safe because Raft then stops, and it cannot have
// voted in that term, since votes are also written.
//
// Raft also rewrites the stored term when it starts. Retrying that write would block the node's
// startup or shutdown, and its failure loses nothing.
func (s *storage) SetUint64(key []byte, value uint64) error {
	if string(key) != currentTerm {
		return s.check(s.Store.SetUint64(key, value))
	}
	stored, _ := s.GetUint64(key) // 0 if there is none
	for {
		if s.check(s.Store.SetUint64(key, value)) == nil || value == stored {
			return nil
		}
		select {
		case <-s.stopping:
			return nil
		case <-time.After(termRetryInterval):
		}
	}
}

// DeleteRange implements raft.LogStore.
func (s *storage) DeleteRange(first, last uint64) error {
	return s.check(s.Store.DeleteRange(first, last))
}

// check returns the result of a write, and records it if the store is corrupt.
func (s *storage) check(err error) error {
	if errors.Is(err, ErrCorrupt) {
		s.corruption.Store(&err)
	}
	return err
}

// failing reports whether the last append has failed.
func (s *storage) failing() bool { return s.failingSince.Load() != 0 }

// probe is like HasFreeSpace, but gives up when ctx is done. A hung disk blocks at most one
// goroutine, which nothing waits for.
func (s *storage) probe(ctx context.Context) bool {
	if !s.probing.CompareAndSwap(false, true) {
		return false
	}
	result := make(chan bool, 1)
	go func() {
		ok := s.HasFreeSpace()
		s.probing.Store(false)
		result <- ok
	}()
	select {
	case ok := <-result:
		return ok
	case <-ctx.Done():
		return false
	}
}

// stuck reports whether appends keep failing although the disk has free space. After failing to
// create a segment (raft-wal, runRotate), the log accepts no entries until it is reopened.
func (s *storage) stuck() bool {
	since := s.failingSince.Load()
	return since != 0 && wake.Since(since) >= reopenAfter && s.HasFreeSpace()
}
