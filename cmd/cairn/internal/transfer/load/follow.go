package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Session is a live copy of every primary of a source. Cutover ends it.
type Session struct {
	*Migration
	plan
	initial   target // the target at the start of the session
	followers []*follower
	imports   *importSwitch
	timeout   time.Duration // see cutoverTimeout
	verifier  *liveVerifier // nil if the user does without the comparison

	ctx    context.Context
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup

	// lastWrite is when the latest write of a client was read. Only drain adds deletions to it.
	lastWrite atomic.Pointer[time.Time]
	// lastDeletion and deletions describe the deletionCommands that have been read.
	lastDeletion atomic.Pointer[time.Time]
	deletions    atomic.Int64
	deletionMark *deletionMark // of the previous drain, if it could read the source's counters
	noCounters   bool          // the source denied them to the previous drain
	// writingSince is when the cutover first noticed that the source is still being written to.
	writingSince time.Time

	emptying sync.Mutex
	emptied  bool

	locating sync.Mutex
	current  wire.Topology // of a source cluster, after failovers
}

// Follow starts to replicate the source to the target. Canceling ctx aborts the session.
func (m *Migration) Follow(ctx context.Context) (*Session, error) {
	t, err := inspectTarget(ctx, m.Target)
	if err != nil {
		return nil, err
	}
	p, err := m.prepare(ctx, &t, true)
	if err != nil {
		return nil, err
	}
	if err := m.rehearseCutover(ctx, &p); err != nil {
		return nil, err
	}
	if err := m.checkReplace(ctx, p); err != nil {
		return nil, err
	}
	s := &Session{Migration: m, plan: p, initial: t, timeout: cutoverTimeout, current: p.source, imports: &importSwitch{endpoint: m.Target}}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	if m.verifies() {
		s.verifier = newLiveVerifier(s)
	}
	for _, shard := range p.source.Shards {
		l, err := s.openTarget(s.ctx)
		if err != nil {
			return nil, s.close(err)
		}
		f := &follower{session: s, link: newLink(m.Source, shard.Primary, m.Log)}
		if p.source.Cluster {
			f.shard = &shard
		}
		f.loader.Store(l)
		s.followers = append(s.followers, f)
		s.spawn(func() error { return f.run(s.ctx, l) })
	}
	if p.source.Cluster {
		s.spawn(s.watchSlots)
	}
	if s.verifier != nil {
		s.spawn(func() error { return s.verifier.keepUp(s.ctx) })
	}
	return s, nil
}

// spawn runs a task whose failure ends the session.
func (s *Session) spawn(task func() error) {
	s.wg.Go(func() {
		if err := task(); err != nil {
			s.cancel(err)
		}
	})
}

// Failed is closed when the session has failed or was aborted. Cutover then returns the cause.
func (s *Session) Failed() <-chan struct{} { return s.ctx.Done() }

// close stops the session and takes the target out of import mode.
func (s *Session) close(err error) error {
	s.cancel(nil)
	s.wg.Wait()
	return errors.Join(err, s.imports.reset())
}

// openTarget returns a new loader in import mode.
func (s *Session) openTarget(ctx context.Context) (*Loader, error) {
	addr, _, err := s.initial.locate(ctx)
	if err != nil {
		return nil, err
	}
	endpoint := s.Target
	endpoint.Addr = addr
	l, err := s.newLoader(ctx, endpoint)
	if err != nil {
		return nil, err
	}
	if err := l.startImport(s.imports); err != nil {
		return nil, l.Close(err)
	}
	return l, nil
}

// emptyOnce empties the target if Replace is set. It runs when the first snapshot arrives, so that
// nothing is deleted if the source rejects replication.
func (s *Session) emptyOnce(l *Loader) error {
	s.emptying.Lock()
	defer s.emptying.Unlock()
	if s.emptied {
		return nil
	}
	err := s.emptyTarget(l)
	s.emptied = err == nil
	return err
}

