package sim

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func (r *reshard) wantKeys(n *Node, want int) {
	r.t.Helper()
	if got := do(r.t, n, "CLUSTER", "COUNTKEYSINSLOT", "0"); got != strconv.Itoa(want) {
		r.t.Fatalf("got %s keys on %v, want %d", got, n, want)
	}
}

// take sends the transaction with which redis-cli --cluster fix makes a node the owner of slot 0.
func (r *reshard) take(n *Node) {
	r.t.Helper()
	c := dial(r.t, n)
	c.Timeout = time.Minute
	v, err := c.Pipeline([]string{"MULTI"}, []string{"CLUSTER", "DELSLOTS", "0"}, []string{"CLUSTER", "ADDSLOTS", "0"}, []string{"EXEC"})
	if err != nil || v.String() != "*[+OK +OK]" {
		r.t.Fatalf("got %v, %v", v, err)
	}
}

// TestEndedMigrationHidesNoKeys ends a migration in every way but the regular one. Each returns the
// slot's owner, which must have all keys, even after it has lost power.
func TestEndedMigrationHidesNoKeys(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	setSlot := func(r *reshard, n *Node, args ...string) {
		r.t.Helper()
		do(r.t, n, append([]string{"CLUSTER", "SETSLOT", "0"}, args...)...)
	}
	for name, end := range map[string]func(*reshard) *Node{
		"STABLE on the source": func(r *reshard) *Node { setSlot(r, r.source, "STABLE"); return r.source },
		"STABLE on the target": func(r *reshard) *Node { setSlot(r, r.target, "STABLE"); return r.source },
		"NODE of the source":   func(r *reshard) *Node { setSlot(r, r.source, "NODE", idOf(r.t, r.source)); return r.source },
		"another target": func(r *reshard) *Node {
			setSlot(r, r.source, "MIGRATING", idOf(r.t, r.nodes[2]))
			setSlot(r, r.source, "STABLE")
			return r.source
		},
		"taken by the source":   func(r *reshard) *Node { r.take(r.source); return r.source },
		"taken by the target":   func(r *reshard) *Node { r.take(r.target); return r.target },
		"taken by a third node": func(r *reshard) *Node { r.take(r.nodes[2]); return r.nodes[2] },
	} {
		t.Run(name, func(t *testing.T) {
			runReshard(t, func(r *reshard) {
				created := nameIn(0, "created")
				r.expect("1", "HSET", created, "field", "new")
				r.expect("1", "EXPIRE", created, "10000")
				r.expect("OK", "SET", r.moved, "new")
				next := end(r)
				for _, n := range without(r.nodes[:3], next) {
					r.wantKeys(n, 0)
				}
				r.source = r.crash(next)
				r.expect("old", "GET", r.key)
				r.expect("new", "GET", r.moved)
				r.expect("new", "HGET", created, "field")
				r.expect("1", "PERSIST", created)
			})
		})
	}
}

func TestStableRevivesNoDeletedKey(t *testing.T) {
	skipVariant(t)
	runReshard(t, func(r *reshard) {
		r.leaveDuplicate()
		r.sim.Heal()
		r.expect("old", "GETDEL", r.key)
		do(r.t, r.source, "CLUSTER", "SETSLOT", "0", "STABLE")
		r.wantKeys(r.target, 0)
		r.wantKeys(r.source, 1)
		r.expect("old", "GET", r.moved)
	})
}

// TestOnlyForgettingAbandonsKeys stops the shard that has some keys of a slot.
func TestOnlyForgettingAbandonsKeys(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	lose := func(r *reshard, primary, on *Node, args ...string) {
		shard := []*Node{replicaOf(r.t, r.nodes, primary), primary}
		ids := []string{idOf(r.t, shard[0]), idOf(r.t, primary)}
		killAll(shard)
		time.Sleep(20 * time.Second)
		r.fails(on, "CLUSTER FORGET", args...)
		for _, id := range ids {
			for _, n := range without(r.nodes, shard...) {
				eventually(r.t, n, "CLUSTER", "FORGET", id)
			}
		}
		eventually(r.t, on, args...)
	}
	t.Run("target", func(t *testing.T) {
		runReshard(t, func(r *reshard) { lose(r, r.target, r.source, "CLUSTER", "SETSLOT", "0", "STABLE") })
	})
	t.Run("source", func(t *testing.T) {
		runReshard(t, func(r *reshard) { lose(r, r.source, r.target, "CLUSTER", "SETSLOT", "0", "NODE", idOf(r.t, r.target)) })
	})
}

