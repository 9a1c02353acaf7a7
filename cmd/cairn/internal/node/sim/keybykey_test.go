package sim

import (
	"cmp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// reshard is the key-by-key migration of slot 0.
type reshard struct {
	t              *testing.T
	sim            *Sim
	nodes          []*Node
	source, target *Node
	// moved and key start on the source, with the value "old".
	moved, key string
}

// startReshard marks the slot on both sides, and migrates the first of its two keys.
func startReshard(t *testing.T, s *Sim, args ...string) *reshard {
	t.Helper()
	nodes, tag := sixNodes(t, s, args...), "{"+tagIn(0)+"}"
	r := &reshard{t: t, sim: s, nodes: nodes, source: nodes[0], target: nodes[1], moved: tag + "moved", key: tag + "key"}
	eventually(t, r.source, "MSET", r.moved, "old", r.key, "old")
	eventually(t, r.target, "SET", tagIn(8000), "the target accepts writes")
	r.setMigrating()
	do(t, r.source, r.migrate(r.moved)...)
	return r
}

func (r *reshard) setMigrating() {
	r.t.Helper()
	eventually(r.t, r.target, "CLUSTER", "SETSLOT", "0", "IMPORTING", idOf(r.t, r.source))
	eventually(r.t, r.source, "CLUSTER", "SETSLOT", "0", "MIGRATING", idOf(r.t, r.target))
}

func (r *reshard) migrate(key string) []string {
	return []string{"MIGRATE", r.target.IP.String(), strconv.Itoa(Port), key, "0", "1000"}
}

// failOver performs a planned failover and returns the new primary.
func (r *reshard) failOver(primary *Node) *Node {
	r.t.Helper()
	next := replicaOf(r.t, r.nodes, primary)
	do(r.t, next, "CLUSTER", "FAILOVER")
	awaitRole(r.t, next, "master", 30*time.Second)
	awaitHealthy(r.t, r.nodes, 3)
	return next
}

// crash cuts the power of a primary, and returns its replica once that has been promoted.
func (r *reshard) crash(primary *Node) *Node {
	r.t.Helper()
	next := replicaOf(r.t, r.nodes, primary)
	primary.PowerOff()
	r.sim.Heal()
	awaitRole(r.t, next, "master", 30*time.Second)
	return next
}

// powerCycle cuts the power of a whole shard, and returns its primary after the restart.
func (r *reshard) powerCycle(primary *Node, slot int) *Node {
	r.t.Helper()
	replica := replicaOf(r.t, r.nodes, primary)
	primary.PowerOff()
	replica.PowerOff()
	r.sim.Heal()
	r.startAll()
	return owner(r.t, r.nodes, tagIn(slot))
}

func (r *reshard) startAll() {
	r.t.Helper()
	for _, n := range r.nodes {
		if !n.Running() {
			n.Start()
		}
	}
	awaitHealthy(r.t, r.nodes, 3)
}

// leaveDuplicate makes a MIGRATE of r.key fail after the key has reached both nodes of the target.
// The source cannot reach the target until Sim.Heal.
func (r *reshard) leaveDuplicate() {
	r.t.Helper()
	r.sim.Cut(replicaOf(r.t, r.nodes, r.target), r.target)
	time.AfterFunc(100*time.Millisecond, func() { r.sim.Cut(r.source, r.target) })
	r.fails(r.source, "ERR", r.migrate(r.key)...)
	if got := do(r.t, r.target, "CLUSTER", "COUNTKEYSINSLOT", "0"); got != "2" {
		r.t.Fatalf("got %s keys on the target, want 2", got)
	}
}

// fails sends a command whose error must contain want.
func (r *reshard) fails(n *Node, want string, args ...string) {
	r.t.Helper()
	c := dial(r.t, n)
	c.Timeout = time.Minute
	if v, err := c.Do(args...); err != nil || !v.IsError() || !strings.Contains(v.Text, want) {
		r.t.Fatalf("%q: got %v, %v; want an error with %q", args, v, err, want)
	}
}

// expect sends a command as a cluster client would. It retries errors, but the first result counts.
func (r *reshard) expect(want string, args ...string) {
	r.t.Helper()
	var v wire.Value
	poll.Succeeds(r.t, 30*time.Second, func() (err error) {
		v, err = r.source.Do(args...)
		if err == nil && v.IsError() && strings.HasSuffix(v.Text, " "+r.target.Addr()) {
			v, err = dial(r.t, r.target).Pipeline([]string{"ASKING"}, args)
		}
		return cmp.Or(err, v.Err())
	})
	if v.Text != want {
		r.t.Fatalf("%q: got %q, want %q", args, v.Text, want)
	}
}

// finish completes the migration, without marking the slot again and without REPLACE.
func (r *reshard) finish() {
	r.t.Helper()
	r.startAll()
	eventually(r.t, r.source, r.migrate(r.key)...)
	eventually(r.t, r.target, "CLUSTER", "SETSLOT", "0", "NODE", idOf(r.t, r.target))
	if got := ownerOfSlots(r.t, r.nodes, 0, 0); got != r.target {
		r.t.Fatalf("got owner %v, want %v", got, r.target)
	}
}

// runReshard runs a test with a node timeout that outlasts its brief partitions.
func runReshard(t *testing.T, test func(*reshard), args ...string) {
	Run(t, func(t *testing.T, s *Sim) {
		test(startReshard(t, s, append([]string{"--cluster-node-timeout", "5000"}, args...)...))
	})
}

// TestAskWaitsForTheDeletion checks that the source redirects no write to the target while a
// failover could bring the key back, which would hide that write.
func TestAskWaitsForTheDeletion(t *testing.T) {
	runReshard(t, func(r *reshard) {
		r.expect("OK", "SET", r.moved, "new")
		r.sim.Cut(r.source, replicaOf(r.t, r.nodes, r.source))
		do(r.t, r.source, "DEL", r.key)
		r.fails(r.source, "TRYAGAIN", "SET", r.key, "new")
		r.expect("new", "GET", r.moved)
		r.sim.Heal()
		r.expect("OK", "SET", r.key, "new")
		r.source = r.crash(r.source)
		r.expect("new", "GET", r.key)
	}, anyLag...)
}

// TestKeyByKeySurvivesFaults interrupts a migration with default durability settings, when one key
// has moved and another is on both shards. The first must stay visible, and the second must not
// reappear once it is deleted.
func TestKeyByKeySurvivesFaults(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	for name, fault := range map[string]func(*reshard){
		"planned failover of the source": func(r *reshard) {
			next := replicaOf(r.t, r.nodes, r.source)
			do(r.t, next, "CLUSTER", "FAILOVER")
			time.Sleep(time.Second)
			r.sim.Heal()
			awaitRole(r.t, next, "master", 30*time.Second)
			r.source = next
		},
		"planned failover of the target":    func(r *reshard) { r.sim.Heal(); r.target = r.failOver(r.target) },
		"crash of the source":               func(r *reshard) { r.source = r.crash(r.source) },
		"crash of the target":               func(r *reshard) { r.target = r.crash(r.target) },
		"power failure of the source shard": func(r *reshard) { r.source = r.powerCycle(r.source, 1) },
		"power failure of the target shard": func(r *reshard) { r.target = r.powerCycle(r.target, 8000) },
		"partition": func(r *reshard) {
			r.fails(r.source, "TRYAGAIN", "DEL", r.key)
			r.expect("old", "GET", r.key)
			r.sim.Heal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			var args []string
			if name == "crash of the target" { // leaveDuplicate cuts its replica off
				args = anyLag
			}
			runReshard(t, func(r *reshard) {
				r.leaveDuplicate()
				fault(r)
				r.expect("6", "APPEND", r.moved, "new")
				r.expect("old", "GETDEL", r.key)
				r.expect("", "GET", r.key)
				r.finish()
				r.expect("oldnew", "GET", r.moved)
				r.expect("", "GET", r.key)
			}, args...)
		})
	}
}

