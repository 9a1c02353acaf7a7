package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// slowBandwidth is a slot-migration-max-bandwidth at which a migration of a hundred small keys
// lasts until the test intervenes. After the limit is lifted, the source still finishes the pause
// that follows its last batch.
const slowBandwidth = "200"

// migrations returns the entries of CLUSTER GETSLOTMIGRATIONS, newest first.
func migrations(t *testing.T, n *testnode.Node) (all []map[string]string) {
	t.Helper()
	v, err := n.Do("CLUSTER", "GETSLOTMIGRATIONS")
	if err == nil {
		err = v.Err()
	}
	if err != nil {
		t.Fatalf("port %d: %v", n.Port, err)
	}
	for _, entry := range v.Elems {
		m := make(map[string]string)
		words := entry.Strings()
		for i := 0; i+1 < len(words); i += 2 {
			m[words[i]] = words[i+1]
		}
		all = append(all, m)
	}
	return all
}

// moveSlots runs a migration and waits for it to succeed.
func moveSlots(t *testing.T, from, to *testnode.Node, first, last int) {
	t.Helper()
	moveRanges(t, from, to, strconv.Itoa(first), strconv.Itoa(last))
}

// moveRanges is like moveSlots, and takes the first and the last slot of each range.
func moveRanges(t *testing.T, from, to *testnode.Node, ranges ...string) {
	t.Helper()
	do(t, from, slices.Concat([]string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"}, ranges, []string{"NODE", idOf(t, to)})...)
	var m map[string]string
	poll.Succeeds(t, soak.Size(time.Minute, 10*time.Minute), func() error {
		if m = migrations(t, from)[0]; m["state"] != "success" && m["state"] != "failed" {
			return fmt.Errorf("%v", m)
		}
		return nil
	})
	if m["state"] != "success" {
		t.Fatalf("the migration has failed: %v", m)
	}
}

// ownerOf waits until all nodes agree that one node owns all slots of a range, and returns its
// index.
func ownerOf(t *testing.T, nodes []*testnode.Node, first, last int) (owner int) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		seen := make(map[string]bool)
		for _, n := range nodes {
			v, err := n.Do("CLUSTER", "NODES")
			if err != nil {
				return err
			}
			for _, owner := range slotOwners(v.Text)[first : last+1] {
				seen[owner] = true
			}
		}
		if len(seen) != 1 || seen[""] {
			return fmt.Errorf("owners of %d-%d: %v", first, last, seen)
		}
		for i, n := range nodes {
			if id, err := n.Do("CLUSTER", "MYID"); err == nil && seen[id.Text] {
				owner = i
			}
		}
		return nil
	})
	return owner
}

func sizeOf(t *testing.T, nodes []*testnode.Node) (sum int) {
	t.Helper()
	for _, n := range nodes {
		v, err := n.Do("DBSIZE")
		if err != nil {
			t.Fatal(err)
		}
		sum += int(v.Int())
	}
	return sum
}

// TestSlotsMoveWhileClientsUseThem migrates slots back and forth while clients write. No write may
// fail, and no value may be lost, stale or duplicated. Large values, values in blob files and
// expiry times must migrate too.
func TestSlotsMoveWhileClientsUseThem(t *testing.T) {
	testnode.Parallel(t)
	// The first node has no slots for a while.
	nodes := startUnevenCluster(t, smallFirstNode, "--cluster-allow-replica-migration", "no")
	keys, bigKeys := soak.Size(10_000, 20_000), soak.Size(2, 8)
	load(t, nodes, "still", keys)
	w := startWriters(t, nodes, 8, false)
	ctx := context.Background()
	name := func(kind string, i int) string { return tagIn(uint16(movedSlots/bigKeys*i)) + kind } // in a slot that moves
	big := strings.Repeat("0123456789abcdef", 1<<19)                                              // 8 MiB
	for i := range bigKeys {
		if err := w.db.Set(ctx, name("big", i), big, 0).Err(); err != nil {
			t.Fatal(err)
		}
		w.db.Set(ctx, name("medium", i), big[:300_000], 0)
		w.db.Set(ctx, name("later", i), "v", time.Hour)
		w.db.Set(ctx, name("gone", i), "v", 2*time.Second)
	}
	for range soak.Size(1, 2) {
		moveSlots(t, nodes[0], nodes[1], 0, movedSlots-1)
		if owner := ownerOf(t, nodes, 0, movedSlots-1); owner != 1 {
			t.Fatalf("node %d owns the slots", owner)
		}
		if m := migrations(t, nodes[1]); m[0]["operation"] != "IMPORT" && m[1]["operation"] != "IMPORT" {
			t.Errorf("the target shows %v", m)
		}
		if n := sizeOf(t, nodes[:1]); n != 0 {
			t.Errorf("the source still counts %d keys of slots that it no longer owns", n)
		}
		poll.Within(t, "the source drops the migrated keys", time.Minute, func() bool {
			return infoField(t, nodes[0], "cluster_slot_migration_slots_to_drop") == "0" && sizeOf(t, nodes[:1]) == 0
		})
		moveSlots(t, nodes[1], nodes[0], 0, movedSlots-1)
	}
	written, failed := w.end()
	if len(failed) > 0 {
		t.Errorf("%d writes have failed: %v", len(failed), failed[0])
	}
	t.Logf("%d writes, longest pauses %s and %s µs", written, infoField(t, nodes[0], "cluster_slot_migration_max_pause_usec"), infoField(t, nodes[1], "cluster_slot_migration_max_pause_usec"))
	verify(t, nodes, "still", keys)
	for i := range bigKeys {
		for key, want := range map[string]string{name("big", i): big, name("medium", i): big[:300_000]} {
			if got, err := w.db.Get(ctx, key).Result(); err != nil || got != want {
				t.Errorf("%s is wrong: it has %d bytes, %v", key, len(got), err)
			}
		}
		if left := w.db.TTL(ctx, name("later", i)).Val(); left < 50*time.Minute || left > time.Hour {
			t.Errorf("%s has the wrong TTL %v", name("later", i), left)
		}
		poll.Within(t, "a key expires", time.Minute, func() bool { return w.db.Exists(ctx, name("gone", i)).Val() == 0 })
	}
	checkCluster(t, nodes)
}

