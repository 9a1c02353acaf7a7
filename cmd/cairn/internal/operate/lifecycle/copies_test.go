package lifecycle

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// complete executes an operation without interruptions.
func (f *fixture) complete(op operation) *Plan {
	f.Helper()
	p, err := f.attempt(op, 5*time.Minute)
	if err != nil {
		f.Fatal(err)
	}
	return p
}

// warns checks that an operation has a plan with a warning, and does not execute it.
func (f *fixture) warns(op operation, want string) {
	f.Helper()
	if p, err := f.attempt(op, 0); p == nil || !strings.Contains(strings.Join(p.Warnings, "\n"), want) {
		f.Fatalf("got %v, want a warning with %q\n%v", err, want, p)
	}
}

func forced(op operation) operation {
	return func(ctx context.Context, o *Operator) (*Plan, error) {
		o.Force = true
		return op(ctx, o)
	}
}

func impatient(op operation) operation {
	return func(ctx context.Context, o *Operator) (*Plan, error) {
		o.Wait = 2 * time.Second
		return op(ctx, o)
	}
}

func removeKeepingShard(n *sim.Node) operation {
	return func(ctx context.Context, o *Operator) (*Plan, error) {
		return o.Remove(ctx, Removal{Nodes: []string{n.Addr()}, KeepShards: true})
	}
}

func (f *fixture) holdsAllKeys(n *sim.Node) {
	f.Helper()
	if got := f.do(n, "DBSIZE").Int(); got != keyCount {
		f.Fatalf("%v: got %d keys, want %d", n, got, keyCount)
	}
}

// TestRemovalWaitsForTheOtherCopies removes an intact replica while the other members cannot
// replace it. It then cuts their power directly after a removal.
func TestRemovalWaitsForTheOtherCopies(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(4, "--appendfsync", "no")
		f := create(t, s, nodes[:3], 2)
		primary, staying, leaving, spare := nodes[0], nodes[1], nodes[2], nodes[3]

		corrupt := f.reporting(primary.Addr(), "engine_health:corrupt")
		corrupt.rejects(forced(remove(leaving)), "last intact copy")
		corrupt.rejects(f.replace(leaving, spare), "last intact copy")
		corrupt = f.reporting(staying.Addr(), "engine_health:corrupt")
		corrupt.rejects(remove(leaving), "reports corruption", "--force")
		corrupt.rejects(remove(primary, leaving), "no in-sync replica")
		corrupt.rejects(restart(nodes, nil), "corruption")
		corrupt.rejects(failover(staying, Failover{}), "reports corruption")
		f.reporting(staying.Addr(), "master_sync_in_progress:1", "master_repl_offset:0").
			rejects(failover(staying, Failover{Mode: "TAKEOVER"}), "has not completed its sync")

		f.reporting(leaving.Addr(), "replication_primary_lost_data:1").rejects(remove(leaving), "has lost", "--force")

		for _, state := range []string{"master_sync_in_progress:1", "log_synced_offset:0"} {
			_, err := f.reporting(staying.Addr(), state).attempt(impatient(forced(remove(leaving))), time.Minute)
			if err == nil || !strings.Contains(err.Error(), staying.Addr()) {
				t.Fatalf("%s: got %v, want an error that names the replica", state, err)
			}
			f.holdsAllKeys(leaving)
		}

		f.do(primary, "FLUSHALL")
		f.do(primary, "WAITAOF", "1", "2", "0")
		f.fill()
		f.complete(remove(leaving))
		primary.PowerOff()
		staying.PowerOff()
		for _, n := range []*sim.Node{staying, primary} {
			n.Start()
			f.holdsAllKeys(n)
		}
	})
}

// TestReturnedNodeKeepsItsData removes a primary again that was removed while it was down.
func TestReturnedNodeKeepsItsData(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(4)
		f := create(t, s, nodes, 3)
		f.complete(f.add(Addition{AsReplicas: true}, nodes[1])) // waits for the voters
		old := nodes[0]
		f.seed = nodes[1]
		old.Kill()
		f.complete(remove(old))
		old.Start()
		for _, wait := range []time.Duration{2 * time.Second, 70 * time.Second} { // during and after the ban
			time.Sleep(wait)
			f.rejects(remove(old), "former primary", "delete its data directory")
			f.holdsAllKeys(old)
		}
		old.Kill()
		f.complete(remove(old))
		f.check(3, 1)
	})
}

// TestForgottenReplicaIsCompared erases a forgotten replica only if a primary has its log.
func TestForgottenReplicaIsCompared(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(2)
		f, replica := create(t, s, nodes, 1), nodes[1]
		f.do(f.seed, "WAITAOF", "1", "1", "0")
		replica.Kill()
		f.complete(remove(replica))
		replica.Start()
		f.reporting(f.seed.Addr(), "master_replid:unrelated").rejects(remove(replica), "the only copy", "--force")
		f.complete(remove(replica))
		if n := f.do(replica, "DBSIZE").Int(); n != 0 {
			t.Errorf("got %d keys on the removed node, want 0", n)
		}
	})
}

// TestPlansCheckTheirTargets tries to move data to nodes that are too small or down.
func TestPlansCheckTheirTargets(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(4)
		f, target, drained, spare := createUneven(t, s, nodes[:3], 4), nodes[1], nodes[2], nodes[3]
		f.do(drained, "SET", "k10322", strings.Repeat("x", 5000))

		f.do(spare, "CONFIG", "SET", "maxdisk", "100", "maxmemory-policy", "allkeys-lru")
		f.rejects(f.add(Addition{}, spare), "would evict", "--force")
		f.rejects(f.replace(drained, spare), "would evict", "--force")
		f.do(spare, "CONFIG", "SET", "maxdisk", "0")
		f.warns(f.add(Addition{AsReplicas: true}, spare), "maxmemory-policy")
		f.warns(removeKeepingShard(drained), "is dissolved")
		f.complete(f.add(Addition{AsReplicas: true, ReplicaOf: target.Addr()}, spare))

		f.reporting(spare.Addr(), "engine_disk_total:9000", "engine_disk_available:1000").rejects(remove(drained), spare.Addr(), "disk space")
		f.reporting(spare.Addr(), "engine_health:corrupt").rejects(forced(remove(drained)), spare.Addr(), "corruption")
		f.do(target, "CONFIG", "SET", "maxdisk", "1000")
		f.rejects(remove(drained), "would reject writes", "maxdisk", "--force")
		f.warns(forced(remove(drained)), "would reject writes")
		f.do(target, "CONFIG", "SET", "maxdisk", "0")

		stalled := f.through(func(_ string, command []string, forward func() wire.Value) wire.Value {
			if len(command) > 1 && command[1] == "MIGRATESLOTS" {
				return wire.Value{Kind: '-', Text: "ERR a replica cannot store the data"}
			}
			return forward()
		})
		if _, err := stalled.attempt(remove(drained), 5*time.Second); err == nil || !strings.Contains(err.Error(), "a replica cannot") {
			t.Fatalf("got %v, want the migration's error", err)
		}

		spare.Kill()
		poll.Until(t, "the replica is reported", func() bool {
			r, err := f.client().Status(t.Context(), []string{f.seed.Addr()})
			return err == nil && r.Health != admin.Healthy
		})
		f.rejects(removeKeepingShard(target), "no running replica")
		f.rejects(forced(remove(drained)), "its replica "+spare.Addr()+" is down")
		if p := f.complete(remove(drained, spare)); p.Steps[0].Node != spare.Addr() {
			t.Errorf("the lost replica is not removed first:\n%v", p)
		}
		f.check(2, 2)
	})
}
