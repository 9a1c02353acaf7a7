package backup

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/internal/timescale"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

const (
	pruneEvery         = 24 * time.Hour
	pruneCheckInterval = 10 * time.Minute // how often to check whether pruning is due
	prunedFile         = "pruned"         // time of the last prune, in Unix ms
)

// runPruner deletes expired objects once a day, and repeats failed lock renewals.
func (m *Manager) runPruner() {
	for wake.Sleep(m.work, timescale.Period(pruneCheckInterval)) == nil {
		m.cleanUp(m.work)
	}
}

func (m *Manager) cleanUp(ctx context.Context) {
	m.errs.record(taskCleanupRequest, nil) // a task that has given up reports its own error
	_ = m.renewLocks(ctx)
	var err error
	if role := m.o.Line.BackupRole(); role.Prunes && role.Line != "" {
		err = m.pruneIfDue(ctx, &role)
	}
	m.recordResult(taskPrune, err)
}

// renewLocks renews the object locks of m.unrenewed.
func (m *Manager) renewLocks(ctx context.Context) error {
	var err error
	if names := m.unrenewed.Load(); names != nil {
		if err = bucket.RenewLocks(ctx, m.cleanup, *names); err == nil {
			m.unrenewed.CompareAndSwap(names, nil)
		}
	}
	m.recordResult(taskLocks, err)
	return err
}

func (m *Manager) pruneIfDue(ctx context.Context, role *Role) error {
	text, err := m.stateDir.read(prunedFile)
	if err != nil {
		return err
	}
	last, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64) // 0 if malformed
	if age := m.now() - last; age >= 0 && age < timescale.Period(pruneEvery).Milliseconds() {
		return nil
	}
	done, err := repo.Prune(ctx, m.cleanup, role.Cluster, m.o.Settings().Keep, m.o.Now())
	switch {
	case errors.Is(err, bucket.ErrDenied): // intentional: `cairn backup prune` runs elsewhere
		m.log.Info("backup: this node lacks delete permission; run `cairn backup prune` with credentials that have it", "err", err)
	case err != nil:
		return err
	default:
		m.log.Info("backup: pruned expired objects", "objects", done.Objects, "bytes", done.Bytes)
		if done.Unusable != "" {
			m.log.Warn("backup: failed to verify a snapshot; retaining the previous one and its log", "err", done.Unusable)
		}
		if done.UploadsUnchecked != "" {
			m.log.Info("backup: failed to remove incomplete uploads; use a lifecycle rule", "err", done.UploadsUnchecked)
		}
	}
	return m.stateDir.write(prunedFile, strconv.FormatInt(m.now(), 10)+"\n")
}
