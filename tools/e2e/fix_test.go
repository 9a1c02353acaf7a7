package e2e

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// tagIn returns a hash tag that maps to the slot.
func tagIn(slot uint16) string {
	for i := 0; ; i++ {
		if tag := "{" + strconv.Itoa(i) + "}"; keys.Slot([]byte(tag)) == slot {
			return tag
		}
	}
}

// fill writes count keys of a slot to its owner, and returns their names.
func fill(t *testing.T, owner *testnode.Node, slot uint16, count int) (names []string) {
	t.Helper()
	tag, request := tagIn(slot), []string{"MSET"}
	for i := range count {
		names = append(names, fmt.Sprintf("%s:%d", tag, i))
		request = append(request, names[i], "value of "+names[i])
	}
	do(t, owner, request...)
	return names
}

// migrateTo moves keys with MIGRATE.
func migrateTo(t *testing.T, from, to *testnode.Node, names []string) {
	t.Helper()
	args := append([]string{"MIGRATE", "127.0.0.1", strconv.Itoa(to.Port), "", "0", "30000", "KEYS"}, names...)
	if got := do(t, from, args...); got != "OK" {
		t.Fatalf("MIGRATE: %s", got)
	}
}

// brokenSlot is a slot state that redis-cli --cluster fix must repair.
type brokenSlot struct {
	name       string
	slot       uint16
	make       func(slot string, names []string)
	wantOutput string
}

// fixKeys is the number of keys in a broken slot.
const fixKeys = 60

// brokenSlots returns ways to break slots owned by a, some of which leave keys on b.
func brokenSlots(t *testing.T, a, b *testnode.Node) []brokenSlot {
	from, to := idOf(t, a), idOf(t, b)
	migrating := func(slot string) { t.Helper(); do(t, a, "CLUSTER", "SETSLOT", slot, "MIGRATING", to) }
	importing := func(slot string) { t.Helper(); do(t, b, "CLUSTER", "SETSLOT", slot, "IMPORTING", from) }
	stable := func(n *testnode.Node, slot string) { t.Helper(); do(t, n, "CLUSTER", "SETSLOT", slot, "STABLE") }
	move := func(slot string, names []string) {
		t.Helper()
		importing(slot)
		migrating(slot)
		migrateTo(t, a, b, names)
	}
	// Without a mark on the source, nothing returns the keys.
	strand := func(slot string, names []string) {
		t.Helper()
		importing(slot)
		migrateTo(t, a, b, names[:fixKeys/2])
	}
	all := []brokenSlot{
		{"migrating only", 10, func(slot string, _ []string) { migrating(slot) }, "Fixing open slot 10"},
		{"importing only", 11, func(slot string, _ []string) { importing(slot) }, "Fixing open slot 11"},
		{"a third moved", 12, func(slot string, names []string) { move(slot, names[:fixKeys/3]) }, "Fixing open slot 12"},
		{"two thirds moved", 17, func(slot string, names []string) { move(slot, names[fixKeys/3:]) }, "Fixing open slot 17"},
		{"half moved, and the source has no mark", 13, strand, "Moving all the"},
		{"all moved, and the end is missing", 14, move, "Fixing open slot 14"},
	}
	if !soak.Enabled {
		return all
	}
	// To detect this case, redis-cli needs a round trip for each slot and node.
	return append(all,
		brokenSlot{"keys on several nodes", 16, func(slot string, names []string) {
			strand(slot, names)
			stable(b, slot)
		}, "[WARNING] Slot 16 has 2 owners"})
}

// TestFix breaks a cluster in every way that redis-cli --cluster fix handles, and checks the
// repair.
func TestFix(t *testing.T) {
	testnode.Parallel(t)
	// Slots that are taken from their owner stay unassigned for this timeout.
	nodes := testnode.StartCluster(t, 3, "--cluster-node-timeout", testnode.NodeTimeout)
	a, b, c := nodes[0], nodes[1], nodes[2]
	all := brokenSlots(t, a, b)
	want := make(map[string][]string) // keys by test case name
	for _, d := range all {
		want[d.name] = fill(t, a, d.slot, fixKeys)
		d.make(strconv.Itoa(int(d.slot)), want[d.name])
	}
	fix := func(args ...string) string {
		t.Helper()
		out := manage(t, append([]string{"fix", c.Addr()}, args...)...)
		t.Logf("%s", out)
		if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
			t.Fatal(err)
		}
		checkCluster(t, nodes)
		return out
	}
	out := fix(soak.Size(nil, []string{"--cluster-search-multiple-owners"})...)
	for _, d := range all {
		wants(t, d.name, out, d.wantOutput)
	}

	want["unowned"] = fill(t, a, 15, fixKeys)
	split := fill(t, a, 18, fixKeys)
	want["unowned, with keys on two nodes"] = split
	do(t, b, "CLUSTER", "SETSLOT", "18", "IMPORTING", idOf(t, a))
	migrateTo(t, a, b, split[fixKeys/3:])
	do(t, b, "CLUSTER", "SETSLOT", "18", "STABLE")
	do(t, a, "CLUSTER", "DELSLOTS", "15", "18")
	for _, n := range nodes {
		poll.Succeeds(t, time.Minute, func() error {
			if info := do(t, n, "CLUSTER", "INFO"); !strings.Contains(info, "cluster_slots_assigned:16382") {
				return fmt.Errorf("%s", info)
			}
			return nil
		})
	}
	wants(t, "unowned", fix(), "Fixing slots coverage", "Covering slot 18 moving keys")

	db := startWriters(t, nodes, 0, false).db
	for name, keys := range want {
		values, err := db.MGet(t.Context(), keys...).Result()
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for i, got := range values {
			if got != "value of "+keys[i] {
				t.Errorf("%s: %s is lost or wrong: %q", name, keys[i], got)
			}
		}
	}
}

