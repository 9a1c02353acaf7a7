package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

const (
	// dueInterval is how often a node checks whether a snapshot is due.
	dueInterval = 10 * time.Second
	// replayDivisor and minReplay limit the log that a restore replays to 1/replayDivisor of the
	// store's size, but no less than minReplay, which takes about a minute.
	replayDivisor = 4
	minReplay     = 4 << 30
	snapshotWait  = 10 * time.Minute // maximum retry delay
)

// snapshotter takes snapshots on schedule and on request.
type snapshotter struct {
	m               *Manager
	wakeUp          chan struct{}
	wasSnapshotNode bool        // this node has been taking the line's snapshots
	failed          atomic.Bool // the last snapshot, scheduled or requested, has failed

	mu        sync.Mutex
	lastCheck time.Time         // last check for other members' snapshots
	running   *SnapshotRun      // the snapshot in progress
	last      *repo.SnapshotRef // newest snapshot of the log's history, or nil
	store     *engine.Store     // the store that last describes; nil if unknown
	takenRun  string            // the ID of the last snapshot that this node has taken
	floor     engine.Offset     // the next snapshot must not start earlier; see purge.go
}

func (s *snapshotter) init(m *Manager) {
	s.m = m
	s.wakeUp = make(chan struct{}, 1)
}

func (s *snapshotter) wake() {
	wake.Notify(s.wakeUp)
}

