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

func (r *replication) drain(ctx context.Context) error {
	if err := r.awaitAgreement(ctx); err != nil {
		return err
	}
	copies := make([]*sourceCopy, len(r.followers))
	group, groupCtx := errgroup.WithContext(ctx)
	for i, f := range r.followers {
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
	if err := r.awaitAgreement(ctx); err != nil {
		return err
	}
	switch err := r.checkCopies(ctx, copies); {
	case !errors.Is(err, errUnproven):
		return err
	case r.verifier == nil:
		return r.Loss.Check(loss.NoVerify, "%v", err)
	}
	// A write to a key that has expired too early makes it pending, and a failover of the target
	// repeats the comparison of all keys.
	return nil
}

// awaitAgreement waits until the primaries of a source cluster agree on the topology, and checks
// that their slots have not changed.
func (r *replication) awaitAgreement(ctx context.Context) error {
	if !r.source.Cluster {
		return nil
	}
	for deadline := time.Now().Add(r.timeout); ; {
		now, err := r.locate(ctx)
		if err == nil {
			err = r.checkCluster(ctx, &now)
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
func (r *replication) checkCopies(ctx context.Context, copies []*sourceCopy) (unproven error) {
	for i, f := range r.followers {
		if err := f.loader.Load().checkImport(ctx); errors.Is(err, errUnproven) {
			unproven = err
		} else if err != nil {
			return fmt.Errorf("the target failed during the cutover: %w", err)
		}
		if n := r.failures(); n > 0 {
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
		now, err := f.replication.locate(ctx)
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
