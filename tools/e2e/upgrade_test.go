package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// upgrade is a cluster of the last release's nodes that become nodes of this build one by one.
type upgrade struct {
	t        *testing.T
	old, new string // the programs
	dir      string
	nodes    []*testnode.Node
}

func startReleased(t *testing.T) *upgrade {
	t.Helper()
	return &upgrade{t: t, old: testnode.ReleasedBinary(t), new: testnode.Binary(t), dir: t.TempDir()}
}

// add starts an empty node.
func (u *upgrade) add(program string) *testnode.Node {
	u.t.Helper()
	n, err := testnode.New(testnode.CairnOptions(program, filepath.Join(u.dir, fmt.Sprintf("node%d", len(u.nodes))),
		"--cluster-enabled", "yes", "--cluster-node-timeout", "3000", "--enable-debug-command", "yes"))
	if err == nil {
		testnode.Register(u.t, n)
		err = n.Start()
	}
	if err != nil {
		u.t.Fatal(err)
	}
	u.nodes = append(u.nodes, n)
	return n
}

// addReplica starts an empty node that gets everything from a primary.
func (u *upgrade) addReplica(program string, primary *testnode.Node) *testnode.Node {
	u.t.Helper()
	n := u.add(program)
	do(u.t, n, "CLUSTER", "MEET", primary.Host(), strconv.Itoa(primary.Port))
	id := idOf(u.t, primary)
	poll.Succeeds(u.t, time.Minute, func() error {
		v, err := n.Do("CLUSTER", "REPLICATE", id)
		return errors.Join(err, v.Err())
	})
	u.inStep()
	return n
}

// inStep waits until all nodes know each other, every replica has what its primary has, and every
// voter promises leases.
func (u *upgrade) inStep() {
	u.t.Helper()
	if err := testnode.WaitClusterOK(u.nodes, time.Minute); err != nil {
		u.t.Fatal(err)
	}
	for _, n := range u.nodes {
		poll.Succeeds(u.t, time.Minute, func() error {
			info, err := n.Info("replication")
			if err == nil && info["role"] == "slave" && info["master_link_status"] != "up" {
				err = fmt.Errorf("port %d: the link to its primary is %s", n.Port, info["master_link_status"])
			}
			return errors.Join(err, promises(n))
		})
	}
}

// promises returns an error for a voter that has just started and grants no leases yet.
func promises(n *testnode.Node) error {
	v, err := n.Do("CLUSTER", "INFO")
	if silence := wire.Fields(v.Text)["cluster_group_silence_ms"]; err == nil && silence != "" && silence != "0" {
		err = fmt.Errorf("port %d: silent for %s ms", n.Port, silence)
	}
	return err
}

// replace stops a replica and starts it with another program.
func (u *upgrade) replace(n *testnode.Node, program string) {
	u.t.Helper()
	if info, err := n.Info("replication"); err != nil || info["role"] != "slave" {
		u.t.Fatalf("port %d is no replica: %v %v", n.Port, info["role"], err)
	}
	if err := n.Stop(time.Minute); err != nil {
		u.t.Fatal(err)
	}
	n.SetProgram(program)
	if err := n.Start(); err != nil {
		u.t.Fatal(err)
	}
	u.inStep()
}

// handOver has a replica take its primary's place, as an operator does before the primary is
// stopped.
func (u *upgrade) handOver(to *testnode.Node) {
	u.t.Helper()
	poll.Succeeds(u.t, time.Minute, func() error {
		v, err := to.Do("CLUSTER", "FAILOVER")
		return errors.Join(err, v.Err())
	})
	poll.Within(u.t, "the replica has taken over", time.Minute, func() bool {
		info, err := to.Info("replication")
		return err == nil && info["role"] == "master"
	})
	u.inStep()
}

// TestUpgradeFromTheLastRelease replaces each node of a cluster of the last release by this build
// while clients write, and goes back again: no request fails, and nothing is lost. On the way nodes
// of both programs follow each other, move slots to each other and take each other's place.
func TestUpgradeFromTheLastRelease(t *testing.T) {
	t.Parallel()
	u := startReleased(t)
	a, b := u.add(u.old), u.add(u.old)
	if err := testnode.FormCluster(u.nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	a2, b2 := u.addReplica(u.old, a), u.addReplica(u.old, b)
	source := testnode.StartRedis(t)
	want := everyType(t, source)
	manage(t, "import", a.Addr(), "--cluster-from", source.Addr())
	w := &writers{t: t, steady: true}
	w.start(u.nodes, 4, false)

	u.replace(a2, u.new)                 // new follows old
	u.handOver(a2)                       // old follows new
	moveSlots(t, a2, b, 0, 99)           // new gives to old
	moveSlots(t, b, a2, 0, 99)           // old gives to new
	newcomer := u.addReplica(u.new, b)   // old sends everything to new
	straggler := u.addReplica(u.old, a2) // new sends everything to old
	for _, n := range []*testnode.Node{b2, straggler, a} {
		u.replace(n, u.new)
	}
	u.handOver(newcomer)
	u.replace(b, u.new)

	for _, n := range []*testnode.Node{a, b, b2, straggler} {
		u.replace(n, u.old)
	}
	u.handOver(a)
	u.handOver(b)
	u.replace(a2, u.old)
	u.replace(newcomer, u.old)

	written, failed := w.end()
	if len(failed) > 0 {
		t.Errorf("%d of %d writes have failed: %v", len(failed), written, failed[0])
	}
	t.Logf("%d writes", written)
	for name, digest := range want {
		owner := u.nodes[ownerOf(t, u.nodes, slotOf(t, a, name), slotOf(t, a, name))]
		if got := do(t, owner, "DEBUG", "DIGEST-VALUE", name); !strings.Contains(digest, got) {
			t.Errorf("%s has the digest %s, want %s", name, got, digest)
		}
	}
	checked(t, u.nodes)
}

func slotOf(t *testing.T, n *testnode.Node, key string) int {
	t.Helper()
	slot, err := strconv.Atoi(do(t, n, "CLUSTER", "KEYSLOT", key))
	if err != nil {
		t.Fatal(err)
	}
	return slot
}

// TestRepliesKeepTheirFields compares what the last release tells of itself with what this build
// tells.
func TestRepliesKeepTheirFields(t *testing.T) {
	t.Parallel()
	old, now := fieldsOf(t, testnode.ReleasedBinary(t)), fieldsOf(t, testnode.Binary(t))
	for _, name := range old {
		if !slices.Contains(now, name) {
			t.Errorf("%s was released and is gone", name)
		}
	}
}

// fieldsOf lists the fields of INFO and CLUSTER INFO, and the names of CLIENT LIST's.
func fieldsOf(t *testing.T, program string) (names []string) {
	t.Helper()
	n, err := testnode.New(testnode.CairnOptions(program, filepath.Join(t.TempDir(), "node"), "--cluster-enabled", "yes"))
	if err == nil {
		testnode.Register(t, n)
		err = n.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range []string{"everything", "default"} {
		for line := range strings.Lines(do(t, n, "INFO", section)) {
			if name, _, found := strings.Cut(line, ":"); found {
				names = append(names, "INFO "+section+" "+name)
			}
		}
	}
	for line := range strings.Lines(do(t, n, "CLUSTER", "INFO")) {
		name, _, _ := strings.Cut(line, ":")
		names = append(names, "CLUSTER INFO "+name)
	}
	for word := range strings.FieldsSeq(do(t, n, "CLIENT", "LIST")) {
		name, _, _ := strings.Cut(word, "=")
		names = append(names, "CLIENT LIST "+name)
	}
	return names
}
