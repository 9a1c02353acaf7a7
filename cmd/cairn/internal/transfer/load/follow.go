package load

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// Session is the live copy of one source.
type Session struct {
	*Migration
	plan
	initial  target // the target at the start of the session
	copier   copier
	imports  *importSwitch
	timeout  time.Duration // see cutoverTimeout
	verifier *liveVerifier // nil if the user does without the comparison

	// inUse is set if the session resumes after a cutover, until the comparison has shown that no
	// application has written to the target since.
	inUse  atomic.Bool
	cursor cursorFile // as it was last saved

	// ctx and cancel belong to the Live, so the failure of one session ends all.
	ctx    context.Context
	cancel context.CancelCauseFunc
	wg     *sync.WaitGroup

	// lastWrite is when the latest write of a client was read. Only drain adds deletions to it.
	lastWrite atomic.Pointer[time.Time]
	// deletions counts the changes that expiry or eviction may have caused, and lastDeletion is
	// when the latest one of a selected key was read.
	lastDeletion atomic.Pointer[time.Time]
	deletions    atomic.Int64
	deletionMark *deletionMark // of the previous drain, if it could read the source's counters
	noCounters   bool          // the source denied them to the previous drain
	// writingSince is when the cutover first noticed that the source is still being written to.
	writingSince time.Time
}

// copier moves the data of a Session.
type copier interface {
	progress() progress
	// epoch describes what a comparison depends on, as far as the source and the copy are
	// concerned. It returns errIncomplete during a copy.
	epoch() (string, error)
	// primaries returns the source's nodes that are being followed.
	primaries(context.Context) ([]string, error)
	// awaitApplied waits until the target has executed what has been received from the source.
	awaitApplied(context.Context) error
	// drain waits until the writes that the source has acknowledged are durable on the target.
	drain(context.Context) error
	// recopy gives keys the values that they have on the source.
	recopy(context.Context, []staleKey) error
	// finish copies what the source has besides keys, after its clients have stopped.
	finish(context.Context) error
	// cause returns the error that has ended the copy, if the session may not have it yet.
	cause() error
}

// prepareSession checks that the source can be followed, and changes nothing.
func (m *Migration) prepareSession(ctx context.Context, t target) (*Session, error) {
	how := byReplication
	// prepare reports a source that cannot be reached.
	_ = withConn(ctx, m.Source, m.Source.Addr, func(conn *wire.Conn) error {
		hasFeed, err := supports(conn, "CAIRN.CHANGES")
		if hasFeed {
			how = byFeed
		}
		return err
	})
	p, err := m.prepare(ctx, &t, how)
	switch {
	case err != nil:
	case how == byFeed:
		_, err = m.mirror().StateNow(ctx)
	case m.CursorFile != "":
		err = errors.New("--cursor-file needs a source that is a Cairn node: Redis keeps too little of its log")
	default:
		err = m.rehearseCutover(ctx, &p)
	}
	if err == nil {
		err = m.checkCursorFiles(ctx)
	}
	if err == nil {
		err = m.checkReplace(ctx, p)
	}
	return &Session{Migration: m, plan: p, initial: t, timeout: cutoverTimeout}, err
}

func (s *Session) start() (err error) {
	if s.inUse.Store(s.resumed.CutOver); s.verifies() {
		s.verifier = newLiveVerifier(s)
	}
	if s.method == byFeed {
		err = s.startFeed()
	} else {
		err = s.startReplication()
	}
	if err == nil && s.verifier != nil {
		s.spawn(func() error { return s.verifier.keepUp(s.ctx) })
	}
	return err
}

// noteWrite records a write to a selected key that a client has made.
func (s *Session) noteWrite() { s.lastWrite.Store(new(time.Now())) }

// noteDeletion records a change that expiry or eviction may have caused.
func (s *Session) noteDeletion(selected bool) {
	if s.deletions.Add(1); selected {
		s.lastDeletion.Store(new(time.Now()))
	}
}

// spawn runs a task whose failure ends the session.
func (s *Session) spawn(task func() error) {
	s.wg.Go(func() {
		if err := task(); err != nil {
			s.cancel(err)
		}
	})
}

// openTarget returns a new loader in import mode.
func (s *Session) openTarget(ctx context.Context) (*Loader, error) {
	l, err := s.initial.openLoader(ctx, s.imports)
	if err == nil {
		s.configure(l)
	}
	return l, err
}

// progress describes the session's copy and comparison.
func (s *Session) progress() progress {
	p := s.copier.progress()
	if v := s.verifier; v != nil {
		epoch, _ := s.copier.epoch()
		verified := v.verified.Load()
		p.comparing, p.compared = verified == nil || *verified != epoch, v.compared.Load()
	}
	return p
}