// TestSkippedReplicaIsNotPromoted continues a migration without a failed replica, which returns
// while its primary is down. On the source, it would bring back a key and hide a newer write. On
// the target, it would bring back a deleted key.
func TestSkippedReplicaIsNotPromoted(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	// swap returns the primary of the shard after the replica has caught up and has been promoted.
	swap := func(r *reshard, primary, replica *Node) *Node {
		primary.PowerOff()
		replica.Start()
		time.Sleep(15 * time.Second)
		r.startAll()
		if info(r.t, replica, "replication", "role") == "master" {
			return replica
		}
		time.Sleep(time.Second)
		return r.crash(primary)
	}
	t.Run("source", func(t *testing.T) {
		runReshard(t, func(r *reshard) {
			replica := replicaOf(r.t, r.nodes, r.source)
			replica.Kill()
			r.expect("old", "GETDEL", r.key)
			r.expect("OK", "SET", r.key, "new")
			r.source = swap(r, r.source, replica)
			r.expect("new", "GET", r.key)
		})
	})
	t.Run("target", func(t *testing.T) {
		runReshard(t, func(r *reshard) {
			replica := replicaOf(r.t, r.nodes, r.target)
			r.leaveDuplicate()
			replica.Kill()
			r.sim.Heal()
			r.expect("old", "GETDEL", r.key)
			r.target = swap(r, r.target, replica)
			r.expect("", "GET", r.key)
		})
	})
}

