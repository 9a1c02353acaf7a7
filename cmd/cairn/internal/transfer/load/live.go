package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/server/wire"
)

// Live is a live copy of one or more sources. Cutover ends it.
type Live struct {
	sessions []*Session
	imports  *importSwitch
	release  func() // ends the claim on the scope

	ctx    context.Context
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup
}

// Follow starts to copy the source to the target. Any other sources share one keyspace with it, so
// no two of them may have the same key. Canceling ctx aborts the copy.
func (m *Migration) Follow(ctx context.Context, others ...wire.Endpoint) (*Live, error) {
	t, err := inspectTarget(ctx, m.Target)
	if err != nil {
		return nil, err
	}
	l := &Live{imports: &importSwitch{endpoint: m.Target}}
	if l.release, err = claimScope(ctx, &t, m.Scope); err != nil {
		return nil, err
	}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	sources := append([]wire.Endpoint{m.Source}, others...)
	for i, source := range sources {
		own := *m
		own.Source = source
		for j, peer := range sources {
			if j != i {
				own.peers = append(own.peers, compare.Server{Addr: peer.Addr, Dial: peer.Dial})
			}
		}
		s, err := own.prepareSession(ctx, t)
		if err != nil {
			return nil, l.close(err)
		}
		s.ctx, s.cancel, s.wg, s.imports = l.ctx, l.cancel, &l.wg, l.imports
		l.sessions = append(l.sessions, s)
	}
	for _, s := range l.sessions {
		if err := s.start(); err != nil {
			return nil, l.close(err)
		}
	}
	return l, nil
}

// Failed is closed when the copy has failed or was aborted. Cutover then returns the cause.
func (l *Live) Failed() <-chan struct{} { return l.ctx.Done() }

// Cutover ends the copy. It returns nil only if every session has concluded; see Session.conclude.
func (l *Live) Cutover() error {
	err := context.Cause(l.ctx)
	if err == nil {
		err = l.conclude()
	}
	for _, s := range l.sessions {
		if errors.Is(err, errIncomplete) {
			err = cmp.Or(s.copier.cause(), err)
		}
	}
	caller := context.WithoutCancel(l.ctx)
	if err = l.close(cmp.Or(context.Cause(l.ctx), err)); err != nil {
		return err
	}
	return l.sessions[0].saveCutover(caller)
}

// conclude repeats the sessions' cutovers if a source was written to while another was concluding.
func (l *Live) conclude() error {
	for {
		concluded := make([]*time.Time, len(l.sessions))
		group, ctx := errgroup.WithContext(l.ctx)
		for i, s := range l.sessions {
			group.Go(func() error {
				err := s.conclude(ctx)
				concluded[i] = s.lastWrite.Load()
				return err
			})
		}
		if err := group.Wait(); err != nil || len(l.sessions) == 1 {
			return err
		}
		written := false
		for i, s := range l.sessions {
			err := s.drain(l.ctx)
			if err == nil && s.lastWrite.Load() != concluded[i] {
				written, err = !s.Loss.Accepts(loss.Partial), s.tolerateWrites()
			}
			if err != nil {
				return err
			}
		}
		if !written {
			return nil
		}
	}
}

// close stops the sessions and takes the target out of import mode.
func (l *Live) close(err error) error {
	l.cancel(nil)
	l.wg.Wait()
	l.release()
	return errors.Join(err, l.imports.reset())
}

// progress is the state of one or more sessions.
type progress struct {
	commands, failed, compared int64
	// The feed reports its lag as a time, and replication in bytes.
	lagBytes int64
	lag      time.Duration

	// incomplete is set until the target has a whole copy, and copying also while a part is
	// repeated.
	incomplete, copying bool
	offline, comparing  bool
}

func (p *progress) add(other progress) {
	p.commands, p.failed, p.compared = p.commands+other.commands, p.failed+other.failed, p.compared+other.compared
	p.lagBytes, p.lag = p.lagBytes+other.lagBytes, max(p.lag, other.lag)
	p.copying, p.offline, p.comparing = p.copying || other.copying, p.offline || other.offline, p.comparing || other.comparing
}

// State describes the progress of the copy. phase changes less often than text: it omits the
// numbers.
func (l *Live) State() (text, phase string) {
	var p progress
	for _, s := range l.sessions {
		p.add(s.progress())
	}
	switch {
	case p.copying:
		text, phase = fmt.Sprintf("copying: %d commands", p.commands), "copying"
	case p.offline:
		text, phase = fmt.Sprintf("no link to the source: %d commands so far", p.commands), "lost"
	case p.comparing:
		text, phase = fmt.Sprintf("comparing: %d keys", p.compared), "comparing"
	case p.lagBytes > 0:
		text, phase = fmt.Sprintf("live, lag %d bytes: %d commands", p.lagBytes, p.commands), "behind"
	case p.lag >= time.Millisecond:
		text, phase = fmt.Sprintf("live, lag %d ms: %d commands", p.lag.Milliseconds(), p.commands), "behind"
	default:
		text, phase = fmt.Sprintf("live, lag 0: %d commands", p.commands), "caught up"
	}
	if p.failed > 0 {
		return fmt.Sprintf("%s; %d failed or left out, so the copy differs", text, p.failed), phase + ", failed"
	}
	return text, phase
}
