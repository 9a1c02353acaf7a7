package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
)

const (
	purgePrefix = "purge:"
	// purgeKeys is the number of matching strings in each slot.
	purgeKeys = 8
	// purgeRate, in keys per second and node, makes a delete last long enough to overlap with the
	// faults.
	purgeRate = 50
	// purgeWait covers all but the longest faults, so that most deletes succeed and some fail.
	purgeWait = "15s"
)

// purges holds the state of a campaign's deletes by pattern.
type purges struct {
	last     *purge
	verified int
	repeated int // deletes that failed during the faults and were run again
}

// purge is one run of "cairn keys delete" that races with a round's faults.
type purge struct {
	pattern string
	groups  []purgeGroup

	cancel context.CancelFunc
	done   chan struct{} // closed when err and took are set
	err    error
	took   time.Duration
}

// purgeGroup holds the keys of a purge in one slot. The names of the spared keys almost match.
type purgeGroup struct{ matching, spared []string }

// startPurge writes keys to the slots that the faults migrate, and starts to delete those that
// match a pattern. The cluster must be healthy.
func (c *campaign) startPurge(ctx context.Context) (*purge, error) {
	prefix := fmt.Sprint(purgePrefix, c.purges.verified)
	p := &purge{pattern: prefix + ":*", done: make(chan struct{})}
	cl := lincheck.NewClient(c.router, c.seed)
	defer cl.Close()
	if last := c.purges.last; last != nil {
		for _, g := range last.groups {
			if _, err := retryUntilAcked(ctx, cl, append([]string{"DEL"}, g.spared...)); err != nil {
				return nil, err
			}
		}
	}
	tags := c.store.KeysInUse()
	// With -cold there are far more objects than a delete can cover in one round.
	for _, tag := range tags[max(0, len(tags)-2*lincheck.LiveObjects):] {
		hash := prefix + ":hash" + tag
		g := purgeGroup{matching: []string{hash}, spared: []string{prefix + tag, prefix + "x:" + tag, "x" + prefix + ":" + tag}}
		for i := range purgeKeys {
			g.matching = append(g.matching, fmt.Sprint(prefix, ":", i, tag))
		}
		set := []string{"MSET"}
		for _, keys := range [][]string{g.matching[1:], g.spared} {
			for _, key := range keys {
				set = append(set, key, "v")
			}
		}
		if _, err := retryUntilAcked(ctx, cl, set, []string{"HSET", hash, "a", "1", "b", "2", "c", "3", "d", "4"}); err != nil {
			return nil, err
		}
		p.groups = append(p.groups, g)
	}
	c.purges.last = p
	ctx, p.cancel = context.WithCancel(ctx)
	// The first fault follows this function, and should hit a different step of the command each
	// time.
	rng := c.random(uint64(1000 + c.purges.verified))
	address := choose(rng, c.cluster.addrs())
	go func() {
		defer close(p.done)
		began := time.Now()
		p.err = c.deleteMatching(ctx, address, p.pattern, "--rate", strconv.Itoa(purgeRate), "--wait", purgeWait)
		p.took = time.Since(began)
	}()
	_ = wake.Sleep(ctx, time.Duration(200+rng.IntN(600))*time.Millisecond)
	return p, nil
}

func (c *campaign) deleteMatching(ctx context.Context, address, pattern string, flags ...string) error {
	_, err := c.cairn(ctx, append([]string{"keys", "delete", address, "--match", pattern, "--yes"}, flags...)...)
	return err
}

func (p *purge) stop() {
	p.cancel()
	<-p.done
}

// checkPurge waits for the delete, repeats it if it failed, and checks that it removed exactly the
// matching keys. The cluster must be healthy, and its migrations finished.
func (c *campaign) checkPurge(ctx context.Context, p *purge) error {
	select {
	case <-p.done:
	case <-time.After(recoveryTimeout):
		return violation{fmt.Sprintf("the delete of %s still runs %v after the cluster has recovered", p.pattern, recoveryTimeout)}
	}
	if p.err != nil {
		c.purges.repeated++
		c.logf("the delete of %s failed after %.2f s; running it again: %v", p.pattern, p.took.Seconds(), p.err)
	} else {
		c.logf("the delete of %s succeeded after %.2f s", p.pattern, p.took.Seconds())
	}
	// Without replica acknowledgements, a failover may lose both deletions and spared keys.
	lossless := c.fleet.acks > 0
	if p.err != nil || !lossless {
		limited, cancel := context.WithTimeout(ctx, recoveryTimeout)
		defer cancel()
		if err := c.deleteMatching(limited, c.cluster.addrs()[0], p.pattern); err != nil {
			return violation{"on a healthy cluster: " + err.Error()}
		}
	}
	cl := lincheck.NewClient(c.router, c.seed)
	defer cl.Close()
	for _, g := range p.groups {
		left, err := retryUntilAcked(ctx, cl, append([]string{"EXISTS"}, g.matching...))
		if err != nil {
			return err
		}
		if left > 0 {
			return violation{fmt.Sprintf("the delete of %s succeeded, but %d of %q exist", p.pattern, left, g.matching)}
		}
		spared, err := retryUntilAcked(ctx, cl, append([]string{"EXISTS"}, g.spared...))
		if err != nil {
			return err
		}
		if lossless && spared != len(g.spared) {
			return violation{fmt.Sprintf("only %d of %q exist after the delete of %s", spared, g.spared, p.pattern)}
		}
	}
	c.purges.verified++
	return nil
}

// retryUntilAcked repeats idempotent commands until they are acknowledged, and returns the first
// reply as a number. It returns no error if ctx is done.
func retryUntilAcked(ctx context.Context, cl *lincheck.Client, commands ...[]string) (n int, err error) {
	limited, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	err = poll.Retry(limited, readTimeout, func() error {
		r := cl.Do(limited, commands...)
		if r.Outcome != lincheck.Acknowledged {
			return violation{fmt.Sprintf("%s %s failed for %v on a healthy cluster: %v", commands[0][0], commands[0][1], readTimeout, r.Replies)}
		}
		n = int(r.Replies[0].Int())
		return nil
	})
	if ctx.Err() != nil {
		return 0, nil
	}
	return n, err
}
