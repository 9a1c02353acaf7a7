package cluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/replication/backup"
)

const (
	// firstBackupTimeout limits how long unreachable backup storage keeps a new shard empty.
	firstBackupTimeout = 20 * time.Second
	// firstBackupAttempt is shorter than the time for which a source waits for its target.
	firstBackupAttempt = 5 * time.Second
	// firstBackupGrace lets an attempt that has timed out report the storage's error.
	firstBackupGrace = 500 * time.Millisecond
)

// firstBackup delays a shard's first import until the shard is backed up. Otherwise the imported
// keys would be in no restorable backup.
type firstBackup struct {
	env
	backup atomic.Pointer[backup.Manager]
	since  atomic.Pointer[time.Time] // when the attempts began to fail
}

// await returns an error, after firstBackupAttempt, if the import has to wait longer.
func (f *firstBackup) await() error {
	m, began := f.backup.Load(), time.Now()
	if m == nil || !f.leadsEmptyShard() {
		return nil
	}
	ctx, cancel := context.WithTimeout(f.tasks.WaitContext(), firstBackupAttempt)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- m.AwaitRestorable(ctx) }() // a call on a stalled mount cannot be canceled
	var err error
	select {
	case err = <-result:
	case <-time.After(firstBackupAttempt + firstBackupGrace):
		err = context.DeadlineExceeded
	}
	if err == nil {
		f.since.Store(nil)
		return nil
	}
	<-ctx.Done()
	f.since.CompareAndSwap(nil, &began)
	if since := f.since.Load(); since == nil || time.Since(*since) < firstBackupTimeout {
		return fmt.Errorf("%w: the new shard is not backed up yet: %w", migrate.ErrUnavailable, err)
	}
	f.log.Warn("cluster: failed to back up the new shard; point-in-time recovery will have a gap", "err", err)
	return nil
}

func (f *firstBackup) leadsEmptyShard() bool {
	t := f.table.Lock()
	defer f.table.Unlock()
	s := t.ShardOf(t.Self())
	return s != nil && s.Primary == t.Self() && t.Grants().SlotsOf(s.ID).Len() == 0 && t.ImportingSlots().Len() == 0
}
