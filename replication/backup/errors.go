package backup

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"
)

// errorTracker holds the errors that currently prevent backups.
type errorTracker struct {
	mu      sync.Mutex
	failing error            // the storage error being retried
	since   time.Time        // when failing was first set
	tasks   map[string]error // last error of each task
}

func (t *errorTracker) storage(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failing == nil {
		t.since = time.Now()
	}
	t.failing = err
}

// stalled is like retried, but ignores brief failures.
func (t *errorTracker) stalled() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.since) < lagTolerance {
		return nil
	}
	return t.failing
}

// retried returns the storage's error while a request is being retried, and otherwise nil.
func (t *errorTracker) retried() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failing
}

// record stores the outcome of a task, and reports whether it differs from the previous one.
func (t *errorTracker) record(task string, err error) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tasks == nil {
		t.tasks = map[string]error{}
	}
	old := t.tasks[task]
	if err == nil {
		delete(t.tasks, task)
		return old != nil
	}
	t.tasks[task] = err
	return old == nil || old.Error() != err.Error()
}

// last returns the most important current error, or nil.
func (t *errorTracker) last() error {
	return cmp.Or(t.retried(), t.first(taskArchive, taskSnapshot), t.cleanup())
}

func (t *errorTracker) cleanup() error {
	return t.first(taskLocks, taskPrune, taskMerge, taskCleanupRequest)
}

// first returns the error of the first of the tasks that has one.
func (t *errorTracker) first(tasks ...string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, task := range tasks {
		if err := t.tasks[task]; err != nil {
			return err
		}
	}
	return nil
}

const (
	taskArchive        = "failed to archive the log"
	taskSnapshot       = "failed to take a snapshot"
	taskPrune          = "failed to prune expired objects"
	taskMerge          = "failed to merge log pieces"
	taskCleanupRequest = "failed to reach the storage for cleanup"
	taskOwners         = "failed to save slot ownership changes to disk"
	taskNeeded         = "failed to record on disk that restores need the log"
	taskLocks          = "failed to renew object locks"
	taskConflicts      = "failed to check for conflicting histories"
)

// recordResult logs and stores the outcome of a task.
func (m *Manager) recordResult(task string, err error) {
	if m.ctx.Err() != nil || errors.Is(err, context.Canceled) {
		return
	}
	switch changed := m.errs.record(task, err); {
	case err != nil && changed:
		m.log.Warn("backup: "+task, "err", err)
	case err == nil && changed:
		m.log.Info("backup: recovered", "after", task)
	}
}
