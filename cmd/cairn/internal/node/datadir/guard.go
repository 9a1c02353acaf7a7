package datadir

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// The data directory is checked checkInterval after a commit, and otherwise only every
// idleCheckInterval, because each check wakes an idle node.
const (
	checkInterval     = 200 * time.Millisecond
	idleCheckInterval = time.Second
)

// A Guard detects that a data directory is moved away and replaced by another one while the node
// runs. Files are opened by path, so the node would write into the other directory.
//
// The lock file identifies the directory. The guard must not open that file, because closing any of
// its descriptors releases the process's lock.
type Guard struct {
	path string
	lock os.FileInfo
}

// NewGuard records the identity of a data directory. Call it as soon as the store is open. It
// returns nil if the directory is not on the operating system's file system, or if it has no lock
// file, in which case it is not open for writing.
func NewGuard(fs vfs.FS, dir string) *Guard {
	if fs != vfs.Default {
		return nil
	}
	path := filepath.Join(dir, "LOCK")
	lock, err := os.Stat(path)
	if err != nil {
		return nil
	}
	return &Guard{path, lock}
}

// Watch checks the directory periodically. It returns true once the directory has been replaced,
// and false once ctx is done.
func (g *Guard) Watch(ctx context.Context, store func() *engine.Store) (replaced bool) {
	for {
		select {
		case <-store().NextCommit():
			if wake.Sleep(ctx, checkInterval) != nil {
				return false
			}
		case <-time.After(idleCheckInterval):
		case <-ctx.Done():
			return false
		}
		if current, err := os.Stat(g.path); err == nil && !os.SameFile(g.lock, current) {
			return true
		}
	}
}