// TestKeyByKeyFinishesWithoutFormerSource completes a migration while the node that started it is
// down.
func TestKeyByKeyFinishesWithoutFormerSource(t *testing.T) {
	skipVariant(t)
	runReshard(t, func(r *reshard) {
		lost := r.source
		r.source = r.crash(lost)
		r.setMigrating()
		for _, key := range []string{r.moved, r.key} {
			eventually(r.t, r.source, r.migrate(key)...)
		}
		do(r.t, r.target, "CLUSTER", "SETSLOT", "0", "NODE", idOf(r.t, r.target))
		if got := ownerOfSlots(r.t, without(r.nodes, lost), 0, 0); got != r.target {
			r.t.Fatalf("got owner %v, want %v", got, r.target)
		}
		r.expect("old", "GET", r.moved)
		r.expect("old", "GET", r.key)
	})
}

// TestMigratedKeySurvivesPowerFailure cuts the power of the target as soon as the source has synced
// the deletion. It then checks that no mark outlives the migration on a replica.
func TestMigratedKeySurvivesPowerFailure(t *testing.T) {
	skipVariant(t)
	runReshard(t, func(r *reshard) {
		do(r.t, r.source, "WAITAOF", "1", "1", "0")
		r.target = r.powerCycle(r.target, 8000)
		r.expect("old", "GET", r.moved)
		r.fails(r.target, "still holds keys", "CLUSTER", "SETSLOT", "0", "NODE", idOf(r.t, r.target))
		r.finish()
		do(r.t, r.source, "CLUSTER", "SETSLOT", "1", "MIGRATING", idOf(r.t, r.target))
		do(r.t, r.source, "CLUSTER", "SETSLOT", "1", "STABLE")
		for _, n := range []*Node{r.source, r.target} {
			if got := do(r.t, r.failOver(n), "CLUSTER", "NODES"); strings.Contains(got, "[") {
				r.t.Errorf("got %s, want no open slots", got)
			}
		}
	})
}

// TestKeyByKeyNeedsEveryReplica checks that a replica that is down stops the migration by name,
// until it is forgotten, and that its replacement learns of the open slot.
func TestKeyByKeyNeedsEveryReplica(t *testing.T) {
	skipVariant(t)
	runReshard(t, func(r *reshard) {
		for _, primary := range []*Node{r.target, r.source} {
			replica := replicaOf(r.t, r.nodes, primary)
			id := idOf(r.t, replica)
			replica.Kill()
			r.fails(r.source, replica.Addr(), r.migrate(r.key)...)
			if primary == r.source {
				r.fails(primary, replica.Addr(), "CLUSTER", "SETSLOT", "1", "MIGRATING", idOf(r.t, r.target))
			} else {
				r.fails(primary, replica.Addr(), "CLUSTER", "SETSLOT", "1", "IMPORTING", idOf(r.t, r.source))
			}
			r.expect("old", "GET", r.key)
			r.nodes = without(r.nodes, replica)
			for _, n := range r.nodes {
				eventually(r.t, n, "CLUSTER", "FORGET", id)
			}
		}
		do(r.t, r.source, r.migrate(r.key)...)
		fresh := r.sim.StartNodes(1, "--cluster-node-timeout", "5000")[0]
		follow(r.t, fresh, r.source)
		r.nodes = append(r.nodes, fresh)
		awaitHealthy(r.t, r.nodes, 2)
		r.source = r.crash(r.source)
		r.expect("old", "GET", r.key)
	})
}
