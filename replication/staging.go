package replication

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// stagedLifetime is how long a partial copy is kept for a repair that resumes it.
	stagedLifetime = 15 * time.Minute
	// stagedPoll is how often free space is checked during that time.
	stagedPoll = time.Second
)

var errNoSpace = errors.New("replication: not enough disk space")

// stagingUse is a purpose for which the directories of engine.Incoming are claimed. A use preempts
// the lower ones.
type stagingUse int

const (
	useExpiry stagingUse = iota
	useRepair
	useSync // the link is replacing or rewinding the store
	useNone // the link has stopped
)

// conflict returns the error for a repair that this use rejects or preempts.
func (u stagingUse) conflict() error {
	return fmt.Errorf("%w: %s", ErrRepairPreempted, [...]string{
		useExpiry: "a partial copy is being removed",
		useRepair: "another repair is running",
		useSync:   "the replica is resynchronizing with its primary",
		useNone:   "the node has changed its role or primary, or is shutting down",
	}[u])
}

// staging grants exclusive use of the directories of engine.Incoming, and the right to replace the
// store.
type staging struct {
	mu    sync.Mutex
	owner *stagingClaim
}

type stagingClaim struct {
	use      stagingUse
	cancel   context.CancelCauseFunc
	released chan struct{}
}

// claim cancels a lower use and waits for its release. It fails if the current use is not lower.
// The returned context is cancelled if the claim is preempted in turn.
func (s *staging) claim(ctx context.Context, use stagingUse) (_ context.Context, release func(), err error) {
	s.mu.Lock()
	previous := s.owner
	if previous != nil && previous.use >= use {
		s.mu.Unlock()
		return nil, nil, previous.use.conflict()
	}
	ctx, cancel := context.WithCancelCause(ctx)
	c := &stagingClaim{use, cancel, make(chan struct{})}
	s.owner = c
	s.mu.Unlock()
	if previous != nil {
		previous.cancel(use.conflict())
		<-previous.released
	}
	return ctx, func() {
		cancel(nil)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.owner == c {
			s.owner = nil
		}
		close(c.released)
	}, nil
}

// expireStaged removes a partial copy in the background after stagedLifetime, or as soon as disk
// space is short, unless a repair or a sync takes it over first.
func (l *link) expireStaged() {
	m := l.m
	dir, _ := engine.Incoming(m.o.Dir, m.o.FS)
	if _, err := m.o.FS.Stat(dir); err != nil {
		return
	}
	ctx, release, err := l.staging.claim(context.Background(), useExpiry)
	if err != nil {
		return
	}
	go func() {
		defer release()
		for began := time.Now(); wake.Sleep(ctx, stagedPoll) == nil; {
			if time.Since(began) >= stagedLifetime || m.checkRepairSpace(0) != nil {
				m.discardStaged(ctx)
				return
			}
		}
	}()
}

// discardInBackground removes the staged files until stopDiscarding is called. Freeing a large copy
// takes minutes, which a failover must not wait for. The caller holds roleMu, and there is no link.
func (m *Manager) discardInBackground() {
	m.stopDiscarding()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { m.discardStaged(ctx) })
	m.stopDiscarding = func() {
		cancel()
		wg.Wait()
	}
}

// discardStaged removes the staged files one at a time, until ctx is done.
func (m *Manager) discardStaged(ctx context.Context) {
	m.mu.Lock()
	replacing := m.replacing
	m.mu.Unlock()
	if replacing { // the store failed to reopen, so the next start may have to install these files
		return
	}
	store, log := engine.Incoming(m.o.Dir, m.o.FS)
	for _, dir := range []string{log, store} {
		names, _ := m.o.FS.List(dir) // DiscardIncoming reports failures
		for i := 0; i < len(names) && ctx.Err() == nil; i++ {
			_ = m.o.FS.Remove(m.o.FS.PathJoin(dir, names[i]))
		}
	}
	if m.removeOutgoing(ctx.Done()); ctx.Err() != nil {
		return
	}
	if err := engine.DiscardIncoming(m.o.Dir, m.o.FS); err != nil {
		m.o.Logger.Warn("replication: failed to remove a partial copy of the primary's store", "err", err)
	}
}

func (m *Manager) removeOutgoing(stop <-chan struct{}) {
	if err := engine.RemoveOutgoing(m.o.Dir, m.o.FS, stop); err != nil {
		m.o.Logger.Warn("replication: failed to remove the files of a replaced store", "err", err)
	}
}

// checkRepairSpace fails if writing this many bytes would bring the store close to its free space
// reserve. The margin covers the writes between two checks, and a new segment for each log.
func (m *Manager) checkRepairSpace(bytes uint64) error {
	_, reserve := m.Store().DiskSpace()
	return m.checkSpace("a repair", bytes+reserve+reserve/4+2*uint64(m.o.LogSegmentBytes))
}

// checkSpace fails if less than need bytes are free, even without the retained log. It succeeds if
// the file system cannot report its usage.
func (m *Manager) checkSpace(purpose string, need uint64) error {
	store := m.Store()
	retained := store.RetainedLogBytes()
	u, err := m.o.FS.GetDiskUsage(m.o.Dir)
	if err == nil && need > u.AvailBytes && need <= u.AvailBytes+retained {
		store.ReleaseRetainedLog(need)
		u, err = m.o.FS.GetDiskUsage(m.o.Dir)
	}
	if err == nil && need > u.AvailBytes {
		return fmt.Errorf("%w for %s: %d MiB free, %d MiB needed", errNoSpace, purpose, u.AvailBytes>>20, need>>20)
	}
	return nil
}
