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
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/replication/throttle"
)

const (
	// pieceBytes is how much log a piece has at most, but for a large record. A piece passes
	// through memory as a whole.
	pieceBytes = 32 << 20
	// readBytes is how much of the log is gathered for repo.Pack.Add at most, when there are large
	// records; archiveRead is the usual size.
	readBytes   = 4 << 20
	archiveRead = 256 << 10
	// followPace is how often a member that does not archive asks how far the archive is.
	followPace = time.Minute
	firstRetry = time.Second
	lastRetry  = time.Minute
)

// archiver puts a line's log into the bucket. What is not under mu belongs to its goroutine.
type archiver struct {
	m      *Manager
	wakeUp chan struct{}
	packer *repo.Pack // of the piece before, whose memory the next one takes
	buf    []byte
	// failing: the next round is the one that tries again, in its own time.
	failing atomic.Bool

	store   *engine.Store // that the rest is about; nil while that isn't known
	line    string
	leading bool // the round before archived
	terms   repo.Terms
	// found is the newest head of this history that the bucket had at attach, nil if it had none.
	found *repo.Head
	// attached is repo.Head.Attached of the term attachedTerm.
	attached     int64
	attachedTerm string
	// headed is the term whose head was put last, small are pieces of it that may become one.
	headed string
	small  []smallPiece
	holes  []repo.Hole
	keeps  bool // the storage refuses to delete
	owners owners
	// followed is when a member that does not archive looked how far the archive is, asked that
	// somebody waits for that.
	followed time.Time
	asked    atomic.Bool

	// skew is by how much the storage's clock is ahead, if that matters, in ms. Whoever puts
	// something compares the clocks.
	skew atomic.Int64

	mu sync.Mutex
	archived
	changed chan struct{} // closed when archived changes
	holding *engine.Store // whose log is held
	hold    *wal.Hold     // nil when none is
	letGo   string        // why it is not held any longer
}

// archived is how far the bucket has the log of a store.
type archived struct {
	of    *engine.Store // nil while nothing is archived
	since uint64        // the archive is whole from here
	at    uint64        // to here
	wall  int64         // everything acknowledged by then is in it, by the storage's clock
	skew  int64         // the archiver's, when it was asked
}

func (a *archiver) init(m *Manager) {
	a.m = m
	a.wakeUp = make(chan struct{}, 1)
	a.changed = make(chan struct{})
}

// wake makes the archiver look at once.
func (a *archiver) wake() {
	a.asked.Store(true)
	select {
	case a.wakeUp <- struct{}{}:
	default:
	}
}

