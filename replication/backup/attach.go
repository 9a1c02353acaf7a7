package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// Adopt holds a store's entire log until the archiver has determined how much of it the bucket has.
// It must be called for each store before anything can drop its log. Otherwise records that were
// still unarchived when the previous process exited would be lost to the archive.
func (m *Manager) Adopt(store *engine.Store) {
	store.NoteBackup()
	m.snapshots.abortIfReplaced(store)
	a := &m.archive
	a.uploadBefore.Store(0)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sealAt = 0
	for a.holdLog(store, store.Log().Start()) != nil { // the start has just advanced
	}
}

// attach determines how much of a store's log history the bucket has.
func (a *archiver) attach(ctx context.Context, store *engine.Store, role *Role) error {
	if err := a.m.identify(ctx, role); err != nil {
		return err
	}
	log := store.Log()
	head, at, err := a.find(ctx, role.Line, log.Terms(), log.End())
	if err == nil && store.NeedsSnapshot() {
		_, err = a.m.snapshots.findNewest(ctx, store, role)
	}
	if err != nil {
		return err
	}
	fresh := archived{source: store, at: at}
	a.store, a.line, a.archiving = store, role.Line, true
	a.found, a.headTerm, a.holes, a.small = head, "", nil, nil
	a.corruptSince.Store(nil)
	if head == nil {
		a.head = headWriter{}
		fresh.at = archiveStart(store, maxLeadIn)
		fresh.since = fresh.at
	} else {
		a.headTerm, a.holes = head.Terms.Last(), head.Holes
		fresh.wall = head.Wall
	}
	if n := len(a.holes); n > 0 {
		fresh.since = a.holes[n-1].To
	}
	// The deltas matter only if a restore from an older snapshot could reach them.
	skip, end := fresh.since < store.RepairEnd() && store.HasUnrestorableDeltas(fresh.at), log.End()
	a.progress(func(p *archived) { *p = fresh })
	if skip {
		a.addHole(end, whyUnrestorable)
	}
	if head == nil && role.Slots == "" {
		// A new shard is needed for a restore from its first piece on, so its checkpoint comes first.
		_, _ = a.m.snapshots.begin(ctx) // which records a failure
	}
	a.m.snapshots.wake()
	return nil
}

// maxLeadIn limits the flushed log with which a new archive starts. The first snapshot needs some
// for its search indexes, but should not wait for the upload of hours of retained log.
const maxLeadIn = 1 << 30

// archiveStart returns the offset at which a new archive starts: the last segment boundary that
// leaves it leadIn bytes of flushed log, or else the start of the log.
func archiveStart(store *engine.Store, leadIn uint64) uint64 {
	start, end := store.Log().Start(), store.End()
	leadIn += store.Stats().Retention.ReplayBytes
	for _, s := range store.Log().Segments() {
		if s.Start+leadIn <= end {
			start = s.Start
		}
	}
	return start
}

// followHead makes a member that does not archive retain its log as far back as the archive needs,
// and upload what the primary lacks.
func (a *archiver) followHead(ctx context.Context, store *engine.Store, role *Role) error {
	log := store.Log()
	before := a.uploadBefore.Load()
	head, at, err := a.find(ctx, role.Line, log.Terms(), log.End())
	if err != nil {
		return err
	}
	a.store, a.line = store, role.Line
	a.corruptSince.Store(nil)
	a.followedTerm = ""
	if head != nil {
		if err := a.fillHoles(ctx, role, head.Holes, at); err != nil {
			return err
		}
		// The primary may record this hole late, or in a term that this node does not know.
		if err := a.fillHoles(ctx, role, []repo.Hole{{From: at, To: before}}, log.End()); err != nil {
			return err
		}
		a.followedTerm = head.Terms.Last()
	}
	a.uploadBefore.CompareAndSwap(before, 0)
	fresh := archived{source: store, at: at}
	if head == nil {
		fresh.source = nil
		at = log.End() // no node is archiving yet
	} else if n := len(head.Holes); n > 0 {
		fresh.since = head.Holes[n-1].To
	}
	previous, _ := a.state()
	a.progress(func(p *archived) { *p = fresh })
	if previous.source != fresh.source {
		a.m.snapshots.wake()
	}
	a.saveProgress()
	at = max(at, min(before, log.End()))
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.holding == store && a.hold != nil {
		a.hold.Move(at)
		return nil
	}
	if store != a.m.o.Store() { // replaced during find; keep the hold that Adopt has taken
		return nil
	}
	return a.holdLog(store, max(at, log.Start()))
}

