package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/engine/wake"
)

// cutoverTimeout is how long a cutover waits for a source that neither answers nor sends anything.
const cutoverTimeout = 15 * time.Second

// quietPeriod is how long a source must be without writes to count as stopped.
const quietPeriod = time.Second

const retryInterval = 250 * time.Millisecond

var errIncomplete = errors.New("stopped before the copy was complete")

// Cutover ends the session. It returns nil only if the source's clients have stopped, the target
// has executed all their writes, and each key has been compared since it last changed:
//
//  1. Ask each primary for its offset, and wait until the target has executed the stream up to it,
//     and has made that durable. Check that no slot has moved and no command has failed.
//  2. Repeat that until the source has had no write for quietPeriod.
//  3. Compare the pending keys, and copy those that differ again.
//  4. Repeat step 1. Go back to step 2 if a key differed or was written.
func (s *Session) Cutover() error {
	err := context.Cause(s.ctx)
	if err == nil {
		err = s.cutover(s.ctx)
	}
	if errors.Is(err, errIncomplete) {
		err = s.whyIncomplete()
	}
	if cause := context.Cause(s.ctx); cause != nil {
		err = cause
	}
	return s.close(err)
}

// whyIncomplete returns the fatal error that has ended a copy, or else errIncomplete. A follower
// drops its copy before it reports the error to the session.
func (s *Session) whyIncomplete() error {
	for _, f := range s.followers {
		if cause := context.Cause(f.loader.Load().ctx); isFatal(cause) {
			return cause
		}
	}
	return errIncomplete
}

func (s *Session) cutover(ctx context.Context) error {
	if s.copying() {
		return errIncomplete
	}
	s.Log("cutover: waiting for the source's last writes (press Ctrl-C again to abort)")
	if err := s.awaitQuiet(ctx); err != nil {
		return err
	}
	if s.verifier == nil {
		return s.checkEvictions(ctx, &s.plan)
	}
	return s.verifier.conclude(ctx)
}

// awaitQuiet drains the streams until the source has stopped receiving writes, or the user accepts
// the loss of further ones.
func (s *Session) awaitQuiet(ctx context.Context) error {
	for waits := 0; ; waits++ {
		start := time.Now()
		if err := s.drain(ctx); err != nil {
			return err
		}
		last := s.lastWrite.Load()
		if last == nil || start.Sub(*last) >= quietPeriod {
			return nil
		}
		if waits > 0 { // the writes that the first drain finds may precede the cutover
			if err := s.tolerateWrites(); err != nil || s.Loss.Accepts(loss.Partial) {
				return err
			}
		}
		if wake.Sleep(ctx, time.Until(last.Add(quietPeriod))) != nil {
			return context.Cause(ctx)
		}
	}
}

// tolerateWrites is called when the source has received a write during the cutover. It gives the
// user s.timeout to stop the remaining clients.
func (s *Session) tolerateWrites() error {
	if s.writingSince.IsZero() && !s.Loss.Accepts(loss.Partial) {
		s.writingSince = time.Now()
		s.Log("the source is still receiving writes; waiting up to %v for its clients to stop", s.timeout)
	}
	if time.Since(s.writingSince) < s.timeout {
		return nil
	}
	if s.noCounters && s.lastWrite.Load() == s.lastDeletion.Load() {
		return s.Loss.Check(loss.Partial, "the source is still deleting keys, and the target lacks the deletions after the cutover "+
			"(grant the source's user +info if the cause is expiry or eviction)")
	}
	return s.Loss.Check(loss.Partial, "the source is still receiving writes, and the target lacks those after the cutover")
}

