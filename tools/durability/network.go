package durability

import (
	"context"
	"errors"
	"time"
)

// slowLinkRate is the bandwidth of a slow link, in bytes per second.
const slowLinkRate = 16 << 10

// cut drops the traffic from some machines to others.
func (r *round) cut(from, to []int) error {
	for _, a := range from {
		for _, b := range to {
			if err := r.Testbed.Cut(a, b); err != nil {
				return err
			}
		}
	}
	r.Logf("dropping the traffic from %v to %v", from, to)
	return nil
}

func (r *round) partition(some ...int) error {
	r.hinder(some...)
	others := without(r.machines(), some...)
	return errors.Join(r.cut(some, others), r.cut(others, some))
}

func (r *round) isolate(m int) error { return r.partition(m) }

// split partitions up to half of the nodes from the rest.
func (r *round) split(context.Context) error {
	return r.partition(r.shuffled(r.inUse)[:(len(r.inUse)-r.rng.IntN(2))/2]...)
}

func (r *round) mute(m int) error {
	r.hinder(m)
	return r.cut([]int{m}, without(r.machines(), m))
}

func (r *round) deafen(m int) error {
	r.hinder(m)
	return r.cut(without(r.machines(), m), []int{m})
}

// cutLink separates a primary from one other node, usually its replica, in one or both directions.
// All other nodes can still reach both.
func (r *round) cutLink(context.Context) error {
	s := r.anyShard()
	others := s.replicas()
	if !r.scripted && r.rng.IntN(3) == 0 {
		others = without(r.inUse, s.primary())
	}
	return r.onOneOf(others, func(r *round, other int) error {
		r.hinder(s.primary(), other)
		ends := r.shuffled([]int{s.primary(), other})
		if err := r.cut(ends[:1], ends[1:]); err != nil || r.rng.IntN(2) == 0 {
			return err
		}
		return r.cut(ends[1:], ends[:1])
	})
}

// slowLink makes a replica lag while it stays connected: by less than a planned failover waits, by
// less than a shutdown waits, or by more.
func (r *round) slowLink(ctx context.Context) error {
	s := r.anyShard()
	if err := r.onOneOf(s.replicas(), func(r *round, m int) error { return r.throttle(s.primary(), m) }); err != nil {
		return err
	}
	lag := 40 * time.Second
	if !r.scripted {
		lag = pick(r.rng, []time.Duration{2 * time.Second, 8 * time.Second, lag, lag})
	}
	r.congest(ctx, s.primary(), lag)
	return nil
}

func (r *round) throttle(primary, replica int) error {
	r.hinder(replica)
	return r.Testbed.Throttle(primary, replica, slowLinkRate)
}

// congest writes as much log as a slow link carries in the given time.
func (r *round) congest(ctx context.Context, primary int, d time.Duration) {
	r.writeLog(ctx, primary, int(d.Seconds()*slowLinkRate))
}
