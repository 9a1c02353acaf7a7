package backup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
)

// jobs holds the most recently requested named backup.
type jobs struct {
	mu   sync.Mutex
	last *Job
}

// Job is a running or finished named backup of one node.
type Job struct {
	Name          string
	Began         time.Time
	m             *Manager
	run           *SnapshotRun  // nil until the checkpoint exists
	positionFixed chan struct{} // closed once the log position is fixed or the job has failed

	mu    sync.Mutex
	state string
	err   error
	cut   *repo.Cut
	took  time.Duration
}

// Job states.
const (
	JobStarting = "begins"
	JobSnapshot = "snapshot" // uploading files
	JobLog      = "log"      // archiving the log up to the cut
	JobDone     = "done"
	JobFailed   = "failed"
)

// JobStatus describes the progress of a Job.
type JobStatus struct {
	Name, State string
	Err         error // why it failed or, while uploading files, the storage error being retried
	Took        time.Duration
	// Files and Sent count all of the snapshot's files and the uploaded ones. Bytes, BytesSent and
	// Reused count all bytes, the uploaded ones, and those already in the bucket.
	Files, Sent              int64
	Bytes, BytesSent, Reused int64
	Cut                      *repo.Cut // set once the job is done
}

var errBusy = errors.New("another backup is in progress")

// beginTimeout is how long a backup may take to fix its log position, which requires a query of the
// storage and a flush.
const beginTimeout = time.Minute

// Begin starts a named backup, and returns once its log position is fixed: the backup includes all
// earlier writes and no later ones. The upload continues in the background.
func (m *Manager) Begin(ctx context.Context, name string) (*Job, error) {
	ctx, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	j, err := m.begin(ctx, name)
	if err != nil {
		return nil, err
	}
	<-j.positionFixed
	if st := j.Status(); st.State == JobFailed {
		return nil, st.Err
	}
	return j, nil
}

func (m *Manager) begin(ctx context.Context, name string) (*Job, error) {
	if err := repo.CheckName(name); err != nil {
		return nil, err
	}
	if role := m.o.Line.BackupRole(); role.Line == "" || !role.Archives {
		return nil, errors.New("this node does not archive its log; send the command to the primary")
	}
	m.jobs.mu.Lock()
	defer m.jobs.mu.Unlock()
	if last := m.jobs.last; last != nil && last.Running() {
		return nil, fmt.Errorf("%w: %s", errBusy, last.Name)
	}
	if m.work.Err() != nil {
		return nil, errors.New("the node is shutting down")
	}
	j := &Job{Name: name, Began: m.o.Now(), m: m, state: JobStarting, positionFixed: make(chan struct{})}
	m.jobs.last = j
	m.wg.Go(func() { m.end(j, m.runJob(ctx, j)) })
	return j, nil
}

// Last returns the most recently started job, or nil.
func (m *Manager) Last() *Job {
	m.jobs.mu.Lock()
	defer m.jobs.mu.Unlock()
	return m.jobs.last
}

func (j *Job) set(state string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.state = state
}

// Running reports whether the job is still in progress.
func (j *Job) Running() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state != JobDone && j.state != JobFailed
}

// Status returns the job's progress.
func (j *Job) Status() JobStatus {
	j.mu.Lock()
	defer j.mu.Unlock()
	st := JobStatus{Name: j.Name, State: j.state, Err: j.err, Took: j.took, Cut: j.cut}
	if j.state == JobSnapshot {
		st.Err = j.m.errs.retried()
	}
	if j.took == 0 {
		st.Took = time.Since(j.Began)
	}
	if r := j.run; r != nil {
		st.Files, st.Sent = r.Files.Load(), r.Sent.Load()
		st.Bytes, st.BytesSent, st.Reused = r.Total.Load(), r.New.Load(), r.Reused.Load()
	}
	return st
}

// runJob takes a snapshot, picks a cut after it, and writes the cut once everything is in the
// bucket. The begin context applies until the cut is picked.
func (m *Manager) runJob(begin context.Context, j *Job) error {
	err := repo.CheckNameUnused(begin, m.b, j.Name)
	var run *SnapshotRun
	if err == nil {
		run, err = m.Snapshot(begin)
	}
	if err != nil {
		if last := m.errs.last(); last != nil && begin.Err() != nil {
			err = last
		}
		return err
	}
	ctx := m.work
	role, store := m.o.Line.BackupRole(), m.o.Store()
	state, _ := m.archive.state()
	end := store.Log().End()
	cut := &repo.Cut{
		Title: j.Name, Wall: m.now() + state.skew, Exact: true, Bytes: run.Total.Load(),
		Lines: []repo.CutLine{{
			Line: role.Line, Terms: store.Log().Terms(), Offset: end, Slots: role.Slots, Open: role.Open,
		}},
	}
	j.mu.Lock()
	j.run, j.state = run, JobSnapshot
	j.mu.Unlock()
	close(j.positionFixed)
	if err := run.waitLocked(ctx); err != nil {
		return err
	}
	j.set(JobLog)
	if err := m.WaitArchived(ctx, end); err != nil {
		return err
	}
	if err := m.requireLogSince(run.Manifest.Start.Offset); err != nil {
		return err
	}
	m.waitTime(ctx, cut.Wall-state.skew)
	if m.o.Store() != store {
		return errReplaced
	}
	cut.Bytes = run.Total.Load()
	if err := repo.Put(ctx, m.b, cut); err != nil {
		return err
	}
	j.mu.Lock()
	j.cut = cut
	j.mu.Unlock()
	return nil
}
