package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// A restore reads the newest snapshot before its target, and each piece that overlaps the log from
// that snapshot's start. After a purge, two conditions keep the erased data out of both:
//
//   - The newest snapshot was taken after its node had purged. Members purge independently, so each
//     one replaces the newest snapshot if that is its own.
//   - The snapshot starts after every piece that has records from before the purge. The primary
//     seals the log: it merges no later piece with those.

// requestSeal asks for a seal at or after an offset.
func (a *archiver) requestSeal(at engine.Offset) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sealAt = max(a.sealAt, at)
}

// wakeForPurge wakes the archiver while a purge waits for the log that it holds. It would otherwise
// hold archived log for up to an hour, for a merge.
func (a *archiver) wakeForPurge() {
	a.mu.Lock()
	due := a.hold != nil && a.hold.Offset() < a.holding.PurgeAwaitsLog()
	if due {
		a.sealAt = max(a.sealAt, a.holding.PurgeAwaitsLog())
	}
	a.mu.Unlock()
	// A node that has been reset releases its log without the storage.
	if due && (!a.failing.Load() || a.m.archiveRole().Line == "") {
		a.wake()
	}
}

// sealIfRequested ends the current batch of small pieces.
func (a *archiver) sealIfRequested(ctx context.Context) {
	a.mu.Lock()
	due := a.sealed < a.sealAt && a.sealAt <= a.at
	a.mu.Unlock()
	if due {
		a.merge(ctx, true)
		a.progress(func(p *archived) { p.sealed = p.at })
	}
}

// maxPurgeSnapshots limits the snapshots of one call of SnapshotAfterPurge. A second one is needed
// only if the primary merges pieces at that moment.
const maxPurgeSnapshots = 3

// SnapshotAfterPurge is the last step of a purge, on every member of a shard. The store and the
// indexes must have erased what was deleted before the log offset purged. It takes a snapshot if
// that is this member's task, and waits until it is in the bucket. Once the call has succeeded on
// all members, no later backup or restore point contains the erased data, or needs an object that
// does. It does nothing on a node that does not back up. The archiver releases its log for
// Store.Purge without being asked.
func (m *Manager) SnapshotAfterPurge(ctx context.Context, purged engine.Offset) error {
	role, store := m.o.Line.BackupRole(), m.o.Store()
	if role.Line == "" {
		return nil
	}
	m.archive.requestSeal(purged)
	err := m.waitArchive(ctx, func(s *archived) bool {
		return s.at >= purged && (s.sealed >= purged || !m.o.Line.BackupRole().Archives)
	})
	if err != nil {
		return fmt.Errorf("waiting for the log to be archived: %w", err)
	}
	for taken := 0; ; taken++ {
		if err := m.snapshots.awaitRunning(ctx); err != nil { // its checkpoint may precede the purge
			return err
		}
		floor, err := m.endOfPiecesBefore(ctx, store, role.Line, purged)
		if err != nil {
			return err
		}
		needed, err := m.snapshots.neededAfterPurge(ctx, store, purged, floor, taken > 0)
		switch {
		case m.o.Store() != store:
			return errReplaced
		case err != nil || !needed:
			return err
		case taken == maxPurgeSnapshots:
			return errors.New("the new snapshot still needs log from before the purge")
		}
		if err := m.snapshots.takeFrom(ctx, floor); err != nil {
			return err
		}
	}
}

// endOfPiecesBefore returns the end of the last piece that has records before an offset, and at
// least that offset.
func (m *Manager) endOfPiecesBefore(ctx context.Context, store *engine.Store, line string, offset engine.Offset) (engine.Offset, error) {
	terms := repo.Terms(store.Log().Terms())
	before := terms.Before(offset)
	if len(before) == 0 {
		return offset, nil
	}
	state, _ := m.archive.state()
	end := max(offset, state.sealed) // the merged piece may not be in the bucket yet
	err := m.b.List(ctx, repo.LogDir(line, before.Last()), "", func(o bucket.Object) error {
		if p, err := repo.ParsePiece(o.Name); err == nil && p.From < offset {
			to := p.To
			if len(terms) > len(before) { // a failover may have discarded the rest of the piece
				to = min(to, terms[len(before)].Start)
			}
			end = max(end, to)
		}
		return nil
	})
	return end, err
}

