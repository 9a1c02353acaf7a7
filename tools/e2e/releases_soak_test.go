//go:build soak

package e2e

import (
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// awaitRejection waits until n's log names a node whose release is too old.
func awaitRejection(t *testing.T, n *testnode.Node, name string) {
	t.Helper()
	poll.Until(t, "the log names "+name, func() bool { return strings.Contains(n.Log(), name+" runs a release before 1.0.0-rc.1") })
}

func TestOlderReleaseCannotJoin(t *testing.T) {
	testnode.Parallel(t)
	u := newUpgrade(t, testnode.Format3Release.Binary(t))
	old, met, meeting := u.add(u.old), u.add(u.new), u.add(u.new)
	do(t, old, "CLUSTER", "MEET", met.Host(), strconv.Itoa(met.Port))
	do(t, meeting, "CLUSTER", "MEET", old.Host(), strconv.Itoa(old.Port))
	for _, n := range []*testnode.Node{met, meeting} {
		awaitRejection(t, n, idOf(t, old)+" ("+old.Addr()+")")
		if nodes := do(t, n, "CLUSTER", "NODES"); strings.Contains(nodes, idOf(t, old)) {
			t.Errorf("the old node has joined:\n%s", nodes)
		}
	}
}

func TestOlderReleaseCannotReplicate(t *testing.T) {
	testnode.Parallel(t)
	primary := testnode.StartCairn(t)
	replica := testnode.Start(t, testnode.CairnOptions(testnode.Format3Release.Binary(t), filepath.Join(t.TempDir(), "replica"),
		"--replicaof", primary.Host(), strconv.Itoa(primary.Port)))
	awaitRejection(t, replica, "replica "+replica.Addr())
}

// TestUpgradeOfStoppedCluster upgrades a cluster whose release is too old for a rolling upgrade.
func TestUpgradeOfStoppedCluster(t *testing.T) {
	testnode.Parallel(t)
	u := newUpgrade(t, testnode.Format3Release.Binary(t))
	a, b := u.add(u.old), u.add(u.old)
	if err := testnode.FormCluster(u.nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	replicas := []*testnode.Node{u.addReplica(u.old, a), u.addReplica(u.old, b)}
	writeNewTypes(t, a)
	awaitReplicaOf(t, a, replicas[0])
	var err error
	for _, n := range append(replicas, a, b) {
		err = errors.Join(err, n.Stop(time.Minute))
		n.SetProgram(u.new)
	}
	for _, n := range u.nodes {
		err = errors.Join(err, n.Start())
	}
	if err != nil {
		t.Fatal(err)
	}
	u.awaitSynced()
	wantNewTypes(t, u.nodes[ownerOf(t, u.nodes, 0, 0)])
	checkCluster(t, u.nodes)
}
