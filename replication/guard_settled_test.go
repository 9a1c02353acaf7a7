package replication

import "testing"

// TestSettledTailIsKept follows a promoted replica, which would otherwise justify a rewind.
func TestSettledTailIsKept(t *testing.T) {
	t.Parallel()
	member := func(n *node) { n.inNewEpoch = true }
	a, b := newNode(t, "a", backlog, member), newNode(t, "b", backlog, member)
	diverge(t, a, b, func() { a.put(0, 10, 20) })
	a.m.saveSettled(a.m.Store(), a.m.Store().End())
	all := a.digest()
	a.follow(b)
	a.expectKept(all, "all members of the shard had synced")
}
