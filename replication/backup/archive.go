package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup/repo"
)

const (
	// pieceBytes is the maximum amount of log in a piece, unless a single record is larger. A piece
	// is buffered entirely in memory.
	pieceBytes = 32 << 20
	// readBytes is the maximum size of the buffer for repo.Pack.Add, reached only with large
	// records. archiveRead is its usual size.
	readBytes   = 4 << 20
	archiveRead = 256 << 10
	// followInterval is how often a member that does not archive checks the archive's progress.
	followInterval = time.Minute
	firstRetry     = time.Second
	maxRetry       = time.Minute
	// handoverWait is how long a corrupt record blocks the archiver of a cluster node.
	handoverWait = 10 * time.Second
)

// archiver uploads a line's log to the bucket. Fields not guarded by mu are owned by its goroutine.
type archiver struct {
	m      *Manager
	wakeUp chan struct{}
	packer *repo.Pack // reused from the previous piece
	buf    []byte
	// failing indicates that the next round is a retry, which waits for its backoff.
	failing atomic.Bool

	store     *engine.Store // the store that the fields below describe; nil if unknown
	line      string
	archiving bool // the previous round archived
	terms     repo.Terms
	// found is the newest head of this history that the bucket had when attach ran, or nil.
	found *repo.Head
	// attached is the repo.Head.Attached value for attachedTerm.
	attached     int64
	attachedTerm string
	// headTerm is the term whose head was written last. small lists its pieces that may be merged.
	headTerm string
	small    []smallPiece
	holes    []repo.Hole
	head     headWriter
	final    bool // this is the last round before the manager closes
	owners   owners
	// corruptSince is when a corrupt record began to block the archiver, or nil.
	corruptSince atomic.Pointer[time.Time]
	// lastFollow is when a member that does not archive last checked the archive's progress.
	// followRequested indicates that a caller is waiting for the next check.
	lastFollow      time.Time
	followRequested atomic.Bool
	followedTerm    string // the term of the head that the last check found
	// uploadBefore is the offset before which a member must upload its log; see AwaitUploaded.
	uploadBefore atomic.Uint64
	saved        savedProgress

	// skew is the number of ms by which the storage's clock is ahead, or 0 if the difference is
	// insignificant. Uploads update it.
	skew atomic.Int64

	mu sync.Mutex
	archived
	changed       chan struct{}   // closed when archived changes
	holding       *engine.Store   // the store whose log is held
	hold          *engine.LogHold // nil if the log is not held
	releaseReason string          // why the hold was released
	sealAt        uint64          // the offset of the last request for a seal; see purge.go
	// rounds is the context of all rounds until Manager.Abandon cancels it.
	rounds       context.Context
	cancelRounds context.CancelFunc
}

// archived describes how much of a store's log the bucket has.
type archived struct {
	source *engine.Store // nil while nothing is archived
	since  uint64        // start of the gap-free archive
	at     uint64        // end of the archive
	sealed uint64        // the last seal: no piece spans this offset
	wall   int64         // storage time up to which acknowledged writes are archived
	skew   int64         // the archiver's skew when this copy was made
	// drained is set if the line had no slots in the last complete round.
	drained bool
}

func (a *archiver) init(m *Manager) {
	a.m = m
	a.wakeUp = make(chan struct{}, 1)
	a.changed = make(chan struct{})
	a.rounds, a.cancelRounds = context.WithCancel(m.ctx)
}

func (a *archiver) roundContext() context.Context {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.rounds
}

// wake triggers a round immediately.
func (a *archiver) wake() {
	a.followRequested.Store(true)
	wake.Notify(a.wakeUp)
}

