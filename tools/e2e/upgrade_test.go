package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

// upgrade is a cluster that undergoes a rolling upgrade from a release to this build.
type upgrade struct {
	t        *testing.T
	old, new string // paths of the binaries
	dir      string
	nodes    []*testnode.Node
}

func newUpgrade(t *testing.T, old string) *upgrade {
	t.Helper()
	return &upgrade{t: t, old: old, new: testnode.Binary(t), dir: t.TempDir()}
}

// add starts an empty node.
func (u *upgrade) add(program string) *testnode.Node {
	u.t.Helper()
	n, err := testnode.New(testnode.CairnOptions(program, filepath.Join(u.dir, fmt.Sprintf("node%d", len(u.nodes))),
		"--cluster-enabled", "yes", "--cluster-node-timeout", testnode.NodeTimeout, "--enable-debug-command", "yes"))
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

// addReplica starts an empty node that does a full sync from primary.
func (u *upgrade) addReplica(program string, primary *testnode.Node) *testnode.Node {
	u.t.Helper()
	n := u.add(program)
	do(u.t, n, "CLUSTER", "MEET", primary.Host(), strconv.Itoa(primary.Port))
	id := idOf(u.t, primary)
	poll.Succeeds(u.t, time.Minute, func() error {
		v, err := n.Do("CLUSTER", "REPLICATE", id)
		return errors.Join(err, v.Err())
	})
	u.awaitSynced()
	return n
}

// awaitSynced waits until all nodes know each other, every replication link is up, and every voter
// grants leases.
func (u *upgrade) awaitSynced() {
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
			return errors.Join(err, checkGrantsLeases(n))
		})
	}
}

// checkGrantsLeases returns an error for a voter that has just started and grants no leases yet.
func checkGrantsLeases(n *testnode.Node) error {
	v, err := n.Do("CLUSTER", "INFO")
	if silence := wire.Fields(v.Text)["cluster_group_silence_ms"]; err == nil && silence != "" && silence != "0" {
		err = fmt.Errorf("port %d: grants no leases for %s ms", n.Port, silence)
	}
	return err
}

// replace restarts a replica with another binary.
func (u *upgrade) replace(n *testnode.Node, program string) {
	u.t.Helper()
	if info, err := n.Info("replication"); err != nil || info["role"] != "slave" {
		u.t.Fatalf("port %d is not a replica: %v %v", n.Port, info["role"], err)
	}
	u.restart(n, program)
}

// restart stops a node gracefully, and starts it with another binary.
func (u *upgrade) restart(n *testnode.Node, program string) {
	u.t.Helper()
	if err := n.Stop(time.Minute); err != nil {
		u.t.Fatal(err)
	}
	n.SetProgram(program)
	if err := n.Start(); err != nil {
		u.t.Fatal(err)
	}
	u.awaitSynced()
}

// promote does a planned failover to a replica, as an operator does before stopping its primary.
func (u *upgrade) promote(to *testnode.Node) {
	u.t.Helper()
	port := replicationField(u.t, to, "master_port")
	from := u.nodes[slices.IndexFunc(u.nodes, func(n *testnode.Node) bool { return strconv.Itoa(n.Port) == port })]
	testnode.Promote(u.t, to)
	poll.Until(u.t, "the old primary is a replica", func() bool { return replicationField(u.t, from, "role") == "slave" })
	u.awaitSynced()
}

// TestUpgradeFromTheLastRelease does a rolling upgrade from the last release to this build, a
// rolling downgrade and a second upgrade, while clients write. No request may fail and no data may
// be lost. It covers replication, slot migration and failover in both directions between the
// versions. A soak run downgrades all nodes. Other runs downgrade only one node, which then becomes
// a primary.
func TestUpgradeFromTheLastRelease(t *testing.T) {
	testnode.Parallel(t)
	u := newUpgrade(t, testnode.ReleasedBinary(t))
	a, b := u.add(u.old), u.add(u.old)
	if err := testnode.FormCluster(u.nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	a2, b2 := u.addReplica(u.old, a), u.addReplica(u.old, b)
	source := testnode.StartRedis(t)
	want := everyType(t, source)
	manage(t, "import", a.Addr(), "--cluster-from", source.Addr())
	if err := testnode.WaitVoters(u.nodes, 3, time.Minute); err != nil { // a2 may be the second voter
		t.Fatal(err)
	}
	w := &writers{t: t, steady: true}
	w.start(u.nodes, 4, false)
	l := startLedger(t, u.nodes)

	u.replace(a2, u.new)                 // new replicates from old
	u.promote(a2)                        // old replicates from new
	moveSlots(t, a2, b, 0, 99)           // migration from new to old
	moveSlots(t, b, a2, 0, 99)           // migration from old to new
	newcomer := u.addReplica(u.new, b)   // full sync from old to new
	straggler := u.addReplica(u.old, a2) // full sync from new to old
	writeNewTypes(t, a2)
	for _, n := range []*testnode.Node{b2, straggler, a} {
		u.replace(n, u.new)
	}
	u.promote(newcomer)
	u.replace(b, u.new)

	u.replace(b, u.old)
	u.promote(b)
	if soak.Enabled { // each restart of a voter takes a node timeout
		for _, n := range []*testnode.Node{a, b2, straggler, newcomer} {
			u.replace(n, u.old)
		}
		u.promote(a)
		u.replace(a2, u.old)
		for _, n := range []*testnode.Node{a2, b2, straggler, newcomer} {
			u.replace(n, u.new)
		}
		u.promote(a2)
		u.replace(a, u.new)
	}
	u.promote(b2)
	u.replace(b, u.new)
	wantNewTypes(t, a2)

	l.check()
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
	checkCluster(t, u.nodes)
}

// TestUpgradeByRestarts restarts one node after another with this build, as a service manager does,
// and starts with the primaries. Every acknowledged write must survive.
func TestUpgradeByRestarts(t *testing.T) {
	testnode.Parallel(t)
	u := newUpgrade(t, testnode.ReleasedBinary(t))
	a, b := u.add(u.old), u.add(u.old)
	if err := testnode.FormCluster(u.nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	u.addReplica(u.old, a)
	u.addReplica(u.old, b)
	if err := testnode.WaitVoters(u.nodes, 3, time.Minute); err != nil {
		t.Fatal(err)
	}
	l := startLedger(t, u.nodes)
	for _, n := range u.nodes {
		l.awaitWrites()
		u.restart(n, u.new)
	}
	l.awaitWrites()
	l.check()
	checkCluster(t, u.nodes)
}

func slotOf(t *testing.T, n *testnode.Node, key string) int {
	t.Helper()
	slot, err := strconv.Atoi(do(t, n, "CLUSTER", "KEYSLOT", key))
	if err != nil {
		t.Fatal(err)
	}
	return slot
}

// TestRepliesKeepTheirFields checks that this build reports every field that a release reports.
// The fields are recorded, so that no release needs to be built.
func TestRepliesKeepTheirFields(t *testing.T) {
	testnode.Parallel(t)
	now := fieldsOf(t, testnode.Binary(t))
	for _, r := range testnode.Releases {
		path := releaseFile(r, ".fields")
		if mustRecord(t, path) {
			names := slices.Compact(slices.Sorted(slices.Values(fieldsOf(t, r.Binary(t)))))
			if err := os.WriteFile(path, []byte(strings.Join(names, "\n")+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		released, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(released)) {
			if name := strings.TrimSpace(line); !slices.Contains(now, name) {
				t.Errorf("%s was released in %s and is gone", name, r)
			}
		}
	}
}

// fieldsOf returns the field names of INFO, CLUSTER INFO and CLIENT LIST.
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