func TestSlotStaysWithItsKeys(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 3)
		owner, other, third := nodes[0], nodes[1], nodes[2]
		eventually(t, owner, "SET", tagIn(0), "v")
		wantErrorReply(t, other, "still holds keys", "CLUSTER", "SETSLOT", "0", "NODE", idOf(t, other))
		do(t, third, "CLUSTER", "SETSLOT", "0", "IMPORTING", idOf(t, owner))
		wantErrorReply(t, third, "still holds keys", "CLUSTER", "SETSLOT", "0", "NODE", idOf(t, other))
		do(t, third, "CLUSTER", "SETSLOT", "0", "STABLE")

		do(t, other, "CLUSTER", "SETSLOT", "1", "NODE", idOf(t, other)) // an empty slot
		if got := ownerOfSlots(t, nodes, 1, 1); got != other {
			t.Errorf("got the owner %v, want %v", got, other)
		}

		do(t, owner, "CLUSTER", "DELSLOTS", "0", "2")
		time.Sleep(3 * time.Second)
		const want = "has keys in slot 0"
		wantErrorReply(t, other, want, "CLUSTER", "ADDSLOTS", "0", "2")
		for _, n := range nodes {
			wantErrorReply(t, n, want, "CLUSTER", "SETSLOT", "0", "NODE", idOf(t, other))
		}
		do(t, other, "CLUSTER", "ADDSLOTS", "2")
		do(t, owner, "CLUSTER", "ADDSLOTS", "0")
		awaitHealthy(t, nodes, 0)
		if got := do(t, owner, "GET", tagIn(0)); got != "v" {
			t.Errorf("got %q, want v", got)
		}
	})
}

// splitSlot leaves slot 0 unassigned. Each of the first nodes has the given keys in it, whose value
// is the node's name.
func splitSlot(t *testing.T, nodes []*Node, shares ...[]string) {
	owner := nodes[0]
	for i, names := range shares {
		n := nodes[i]
		if n != owner {
			eventually(t, n, "CLUSTER", "SETSLOT", "0", "IMPORTING", idOf(t, owner))
		}
		c := dial(t, n)
		for _, name := range names {
			if v, err := c.Pipeline([]string{"ASKING"}, []string{"SET", nameIn(0, name), n.String(), "EX", "10000"}); err != nil || v.IsError() {
				t.Fatalf("got %v, %v", v, err)
			}
		}
		do(t, n, "CLUSTER", "SETSLOT", "0", "STABLE")
	}
	do(t, owner, "CLUSTER", "DELSLOTS", "0")
	time.Sleep(3 * time.Second)
}

func TestUnassignedSlotIsGathered(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	numbered := func(prefix string, count int) (names []string) {
		for i := range count {
			names = append(names, prefix+strconv.Itoa(i))
		}
		return names
	}
	for _, command := range []string{"ADDSLOTS", "SETSLOT"} {
		t.Run(command, func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				nodes := formShards(t, s.StartNodes(3), 3)
				next, other, third := nodes[0], nodes[1], nodes[2]
				splitSlot(t, nodes, append(numbered("a", 1200), "both"), numbered("b", 1100), []string{"c", "both"})

				const want = "has keys in slot 0"
				wantErrorReply(t, other, want, "CLUSTER", "ADDSLOTS", "0")
				for _, n := range nodes {
					wantErrorReply(t, n, want, "CLUSTER", "SETSLOT", "0", "NODE", idOf(t, other))
				}
				args := []string{"CLUSTER", command, "0"}
				if command == "SETSLOT" {
					args = append(args, "NODE", idOf(t, next))
					wantErrorReply(t, other, want, args...)
				}
				do(t, next, args...)
				next.PowerOff()
				next.Start()
				awaitHealthy(t, nodes, 0)
				for n, want := range map[*Node]string{next: "2302", other: "0", third: "1"} { // the other value of "both"
					if got := do(t, n, "CLUSTER", "COUNTKEYSINSLOT", "0"); got != want {
						t.Errorf("got %s keys on %v, want %s", got, n, want)
					}
				}
				for name, from := range map[string]*Node{"a0": next, "both": next, "b0": other, "c": third} {
					if got := do(t, next, "GET", nameIn(0, name)); got != from.String() || do(t, next, "PERSIST", nameIn(0, name)) != "1" {
						t.Errorf("got %q for %s, want %v and a TTL", got, name, from)
					}
				}
			})
		})
	}
}

func TestRivalClaimsLoseNoKeys(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		nodes := formShards(t, s.StartNodes(3), 3)
		splitSlot(t, nodes, []string{"a"}, []string{"b"}, []string{"c"})
		var claims sync.WaitGroup
		var granted atomic.Bool
		for _, n := range nodes {
			c := dial(t, n)
			c.Timeout = time.Minute
			claims.Go(func() {
				if v, err := c.Do("CLUSTER", "ADDSLOTS", "0"); err == nil && !v.IsError() {
					granted.Store(true)
				}
			})
		}
		claims.Wait()
		for _, n := range nodes {
			if !granted.Load() {
				v, err := n.Do("CLUSTER", "ADDSLOTS", "0")
				granted.Store(err == nil && !v.IsError())
			}
		}
		awaitHealthy(t, nodes, 0)
		if got := do(t, ownerOfSlots(t, nodes, 0, 0), "EXISTS", nameIn(0, "a"), nameIn(0, "b"), nameIn(0, "c")); got != "3" {
			t.Errorf("got %s keys, want 3", got)
		}
	})
}
