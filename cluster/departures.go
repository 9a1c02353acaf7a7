package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Slots that this node has asked the group to take from it are suspended: until it is known what
// the group has decided, no command for them runs here. A key that is written after its slot was
// found empty would be left behind.

const (
	// decideTimeout bounds one try to find out what the group has decided, decidePause is the time
	// between two.
	decideTimeout = 5 * time.Second
	decidePause   = 200 * time.Millisecond
)

// depart has commands for the slots wait while ask has the group take them from this node, and, if
// nobody can tell what came of that, until it is known. may comes before and reports whether to
// ask.
func (c *Cluster) depart(set *slotmap.Set, may, ask func() error) error {
	one := c.view.suspend(set)
	err := may()
	if err == nil {
		if err = ask(); mayBeGranted(err) {
			c.log.Warn("cluster: the group has not answered whose slots are that this node was giving up; commands for them wait", "slots", set.Ranges(), "err", err)
			c.endWhenKnown(one)
			return err
		}
	}
	c.view.letGo(one)
	return err
}

// mayBeGranted reports whether a request that ended with err may have been granted, or may be yet.
func mayBeGranted(err error) bool {
	var refused *epoch.Refused
	switch {
	case err == nil, errors.As(err, &refused), IsRefusal(err), errors.Is(err, epoch.ErrUnreached), errors.Is(err, errStaleView):
		return false
	}
	return true
}

// endWhenKnown ends a departure when it is known for good whose the slots are: the group grants
// them once more to their owner, which makes void whatever it was asked for before.
func (c *Cluster) endWhenKnown(one *undecided) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.spawn(func() {
		for c.view.suspends(one) {
			ctx, cancel := context.WithTimeout(c.ctx, decideTimeout)
			mine, err := c.DecideAgain(ctx, one.slots)
			cancel()
			if err == nil {
				c.log.Info("cluster: it is known whose slots are that this node was giving up", "slots", one.slots.Ranges(), "mine", mine.Ranges())
				c.view.letGo(one)
				return
			}
			select {
			case <-time.After(decidePause):
			case <-c.ctx.Done():
				return // it serves nothing any more
			}
		}
	})
}

// doubtMigrating does so for the slots that a process before this one has marked MIGRATING: it may
// have asked the group to take them.
func (c *Cluster) doubtMigrating() {
	c.mu.Lock()
	set := new(slotmap.Set)
	for slot := range c.mu.table.migrating {
		set.Add(slot)
	}
	c.mu.Unlock()
	if set.Len() > 0 && c.fenced.Load() {
		c.endWhenKnown(c.view.suspend(set))
	}
}
