package load

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/engine/wake"
)

// cutoverTimeout is how long a cutover waits for a source that neither answers nor sends anything.
const cutoverTimeout = 15 * time.Second

// quietPeriod is how long a source must be without writes to count as stopped.
const quietPeriod = time.Second

const retryInterval = 250 * time.Millisecond

var errIncomplete = errors.New("stopped before the copy was complete")

// conclude returns nil only if the source's clients have stopped, the target has executed all their
// writes, and each key has been compared since it last changed:
//
//  1. Ask each primary for its offset, and wait until the target has executed the stream up to it,
//     and has made that durable. Check that no slot has moved and no command has failed.
//  2. Repeat that until the source has had no write for quietPeriod.
//  3. Compare the pending keys, and copy those that differ again.
//  4. Repeat step 1. Go back to step 2 if a key differed or was written.
func (s *Session) conclude(ctx context.Context) error {
	if s.copier.progress().incomplete {
		return errIncomplete
	}
	s.Log("cutover: waiting for the source's last writes (press Ctrl-C again to abort)")
	if err := s.awaitQuiet(ctx); err != nil {
		return err
	}
	if s.verifier == nil {
		return cmp.Or(s.copier.finish(ctx), s.checkEvictions(ctx, &s.plan))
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
			if err := s.copier.finish(ctx); err != nil {
				return err
			}
			v.recount(ctx)
			return v.finish(ctx)
		case kind == lastPass && out.differing > 0:
			return v.mismatch(out)
		case kind == lastPass:
			return errors.New("the copy is not verified: flushes, evictions or failovers keep interrupting the comparison")
		}
		repairs++
	}
}

// recount updates the number of keys, which may have changed since they were all compared. The
// earlier count remains if the source cannot supply one.
func (v *liveVerifier) recount(ctx context.Context) {
	addrs, err := v.session.copier.primaries(ctx)
	var total, n int64
	for i := 0; i < len(addrs) && err == nil; i++ {
		n, err = v.countSourceKeys(ctx, addrs[i])
		total += n
	}
	if err == nil && !v.Scope.IsPartial() {
		v.compared.Store(total)
	}
}