// run archives until the manager is closed, and then archives the remainder. Any log that could not
// be uploaded remains held, because closing the store would otherwise drop it.
func (a *archiver) run() {
	for retry := a.m.o.retry; ; {
		began := time.Now()
		err := a.round(a.roundContext())
		a.m.recordResult(taskArchive, err)
		a.failing.Store(err != nil)
		pause := a.m.o.Settings().LogInterval - time.Since(began)
		if err != nil {
			pause, retry = retry, min(2*retry, maxRetry)
		} else {
			retry = a.m.o.retry
		}
		timer := time.NewTimer(max(pause, 0))
		select {
		case <-a.m.closing:
			timer.Stop()
			a.final = true
			if err := a.round(a.m.ctx); err != nil {
				a.m.log.Warn("backup: failed to archive the end of the log; it will be archived after the next start", "err", err)
			}
			return
		case <-a.wakeUp:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// wakeForPiece wakes the archiver when enough log has accumulated for a piece. It is polled,
// because with OnWritten every write would wake a goroutine.
func (a *archiver) wakeForPiece() {
	if s, _ := a.state(); !a.failing.Load() && s.source != nil && s.source == a.m.o.Store() && s.source.Log().Written() >= s.at+a.m.o.piece && a.m.o.Line.BackupRole().Archives {
		a.wake()
	}
}

// round archives the log up to its current end.
func (a *archiver) round(ctx context.Context) error {
	promotions := a.m.needed.promotions.Load()
	role, store := a.m.archiveRole(), a.m.o.Store()
	demoted := role.Former != nil
	if role.Line == "" {
		a.detach()
	}
	if demoted {
		if err := a.m.stateDir.markReplica(); err != nil {
			return err
		}
	}
	if role.Line == "" {
		return nil
	}
	drained := !role.ownsKeys()
	if !drained && len(role.Maps) > 0 {
		a.m.recordResult(taskNeeded, a.m.markNeeded(role.Line))
	}
	if !role.Archives {
		a.archiving = false
		// Check in every round until the current primary's head is found, because snapshots wait for
		// it, and it may list a hole.
		s, _ := a.state()
		found := s.source == store && a.followedTerm == repo.Terms(store.Log().Terms()).Last()
		if found && !a.followRequested.Swap(false) && time.Since(a.lastFollow) < followInterval {
			return nil
		}
		a.lastFollow = time.Now()
		return a.followHead(ctx, store, &role)
	}
	a.m.recordResult(taskOwners, a.owners.savePending(&a.m.stateDir, &role))
	if a.store != store || a.line != role.Line || !a.archiving {
		if err := a.attach(ctx, store, &role); err != nil {
			return err
		}
	}
	if err := a.ensureHold(); err != nil {
		return err
	}
	end, began, wall := timedEnd(store.Log().End, a.m.now)
	if role = a.m.archiveRole(); !role.Archives || role.Line != a.line {
		return nil // the next round handles the change
	}
	if _, err := store.Log().Flush(); err != nil {
		return err
	}
	a.terms = store.Log().Terms()
	if !role.LeaseEnd.IsZero() {
		began, wall = min(began, role.LeaseEnd.UnixMilli()), min(wall, role.LeaseEnd.UnixMilli())
	}
	for a.at < end {
		// Merge after every piece. Otherwise the backlog of a long storage outage would be merged
		// into a single piece, in memory.
		if err := a.put(ctx, &role, end, wall); err != nil {
			return err
		}
		a.merge(ctx, false)
	}
	if err := a.owners.upload(ctx, a.m.b, &role, a.m.now(), a.skew.Load()); err != nil {
		return err
	}
	if err := a.putHead(ctx, &role, a.terms, began+a.skew.Load()); err != nil {
		return err
	}
	if err := a.m.checkMounted(ctx, &role); err != nil {
		return err
	}
	a.progress(func(p *archived) { p.wall, p.drained = began+a.skew.Load(), drained && !role.ownsKeys() })
	archived := archivedTerm{line: a.line, node: role.Node, term: a.terms.Last()}
	if n := len(a.holes); n > 0 {
		archived.holeEnd = a.holes[n-1].To
	}
	if a.found != nil {
		archived.previous, archived.previousWall = a.found.Terms.Last(), a.found.Wall
	}
	if demoted {
		a.wake() // to release the log
		return a.m.clearNeeded(promotions)
	}
	a.m.conflicts.notify(archived)
	a.sealIfRequested(ctx)
	a.merge(ctx, false)
	return a.moveHold()
}

// progress updates the published archive state.
func (a *archiver) progress(change func(*archived)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.archived)
	close(a.changed)
	a.changed = make(chan struct{})
}

// state returns the archive's progress, and a channel that is closed when it changes.
func (a *archiver) state() (s archived, changed <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s = a.archived
	s.skew = a.skew.Load()
	return s, a.changed
}

// timedEnd returns the end of the log and two times. began is a time before the end was read, and
// wall is a time at which the log ended at end. timedEnd retries if the log grew between reading
// the end and reading the clock. Otherwise a restore to wall, which stops at end, would miss the
// writes made in between.
func timedEnd(logEnd func() uint64, now func() int64) (end uint64, began, wall int64) {
	const attempts = 100 // limits the loop if the clock advances on every read
	for range attempts {
		began, end, wall = now(), logEnd(), now()
		if began == wall || logEnd() == end {
			break
		}
	}
	return end, began, wall
}

// put archives one piece of the log, from the end of the archive up to at most end. wall is a time
// at which the log ended at offset end.
func (a *archiver) put(ctx context.Context, role *Role, end uint64, wall int64) error {
	if err := a.m.checkUploadSpace(); err != nil {
		return err
	}
	term := termAt(a.terms, a.at)
	if term != a.headTerm {
		a.merge(ctx, true)
		// A term's head must exist before its first piece.
		if err := a.putHead(ctx, role, a.terms.Before(a.at+1), 0); err != nil {
			return err
		}
	}
	p, err := a.pack(ctx, a.at, end, a.m.o.piece)
	if corrupt := (*wal.CorruptionError)(nil); errors.As(err, &corrupt) {
		if corrupt.Offset <= a.at {
			if a.awaitsHandover(role) {
				return err
			}
			// No restore can replay past this record. The hole triggers a snapshot that follows it.
			a.addHole(end, corrupt.Error())
			a.corruptSince.Store(nil)
			return nil
		}
		p, err = a.pack(ctx, a.at, corrupt.Offset, a.m.o.piece)
	}
	if err != nil {
		return err
	}
	a.corruptSince.Store(nil)
	if p.To() < end {
		wall = p.Wall()
	}
	piece, at, err := a.upload(ctx, role, p, term, wall)
	if err != nil {
		return err
	}
	a.progress(func(p *archived) { p.at = piece.To })
	a.small = append(a.small, smallPiece{piece, a.m.o.Now(), at})
	// The next piece starts a new term. The head of this term reports it as archived up to the time
	// of its last record, and no later.
	if p.AtTermStart() {
		a.progress(func(s *archived) { s.wall = max(s.wall, piece.Wall) })
		if err := a.putHead(ctx, role, a.terms.Before(a.at), 0); err != nil {
			return err
		}
	}
	return a.moveHold()
}

// upload stores a piece, and returns the time by the storage's clock. wall is a time at which the
// log ended with the piece.
func (a *archiver) upload(ctx context.Context, role *Role, p *repo.Pack, term string, wall int64) (piece repo.Piece, at time.Time, err error) {
	p.Skew(a.skew.Load())
	piece, object, err := p.Seal(a.m.sealer, a.line, term, wall+a.skew.Load())
	if err != nil {
		return piece, at, err
	}
	// Check before and after the upload, because the directory may be remounted in between.
	if err := a.m.checkMounted(ctx, role); err != nil {
		return piece, at, err
	}
	sent := a.m.now()
	if at, err = a.m.b.Put(ctx, piece.Name(), bytes.NewReader(object), piece.Size); err == nil {
		err = a.m.checkMounted(ctx, role)
	}
	if err == nil {
		a.compareClocks(sent, at)
	}
	return piece, at, err
}

// awaitsHandover reports whether it is too early to skip the corrupt record at the end of the
// archive. In a cluster, a successor can archive its own copy of the record, which avoids a hole.
func (a *archiver) awaitsHandover(role *Role) bool {
	a.corruptSince.CompareAndSwap(nil, new(a.m.o.Now()))
	return !role.LeaseEnd.IsZero() && a.m.o.Now().Sub(*a.corruptSince.Load()) < handoverWait
}

// BlockedByCorruption reports whether the next record to be archived is corrupt.
func (m *Manager) BlockedByCorruption() bool { return m.archive.corruptSince.Load() != nil }

// pack reads the log for a piece that starts at from and ends at the first record boundary after
// limit bytes.
func (a *archiver) pack(ctx context.Context, from, end, limit uint64) (*repo.Pack, error) {
	in, err := a.store.Log().ReadVerified(from)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	if a.packer == nil {
		if a.packer, err = repo.NewPack(from); err != nil {
			return nil, err
		}
		a.buf = make([]byte, archiveRead)
	} else {
		a.packer.Reset(from)
	}
	p, buf := a.packer, a.buf
	have := 0
	for p.To() < end && !p.AtTermStart() && (p.To()-from < limit || !p.AtRecordBoundary()) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if have == len(buf) { // a large record
			buf = append(buf, make([]byte, min(len(buf), readBytes-len(buf)))...)
		}
		readEnd := min(uint64(len(buf)), uint64(have+workChunk), uint64(have)+end-in.Offset())
		n, err := in.Read(buf[have:readEnd])
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		have += n
		consumed, err := p.Add(buf[:have])
		if err != nil {
			return nil, fmt.Errorf("the log at offset %d can't be archived: %w", p.To(), err)
		}
		if n == 0 && consumed == 0 && !p.AtTermStart() {
			return nil, fmt.Errorf("the log at offset %d can't be archived: it ends in the middle of a record", p.To())
		}
		have = copy(buf, buf[consumed:have])
		runtime.Gosched() // yield to clients
	}
	return p, nil
}

// putHead writes the head of the newest term in terms. If wall is 0, the archived time is
// unchanged.
func (a *archiver) putHead(ctx context.Context, role *Role, terms repo.Terms, wall int64) error {
	if wall == 0 {
		wall = a.wall
	}
	head := repo.Head{
		Line: a.line, Node: role.Node, Terms: terms, Offset: a.at,
		Wall: wall, Slots: role.Slots, Holes: a.holes, Keep: int64(a.m.o.Settings().Keep / time.Second), Origin: a.m.origin,
		Verifies: true,
	}
	term := terms.Last()
	if f := a.found; f != nil && f.Node != "" && f.Terms.Last() == term {
		// A new primary finishes archiving the old primary's term. The head still names the old
		// primary as the term's writer.
		head.Node, head.Origin, head.Attached = f.Node, f.Origin, f.Attached
	}
	if head.Attached == 0 && a.attachedTerm == term {
		head.Attached = a.attached
	}
	sent := a.m.now()
	at, err := a.head.put(ctx, a.m.b, head)
	if err != nil {
		return err
	}
	a.compareClocks(sent, at)
	a.head.updateFirst(ctx, a.m.b, head, a.final)
	a.headTerm = term
	if a.attachedTerm != term {
		a.attachedTerm, a.attached = term, max(sent+a.skew.Load(), a.wall)
	}
	return nil
}

// clockError is the largest difference from the storage's clock, in ms, that is ignored. The
// storage reports whole seconds, and responses have latency.
const clockError = 2000

// compareClocks updates the skew from an upload. sent is the local time at which the upload
// started, and at is the storage's timestamp for it.
func (a *archiver) compareClocks(sent int64, at time.Time) {
	if at.IsZero() {
		return
	}
	now, stored, skew := a.m.now(), at.UnixMilli(), int64(0)
	switch {
	case stored < sent-clockError:
		skew = stored - sent
	case stored > now+clockError:
		skew = stored - now
	case now-sent > clockError: // too slow to be conclusive
		return
	}
	if before := a.skew.Swap(skew); before == 0 && skew != 0 {
		a.m.log.Warn("backup: this node's clock differs from the storage's; backup times use the storage's clock",
			"storage_ahead", time.Duration(skew)*time.Millisecond)
	}
}

const (
	waitInterval = 20 * time.Millisecond
	followWait   = 500 * time.Millisecond
	timeWait     = 2 * time.Second
)

// WaitArchived blocks until the current store's log is archived up to offset to.
func (m *Manager) WaitArchived(ctx context.Context, to engine.Offset) error {
	return m.waitArchive(ctx, func(s *archived) bool { return s.at >= to })
}

// Flush blocks until the log is archived up to its current end.
func (m *Manager) Flush(ctx context.Context) error {
	return m.WaitArchived(ctx, m.o.Store().Log().End())
}

// requireLogSince returns an error if the archive has a hole after an offset. WaitArchived does not
// report holes.
func (m *Manager) requireLogSince(from engine.Offset) error {
	s, _ := m.archive.state()
	if s.since <= from {
		return nil
	}
	err := fmt.Errorf("the archive lacks the snapshot's log: it starts at %d", s.since)
	if corrupt := m.o.Store().Log().Corruption(); corrupt != nil {
		return fmt.Errorf("%w: %w", err, corrupt)
	}
	return err
}

// waitTime blocks until the archive is complete up to wall, by this node's clock, or until a
// timeout. The wait usually makes the time of a named backup available for point-in-time recovery
// too.
func (m *Manager) waitTime(ctx context.Context, wall int64) {
	ctx, cancel := context.WithTimeout(ctx, timeWait)
	defer cancel()
	_ = m.waitArchive(ctx, func(s *archived) bool { return s.wall >= wall+s.skew })
}

func (m *Manager) waitArchive(ctx context.Context, enough func(*archived) bool) error {
	for {
		s, changed := m.archive.state()
		if s.source == m.o.Store() && enough(&s) {
			return nil
		}
		m.archive.wake()
		select {
		case <-ctx.Done():
			return m.explain(ctx)
		case <-changed:
			interval := waitInterval
			if !m.o.Line.BackupRole().Archives {
				interval = followWait // each check queries the storage
			}
			_ = wake.Sleep(ctx, interval)
		}
	}
}

// explain returns the error for a wait that ctx has ended.
func (m *Manager) explain(ctx context.Context) error {
	if err := m.errs.last(); err != nil {
		return fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return context.Cause(ctx)
}

// termAt returns the term of the record that starts at an offset.
func termAt(terms repo.Terms, at uint64) string { return terms.Before(at + 1).Last() }
