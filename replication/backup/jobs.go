package backup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
)

// jobs has the named backup that was asked for last.
type jobs struct {
	mu   sync.Mutex
	last *Job
}

// Job is a named backup of one node being made, or made.
type Job struct {
	Name  string
	Began time.Time
	m     *Manager
	run   *Run          // nil until its checkpoint stands
	taken chan struct{} // closed when the place in the log is fixed, or the job has failed before

	mu    sync.Mutex
	state string
	err   error
	cut   *repo.Cut
	took  time.Duration
}

// The states of a Job.
const (
	JobBegins   = "begins"
	JobSnapshot = "snapshot" // files are sent
	JobLog      = "log"      // the log up to the cut is
	JobDone     = "done"
	JobFailed   = "failed"
)

// JobStatus is what a job tells of itself.
type JobStatus struct {
	Name, State string
	Err         error // why it failed; while it sends files, the storage's error that is being retried
	Took        time.Duration
	// Files of the snapshot and those that were sent; bytes of them all, those that were sent and
	// those that were there.
	Files, Sent              int64
	Bytes, BytesSent, Reused int64
	Cut                      *repo.Cut // once it is done
}

var errBusy = errors.New("another backup is being made")

// beginTimeout is how long a backup waits for its place in the log: for the storage, to see what it
// has, and a flush.
const beginTimeout = time.Minute

// Begin begins a named backup, and returns when its place in the log is fixed: what was written
// before is in it, and nothing that is written later. The rest goes on in the background.
func (m *Manager) Begin(ctx context.Context, name string) (*Job, error) {
	ctx, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	j, err := m.begin(ctx, name)
	if err != nil {
		return nil, err
	}
	<-j.taken
	if st := j.Status(); st.State == JobFailed {
		return nil, st.Err
	}
	return j, nil
}

func (m *Manager) begin(ctx context.Context, name string) (*Job, error) {
	if err := repo.CheckName(name); err != nil {
		return nil, err
	}
	if place := m.o.Line.Place(); place.Line == "" || !place.Archives {
		return nil, errors.New("this node does not archive its log: ask the primary")
	}
	m.jobs.mu.Lock()
	defer m.jobs.mu.Unlock()
	if last := m.jobs.last; last != nil && last.Running() {
		return nil, fmt.Errorf("%w: %s", errBusy, last.Name)
	}
	if m.work.Err() != nil {
		return nil, errors.New("the node stops")
	}
	j := &Job{Name: name, Began: m.o.Now(), m: m, state: JobBegins, taken: make(chan struct{})}
	m.jobs.last = j
	m.wg.Go(func() { m.end(j, m.runJob(ctx, j)) })
	return j, nil
}

// Last is the job that was begun last, nil if there was none.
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

// Running reports whether the job has not ended yet.
func (j *Job) Running() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state != JobDone && j.state != JobFailed
}

// Status returns how far the job is.
func (j *Job) Status() JobStatus {
	j.mu.Lock()
	defer j.mu.Unlock()
	st := JobStatus{Name: j.Name, State: j.state, Err: j.err, Took: j.took, Cut: j.cut}
	if j.state == JobSnapshot {
		st.Err = j.m.trouble.retried()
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

// runJob makes a snapshot, takes the cut behind it, and names that when all is in the bucket. begin
// is about the time until the cut is taken.
func (m *Manager) runJob(begin context.Context, j *Job) error {
	err := repo.CheckFree(begin, m.b, j.Name)
	var run *Run
	if err == nil {
		run, err = m.Snapshot(begin)
	}
	if err != nil {
		if last := m.trouble.last(); last != nil && begin.Err() != nil {
			err = last
		}
		return err
	}
	ctx := m.work
	place, store := m.o.Line.Place(), m.o.Store()
	state, _ := m.archive.state()
	end := store.Log().End()
	cut := &repo.Cut{
		Title: j.Name, Wall: m.now() + state.skew, Exact: true, Bytes: run.Total.Load(),
		Lines: []repo.CutLine{{
			Line: place.Line, Position: repo.Position{Terms: store.Log().Terms(), Offset: end}, Slots: place.Slots, Open: place.Open,
		}},
	}
	j.mu.Lock()
	j.run, j.state = run, JobSnapshot
	j.mu.Unlock()
	close(j.taken)
	if err := run.Wait(ctx); err != nil {
		return err
	}
	j.set(JobLog)
	if err := m.WaitArchived(ctx, end); err != nil {
		return err
	}
	m.waitTime(ctx, cut.Wall-state.skew)
	if m.o.Store() != store {
		return errors.New("the node's store was replaced meanwhile")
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