// drainStreams is the part of drain that waits.
func (s *Session) drainStreams(ctx context.Context) error {
	if err := s.awaitAgreement(ctx); err != nil {
		return err
	}
	copies := make([]*sourceCopy, len(s.followers))
	group, groupCtx := errgroup.WithContext(ctx)
	for i, f := range s.followers {
		group.Go(func() (err error) {
			if copies[i], err = f.catchUp(groupCtx, i); err != nil {
				return err
			}
			return f.loader.Load().awaitDurable(groupCtx)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if err := s.awaitAgreement(ctx); err != nil {
		return err
	}
	switch err := s.checkCopies(ctx, copies); {
	case !errors.Is(err, errUnproven):
		return err
	case s.verifier == nil:
		return s.Loss.Check(loss.NoVerify, "%v", err)
	}
	// A write to a key that has expired too early makes it pending, and a failover of the target
	// repeats the comparison of all keys.
	return nil
}

// conclude runs the steps of a cutover that follow the first quiet period.
func (v *liveVerifier) conclude(ctx context.Context) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.session
	for repairs := 0; ; {
		before, kind := s.lastWrite.Load(), repairKind(repairs)
		out, err := v.advance(ctx, kind)
		if err == nil {
			err = s.drain(ctx)
		}
		if err != nil {
			return err
		}
		if s.lastWrite.Load() != before {
			if err := s.tolerateWrites(); err != nil {
				return err
			}
			if !s.Loss.Accepts(loss.Partial) {
				if err := s.awaitQuiet(ctx); err != nil {
					return err
				}
				continue
			}
			out.differing = out.stable // keys that keep changing may never match
		}
		switch holds, err := v.holds(ctx); {
		case err != nil:
			return err
		case holds && out.differing == 0:
			return v.finishLive(ctx)
		case kind == lastPass && out.differing > 0:
			return v.mismatch(out)
		case kind == lastPass:
			return errors.New("the copy is not verified: flushes, evictions or failovers keep interrupting the comparison")
		}
		repairs++
	}
}

// finishLive is finish for a source that may have changed since the comparison of all keys.
func (v *liveVerifier) finishLive(ctx context.Context) error {
	s := v.session
	if s.source.Cluster {
		if err := s.recopyLibraries(ctx); err != nil {
			return err
		}
	}
	var total int64
	for _, f := range s.followers {
		n, err := f.countSourceKeys(ctx)
		if err != nil { // INFO may be denied; the earlier count is then the only one
			return v.finish(ctx)
		}
		total += n
	}
	v.compared.Store(total)
	return v.finish(ctx)
}

// awaitAgreement waits until the primaries of a source cluster agree on the topology, and checks
// that their slots have not changed.
func (s *Session) awaitAgreement(ctx context.Context) error {
	if !s.source.Cluster {
		return nil
	}
	for deadline := time.Now().Add(s.timeout); ; {
		now, err := s.locate(ctx)
		if err == nil {
			err = s.checkCluster(ctx, &now)
		}
		if err == nil || errors.Is(err, errSlotsMoved) {
			return err
		}
		if time.Now().After(deadline) || wake.Sleep(ctx, retryInterval) != nil {
			return fmt.Errorf("the target may lack the last writes of the source: %w", err)
		}
	}
}

// checkCopies verifies that the followers are still applying the given copies without failures. It
// returns errUnproven only if nothing else is wrong.
func (s *Session) checkCopies(ctx context.Context, copies []*sourceCopy) (unproven error) {
	for i, f := range s.followers {
		if err := f.loader.Load().checkImport(ctx); errors.Is(err, errUnproven) {
			unproven = err
		} else if err != nil {
			return fmt.Errorf("the target failed during the cutover: %w", err)
		}
		if n := s.failures(); n > 0 {
			return fmt.Errorf("%d commands failed or were left out, so the copy differs", n)
		}
		// This check is last because a new copy resets the count of failures.
		if f.link.state().copy != copies[i] {
			return errIncomplete
		}
	}
	return unproven
}

// catchUp waits until the target has everything that the primary of a shard has now, and returns
// the copy for which that holds.
func (f *follower) catchUp(ctx context.Context, shard int) (*sourceCopy, error) {
	var (
		want, last position
		askedAt    string // the link's replication ID when want was requested
		cause      error
	)
	for deadline := time.Now().Add(f.session.timeout); ; {
		state := f.link.state()
		if state.applied < 0 {
			return nil, errIncomplete
		}
		got := state.received
		switch {
		case want.id == got.id && state.applied >= want.offset:
			return state.copy, nil
		case want.id == got.id && (got.offset >= want.offset || got != last):
			// Extend the deadline: either the source is still sending, or only the target is
			// behind, and the target has its own timeouts.
			last, deadline = got, time.Now().Add(f.session.timeout)
		case time.Now().After(deadline):
			return nil, unconfirmed(&state, want, cause)
		case want.id == "" || want.id != got.id && askedAt != got.id:
			if cause != nil {
				_ = wake.Sleep(ctx, retryInterval)
			}
			askedAt = got.id
			if want, cause = f.sourcePosition(ctx, shard, state.addr); cause != nil {
				want = position{}
			}
		}
		if wake.Sleep(ctx, 5*time.Millisecond) != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// sourcePosition returns the position of a shard's current primary. addr is the node that the link
// last connected to, which in a cluster may have been replaced as primary without knowing it.
func (f *follower) sourcePosition(ctx context.Context, shard int, addr string) (position, error) {
	if f.shard != nil {
		now, err := f.session.locate(ctx)
		if err != nil {
			return position{}, err
		}
		addr = now.Shards[shard].Primary
	}
	return primaryPosition(ctx, f.session.Source, addr, positionBySync)
}

func unconfirmed(state *linkState, want position, cause error) error {
	switch {
	case cause != nil:
	case want.id != state.received.id:
		cause = errors.New("its replication history has changed")
	default:
		cause = fmt.Errorf("%d bytes of its stream have not arrived", want.offset-state.received.offset)
	}
	return fmt.Errorf("the target may lack the last writes of %s: %w", state.addr, cause)
}
