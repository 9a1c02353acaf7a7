package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// storedShard is a primary and its replica, whose keys are in SSTables and blob files.
type storedShard struct {
	t     *testing.T
	rng   *rand.Rand
	nodes []*Node // the first primary, its replica and a voter
	// values holds the keys that never change.
	values map[string]string
}

const storedTags = 8

func startStoredShard(t *testing.T, s *Sim, args ...string) *storedShard {
	t.Helper()
	return fillShard(t, oneShard(t, s, 2, 1, args...))
}

func fillShard(t *testing.T, nodes []*Node) *storedShard {
	t.Helper()
	h := &storedShard{t: t, rng: rand.New(rand.NewPCG(seeds.Next(t), 0)), nodes: nodes, values: map[string]string{}}
	random := rand.NewChaCha8([32]byte{})
	for tag := range storedTags {
		command := []string{"MSET"}
		for i := range 60 {
			value := make([]byte, []int{100, 100, 600}[i%3]) // the largest go to blob files
			_, _ = random.Read(value)                        // never fails
			key := fmt.Sprintf("{stored%d}old%d", tag, i)
			h.values[key] = string(value)
			command = append(command, key, h.values[key])
		}
		eventually(t, nodes[0], command...)
	}
	h.awaitReplica(nodes[0])
	do(t, nodes[0], "SAVE")
	do(t, nodes[1], "SAVE")
	return h
}

func (h *storedShard) awaitReplica(primary *Node) {
	h.t.Helper()
	v, err := dial(h.t, primary).Pipeline([]string{"INCR", "{stored0}syncs"}, []string{"WAITAOF", "1", "1", "5000"})
	if err != nil || v.Elems[1].Int() != 1 {
		h.t.Fatalf("WAITAOF on %v: got %v, %v; want one replica", primary, v, err)
	}
}

// unreadable returns the keys for which a node returns an error. A wrong value fails the test.
func (h *storedShard) unreadable(n *Node, fromReplica bool) (failed []string) {
	h.t.Helper()
	conn := dial(h.t, n)
	defer conn.Close()
	if fromReplica {
		_, _ = conn.Do("READONLY") // a failure fails the reads
	}
	var names []string
	for key := range h.values {
		names = append(names, key)
		conn.Send("GET", key)
	}
	_ = conn.Flush() // as above
	for _, key := range names {
		if v, err := conn.Receive(); err != nil || v.IsError() {
			failed = append(failed, key)
		} else if v.Text != h.values[key] {
			h.t.Fatalf("%s on %v: got %.20q, want %.20q", key, n, v.Text, h.values[key])
		}
	}
	slices.Sort(failed)
	return failed
}

func (h *storedShard) flip(n *Node, part durability.Part) durability.Flip {
	h.t.Helper()
	synctest.Wait()
	f, err := durability.FlipBit(n.Disk, DataDir, part, h.rng)
	if err != nil {
		h.t.Fatal(err)
	}
	n.sim.Logf("flipped %v on %v", f, n)
	return f
}

// damage flips a bit in a value, and starts the scrub that finds it.
func (h *storedShard) damage(n *Node) durability.Flip {
	h.t.Helper()
	f := h.flip(n, durability.Blob)
	do(h.t, n, "CAIRN.SCRUB", "START")
	return f
}

func (h *storedShard) status(n *Node) durability.ScrubStatus {
	h.t.Helper()
	s, err := durability.ReadScrubStatus(target(h.nodes), n.Addr())
	if err != nil {
		h.t.Fatalf("%v: %v", n, err)
	}
	return s
}

func (h *storedShard) await(n *Node, condition string, ok func(durability.ScrubStatus) bool) {
	h.t.Helper()
	poll.Succeeds(h.t, 3*time.Minute, func() error {
		if s := h.status(n); !ok(s) {
			return fmt.Errorf("%v is not %s: %v", n, condition, s)
		}
		return nil
	})
}

// awaitRepairs waits until a node is intact after a total of count repairs.
func (h *storedShard) awaitRepairs(n *Node, count int) {
	h.t.Helper()
	h.await(n, "repaired", func(s durability.ScrubStatus) bool { return s.Intact() && s.Succeeded("repair", time.Time{}) == count })
}

// promote runs a planned failover.
func (h *storedShard) promote(n *Node) {
	h.t.Helper()
	eventually(h.t, n, "CLUSTER", "FAILOVER")
	awaitRole(h.t, n, "master", 10*time.Second)
	awaitHealthy(h.t, h.nodes, 1)
}

// emptyCaches restarts the replica.
func (h *storedShard) emptyCaches(replica *Node) {
	h.t.Helper()
	replica.Stop()
	replica.Start()
	awaitHealthy(h.t, h.nodes, 1)
}

// skip shuts the cluster down for a long time.
func (h *storedShard) skip(d time.Duration) {
	h.t.Helper()
	killAll(h.nodes)
	h.nodes[0].sim.Skip(d)
	startAll(h.nodes)
	awaitHealthy(h.t, h.nodes, 1)
}

