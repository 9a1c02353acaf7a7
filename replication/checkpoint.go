package replication

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// A checkpoint needs a flush, which Pebble retries for as long as the disk is full. The primary
// therefore gives up the full sync, and an empty replica requests slot ranges instead, for which
// the primary writes nothing.

// unwritableTimeout limits the wait for a checkpoint on an unwritable disk. It is worth trying,
// because a flush may use the reserve.
const unwritableTimeout = 5 * time.Second

// errNoCheckpoint is recognized by replicas, so its text must not change.
var errNoCheckpoint = errors.New("the primary cannot create a checkpoint")

func primaryCannotCheckpoint(err error) bool {
	return errors.Is(err, errRemote) && strings.Contains(err.Error(), errNoCheckpoint.Error())
}

// checkpoint creates the checkpoint of a full sync.
func (s *session) checkpoint(ctx context.Context) (*engine.Checkpoint, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() {
		for wake.Sleep(ctx, unwritableTimeout) == nil {
			if err := s.store.Health().Unwritable; err != nil {
				cancel(fmt.Errorf("%w: %w", errNoCheckpoint, err))
			}
		}
	})
	select {
	case <-s.m.flush(s.store):
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	c, err := s.createCheckpoint(ctx)
	if isNoSpace(err) {
		err = fmt.Errorf("%w: %w", errNoCheckpoint, err)
	} else if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return c, err
}

// maxBacklogSegments limits the unarchived log in a checkpoint. The backlog is unbounded while the
// storage is unreachable, and must not fill the replica's disk. The members that have the earlier
// part keep it until it is archived; see Options.BeforeLogDiscard.
const maxBacklogSegments = 2

// createCheckpoint includes the unarchived log for a member of a shard. Any member may be promoted,
// and must then continue the shard's archive without a gap.
func (s *session) createCheckpoint(ctx context.Context) (*engine.Checkpoint, error) {
	c, err := s.store.CheckpointWithIndexes(ctx, s.store.RepairEnd())
	if err != nil || s.hello.shard == "" {
		return c, err
	}
	backlog := maxBacklogSegments * uint64(s.m.o.LogSegmentBytes)
	floor := max(s.store.RepairEnd(), c.Start.Offset-min(c.Start.Offset, backlog))
	if err := c.IncludeUnarchived(floor); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// flush starts a flush unless one is running, and returns a channel that is closed at its end. A
// flush that waits for memtable space cannot be cancelled, and each attempt queues a memtable, so
// all sessions share one. It ends at the latest when the store is closed.
func (m *Manager) flush(store *engine.Store) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.flushed == nil {
		m.flushed = make(chan struct{})
		go func() {
			_ = store.Flush(context.Background()) // the checkpoint reports a persistent error
			m.mu.Lock()
			defer m.mu.Unlock()
			close(m.flushed)
			m.flushed = nil
		}()
	}
	return m.flushed
}
