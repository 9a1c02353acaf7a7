package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	sampleKeys = 1000
	// sampleTime ends the sample early, because each key that keeps changing takes seconds.
	sampleTime = 10 * time.Second
	// drainPoll is how often a switchover reads the standby's progress.
	drainPoll = 10 * time.Millisecond
)

// SwitchoverResult describes a switchover.
type SwitchoverResult struct {
	// Switched is set once the former standby is active.
	Switched bool `json:"switched"`
	// PauseMillis is the time for which this command has kept both clusters from accepting writes.
	PauseMillis int64 `json:"pause_ms"`
}

type switchover struct {
	Options
	from, to *Cluster
	wait     time.Duration
}

// Switchover makes the standby to active, and from its standby, without losing a write. If the
// standby does not have the last writes within wait, from resumes. Calling it again finishes an
// interrupted switchover.
//
// The order of the changes ensures that at most one cluster accepts writes:
//
//	from      to
//	active    standby
//	fenced    standby   the writer drains from; this step can be undone
//	standby   standby   from has the higher term
//	standby   active
func Switchover(ctx context.Context, from, to *Cluster, wait time.Duration, o Options) (result SwitchoverResult, err error) {
	s := &switchover{o, from, to, wait}
	ofFrom, ofTo, err := records(ctx, from, to)
	if err != nil {
		return result, err
	}
	if ofFrom.follows(to) && ofTo.role == epoch.RoleActive {
		o.Logf("%s is already active.", to)
		return SwitchoverResult{Switched: true}, s.awaitReversal(ctx)
	}
	if err := s.check(ctx, ofFrom, ofTo); err != nil {
		return result, err
	}
	if ok, err := o.Approve(fmt.Sprintf("%s stops accepting writes, and becomes the standby. %s becomes active.", from, to)); !ok {
		return result, err
	}
	began := time.Now()
	if ofFrom.leads() {
		if ofFrom, err = s.handOver(ctx, ofFrom, ofTo); err != nil {
			return result, err
		}
	}
	if err := to.activate(ctx, ofTo, from.ID, ofFrom.term); err != nil {
		return result, fmt.Errorf("both clusters may reject writes until you repeat this command: %w", err)
	}
	result = SwitchoverResult{Switched: true, PauseMillis: time.Since(began).Milliseconds()}
	o.Logf("%s is active. Writes were paused for %v.", to, time.Since(began).Round(time.Millisecond))
	return result, s.awaitReversal(ctx)
}

// check returns an error unless a switchover can start or continue.
func (s *switchover) check(ctx context.Context, ofFrom, ofTo record) error {
	switch {
	case !ofTo.follows(s.from):
	case ofFrom.role == epoch.RoleActive && ofFrom.term >= ofTo.term:
		return s.checkStandby(ctx)
	case ofFrom.role == epoch.RoleFenced && ofFrom.peer == s.to.ID && ofFrom.term >= ofTo.term:
		return nil
	case ofFrom.follows(s.to) && ofFrom.term > ofTo.term:
		p, err := s.to.progress(ctx, s.from.ID, ofTo.term)
		if err == nil && p.Drained == 0 {
			err = fmt.Errorf("%s has lost writes since the switchover was interrupted: promote %s instead", s.to, s.from)
		}
		return err
	}
	return fmt.Errorf("the first address must be the active cluster, and the second its standby: %s, and %s", ofFrom.describe(s.from), ofTo.describe(s.to))
}

