package standby

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	definitionsInterval = 5 * time.Second
	// drainTimeout limits one attempt to drain a fenced source.
	drainTimeout = 10 * time.Second
)

var errRolesChanged = errors.New("the roles have changed")

// session copies in one direction, as the writer of one generation.
type session struct {
	source, target *Cluster // target is the writer
	mirror         *load.Mirror
	logf           func(format string, args ...any)

	lastContact atomic.Pointer[time.Time] // with the source
	problem     atomic.Pointer[string]    // see progress.Problem

	definitionsMu wake.Mutex

	mu            wake.Mutex // orders the saves
	last          progress
	completeUntil time.Time
	state         string // as last logged
}

// copyUntilChange resumes the copy from the standby's progress. It returns nil when the source has
// become a standby.
func (r *runner) copyUntilChange(ctx context.Context, source, standby *Cluster, ofSource record) error {
	claimed, logf := r.claimed, r.logf
	from, err := standby.progress(ctx, source.ID, claimed.term)
	if err != nil {
		return err
	}
	s := &session{source: source, target: standby.asWriter(claimed.generation), logf: logf, last: from.progress, completeUntil: from.completeUntil}
	defer s.target.Close()
	s.last.Generation, s.last.Drained = claimed.generation, 0
	s.lastContact.Store(new(time.Now()))
	s.problem.Store(new(from.Problem))
	s.mirror = &load.Mirror{Source: source.reachable(), Target: s.target.reachable(), From: from.State, AcceptLoss: r.replace, Save: s.saveKeys, Log: logf}

	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { cancel(s.watchSource(ctx, ofSource)) })
	wg.Go(func() {
		for ctx.Err() == nil {
			_ = s.copyDefinitions(ctx) // it records the problem
			wake.Sleep(ctx, definitionsInterval)
		}
	})
	cancel(s.mirror.Run(ctx))
	wg.Wait()
	if err := context.Cause(ctx); !errors.Is(err, errRolesChanged) {
		return err
	}
	return nil
}

// saveKeys implements load.Mirror.Save.
func (s *session) saveKeys(ctx context.Context, m load.MirrorProgress) error {
	return s.save(ctx, func(p *progress) {
		p.State, p.Copying, p.Consistent = m.State, m.Copying, m.Consistent
		if !m.CompleteUntil.IsZero() {
			p.Complete, s.completeUntil = true, m.CompleteUntil
		}
	})
}

func (s *session) save(ctx context.Context, update func(*progress)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.last
	update(&p)
	p.Sequence++
	p.Connected, p.Nodes, p.Problem = time.Since(*s.lastContact.Load()) < maxLiveLag, s.source.knownNodes(), *s.problem.Load()
	shards, err := s.target.save(ctx, p, s.completeUntil)
	if err != nil {
		return err
	}
	s.last = p
	s.last.Shards = shards
	if state := (&saved{progress: p, lag: time.Since(s.completeUntil)}).state(); state != s.state {
		s.state = state
		s.logf("%s is %s", s.target, state)
	}
	return nil
}

// watchSource drains the source whenever a switchover has fenced it, until it becomes a standby.
func (s *session) watchSource(ctx context.Context, known record) error {
	for drained := uint64(0); wake.Sleep(ctx, pollInterval) == nil; {
		r, err := s.source.anyRecord(ctx)
		if err != nil || r.generation < known.generation {
			wake.Sleep(ctx, time.Second/2)
			continue
		}
		known = r
		s.lastContact.Store(new(time.Now()))
		if !r.leads() {
			return errRolesChanged
		}
		if r.role != epoch.RoleFenced || r.peer != s.target.ID || r.generation == drained {
			continue
		}
		if err := s.drain(ctx, r); err == nil {
			drained = r.generation
		} else if ctx.Err() == nil {
			s.logf("failed to copy the last writes of %s; retrying: %v", s.source, err)
			wake.Sleep(ctx, time.Second)
		}
	}
	return ctx.Err()
}

// drain records on the standby that it has everything from a fenced source. That needs no clock
// that the writer and the switchover would have to share.
func (s *session) drain(ctx context.Context, fenced record) error {
	limited, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	if err := s.source.enforce(limited, fenced); err != nil {
		return err
	}
	definitions := make(chan error, 1)
	go func() { definitions <- s.copyDefinitions(limited) }()
	if err := cmp.Or(s.mirror.Await(limited, time.Now()), <-definitions); err != nil {
		return err
	}
	return s.save(ctx, func(p *progress) { p.Drained = fenced.generation })
}

// copyDefinitions copies everything that is not a key.
func (s *session) copyDefinitions(ctx context.Context) error {
	s.definitionsMu.Lock()
	defer s.definitionsMu.Unlock()
	err := cmp.Or(copyFunctions(ctx, s.source, s.target), copySearch(ctx, s.source, s.target), copyUsers(ctx, s.source, s.target))
	problem := ""
	switch {
	case remote.Classify(err) != remote.Final: // an outage shows in the lag
		return err
	case err != nil:
		problem = err.Error()
	}
	if previous := s.problem.Swap(&problem); problem != "" && problem != *previous {
		s.logf("%s", problem)
	}
	return err
}
