package durability

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// This file has the faults that stop, start and stall nodes.

// unsyncedPeriod bounds the age of the writes that a power failure loses with appendfsync everysec.
const unsyncedPeriod = 2 * time.Second

func (r *round) stop(m int) error {
	r.stopped[m], r.behind[m] = true, true
	if err := r.Testbed.Stop(m); err != nil && !r.diskIsFaulty(m) {
		return fmt.Errorf("stopping node%d: %w", m, err)
	}
	return nil
}

func (r *round) kill(m int) error {
	r.halt(m)
	return nil
}

func (r *round) halt(m int) {
	r.stopped[m], r.behind[m] = true, true
	r.Testbed.Kill(m)
}

// powerOff only kills the node if it may have the last copy of a write that must not be lost.
func (r *round) powerOff(m int) error {
	if r.needsUnsyncedCopies() {
		return r.kill(m)
	}
	r.stopped[m], r.behind[m] = true, true
	r.Testbed.PowerOff(m)
	if !r.syncAlways {
		r.noteErased(m, time.Now().Add(-unsyncedPeriod))
		r.noteDestroyed()
	}
	return nil
}

// needsUnsyncedCopies reports whether the round has already cost one of the two copies that
// replication-acks guarantees, while the other one may not be synced.
func (r *round) needsUnsyncedCopies() bool {
	return r.acks > 0 && !r.syncAlways && (len(r.report.erased) > 0 || r.destroyed != none)
}

// noteErased records that a fault has removed a machine's writes since some time from its disk.
func (r *round) noteErased(m int, since time.Time) {
	// A reply may still be on its way to the client.
	r.report.erased = append(r.report.erased, erasure{m, since, time.Now().Add(time.Second)})
}

// noteDestroyed records that no other machine need have the writes of the latest noteErased.
func (r *round) noteDestroyed() {
	r.report.destroyed = append(r.report.destroyed, r.report.erased[len(r.report.erased)-1])
}

// vanish cuts the power without resetting the connections of the other nodes.
func (r *round) vanish(m int) error {
	if err := r.isolate(m); err != nil {
		return err
	}
	return r.powerOff(m)
}

func (r *round) loseZone(of int) (err error) {
	for _, m := range r.running(r.inUse) {
		if Zone(m) == Zone(of) {
			err = errors.Join(err, r.powerOff(m))
		}
	}
	return err
}

// killTwo kills members of two shards at the same time.
func (r *round) killTwo(context.Context) error {
	for _, i := range r.rng.Perm(len(r.shards))[:min(2, len(r.shards))] {
		r.halt(pick(r.rng, r.shards[i]))
	}
	return nil
}

func (r *round) killAll(context.Context) error {
	for _, m := range r.shuffled(r.running(r.inUse)) {
		r.halt(m)
	}
	return nil
}

// blackout cuts the power of all machines for a long time. One primary does not return.
// No replica falls behind, because no primary accepts writes meanwhile.
func (r *round) blackout(ctx context.Context) (err error) {
	behind, lost := maps.Clone(r.behind), r.anyShard().primary()
	for _, m := range r.running(r.inUse) {
		err = errors.Join(err, r.powerOff(m))
	}
	r.behind, behind[lost] = behind, true
	return errors.Join(err, r.outlast(ctx), r.start(r.shuffled(without(r.inUse, lost))...))
}

// longFault exceeds the period of bounded loss and the timeouts of the nodes by far.
const longFault = 15 * time.Second

// outlast lets the faults so far persist for a long time.
func (r *round) outlast(ctx context.Context) error { return wake.Sleep(ctx, longFault) }

// restartAll shuts all nodes down and starts them again, both in random order.
func (r *round) restartAll(ctx context.Context) (err error) {
	for _, m := range r.shuffled(r.running(r.inUse)) {
		err = errors.Join(err, r.stop(m), wake.Sleep(ctx, r.delay()/2))
	}
	for _, m := range r.shuffled(r.inUse) {
		err = errors.Join(err, wake.Sleep(ctx, 2*r.delay()), r.start(m))
	}
	return err
}

