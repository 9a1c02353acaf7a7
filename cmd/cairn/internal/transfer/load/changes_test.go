package load

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestFlushReachesNewTargetNode moves a slot to a node that owned none when the load started.
func TestFlushReachesNewTargetNode(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 2)
	old, added := nodes[0], nodes[1]
	run(t, old, "CLUSTER ADDSLOTSRANGE 0 16383", fmt.Sprint("CLUSTER MEET 127.0.0.1 ", added.Port))
	if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	err := loadRecords(t, old, func(yield func([]string) error) error {
		run(t, added, fmt.Sprintf("CLUSTER MIGRATION IMPORT %d %[1]d", slotOf("k")))
		poll.Until(t, "the slot has moved", func() bool {
			v, err := added.Do("SET", "k", "v")
			return err == nil && !v.IsError() && len(run(t, old, "CLUSTER SLOTS").Elems) == 3
		})
		return yield([]string{"FLUSHALL"})
	})
	if err != nil {
		t.Fatal(err)
	}
	expect(t, added, "DBSIZE", ":0")
}

func TestFollowSurvivesLossOfNamedTargetNode(t *testing.T) {
	testnode.Parallel(t)
	source := startRedis(t)
	args := []string{"--cluster-enabled", "yes", "--repl-ping-replica-period", "1"}
	primary, replica := startRedis(t, args...), startRedis(t, args...)
	run(t, primary, "CLUSTER ADDSLOTSRANGE 0 16383", fmt.Sprint("CLUSTER MEET 127.0.0.1 ", replica.Port))
	id := run(t, primary, "CLUSTER MYID").Text
	poll.Until(t, "the replica is listed", func() bool {
		if v, err := replica.Do("ROLE"); err == nil && v.Elems[0].Text == "master" {
			_, _ = replica.Do("CLUSTER", "REPLICATE", id) // fails until the nodes have met
		}
		return len(run(t, primary, "CLUSTER SLOTS").Elems[0].Elems) == 4
	})
	m := migration(t, source.Addr(), primary)
	s := m.live(t)
	primary.Kill()
	run(t, replica, "CLUSTER FAILOVER TAKEOVER")
	run(t, source, "SET k v")
	m.awaitLog(t, "deleting the previous copy")
	awaitLive(t, s)
	if err := s.Cutover(); err != nil {
		t.Fatal(err)
	}
	expect(t, replica, "GET k", `$"v"`)
}

func TestSourceRestartsEmpty(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t, "--save", ""), startRedis(t)
	run(t, source, "SET k v")
	s := migration(t, source.Addr(), target).live(t)
	if err := source.Restart(true); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the session fails", func() bool { return s.ctx.Err() != nil })
	wantError(t, s.Cutover(), "the source is empty")
	expect(t, target, "GET k", `$"v"`)
}

func TestSourceRestartsWithFewerKeys(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t, "--save", ""), startRedis(t)
	run(t, source, "MSET a 1 b 2", "SAVE", "SET c 3")
	m := migration(t, source.Addr(), target)
	s := m.live(t)
	if err := source.Restart(true); err != nil {
		t.Fatal(err)
	}
	m.awaitLog(t, "deleting the previous copy")
	awaitLive(t, s)

	run(t, source, "MSET c 3 d 4 e 5")
	poll.Until(t, "the keys arrive", func() bool { return run(t, target, "DBSIZE").Int() == 5 })
	if err := source.Restart(true); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the session fails", func() bool { return s.ctx.Err() != nil })
	wantError(t, s.Cutover(), "lacks most of its keys")
	expect(t, target, "DBSIZE", ":5")
}

func TestScanRejectsIncompleteSource(t *testing.T) {
	testnode.Parallel(t)
	target := startRedis(t)
	run(t, target, "SET k v")
	primary := startRedis(t, "--requirepass", "pw")
	replica := startRedis(t, "--replicaof", fmt.Sprint("127.0.0.1 ", primary.Port))
	wantError(t, migration(t, replica.Addr(), target).scan(t), "has not synchronized")
	expect(t, target, "GET k", `$"v"`)

	renamed := startRedis(t, "--rename-command", "FUNCTION", "hidden")
	if err := migration(t, renamed.Addr(), target).scan(t); err != nil {
		t.Errorf("without libraries: %v", err)
	}
	run(t, renamed, "hidden LOAD "+library)
	wantError(t, migration(t, renamed.Addr(), target).scan(t), "left out")
}

// TestFollowStreamState has released entries and IDMPAUTO IDs in both the snapshot and the stream.
func TestFollowStreamState(t *testing.T) {
	testnode.Parallel(t)
	source, target := startPeer(t, testnode.Redis8(t)), testnode.StartCairn(t)
	run(t, source, "XADD q 1-1 f v", "XADD q 2-1 f v", "XGROUP CREATE q g 0", "XREADGROUP GROUP g c STREAMS q >", "XNACK q g FAIL IDS 1 2-1")
	adds := []string{"XADD s IDMPAUTO p * f 1 long " + strings.Repeat("x", 2000), "XADD s IDMPAUTO p * field 2"}
	run(t, source, "XADD s 1-1 f v", "XCFGSET s IDMP-DURATION 9000", adds[0])
	s := migration(t, source.Addr(), target).live(t)
	run(t, source, "XNACK q g FAIL IDS 1 1-1", adds[1])
	if err := s.Cutover(); err != nil {
		t.Fatal(err)
	}
	for _, command := range append(adds, "XPENDING q g - + 9", "XPENDING q g", "XLEN s") {
		expect(t, target, command, run(t, source, command).String())
	}
}

func TestImportConnectionsHaveNoIdleTimeout(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	err := loadRecords(t, target, func(yield func([]string) error) error {
		for _, args := range [][]string{{"SET", "k", "1"}, {awaitRecord}} {
			if err := yield(args); err != nil {
				return err
			}
		}
		idle, err := target.Dial()
		if err != nil {
			return err
		}
		defer idle.Close()
		if _, err := idle.Must("CONFIG", "SET", "timeout", "1"); err != nil {
			return err
		}
		_, _ = idle.Receive() // until the node closes it
		return yield([]string{"INCR", "k"})
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestDirectoryNameIsNotAGlob(t *testing.T) {
	root := t.TempDir()
	for _, name := range []string{"backup1", "backup[1]"} {
		if err := os.Mkdir(filepath.Join(root, name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, name, "a.manifest"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	dir := filepath.Join(root, "backup[1]")
	if got, err := findManifest(dir); err != nil || got != filepath.Join(dir, "a.manifest") {
		t.Errorf("got %q, %v", got, err)
	}
}