// run archives until the manager closes, and then what is left. What the storage doesn't take by
// then stays held: closing the store would drop it otherwise.
func (a *archiver) run() {
	for retry := a.m.o.retry; ; {
		began := time.Now()
		err := a.round(a.m.ctx)
		a.m.done(partArchive, err)
		a.failing.Store(err != nil)
		pause := a.m.o.Settings().LogInterval - time.Since(began)
		if err != nil {
			pause, retry = retry, min(2*retry, lastRetry)
		} else {
			retry = a.m.o.retry
		}
		timer := time.NewTimer(max(pause, 0))
		select {
		case <-a.m.closing:
			timer.Stop()
			if err := a.round(a.m.ctx); err != nil {
				a.m.log.Warn("backup: the end of the log is not archived; it will be when the node runs again", "err", err)
			}
			return
		case <-a.wakeUp:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// wakeForPiece wakes the archiver when there is enough for a piece. The log would tell at once
// (OnWritten), but then each write wakes a goroutine.
func (a *archiver) wakeForPiece() {
	if s, _ := a.state(); !a.failing.Load() && s.of != nil && s.of == a.m.o.Store() && s.of.Log().Written() >= s.at+a.m.o.piece && a.m.o.Line.Place().Archives {
		a.wake()
	}
}

// round brings the archive up to the log's end.
func (a *archiver) round(ctx context.Context) error {
	place, store := a.m.o.Line.Place(), a.m.o.Store()
	if place.Line == "" {
		a.detach()
		if place.Follows {
			return a.m.folder.noteReplica()
		}
		return nil
	}
	if !place.Archives {
		a.leading = false
		if a.store == store && !a.asked.Swap(false) && time.Since(a.followed) < followPace {
			return nil
		}
		a.followed = time.Now()
		return a.followHead(ctx, store, &place)
	}
	a.m.done(partOwners, a.owners.note(&a.m.folder, &place))
	if a.store != store || a.line != place.Line || !a.leading {
		if err := a.attach(ctx, store, &place); err != nil {
			return err
		}
	}
	if err := a.holdOn(); err != nil {
		return err
	}
	began := a.m.now()
	end := store.Log().End()
	wall := a.m.now()
	if place = a.m.o.Line.Place(); !place.Archives || place.Line != a.line {
		return nil // the next round sees what has changed
	}
	if _, err := store.Log().Flush(); err != nil {
		return err
	}
	a.terms = store.Log().Terms()
	if !place.Until.IsZero() {
		began, wall = min(began, place.Until.UnixMilli()), min(wall, place.Until.UnixMilli())
	}
	var merged error // is told when the head is put
	for a.at < end {
		// Each piece is merged before the next one comes: else those that wait after a night
		// without the storage would become one, in memory.
		if err := a.put(ctx, &place, end, wall); err != nil {
			return err
		}
		merged = errors.Join(merged, a.merge(ctx, false))
	}
	if err := a.owners.tell(ctx, a.m.b, &place, a.m.now(), a.skew.Load()); err != nil {
		return err
	}
	if err := a.putHead(ctx, &place, a.terms, began+a.skew.Load()); err != nil {
		return err
	}
	if err := a.m.stillThere(ctx, &place); err != nil {
		return err
	}
	a.progress(func(p *archived) { p.wall = began + a.skew.Load() })
	archived := archivedTerm{line: a.line, node: place.Node, term: a.terms.Last()}
	if a.found != nil {
		archived.previous, archived.previousWall = a.found.Terms.Last(), a.found.Wall
	}
	a.m.conflicts.notify(archived)
	if err := errors.Join(merged, a.merge(ctx, false)); err != nil {
		return err
	}
	return a.moveHold()
}

// progress changes what others know of the archive.
func (a *archiver) progress(change func(*archived)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.archived)
	close(a.changed)
	a.changed = make(chan struct{})
}

// state is how far the archive is; changed is closed when that is not true any more.
func (a *archiver) state() (s archived, changed <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s = a.archived
	s.skew = a.skew.Load()
	return s, a.changed
}

// put archives a piece of the log from the archive's end on, up to end at most, where the log ended
// at the time wall.
func (a *archiver) put(ctx context.Context, place *Place, end uint64, wall int64) error {
	if err := a.m.roomFor(); err != nil {
		return err
	}
	term := termAt(a.terms, a.at)
	if term != a.headed {
		if err := a.merge(ctx, true); err != nil {
			return err
		}
		// The term's head is there before its first piece.
		if err := a.putHead(ctx, place, a.terms.Before(a.at+1), 0); err != nil {
			return err
		}
	}
	p, err := a.pack(ctx, a.at, end, a.m.o.piece)
	if err != nil {
		return err
	}
	if p.To() < end {
		wall = p.Wall()
	}
	p.Skew(a.skew.Load())
	piece, object, err := p.Seal(a.m.sealer, a.line, term, wall+a.skew.Load())
	if err != nil {
		return err
	}
	// Before and after: the right folder may come back in between.
	if err := a.m.stillThere(ctx, place); err != nil {
		return err
	}
	sent := a.m.now()
	at, err := a.m.b.Put(ctx, piece.Name(), bytes.NewReader(object), piece.Size)
	if err == nil {
		err = a.m.stillThere(ctx, place)
	}
	if err != nil {
		return err
	}
	a.compareClocks(sent, at)
	a.progress(func(p *archived) { p.at = piece.To })
	a.small = append(a.small, smallPiece{piece, a.m.o.Now(), at})
	// If so, the next piece belongs to a new history: this one is whole up to its last record, and
	// no further.
	if p.Term() {
		a.progress(func(s *archived) { s.wall = max(s.wall, piece.Wall) })
		if err := a.putHead(ctx, place, a.terms.Before(a.at), 0); err != nil {
			return err
		}
	}
	return a.moveHold()
}

// pack reads the log from an offset on for a piece, which ends at the first record's end behind
// most bytes.
func (a *archiver) pack(ctx context.Context, from, end, most uint64) (*repo.Pack, error) {
	in, err := a.store.Log().ReadRaw(from)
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
		a.packer.Begin(from)
	}
	p, buf := a.packer, a.buf
	have := 0
	for p.To() < end && !p.Term() && (p.To()-from < most || !p.Whole()) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if have == len(buf) { // a large record
			buf = append(buf, make([]byte, min(len(buf), readBytes-len(buf)))...)
		}
		room := min(uint64(len(buf)), uint64(have+pieceOfWork), uint64(have)+end-in.Offset())
		n, err := in.Read(buf[have:room])
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		have += n
		taken, err := p.Add(buf[:have])
		if err != nil {
			return nil, fmt.Errorf("the log at offset %d can't be archived: %w", p.To(), err)
		}
		if n == 0 && taken == 0 && !p.Term() {
			return nil, fmt.Errorf("the log at offset %d can't be archived: it ends within a record", p.To())
		}
		have = copy(buf, buf[taken:have])
		runtime.Gosched() // clients come first
	}
	return p, nil
}

