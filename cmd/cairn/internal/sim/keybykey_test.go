package sim

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

// reshard is the key-by-key migration of slot 0 in a cluster with replication-acks.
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
	nodes, tag := sixNodes(t, s, append(args, withAcks...)...), "{"+tagIn(0)+"}"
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
	return []string{"MIGRATE", r.target.IP.String(), strconv.Itoa(Port), key, "0", "100"}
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

// leaveStaleCopy loses the reply to a MIGRATE of r.key, and then deletes the key on the source. An
// ACL rule keeps the source from deleting the target's copy.
func (r *reshard) leaveStaleCopy() {
	r.t.Helper()
	do(r.t, r.target, "ACL", "SETUSER", "default", "-watch")
	r.sim.Cut(r.target, r.source)
	if v, err := r.source.Do(r.migrate(r.key)...); err != nil || !strings.HasPrefix(v.Text, "IOERR") {
		r.t.Fatalf("MIGRATE returned %q, %v", v.Text, err)
	}
	r.sim.Heal()
	do(r.t, r.source, "DEL", r.key)
	if got := r.get(r.key); !strings.HasPrefix(got, "TRYAGAIN") {
		r.t.Fatalf("GET of a key with a stale copy returned %q", got)
	}
}

// get reads a key from the source and follows a redirect to the target. It returns the value, the
// text of an error, or "" for a missing key.
func (r *reshard) get(key string) string {
	r.t.Helper()
	v, err := r.source.Do("GET", key)
	if err == nil && strings.HasSuffix(v.Text, " "+r.target.Addr()) {
		v, err = dial(r.t, r.target).Pipeline([]string{"ASKING"}, []string{"GET", key})
	}
	if err != nil {
		r.t.Fatal(err)
	}
	return v.Text
}

// TestAskWaitsForTheDeletion checks that the source redirects no client to the target while a
// failover could bring the migrated key back, which would hide the client's write.
func TestAskWaitsForTheDeletion(t *testing.T) {
	Run(t, func(t *testing.T, s *Sim) {
		r := startReshard(t, s)
		s.Net.Delay(replicaOf(t, r.nodes, r.source).IP, 100*time.Millisecond)
		go func() { _, _ = r.source.Do(r.migrate(r.key)...) }()
		time.Sleep(20 * time.Millisecond) // the key is deleted, but not yet on the replica
		began := time.Now()
		if v, err := r.source.Do("SET", r.key, "new"); err != nil || !strings.HasPrefix(v.Text, "ASK ") {
			t.Fatalf("SET returned %q, %v", v.Text, err)
		}
		if took := time.Since(began); took < 80*time.Millisecond {
			t.Errorf("ASK was sent after %v, before the replica had the deletion", took)
		}
	})
}

// TestKeyByKeyLimits reproduces each exception that docs/reference/guarantees.md lists for
// key-by-key migration. If a case fails because the read has become correct, remove its exception.
func TestKeyByKeyLimits(t *testing.T) {
	skipVariant(t)
	t.Parallel()
	expect := func(r *reshard, key, want string) {
		r.t.Helper()
		poll.Until(r.t, "GET returns "+strconv.Quote(want), func() bool { return r.get(key) == want })
	}
	for name, test := range map[string]func(*reshard){
		"a moved key is missing after a failover of the source": func(r *reshard) {
			r.source = r.failOver(r.source)
			expect(r, r.moved, "")
		},
		"a moved key is missing after a power failure of the source": func(r *reshard) {
			r.source.PowerOff()
			r.source.Start()
			if strings.Contains(do(r.t, r.source, "CLUSTER", "NODES"), "[0->-") {
				// The periodic save of nodes.conf recorded the open slot before the kill.
				expect(r, r.moved, "old")
				return
			}
			expect(r, r.moved, "")
		},
		"a deleted key reappears after a restart of the source": func(r *reshard) {
			r.leaveStaleCopy()
			r.source.Kill()
			r.source.Start()
			expect(r, r.key, "old")
		},
		"a deleted key reappears after a failover of the target": func(r *reshard) {
			r.leaveStaleCopy()
			r.target = r.failOver(r.target)
			r.setMigrating()
			expect(r, r.key, "old")
		},
		"a deleted key reappears when the slot is assigned": func(r *reshard) {
			r.leaveStaleCopy()
			do(r.t, r.target, "CLUSTER", "SETSLOT", "0", "NODE", idOf(r.t, r.target))
			expect(r, r.key, "old")
		},
	} {
		t.Run(name, func(t *testing.T) {
			// The node timeout lets a restarted source keep its role.
			Run(t, func(t *testing.T, s *Sim) {
				test(startReshard(t, s, "--appendfsync", "always", "--cluster-node-timeout", "5000"))
			})
		})
	}
}