// rehearseCutover returns an error if the cutover would fail because the source is a replica whose
// primary cannot be queried.
func (m *Migration) rehearseCutover(ctx context.Context, p *plan) error {
	if p.source.Cluster {
		return nil
	}
	if _, err := primaryPosition(ctx, m.Source, m.Source.Addr, func(*wire.Conn) (position, error) { return position{}, nil }); err != nil {
		return fmt.Errorf("the cutover could not confirm the source's last writes: %w", err)
	}
	return nil
}

// locate asks the source cluster for its primaries, and moves the links to them.
func (s *Session) locate(ctx context.Context) (wire.Topology, error) {
	s.locating.Lock()
	addrs := append(nodes(&s.current), s.Source.Addr)
	s.locating.Unlock()
	var failed error
	for _, addr := range addrs {
		askCtx, cancel := context.WithTimeout(ctx, cutoverTimeout/3) // leaves time for other nodes
		now, err := sourceTopology(askCtx, s.Source, addr)
		cancel()
		if err != nil {
			failed = err
			continue
		}
		if !sameSlots(&s.source, &now) {
			return now, errSlotsMoved
		}
		s.locating.Lock()
		defer s.locating.Unlock()
		for i, shard := range now.Shards {
			if shard.Primary != s.current.Shards[i].Primary {
				s.followers[i].link.redirect(shard.Primary)
			}
		}
		s.current = now
		return now, nil
	}
	return wire.Topology{}, failed
}

// watchSlots returns an error when the source cluster has been resharded.
func (s *Session) watchSlots() error {
	const confirmations = 3 // a failover can leave slots without an owner for a moment
	for seen := 0; seen < confirmations; {
		if wake.Sleep(s.ctx, time.Second) != nil {
			return nil
		}
		if _, err := s.locate(s.ctx); errors.Is(err, errSlotsMoved) {
			seen++
		} else if err == nil {
			seen = 0
		}
	}
	return errSlotsMoved
}

// State describes the progress of the copy. phase changes less often than text: it omits the
// numbers.
func (s *Session) State() (text, phase string) {
	var loaded, lag int64
	for _, f := range s.followers {
		loaded += f.loader.Load().loaded.Load()
		lag += f.link.lag()
	}
	switch {
	case s.copying():
		text, phase = fmt.Sprintf("copying: %d commands", loaded), "copying"
	case slices.ContainsFunc(s.followers, func(f *follower) bool { return !f.link.online.Load() }):
		text, phase = fmt.Sprintf("no link to the source: %d commands so far", loaded), "lost"
	case s.verifier != nil && slices.ContainsFunc(s.followers, func(f *follower) bool { return f.compared.Load() != f.link.state().copy }):
		text, phase = fmt.Sprintf("comparing: %d keys", s.verifier.compared.Load()), "comparing"
	case lag == 0:
		text, phase = fmt.Sprintf("live, lag 0: %d commands", loaded), "caught up"
	default:
		text, phase = fmt.Sprintf("live, lag %d bytes: %d commands", lag, loaded), "behind"
	}
	if failed := s.failures(); failed > 0 {
		return fmt.Sprintf("%s; %d failed or left out, so the copy differs", text, failed), phase + ", failed"
	}
	return text, phase
}

// copying reports whether the target lacks the snapshot of some primary.
func (s *Session) copying() bool {
	return slices.ContainsFunc(s.followers, func(f *follower) bool { return f.link.state().applied < 0 })
}

// copies returns the current copy of each primary.
func (s *Session) copies() (all []*sourceCopy) {
	for _, f := range s.followers {
		all = append(all, f.link.state().copy)
	}
	return all
}

// failures counts the commands of the current copies that failed or were left out.
func (s *Session) failures() (n int64) {
	for _, f := range s.followers {
		n += f.loader.Load().failed.Load()
	}
	return n
}