func (s *snapshotter) run() {
	first := min(dueInterval, 10*s.m.o.retry)
	retry := first
	for {
		wait := dueInterval
		err := s.snapshotIfDue(s.m.work)
		s.m.recordResult(taskSnapshot, err)
		if err != nil {
			wait, retry = retry, min(2*retry, snapshotWait)
		} else {
			retry = first
		}
		timer := time.NewTimer(wait)
		select {
		case <-s.m.work.Done():
			timer.Stop()
			return
		case <-s.wakeUp:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// snapshotIfDue takes a snapshot if one is due.
func (s *snapshotter) snapshotIfDue(ctx context.Context) error {
	role := s.m.o.Line.BackupRole()
	store := s.m.o.Store()
	archive, _ := s.m.archive.state()
	if !role.Snapshots && !role.Archives || role.Line == "" || archive.source != store {
		s.wasSnapshotNode = false
		return nil
	}
	if !s.wasSnapshotNode || !role.Snapshots {
		s.expireCache()
	}
	s.wasSnapshotNode = role.Snapshots
	last, err := s.newest(ctx, store, &role)
	if err != nil {
		return err
	}
	// After a log repair, the replicas need a full sync first, and may reject it.
	forced := role.Archives && store.NeedsSnapshot()
	if !forced && (!role.Snapshots || s.due(store, last, &archive) == "") {
		return nil
	}
	r, err := s.begin(ctx)
	if err != nil {
		return err
	}
	return r.Wait(ctx)
}

// expireCache periodically makes newest query the storage again, because another member may have
// taken a snapshot.
func (s *snapshotter) expireCache() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil || time.Since(s.lastCheck) >= followInterval {
		s.store, s.lastCheck = nil, time.Now()
	}
}

// due returns the reason why a snapshot is due, or "" if none is.
func (s *snapshotter) due(store *engine.Store, last *repo.SnapshotRef, archive *archived) string {
	set := s.m.o.Settings()
	switch {
	case last == nil:
		return "there is none"
	case s.failed.Load():
		return "the last one has failed"
	case last.Start < archive.since:
		return "the archive has a hole"
	case s.m.now()-last.Wall >= set.SnapshotInterval.Milliseconds():
		return "the last one is old"
	}
	if log := store.Log().End() - last.Until; log > minReplay && log > storeBytes(store)/replayDivisor {
		return "a restore would replay much of the log"
	}
	return ""
}

func storeBytes(store *engine.Store) uint64 {
	st := store.Stats()
	return st.StoreBytes
}

// newest returns the newest snapshot of a store's history, or nil.
func (s *snapshotter) newest(ctx context.Context, store *engine.Store, role *Role) (*repo.SnapshotRef, error) {
	s.mu.Lock()
	last, known := s.last, s.store == store
	s.mu.Unlock()
	if known {
		return last, nil
	}
	last, err := s.findNewest(ctx, store, role)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last, s.store = last, store
	return last, nil
}

// findNewest is like newest, but always queries the storage.
func (s *snapshotter) findNewest(ctx context.Context, store *engine.Store, role *Role) (*repo.SnapshotRef, error) {
	var last *repo.SnapshotRef
	terms := repo.Terms(store.Log().Terms())
	err := s.m.b.List(ctx, repo.SnapshotDir(role.Line), "", func(o bucket.Object) error {
		ref, err := repo.ParseSnapshot(o.Name)
		if err != nil || !within(terms, store.Log().End(), ref.Term, ref.Until) {
			return nil
		}
		// The snapshots of an idle shard end at the same offset.
		if last == nil || last.Until < ref.Until || last.Until == ref.Until && last.Wall < ref.Wall {
			last = &ref
		}
		return nil
	})
	if last != nil {
		store.NoteSnapshot(last.Until)
	}
	return last, err
}

// within reports whether an offset in a term belongs to a history that ends at end.
func within(terms repo.Terms, end uint64, term string, off uint64) bool {
	for i := range terms {
		if terms[i].ID == term {
			return i+1 < len(terms) && off <= terms[i+1].Start || i+1 == len(terms) && off <= end
		}
	}
	return false
}

// SnapshotRun is a snapshot in progress.
type SnapshotRun struct {
	// Until and Wall are set when Manager.Snapshot returns, and Manifest when Wait returns.
	Until    uint64
	Wall     int64
	Manifest *repo.Snapshot
	// Files and Sent count all files and the uploaded ones. Reused, New and Total count the bytes
	// that were already in the bucket, those uploaded, and all of them.
	Files, Sent        atomic.Int64
	Reused, New, Total atomic.Int64

	store  *engine.Store
	cancel context.CancelCauseFunc

	checkpointed chan struct{} // closed once the checkpoint exists
	done         chan struct{}
	err          error
	lockErr      error // the snapshot exists, but its older files are not locked
}

// Wait blocks until the snapshot is in the bucket.
func (r *SnapshotRun) Wait(ctx context.Context) error {
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// waitLocked is like Wait, but also fails if the snapshot lacks the configured object locks.
func (r *SnapshotRun) waitLocked(ctx context.Context) error {
	if err := r.Wait(ctx); err != nil || r.lockErr == nil {
		return err
	}
	return fmt.Errorf("%s: %w", taskLocks, r.lockErr)
}

// Snapshot starts a snapshot, and returns once its content is fixed. If a snapshot is already in
// progress, it returns that one.
func (m *Manager) Snapshot(ctx context.Context) (*SnapshotRun, error) {
	if role := m.o.Line.BackupRole(); role.Line == "" {
		return nil, errors.New("this node is a replica and does not back up")
	}
	return m.snapshots.begin(ctx)
}

// AwaitRestorable blocks until the line that this node archives can be restored to the present. It
// takes a snapshot if there is no usable one. The line may then receive its first slot.
func (m *Manager) AwaitRestorable(ctx context.Context) error {
	if err := m.awaitRestorable(ctx); err != nil {
		return err
	}
	return m.markNeeded(m.o.Line.BackupRole().Line)
}

func (m *Manager) awaitRestorable(ctx context.Context) error {
	now := m.now()
	if err := m.waitArchive(ctx, func(s *archived) bool { return s.wall >= now+s.skew }); err != nil {
		return err
	}
	role := m.o.Line.BackupRole()
	last, err := m.snapshots.findNewest(ctx, m.o.Store(), &role)
	if err != nil || last != nil && m.requireLogSince(last.Start) == nil {
		return err
	}
	r, err := m.snapshots.begin(ctx)
	if err != nil {
		return err
	}
	return r.Wait(ctx)
}

func (s *snapshotter) begin(ctx context.Context) (*SnapshotRun, error) {
	s.mu.Lock()
	r := s.running
	if r == nil {
		ctx, cancel := context.WithCancelCause(s.m.work)
		r = &SnapshotRun{store: s.m.o.Store(), cancel: cancel, checkpointed: make(chan struct{}), done: make(chan struct{})}
		s.running = r
		s.m.wg.Go(func() {
			defer cancel(nil)
			err := s.take(ctx, r)
			if cause := context.Cause(ctx); cause != nil && s.m.work.Err() == nil {
				err = cause
			}
			s.failed.Store(err != nil)
			s.m.recordResult(taskSnapshot, err)
			s.mu.Lock()
			s.running, r.store = nil, nil // a job retains r, but must not retain a replaced store
			s.mu.Unlock()
			r.err = err
			close(r.done)
		})
	}
	s.mu.Unlock()
	select {
	case <-r.checkpointed:
		return r, nil
	case <-r.done:
		return r, r.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// abortIfLowSpace aborts the running snapshot if disk space is low, because its checkpoint pins
// files that compactions have replaced.
func (s *snapshotter) abortIfLowSpace() {
	free, ok := s.m.stateDir.free()
	if ok && free < 2*s.m.o.Settings().Reserve {
		s.abort(errLowSpace(free))
	}
}

// abort aborts the running snapshot, if any.
func (s *snapshotter) abort(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running != nil {
		s.running.cancel(cause)
	}
}

var errReplaced = errors.New("the node's store was replaced during the backup")

// abortIfReplaced aborts a running snapshot of any other store than current. Its checkpoint has
// been removed, and the archive's progress no longer refers to its log.
func (s *snapshotter) abortIfReplaced(current *engine.Store) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running != nil && s.running.store != current {
		s.running.cancel(errReplaced)
	}
}

func errLowSpace(free uint64) error {
	return fmt.Errorf("the disk has only %d MiB free, and a snapshot keeps files that compactions have replaced", free>>20)
}

// take creates a checkpoint and uploads it as a snapshot.
func (s *snapshotter) take(ctx context.Context, r *SnapshotRun) (err error) {
	m := s.m
	role, store := m.o.Line.BackupRole(), r.store
	if err := m.identify(ctx, &role); err != nil {
		return err
	}
	ref, err := s.newest(ctx, store, &role)
	if err != nil {
		return err
	}
	began := m.o.Now()
	// The part of the log that the search indexes need must be archived, and safe from a concurrent
	// prune.
	state, _ := m.archive.state()
	s.mu.Lock()
	floor := max(state.since, s.floor)
	s.floor = 0
	s.mu.Unlock()
	if ref != nil {
		floor = max(floor, ref.Start)
	}
	c, err := store.CheckpointWithIndexes(ctx, floor)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	c.ReleaseLog() // the archiver holds the log while space permits
	state, _ = m.archive.state()
	r.Until, r.Wall = c.Until, c.Wall+state.skew
	close(r.checkpointed)

	snap := &repo.Snapshot{
		Line: role.Line, Node: role.Node, Cairn: m.o.Version, Run: newID()[:8],
		Start: repo.Start{Offset: c.Start.Offset, Link: c.Start.Link}, Until: c.Until, Terms: c.Terms,
		WallUntil: r.Wall, Keys: c.Keys, Format: c.Format, Encrypted: m.sealer.Recipients(), Verified: true,
	}
	send := &upload{m: m, c: c, run: r, snap: snap, now: began.UnixMilli(), target: m.b.String() + " " + strings.Join(m.sealer.Recipients(), ",")}
	if ref != nil {
		if err := send.loadParent(ctx, ref.Name()); err != nil {
			return err
		}
	}
	if err := send.all(ctx); err != nil {
		return err
	}
	if err := send.awaitLog(ctx, c.Until); err != nil {
		return err
	}
	if err := m.requireLogSince(c.Start.Offset); err != nil {
		return err
	}
	if err := repo.Put(ctx, m.b, snap); err != nil {
		return err
	}
	store.NoteSnapshot(c.Until)
	m.unrenewed.Store(new(send.olderObjects(&role)))
	r.lockErr = m.renewLocks(ctx)
	r.Manifest = snap
	s.mu.Lock()
	last := snap.Ref()
	s.last, s.store, s.takenRun = &last, store, snap.Run
	s.mu.Unlock()
	notice.Log(m.log, "backup: snapshot complete", "files", r.Files.Load(), "sent", r.Sent.Load(), "bytes", r.Total.Load(), "bytes_sent", r.New.Load(),
		"took", m.o.Now().Sub(began).Round(time.Millisecond))
	return nil
}
