package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/replication/backup/repo"
)

// A named backup of a cluster is coordinated externally; see cmd/cairn. The coordinator starts a
// snapshot in each line, picks a position in each log after it, waits until everything is in the
// bucket, and then has one node write the cut.

// BeginPart starts this node's part of a cluster backup: the snapshot of its line, if this node
// takes the snapshots. It returns once the snapshot's content is fixed; Last reports its progress.
// isSnapshotNode is false if another member takes the snapshots.
func (m *Manager) BeginPart(ctx context.Context) (isSnapshotNode bool, err error) {
	if role := m.o.Line.BackupRole(); role.Line == "" || !role.Snapshots {
		return false, nil
	}
	if last := m.Last(); last != nil && last.Running() && last.Name != "" {
		return true, fmt.Errorf("%w: %s", errBusy, last.Name)
	}
	run, err := m.Snapshot(ctx)
	if err != nil {
		return true, err
	}
	j := &Job{Began: m.o.Now(), m: m, run: run, state: JobSnapshot}
	m.jobs.mu.Lock()
	m.jobs.last = j
	m.jobs.mu.Unlock()
	m.wg.Go(func() { m.end(j, run.waitLocked(m.work)) })
	return true, nil
}

// end records the outcome of a job.
func (m *Manager) end(j *Job, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.state == JobStarting {
		defer close(j.positionFixed)
	}
	j.took = m.o.Now().Sub(j.Began)
	if j.state, j.err = JobDone, err; err != nil {
		j.state = JobFailed
	}
}

// ErrOtherHistory indicates that a log position was lost in a failover.
var ErrOtherHistory = errors.New("this log position was lost: another node has become the shard's primary")

// Archived blocks until the line's log is archived up to the given position, and then waits briefly
// for the head to cover the current time.
func (m *Manager) Archived(ctx context.Context, term string, offset uint64) error {
	now := m.now()
	role, store := m.o.Line.BackupRole(), m.o.Store()
	if !role.Archives {
		return errors.New("this node does not archive its log; send the command to the primary")
	}
	if !within(store.Log().Terms(), store.Log().End(), term, offset) {
		return ErrOtherHistory
	}
	before, _ := m.archive.state()
	if err := m.WaitArchived(ctx, offset); err != nil {
		return err
	}
	if err := m.requireLogSince(before.since); err != nil && before.source == store {
		return err
	}
	m.waitTime(ctx, now)
	return nil
}

// PutCut writes a named backup. It fails unless the storage has the snapshots and the log that a
// restore needs.
func (m *Manager) PutCut(ctx context.Context, cut *repo.Cut) error {
	if err := repo.CheckName(cut.Title); err != nil {
		return err
	}
	role := m.o.Line.BackupRole()
	if role.Line == "" {
		return errors.New("this node does not back up")
	}
	if err := m.identify(ctx, &role); err != nil {
		return err
	}
	if err := repo.CheckNameUnused(ctx, m.b, cut.Title); err != nil {
		return err
	}
	state, _ := m.archive.state()
	cut.Wall += state.skew
	// Archived does not show this: a lagging replica's snapshot may precede a hole in the archive.
	if err := repo.CheckCut(ctx, m.b, cut); err != nil {
		return fmt.Errorf("backup %s was not saved: %w", cut.Title, err)
	}
	return repo.Put(ctx, m.b, cut)
}