// find returns the newest head of a log's history, and the offset up to which that history is
// archived. The head is nil if nothing is archived. Later writes of that head continue from it.
func (a *archiver) find(ctx context.Context, line string, terms repo.Terms, end uint64) (*repo.Head, uint64, error) {
	heads := map[string]repo.HeadRef{} // the last object of each term
	err := a.m.b.List(ctx, repo.HeadDir(line), "", func(o bucket.Object) error {
		if ref, err := repo.ParseHead(o.Name); err == nil {
			heads[ref.Term] = ref
		}
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	for i := len(terms) - 1; i >= 0; i-- {
		if last, ok := heads[terms[i].ID]; ok {
			a.head.resume(last)
			head, err := repo.GetHead(ctx, a.m.b, last)
			if errors.Is(err, repo.ErrCorrupt) { // recover the offset from the pieces
				head, err = &repo.Head{Terms: terms[:i+1], Offset: terms[i].Start}, nil
			}
			if err != nil {
				return nil, 0, err
			}
			at, err := a.advanceOverPieces(ctx, line, terms[i].ID, min(head.Offset, end), end)
			return head, at, err
		}
		end = terms[i].Start
	}
	return nil, 0, nil
}

// advanceOverPieces advances a head's offset over the pieces that were uploaded after the head.
func (a *archiver) advanceOverPieces(ctx context.Context, line, term string, at, end uint64) (uint64, error) {
	prefix := repo.LogDir(line, term)
	err := a.m.b.List(ctx, prefix, fmt.Sprintf("%s%020d", prefix, at), func(o bucket.Object) error {
		if p, err := repo.ParsePiece(o.Name); err == nil && p.From <= at {
			at = max(at, p.To)
		}
		return nil
	})
	return min(at, end), err
}

// detach resets the archiver's state and releases the log hold.
func (a *archiver) detach() {
	a.store, a.line, a.archiving, a.small, a.saved = nil, "", false, nil, savedProgress{}
	a.progress(func(p *archived) { *p = archived{} })
	a.mu.Lock()
	defer a.mu.Unlock()
	a.release()
}

// ensureHold ensures that the log is held from the end of the archive on. Log that has already been
// dropped becomes a hole in the archive.
func (a *archiver) ensureHold() error {
	log := a.store.Log()
	for {
		a.mu.Lock()
		held, why := a.hold != nil && a.holding == a.store, a.releaseReason
		a.mu.Unlock()
		if start := log.Start(); a.at < start {
			a.addHole(start, why)
		}
		// Either the log is held, or the hold was released and the next upload restores it.
		if held || why != "" {
			return nil
		}
		a.mu.Lock()
		err := a.holdLog(a.store, a.at)
		a.mu.Unlock()
		if !errors.Is(err, wal.ErrDropped) {
			return err
		}
	}
}

// addHole records that the archive resumes at offset to, which is after its end.
func (a *archiver) addHole(to uint64, why string) {
	if why == "" {
		why = "the node ran without backup-url, or could not keep the log any longer"
	}
	a.holes = append(a.holes, repo.Hole{From: a.at, To: to, Wall: a.wall, Why: why})
	a.m.log.Warn("backup: the archive has a hole; taking a new snapshot", "from", a.at, "to", to, "why", why)
	a.headTerm = "" // record the hole in the head before uploading anything else
	a.small = nil
	a.progress(func(p *archived) { p.at, p.since = to, to })
	a.m.snapshots.wake()
}

// moveHold releases the log that is archived and not needed for a merge. If the hold had been
// released, it is restored now that the storage accepts uploads again.
func (a *archiver) moveHold() error {
	a.saveProgress()
	to := a.at
	if len(a.small) > 0 {
		to = min(to, a.small[0].From)
	}
	a.mu.Lock()
	if a.hold != nil && a.holding != a.store { // the store has been replaced; see Adopt
		a.mu.Unlock()
		return nil
	}
	if a.hold != nil {
		a.hold.Move(to)
		a.mu.Unlock()
		return nil
	}
	a.releaseReason = ""
	a.mu.Unlock()
	return a.ensureHold()
}