// start starts those of the machines that were stopped on purpose, except for a restored one.
func (r *round) start(machines ...int) error {
	for _, m := range machines {
		if !r.stopped[m] || r.has(m, restored) {
			continue
		}
		switch err := r.Testbed.Start(m); {
		case err == nil:
			delete(r.stopped, m)
			r.restarted = append(r.restarted, m)
		case r.explainsFailure(m, err):
			r.Logf("node%d failed to start on its faulty disk: %v", m, err)
		default:
			return fmt.Errorf("starting node%d: %w", m, err)
		}
	}
	return nil
}

func (r *round) startOne(context.Context) error {
	down := without(r.inUse, r.running(r.inUse)...)
	if len(down) == 0 {
		return errSkipped
	}
	return r.start(pick(r.rng, down))
}

// swap ends a primary and starts its stopped replicas, so that a stale replica may be promoted.
func swap(end func(*round, int) error) injector {
	return func(r *round, ctx context.Context) error {
		s := r.anyShard()
		if err := r.onOneOf(s[:1], end); err != nil {
			return err
		}
		return errors.Join(r.start(s.replicas()...), wake.Sleep(ctx, failoverTime/2))
	}
}

// swapStale kills a primary whose replicas lack more writes than a failover may lose.
func (r *round) swapStale(ctx context.Context) error {
	s := r.anyShard()
	for _, m := range r.running(s.replicas()) {
		if !r.scripted && r.rng.IntN(3) == 0 || r.throttle(s.primary(), m) != nil {
			r.halt(m)
		}
	}
	r.congest(ctx, s.primary(), longFault*4/3)
	err := r.outlast(ctx)
	r.halt(s.primary())
	return errors.Join(err, r.start(s.replicas()...), wake.Sleep(ctx, 2*failoverTime))
}

// changePorts kills a node, and gives it and some of the other stopped nodes new ports. The first
// machine keeps its port, so that the nodes can find each other.
func (r *round) changePorts(m int) error {
	if r.command != nil || r.destroyed != none || m == 0 {
		return errSkipped
	}
	for _, other := range append([]int{m}, without(r.inUse, 0, m)...) {
		if other == m || r.stopped[other] && r.rng.IntN(3) == 0 {
			if err := r.Testbed.ChangePort(other); err != nil {
				return err
			}
			r.halt(other)
		}
	}
	return nil
}

func (r *round) pause(m int) error {
	r.hinder(m)
	return r.Testbed.Pause(m)
}

// stutter pauses a node repeatedly for about the node timeout.
func (r *round) stutter(m int) (err error) {
	for range 3 {
		err = errors.Join(err, r.pause(m))
		time.Sleep(time.Second/2 + upTo(r.rng, time.Second))
		err = errors.Join(err, r.Testbed.Resume(m))
		time.Sleep(upTo(r.rng, time.Second/5))
	}
	return err
}

func (r *round) lag(m int) error {
	r.hinder(m)
	return r.Testbed.Lag(m, 50*time.Millisecond+upTo(r.rng, 400*time.Millisecond))
}

func (r *round) slowRaft(m int) error {
	r.hinder(m)
	return r.Testbed.SlowSyncs(m, upTo(r.rng, time.Second))
}

// stepClock sets a clock forward or back by up to two hours, which is less than log-retention. The
// node table reads the clock only at startup, so the node may restart too.
func (r *round) stepClock(m int) error {
	limit := pick(r.rng, []time.Duration{time.Minute, 2 * time.Hour})
	if err := r.Testbed.StepClock(m, upTo(r.rng, 2*limit)-limit); err != nil || r.rng.IntN(2) == 0 {
		return err
	}
	return errors.Join(r.stop(m), r.start(m))
}
