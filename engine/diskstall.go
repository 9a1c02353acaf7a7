package engine

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/diskwatch"
)

// DiskStall returns the age of the oldest unfinished write, sync or metadata operation, in steps of
// 250 ms. It excludes pauses of the process, and the time that a slow disk needs for a large
// transfer. It never waits for the disk, and is safe after Close. For the server.
func (s *Store) DiskStall() time.Duration { return s.disk.Stall() }

// ProbeDisk writes and syncs a block. It returns when ctx is done even if the disk hangs; the
// unfinished probe then counts toward DiskStall. After Close it returns ErrClosed. For the server.
func (s *Store) ProbeDisk(ctx context.Context) error {
	if s.o.ReadOnly {
		return s.writable()
	}
	err := s.disk.Probe(ctx, s.dir.Join(datadir.ProbeFile))
	if errors.Is(err, diskwatch.ErrStopped) {
		return ErrClosed
	}
	return err
}
