package epoch

import (
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/bubble"
)

const longLease = 20 * testLease

// withLongLease forms a cluster in which only the first node holds long leases.
func withLongLease(t *testing.T, nodes, shards int) (c *cluster, tab *Table, long *testNode) {
	t.Helper()
	c = newCluster(t, nodes, shards)
	tab, long = c.form(), c.nodes[0]
	formed := time.Now()
	c.eventually("the founding grace has ended", func() bool { return time.Since(formed) > foundingGrace })
	long.get().SetLease(longLease)
	c.eventually("the lease is long", func() bool { return long.get().LeaseLeft() > longLease*8/10 })
	return c, tab, long
}

func TestRestartedVotersOutwaitLongerLease(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c, tab, old := withLongLease(t, 3, 1)
		c.net.cut(true, []slotmap.NodeID{old.id}, without(c.ids(), old.id))
		c.net.cut(true, without(c.ids(), old.id), []slotmap.NodeID{old.id})
		for _, n := range c.nodes[1:] {
			n.kill()
			n.start()
		}
		next := c.nodes[1]
		c.propose(next, Request{Op: OpPrimary, Shard: sid(0), Node: next.id, Expect: tab.Shard(sid(0)).Epoch})
		c.eventually("the new primary serves", next.get().Serving)
		if left := old.get().LeaseLeft(); left > 0 {
			t.Errorf("violation: two primaries serve for %v", left)
		}

		c.eventually("the long lease is forgotten", func() bool {
			l := &next.get().longest
			l.mu.Lock()
			defer l.mu.Unlock()
			return l.saved == testLease
		})
		next.kill()
		next.start()
		if quiet := next.get().member().quietLeft(wallClock{}.Now()); quiet > testLease {
			t.Errorf("got a quiet period of %v, want %v", quiet, testLease)
		}
	})
}

// The leader learns of the long lease only from another voter.
func TestUnassignedSlotOutwaitsLongerLease(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		c, tab, old := withLongLease(t, 3, 3)
		c.net.cut(true, []slotmap.NodeID{old.id}, without(c.ids(), old.id))
		c.net.cut(true, without(c.ids(), old.id), []slotmap.NodeID{old.id})
		c.propose(c.nodes[1], Request{Op: OpSlots, Slots: tab.Expect(one(3))})
		var leader *Group
		c.eventually("a connected node leads", func() bool {
			for _, n := range c.nodes[1:] {
				if _, leads := n.get().member().leads(); leads {
					leader = n.get()
				}
			}
			return leader != nil
		})
		leader.longest.mu.Lock()
		clear(leader.longest.until)
		leader.longest.mu.Unlock()
		s := tab.Shard(sid(1))
		c.propose(c.nodes[1], Request{Op: OpSlots, Shard: s.ID, Expect: s.Epoch, Slots: leader.Table().Expect(one(3))})
		if left := old.get().LeaseLeft(); left > 0 {
			t.Errorf("violation: the previous owner serves the slot for %v more", left)
		}
	})
}