// awaitRunning waits until the snapshot in progress, if any, has succeeded or failed.
func (s *snapshotter) awaitRunning(ctx context.Context) error {
	s.mu.Lock()
	r := s.running
	s.mu.Unlock()
	if r != nil {
		_ = r.Wait(ctx)
	}
	return context.Cause(ctx)
}

// neededAfterPurge reports whether this member must take a snapshot that starts at or after floor.
// taken is set if it has taken one since its purge.
func (s *snapshotter) neededAfterPurge(ctx context.Context, store *engine.Store, purged, floor engine.Offset, taken bool) (bool, error) {
	role := s.m.o.Line.BackupRole()
	newest, err := s.findNewest(ctx, store, &role)
	switch {
	case err != nil:
		return false, err
	case newest == nil:
		return role.Snapshots, nil
	case taken:
		// Another member's snapshot may be newer. That member checks it.
		return newest.Run == s.lastRun() && newest.Start < floor, nil
	case role.Snapshots, role.Archives && purged <= newest.Start && newest.Start < floor:
		return true, nil
	}
	manifest, err := repo.Get[repo.Snapshot](ctx, s.m.b, newest.Name())
	if errors.Is(err, repo.ErrCorrupt) || errors.Is(err, bucket.ErrArchived) {
		return true, nil // it may be this member's
	}
	return err == nil && manifest.Node == role.Node, err
}

// lastRun returns the ID of the last snapshot that this manager has taken.
func (s *snapshotter) lastRun() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.takenRun
}

// takeFrom takes a snapshot that needs no log before floor, and waits for it.
func (s *snapshotter) takeFrom(ctx context.Context, floor engine.Offset) error {
	if err := s.m.WaitArchived(ctx, floor); err != nil { // a replica may not have that log yet
		return err
	}
	s.mu.Lock()
	s.floor = floor
	s.mu.Unlock()
	r, err := s.begin(ctx)
	if err != nil {
		return err
	}
	return r.Wait(ctx)
}

// Remnants describes the backups that may still contain purged data. It can be encoded as JSON.
type Remnants struct {
	repo.Remnants
	// Storage is the location of the backups.
	Storage string `json:"storage"`
	bucket.Protection
}

// Remnants lists the backups and restore points, of all shards, that may contain the data that a
// purge has erased. purged is the time, by this node's clock, at which the last member finished.
func (m *Manager) Remnants(ctx context.Context, purged time.Time) (*Remnants, error) {
	l, err := repo.Load(ctx, m.cleanup)
	if err != nil {
		return nil, err
	}
	skew := time.Duration(m.archive.skew.Load()) * time.Millisecond
	r := &Remnants{Remnants: repo.RemnantsOf(l, purged.Add(skew)), Storage: m.b.String(), Protection: bucket.ProtectionOf(ctx, m.b)}
	return r, nil
}

// Exceptions returns a sentence for each reason why purged data can remain after r.RemovedBy.
func (r *Remnants) Exceptions() (all []string) {
	for _, b := range r.Backups {
		if b.Kept {
			all = append(all, fmt.Sprintf("Backup %s is kept until you run `cairn backup keep --release` for it.", b.Name))
		}
	}
	if r.Conflict {
		all = append(all, "Retention is suspended until you run `cairn backup resolve`.")
	}
	if r.Overdue {
		all = append(all, "Retention has not been removing expired objects. If the nodes lack delete permission, run `cairn backup prune`.")
	}
	if r.LockDays > 0 {
		all = append(all, fmt.Sprintf("Object locks prevent the removal of each object for %d days after the last snapshot that used it.", r.LockDays))
	}
	switch r.Versions {
	case bucket.VersionsKept:
		all = append(all, "The bucket keeps the versions of deleted objects until a lifecycle rule expires them.")
	case bucket.VersionsUnknown:
		all = append(all, "If the bucket has versioning, which this node may not query, it keeps deleted objects until a lifecycle rule expires them.")
	case bucket.VersionsNone:
	}
	return all
}
