package backup

import (
	"context"
	"fmt"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// A replica may discard its log if the archive or its primary has every record. Two kinds of
// replica can have the only copy, and upload it first: a member whose primary lacks the earlier log
// (fill.go), and a former standalone primary, because its new primary archives another line.

// LacksBefore returns the offset before which the archive may need log that this node lacks.
func (m *Manager) LacksBefore() engine.Offset {
	store := m.o.Store()
	s := m.knownProgress(store)
	if start := store.Log().Start(); s.at < start {
		return start
	}
	return s.since
}

func (m *Manager) knownProgress(store *engine.Store) archived {
	if s, _ := m.archive.state(); s.source == store {
		return s
	}
	return m.stateDir.readProgress(store)
}

// progressFile keeps LacksBefore exact after a restart while the storage is unreachable. Otherwise
// no stale replica could resync until the storage returns.
const progressFile = "progress"

// savedProgress identifies the content of progressFile, apart from changes within a segment.
type savedProgress struct {
	store          *engine.Store
	since, segment uint64
}

// saveProgress must precede the release of archived log.
func (a *archiver) saveProgress() {
	s, _ := a.state()
	if s.source == nil || s.at == 0 {
		return
	}
	log, now := s.source.Log(), savedProgress{store: s.source, since: s.since}
	for _, segment := range log.Segments() {
		if segment.Start <= s.at {
			now.segment = segment.Start
		}
	}
	if now == a.saved || now.segment == 0 {
		return
	}
	// After a failure, LacksBefore only reports too much.
	if a.m.stateDir.write(progressFile, fmt.Sprintln(s.since, s.at, termAt(log.Terms(), s.at-1))) == nil {
		a.saved = now
	}
}

// readProgress returns the saved progress, or none if it describes another history.
func (f *stateDir) readProgress(store *engine.Store) (s archived) {
	var term string
	text, _ := f.read(progressFile)
	if _, err := fmt.Sscan(text, &s.since, &s.at, &term); err != nil || repo.Terms(store.Log().Terms()).Before(s.at).Last() != term {
		return archived{}
	}
	return s
}

// HoldsBefore reports whether this node holds log before an offset that the archive may lack.
func (m *Manager) HoldsBefore(off engine.Offset) bool {
	store, a := m.o.Store(), &m.archive
	off = min(off, store.End())
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.source == store && a.at >= off { // the hold may be for a merge
		return false
	}
	return a.hold != nil && a.holding == store && a.hold.Offset() < off
}

// AwaitUploaded blocks until the archive has the log that this replica holds before an offset.
func (m *Manager) AwaitUploaded(ctx context.Context, before engine.Offset) error {
	if before = min(before, m.o.Store().End()); !m.HoldsBefore(before) {
		return nil
	}
	m.archive.uploadBefore.Store(before)
	return m.awaitRound(ctx, func() bool { return !m.HoldsBefore(before) })
}

// NotePrimary records that a standalone node accepts writes, which it must archive even if it
// becomes a replica first.
func (m *Manager) NotePrimary() {
	if role := m.o.Line.BackupRole(); role.Archives {
		m.needed.promotions.Add(1)
		m.recordResult(taskNeeded, m.markNeeded(role.Line))
	}
}

// archiveRole returns the node's role, which for a standalone replica is the former one until its
// own writes are archived. Without a backup in this bucket, no restore needs them.
func (m *Manager) archiveRole() Role {
	role := m.o.Line.BackupRole()
	if role.Former == nil || !m.isNeeded(role.Former.Line) {
		return role
	}
	if begun, err := m.stateDir.hasBackups(m.b.String()); err == nil && !begun {
		return role
	}
	former := *role.Former
	former.Former = role.Former
	return former
}

// AwaitFormerLine blocks until a standalone replica has archived the writes that it has accepted as
// a primary, or has given them up. It archives nothing afterwards.
func (m *Manager) AwaitFormerLine(ctx context.Context) error {
	promotions := m.needed.promotions.Load()
	// If no record is at stake, the round only advances the head's time, and may fail.
	err := m.awaitRound(ctx, func() bool { return !m.archiveRole().Archives })
	if err != nil && m.HoldsBefore(m.o.Store().End()) {
		return err
	}
	return m.clearNeeded(promotions)
}

// awaitRound starts a round of the archiver unless done holds, and waits until it does.
func (m *Manager) awaitRound(ctx context.Context, done func() bool) error {
	if !done() {
		m.archive.wake()
	}
	for !done() {
		if wake.Sleep(ctx, waitInterval) != nil {
			return m.explain(ctx)
		}
	}
	return nil
}