func (s *switchover) checkStandby(ctx context.Context) error {
	status, err := s.to.Status(ctx)
	if err = cmp.Or(err, status.Err()); err != nil {
		return err
	}
	side := func(c *Cluster) compare.Server {
		e := c.reachable()
		return compare.Server{Addr: e.Addr, Dial: e.Dial}
	}
	// The drain copies the functions. A key that never stops changing is unverified, and no fault.
	limited, cancel := context.WithTimeout(ctx, sampleTime)
	defer cancel()
	result, err := compare.Run(limited, side(s.from), side(s.to), compare.Options{Sample: sampleKeys, SkipFunctions: true})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && (limited.Err() == nil || result.Keys == 0):
		return s.Losses.Check(loss.NoVerify, "the clusters could not be compared (%v)", err)
	case result.Different > 0:
		return s.Losses.Check(loss.NoVerify, "the standby differs in %s of a sample, such as %s", human.Count(result.Different, "key", "keys"), result.Differences[0])
	}
	s.Logf("The standby is live, and a sample of its keys matches.")
	return nil
}

// handOver makes the active cluster a standby, and returns its record. If it fails, it lifts the
// fence.
func (s *switchover) handOver(ctx context.Context, fenced, ofTo record) (standby record, err error) {
	if fenced.role != epoch.RoleFenced {
		if fenced, err = s.from.change(ctx, fenced, epoch.RoleFenced, s.to.ID, fenced.term); err != nil {
			return standby, fmt.Errorf("failed to fence %s; if it rejects writes, repeat this command: %w", s.from, err)
		}
	}
	if err = s.prepareReversal(ctx, fenced, ofTo); err == nil {
		if standby, err = s.from.change(ctx, fenced, epoch.RoleStandby, s.to.ID, fenced.term+1); err == nil {
			return standby, nil
		}
	}
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if now, _ := s.to.anyRecord(limited); now.leads() {
		return standby, fmt.Errorf("%s has been promoted meanwhile, so %s needs cairn standby rejoin: %w", s.to, s.from, err)
	}
	if failed := s.from.activate(ctx, fenced, fenced.peer, fenced.term); failed != nil {
		return standby, fmt.Errorf("%w; %s may reject writes until you repeat this command: %w", err, s.from, failed)
	}
	return standby, fmt.Errorf("the switchover was canceled, and %s accepts writes again: %w", s.from, err)
}

// prepareReversal waits until the clusters are equal, and then stores the standby's own position on
// the fenced cluster.
func (s *switchover) prepareReversal(ctx context.Context, fenced, ofTo record) error {
	ctx, cancel := context.WithTimeout(ctx, s.wait)
	defer cancel()
	if err := s.awaitDrain(ctx, fenced, ofTo); err != nil {
		return err
	}
	reverse := load.Mirror{Source: s.to.reachable(), Target: s.from.reachable()}
	state, err := reverse.StateNow(ctx)
	if err != nil {
		return err
	}
	// The position would miss the writes of clients if it followed a promotion.
	switch now, err := s.to.record(ctx); {
	case err != nil:
		return err
	case !now.follows(s.from) || now.term != ofTo.term:
		return errors.New("another command has changed the role of the standby")
	}
	return s.from.reset(ctx, s.to, fenced, fenced.term+1, state)
}

func (s *switchover) awaitDrain(ctx context.Context, fenced, ofTo record) error {
	cause := "see the log of cairn standby run"
	for {
		switch p, err := s.to.progress(ctx, s.from.ID, ofTo.term); {
		case err == nil && p.Drained == fenced.generation && !p.Copying:
			return nil
		case err == nil:
			cause = cmp.Or(p.Problem, cause)
		case ctx.Err() == nil:
			cause = err.Error()
		}
		if err := wake.Sleep(ctx, drainPoll); errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return fmt.Errorf("the standby has not received the last writes within %v: %s", s.wait, cause)
		} else if err != nil {
			return err
		}
	}
}

// awaitReversal verifies that the new active cluster has a live standby.
func (s *switchover) awaitReversal(ctx context.Context) error {
	err := s.from.retry(ctx, func() error {
		status, err := s.from.Status(ctx)
		return cmp.Or(err, status.Err())
	})
	if err != nil {
		return fmt.Errorf("%s is active, but %s does not follow it yet: %w", s.to, s.from, err)
	}
	s.Logf("%s is its live standby.", s.from)
	return nil
}
