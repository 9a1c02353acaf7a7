//go:build soak

package e2e

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestSynonymsWithAnOldReplica checks that the release before data format 3 either has all synonyms
// or is rejected.
func TestSynonymsWithAnOldReplica(t *testing.T) {
	testnode.Parallel(t)
	old, url := testnode.Format2Release.Binary(t), "file://"+t.TempDir()
	primary := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none")
	replica := testnode.Start(t, testnode.CairnOptions(old, filepath.Join(t.TempDir(), "replica"),
		"--replicaof", primary.Host(), strconv.Itoa(primary.Port)))
	poll.Until(t, "the link is up", func() bool { return replicationField(t, replica, "master_link_status") == "up" })
	count := 0
	add := func(groups int) {
		for range groups {
			do(t, primary, "FT.SYNUPDATE", "i", strconv.Itoa(count), fmt.Sprintf("%020d", count))
			count++
		}
	}
	awaitTerms := func(n *testnode.Node) {
		poll.Until(t, "the node has all terms", func() bool { v, _ := n.Do("FT.SYNDUMP", "i"); return len(v.Elems) == 2*count })
	}
	do(t, primary, "FT.CREATE", "i", "SCHEMA", "t", "TEXT")
	add(450) // counts as a bulk load
	awaitTerms(replica)
	awaitFormat(t, primary, 2)
	if v, err := primary.Do(strings.Fields("FT.CREATE t TEMPORARY 9 SCHEMA t TEXT")...); err != nil || !strings.Contains(v.Text, "TEMPORARY requires a newer release") {
		t.Errorf("a temporary index: got %v, %v", v, err)
	}
	(&backedUp{t: t, node: primary}).backup("before")

	if err := replica.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the replica is gone", func() bool { return replicationField(t, primary, "connected_slaves") == "0" })
	add(3)
	awaitFormat(t, primary, 3)
	if err := replica.Start(); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the old replica is rejected", func() bool { return strings.Contains(replica.Log(), "upgrade the replica") })

	if err := primary.Stop(time.Minute); err != nil { // archives the log
		t.Fatal(err)
	}
	wantFailure(t, "version 3", old, "check", primary.Dir)
	wantFailure(t, "a newer version of Cairn", old, "restore", url, filepath.Join(t.TempDir(), "old"))
	restored := filepath.Join(t.TempDir(), "restored")
	cairn(t, testnode.Binary(t), "restore", url, restored)
	awaitTerms(testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), restored)))
}