// TestClaimSlotAfterRelease releases slots on one node and immediately claims them on another, as
// redis-cli --cluster fix does. The second node must honor the release that the first has
// acknowledged.
func TestClaimSlotAfterRelease(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3, "--cluster-node-timeout", testnode.NodeTimeout)
	count := soak.Size(15, 50)
	claim := func(slot int) error {
		v, err := nodes[1].Do("CLUSTER", "ADDSLOTS", strconv.Itoa(slot))
		return cmp.Or(err, v.Err())
	}
	var claims sync.WaitGroup
	errs := make([]error, count)
	for slot := range count {
		do(t, nodes[0], "CLUSTER", "DELSLOTS", strconv.Itoa(slot))
		claims.Go(func() { errs[slot] = claim(slot) }) // the Raft group first waits for the old owner's lease to expire
	}
	claims.Wait()
	id := idOf(t, nodes[1])
	for slot, err := range errs {
		// Each election restarts the wait for the lease, so a claim may time out. It must never be
		// rejected.
		if err != nil && !strings.Contains(err.Error(), "did not respond in time") {
			t.Fatalf("slot %d: %v", slot, err)
		}
		poll.Succeeds(t, time.Minute, func() error {
			if err == nil || slotOwner(do(t, nodes[1], "CLUSTER", "NODES"), slot) == id {
				return nil
			}
			return claim(slot)
		})
	}
	checkCluster(t, nodes)
}

// TestImport moves the keys of a redis-server into a cluster.
func TestImport(t *testing.T) {
	testnode.Parallel(t)
	source, nodes := testnode.StartRedis(t), testnode.StartCluster(t, 3)
	count := soak.Size(50, 500)
	write := func(value string) {
		for i := range count {
			do(t, source, "SET", fmt.Sprintf("key:%d", i), fmt.Sprintf("%s %d", value, i))
		}
	}
	write("old")
	do(t, source, "PEXPIRE", "key:1", "1000000")
	from := []string{"import", nodes[0].Addr(), "--cluster-from", source.Addr()}
	manage(t, append(from, "--cluster-copy")...)
	if got := keysOf(t, source); got != count {
		t.Errorf("after a copy the source has %d keys", got)
	}
	if got := strings.TrimSpace(cli(t, nodes[0], "", "-c", "PTTL", "key:1")); len(got) != 6 {
		t.Errorf("the copy has a TTL of %s ms", got)
	}
	write("value")
	wants(t, "import over existing keys", manage(t, append(from, "--cluster-replace")...), "Migrating key:1 to")
	if got := keysOf(t, source); got != 0 {
		t.Errorf("after a move the source has %d keys", got)
	}
	verify(t, nodes, "key", count)
}

// TestKilledReshard kills the source, the target and an uninvolved node during a reshard. After
// each restart, fix must complete the migration.
func TestKilledReshard(t *testing.T) {
	testnode.Parallel(t)
	testnode.Peer(t, "redis-cli")
	// A key that was in transit is on both nodes. fix compares the copies with DEBUG DIGEST-VALUE.
	nodes := testnode.StartCluster(t, 3, "--cluster-node-timeout", testnode.NodeTimeout, "--enable-debug-command", "yes")
	const count = 20_000
	load(t, nodes, "key", count)
	// The clients delete no keys, because redis-cli cannot detect a deletion and would restore the
	// stale copy.
	clients := &writers{t: t, keep: true}
	clients.start(nodes, 4, true)
	source, target := nodes[0], nodes[1]
	for _, victim := range nodes {
		began := keysOf(t, source)
		done := make(chan string, 1)
		go func() {
			out, _ := tryManage(t, "reshard", nodes[0].Addr(), "--cluster-from", idOf(t, source), "--cluster-to", idOf(t, target), "--cluster-slots", "1500", "--cluster-yes", "--cluster-pipeline", "1")
			done <- out
		}()
		poll.Succeeds(t, time.Minute, func() error {
			if left := keysOf(t, source); left > began-soak.Size(15, 50) {
				return fmt.Errorf("only %d keys moved", began-left)
			}
			return nil
		})
		victim.Kill()
		if victim == nodes[2] { // uninvolved, but the reshard fails as soon as it contacts this node
			if err := victim.Start(); err != nil {
				t.Fatal(err)
			}
		}
		out := <-done
		if !victim.Running() {
			if err := victim.Start(); err != nil {
				t.Fatal(err)
			}
		}
		if err := testnode.WaitClusterOK(nodes, 30*time.Second); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		// A restarted node is still learning the slot owners. Until it knows them, fix reports that
		// the nodes disagree.
		poll.Succeeds(t, 30*time.Second, func() error {
			fixed, err := tryManage(t, "fix", nodes[2].Addr())
			if out += fixed; err != nil {
				clients.dropStale(nodes, fixed)
				return fmt.Errorf("fix: %w\n%s", err, fixed)
			}
			return nil
		})
		checkCluster(t, nodes)
		t.Logf("%s", firstLines(out, "open slot"))
	}
	written, failed := clients.end()
	t.Logf("%d writes, %d failed", written, len(failed))
	verify(t, nodes, "key", count)
}

// firstLines returns the lines of out that contain text.
func firstLines(out, text string) string {
	var found []string
	for line := range strings.Lines(out) {
		if strings.Contains(line, text) {
			found = append(found, strings.TrimSpace(line))
		}
	}
	return strings.Join(found, "; ")
}
