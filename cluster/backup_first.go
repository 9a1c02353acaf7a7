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
}

// await returns an error, after firstBackupAttempt, if the import has to wait longer.
func (f *firstBackup) await() error {
	m := f.backup.Load()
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
		return nil
	}
	<-ctx.Done()
	return fmt.Errorf("%w: the new shard takes no slots until it is backed up: %w. To add it without a backup, restart it without backup-url",
		migrate.ErrUnavailable, err)
}

func (f *firstBackup) leadsEmptyShard() bool {
	t := f.table.Lock()
	defer f.table.Unlock()
	s := t.ShardOf(t.Self())
	return s != nil && s.Primary == t.Self() && t.Grants().SlotsOf(s.ID).Len() == 0 && t.ImportingSlots().Len() == 0
}