func infoField(t *testing.T, n *testnode.Node, name string) string {
	t.Helper()
	f, err := n.Info("cluster")
	if err != nil {
		t.Fatal(err)
	}
	return f[name]
}

func TestMigrationsAreCancelled(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3)
	const keys = 20_000
	load(t, nodes, "still", keys)
	do(t, nodes[0], "CONFIG", "SET", "slot-migration-max-bandwidth", slowBandwidth)
	do(t, nodes[0], "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "99", "NODE", idOf(t, nodes[1]), "SLOTSRANGE", "200", "299", "NODE", idOf(t, nodes[2]))
	poll.Until(t, "both copy", func() bool {
		m := migrations(t, nodes[0])
		return m[0]["state"] == "snapshotting" && m[1]["state"] == "snapshotting"
	})
	for args, want := range map[string]string{
		"SLOTSRANGE 50 60 NODE " + idOf(t, nodes[2]):     "ERR I am already migrating slot 50.",
		"SLOTSRANGE 0 0 NODE " + idOf(t, nodes[0]):       "ERR Target node can not be this node.",
		"SLOTSRANGE 6000 6000 NODE " + idOf(t, nodes[2]): "ERR Slots are not served by this node.",
		"SLOTSRANGE 9 8 NODE x":                          "ERR Start slot number 9 is greater than end slot number 8.",
		"SLOTSRANGE 7 8 8 9 NODE x":                      "ERR Slot range 8-9 overlaps with previous range 7-8.",
		"SLOTSRANGE 7 8 NODE x":                          "ERR Invalid node name: x",
		"SLOTSRANGE NODE x":                              "ERR No slot ranges specified",
	} {
		v, err := nodes[0].Do(append([]string{"CLUSTER", "MIGRATESLOTS"}, strings.Fields(args)...)...)
		if err != nil || v.Text != want {
			t.Errorf("%s: %q, %v, want %q", args, v.Text, err, want)
		}
	}
	do(t, nodes[0], "CLUSTER", "CANCELSLOTMIGRATIONS")
	poll.Until(t, "both are cancelled", func() bool {
		m := migrations(t, nodes[0])
		return m[0]["state"] == "cancelled" && m[1]["state"] == "cancelled"
	})
	poll.Until(t, "the targets have dropped the imported data", func() bool {
		a, b := migrations(t, nodes[1]), migrations(t, nodes[2])
		return a[0]["state"] == "failed" && b[0]["state"] == "failed"
	})
	if v, _ := nodes[0].Do("CLUSTER", "CANCELSLOTMIGRATIONS"); v.Text != "ERR No migrations ongoing" {
		t.Errorf("cancelled twice: %q", v.Text)
	}
	do(t, nodes[0], "CONFIG", "SET", "slot-migration-max-bandwidth", "0")
	moveSlots(t, nodes[0], nodes[1], 0, 99)
	verify(t, nodes, "still", keys)
	checkCluster(t, nodes)
}

// firstSlot returns the first slot that a node owns.
func firstSlot(t *testing.T, n *testnode.Node) int {
	t.Helper()
	slot := slices.Index(slotOwners(do(t, n, "CLUSTER", "NODES")), idOf(t, n))
	if slot < 0 {
		t.Fatalf("port %d owns no slot", n.Port)
	}
	return slot
}

// requestMigration starts a migration once the source has finished any earlier one.
func requestMigration(t *testing.T, source, target *testnode.Node, first, last int) {
	t.Helper()
	to := idOf(t, target)
	poll.Succeeds(t, time.Minute, func() error {
		v, err := source.Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", strconv.Itoa(first), strconv.Itoa(last), "NODE", to)
		return errors.Join(err, v.Err())
	})
}

// TestWatchAcrossSlotRoundTrip checks that a write made while the slot was on another node aborts
// a watching transaction.
func TestWatchAcrossSlotRoundTrip(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	slot := firstSlot(t, nodes[0])
	here, absent := tagIn(uint16(slot))+"here", tagIn(uint16(slot))+"absent"
	do(t, nodes[0], "SET", here, "old")
	var watching []*wire.Conn
	for _, key := range []string{here, absent} {
		conn, err := nodes[0].Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Must("WATCH", key); err != nil {
			t.Fatal(err)
		}
		watching = append(watching, conn)
	}
	moveSlots(t, nodes[0], nodes[1], slot, slot)
	for _, key := range []string{here, absent} {
		poll.Succeeds(t, time.Minute, func() error {
			v, err := nodes[1].Do("SET", key, "new")
			return errors.Join(err, v.Err())
		})
	}
	moveSlots(t, nodes[1], nodes[0], slot, slot)
	for i, key := range []string{here, absent} {
		for _, words := range [][]string{{"MULTI"}, {"SET", key, "overwritten"}} {
			if _, err := watching[i].Must(words...); err != nil {
				t.Fatal(err)
			}
		}
		if v, err := watching[i].Do("EXEC"); err != nil || !v.Null {
			t.Errorf("EXEC: got %v, %v, want nil", v, err)
		}
		if got := do(t, nodes[0], "GET", key); got != "new" {
			t.Errorf("%s: got %q, want new", key, got)
		}
	}
}