// checkHealed checks that both members pass a scrub and have all keys.
func (h *storedShard) checkHealed(writers ...*writer) {
	h.t.Helper()
	awaitHealthy(h.t, h.nodes, 1)
	for _, n := range h.nodes[:2] {
		if err := durability.ScrubClean(h.t.Context(), target(h.nodes), n.Addr()); err != nil {
			h.t.Fatal(err)
		}
		if failed := h.unreadable(n, true); len(failed) > 0 {
			h.t.Fatalf("%v cannot read %v", n, failed)
		}
	}
	for _, w := range writers {
		w.progress(3)
		w.checkNothingLost()
	}
}

// flipCase is a flipped bit, and the activity that should find it.
type flipCase struct {
	part   durability.Part
	role   string // primary or replica
	finder string // read, compaction, scrub or schedule
}

// flipCases returns all cases. Reads and compactions use only some parts of the files, and take the
// others from memory.
func flipCases() (cases []flipCase) {
	for _, role := range []string{"primary", "replica"} {
		for _, part := range []durability.Part{
			durability.Data, durability.Index, durability.Filter, durability.Footer, durability.Blob, durability.Log, durability.Manifest,
		} {
			cases = append(cases, flipCase{part, role, "scrub"}, flipCase{part, role, "schedule"})
		}
		for range 2 {
			cases = append(cases, flipCase{durability.Data, role, "read"}, flipCase{durability.Blob, role, "read"}, flipCase{durability.Data, role, "compaction"})
		}
	}
	return cases
}

// TestBitFlipsHeal flips a bit on one member of a shard with default settings. The shard must heal
// without an operator, and lose no acknowledged write.
func TestBitFlipsHeal(t *testing.T) {
	t.Parallel()
	cases := seeds.Sample(soak.Size([]flipCase{
		{durability.Blob, "primary", "read"},
		{durability.Data, "replica", "compaction"},
		{durability.Index, "primary", "schedule"},
		{durability.Manifest, "replica", "scrub"},
	}, slices.Repeat(flipCases(), 5)))
	var mu sync.Mutex
	var healed int
	var slowest time.Duration
	finders, parts := map[string]int{}, map[durability.Part]int{}
	t.Cleanup(func() {
		t.Logf("%d of %d flips healed, in %v, found by %v; all keys were readable within %v", healed, len(cases), parts, finders, slowest)
	})
	for _, c := range cases {
		t.Run(fmt.Sprint(c.part, "-", c.role, "-", c.finder), func(t *testing.T) {
			Run(t, func(t *testing.T, s *Sim) {
				finder, outage := c.run(t, s)
				mu.Lock()
				defer mu.Unlock()
				if slowest = max(slowest, outage); !t.Failed() {
					healed++
					finders[finder]++
					parts[c.part]++
				}
			})
		})
	}
}

// run returns the activity that has found the flip, and an upper bound of the time from then until
// the primary served all keys.
func (c flipCase) run(t *testing.T, s *Sim) (finder string, outage time.Duration) {
	h := startStoredShard(t, s)
	victim := h.nodes[1]
	if c.finder == "schedule" {
		// A node checks its schedule when it starts, and then once a minute.
		h.skip(7*24*time.Hour - 50*time.Second)
		time.Sleep(55 * time.Second)
	} else if c.finder != "scrub" {
		h.emptyCaches(victim)
	}
	if c.role == "primary" {
		h.promote(victim)
	}
	writers := []*writer{startWriter(t, h.nodes, "stored1"), startSlowWriter(t, h.nodes, "other")}
	writers[0].progress(5)
	flip := h.flip(victim, c.part)
	finder = c.finder
	unnoticed, err := h.provoke(victim, finder)
	if err != nil && (finder == "read" || finder == "compaction") { // the block was cached
		finder = "scrub"
		unnoticed, err = h.provoke(victim, finder)
	}
	if err != nil {
		t.Fatalf("%v: %v", flip, err)
	}
	poll.Until(t, "all keys are readable", func() bool {
		return len(h.unreadable(h.nodes[0], false)) == 0 || len(h.unreadable(victim, false)) == 0 && len(h.status(victim).Slots("damaged-slots")) == 0
	})
	if outage = time.Since(unnoticed); outage > 3*time.Second {
		t.Errorf("keys were unreadable for %v, want at most 3s", outage)
	}
	h.await(victim, "intact", durability.ScrubStatus.Intact)
	h.checkHealed(writers...)
	if flip.Persists(victim.Disk, DataDir) {
		t.Errorf("%v is still on disk", flip)
	}
	return finder, outage
}

// provoke runs an activity until a node notices damage, and returns the last time at which it had
// not.
func (h *storedShard) provoke(n *Node, finder string) (unnoticed time.Time, err error) {
	unnoticed = time.Now()
	steps := 20
	switch finder {
	case "read":
		h.unreadable(n, true)
	case "scrub":
		do(h.t, n, "CAIRN.SCRUB", "START")
	case "schedule":
		steps = 3000
	}
	for range steps {
		if finder == "compaction" { // the writers' keys make the new tables overlap
			_, _ = n.Do("SAVE") // may be interrupted by the repair
		}
		time.Sleep(50 * time.Millisecond)
		if s := h.status(n); !s.Intact() || len(s.Field("history").Elems) > 0 {
			return unnoticed, nil
		}
		unnoticed = time.Now()
	}
	return unnoticed, errors.New("not found by the " + finder)
}