// putHead puts the head of the newest of the terms. A wall of 0 leaves what is promised as it was.
func (a *archiver) putHead(ctx context.Context, place *Place, terms repo.Terms, wall int64) error {
	if wall == 0 {
		wall = a.wall
	}
	head := &repo.Head{
		Line: a.line, Node: place.Node, Position: repo.Position{Terms: terms, Offset: a.at},
		Wall: wall, Slots: place.Slots, Holes: a.holes, Keep: int64(a.m.o.Settings().Keep / time.Second), Origin: a.m.origin,
	}
	term := terms.Last()
	if f := a.found; f != nil && f.Node != "" && f.Terms.Last() == term {
		// A new primary completes the term of the old one, which remains its writer.
		head.Node, head.Origin, head.Attached = f.Node, f.Origin, f.Attached
	}
	if head.Attached == 0 && a.attachedTerm == term {
		head.Attached = a.attached
	}
	sent := a.m.now()
	at, err := repo.PutAt(ctx, a.m.b, head)
	if err != nil {
		return err
	}
	a.compareClocks(sent, at)
	a.headed = term
	if a.attachedTerm != term {
		a.attachedTerm, a.attached = term, max(sent+a.skew.Load(), a.wall)
	}
	return nil
}

// clockError is by how much the storage's clock may differ without being believed: it tells whole
// seconds, and answers take their time.
const clockError = 2000

// compareClocks looks at when the storage says that an object was put, which was sent at the time
// sent.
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
	case now-sent > clockError: // it took too long to tell
		return
	}
	if before := a.skew.Swap(skew); before == 0 && skew != 0 {
		a.m.log.Warn("backup: this node's clock and the storage's differ; times of backups are by the storage's",
			"storage_ahead", time.Duration(skew)*time.Millisecond)
	}
}

const (
	waitPace   = 20 * time.Millisecond
	followWait = 500 * time.Millisecond
	timeWait   = 2 * time.Second
)

// WaitArchived returns when the bucket has the log of the store in use up to an offset.
func (m *Manager) WaitArchived(ctx context.Context, to engine.Offset) error {
	return m.waitArchive(ctx, func(s *archived) bool { return s.at >= to })
}

// waitTime returns when the archive tells that it has everything up to a time, by this node's
// clock, or when that takes too long. So the time of a named backup is mostly one that can be
// restored, too.
func (m *Manager) waitTime(ctx context.Context, wall int64) {
	ctx, cancel := context.WithTimeout(ctx, timeWait)
	defer cancel()
	_ = m.waitArchive(ctx, func(s *archived) bool { return s.wall >= wall+s.skew })
}

func (m *Manager) waitArchive(ctx context.Context, enough func(*archived) bool) error {
	for {
		s, changed := m.archive.state()
		if s.of == m.o.Store() && enough(&s) {
			return nil
		}
		m.archive.wake()
		select {
		case <-ctx.Done():
			if err := m.trouble.last(); err != nil {
				return fmt.Errorf("%w: %w", context.Cause(ctx), err)
			}
			return context.Cause(ctx)
		case <-changed:
			pace := waitPace
			if !m.o.Line.Place().Archives {
				pace = followWait // each look asks the storage
			}
			_ = throttle.Sleep(ctx, pace)
		}
	}
}

// termAt is the term of the record that begins at an offset.
func termAt(terms repo.Terms, at uint64) string { return terms.Before(at + 1).Last() }
