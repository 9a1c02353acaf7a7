package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine/wake"
)

// cutoverTimeout is how long a cutover waits for a source that neither answers nor sends anything.
const cutoverTimeout = 15 * time.Second

const retryInterval = 250 * time.Millisecond

var errIncomplete = errors.New("stopped before the copy was complete")

// Cutover ends the session. It returns nil only if the target has executed every write that the
// source had acknowledged when Cutover was called, and a comparison has found no difference:
//
//  1. Ask each primary for its offset, and wait until the target has executed the stream up to it,
//     and has made that durable.
//  2. Check that no slot has moved, no command has failed and no expiry has interfered.
//  3. Compare. Replication continues meanwhile, so that keys that still change can be rechecked.
//  4. Check that none of the copies has failed or restarted since step 1.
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
	uncertainty := s.checkCopies(ctx, copies)
	if uncertainty != nil && !errors.Is(uncertainty, errUnproven) {
		return uncertainty
	}
	before := s.writes.Load()
	first := s.followers[0]
	err := s.compare(ctx, first.link.state().addr, first.loader.Load().Primaries()[0], &s.plan, uncertainty)
	if s.writes.Load() != before {
		s.Log("warning: the source is still receiving writes; those after the cutover are not copied")
	}
	if err != nil {
		return err
	}
	return ignoreErr(s.checkCopies(ctx, copies), errUnproven)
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
