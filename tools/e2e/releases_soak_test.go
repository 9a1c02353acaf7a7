//go:build soak

package e2e

import (
	"strconv"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestUpgradeFromFormat2 is TestUpgradeFromTheLastRelease for the last release without format 3.
func TestUpgradeFromFormat2(t *testing.T) {
	testnode.Parallel(t)
	testRollingUpgrade(t, testnode.Format2Release.Binary(t), 2)
}

// TestAllReleasesInOneCluster runs a shard on each release and on this build, each with a replica
// of the next version. While clients write, slots migrate in both directions between all versions,
// and every shard fails over.
func TestAllReleasesInOneCluster(t *testing.T) {
	testnode.Parallel(t)
	var programs []string
	for _, r := range testnode.Releases {
		programs = append(programs, r.Binary(t))
	}
	u := newUpgrade(t, programs[0])
	programs = append(programs, u.new)
	var primaries, replicas []*testnode.Node
	for _, program := range programs {
		primaries = append(primaries, u.add(program))
	}
	if err := testnode.FormCluster(u.nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	for i, primary := range primaries {
		replicas = append(replicas, u.addReplica(programs[(i+1)%len(programs)], primary))
	}
	if err := testnode.WaitVoters(u.nodes, 5, time.Minute); err != nil {
		t.Fatal(err)
	}
	w := &writers{t: t, steady: true}
	w.start(u.nodes, 4, false)

	for i, from := range primaries {
		first := i * testnode.Slots / len(primaries)
		for _, to := range primaries[i+1:] {
			moveSlots(t, from, to, first, first+99)
			moveSlots(t, to, from, first, first+99)
		}
	}
	for i, n := range primaries {
		l, channel := newSubscriber(t, n), "news"+strconv.Itoa(i)
		l.wantReply("*[", "SUBSCRIBE", channel)
		for from, publisher := range primaries {
			do(t, publisher, "PUBLISH", channel, strconv.Itoa(from))
			l.wantMessage("message " + channel + " " + strconv.Itoa(from))
		}
	}
	for _, replica := range replicas {
		u.promote(replica)
	}

	if written, failed := w.end(); len(failed) > 0 || written == 0 {
		t.Errorf("%d of %d writes have failed: %v", len(failed), written, failed)
	}
	checkCluster(t, u.nodes)
}
