package main

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const addLibrary = "#!lua name=sums\nredis.register_function{function_name='add', callback=function(_, a) return a[1] + a[2] end, flags={'no-writes'}}"

// TestFunctionsPersistAndReplicate checks that functions survive a crash, replicate, and are
// exported to and imported from Redis.
func TestFunctionsPersistAndReplicate(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	mustReply(t, dial(t, n), "FUNCTION", "LOAD", addLibrary)
	if err := n.Restart(true); err != nil {
		t.Fatal(err)
	}
	adds := func(of *testnode.Node) {
		t.Helper()
		poll.Succeeds(t, waitTimeout, func() error {
			v, err := of.Do("FCALL_RO", "add", "0", "1", "2")
			if err != nil || v.Int() != 3 {
				return fmt.Errorf("%v, %w", v, err)
			}
			return nil
		})
	}
	adds(n)
	replica := testnode.StartCairn(t, "--replicaof", "127.0.0.1 "+strconv.Itoa(n.Port))
	adds(replica)
	mustReply(t, dial(t, n), "FUNCTION", "LOAD", "#!lua name=later\nredis.register_function('later', function() return 1 end)")
	poll.Until(t, "a function is replicated by the log stream", func() bool {
		v, err := replica.Do("FUNCTION", "LIST", "LIBRARYNAME", "later")
		return err == nil && len(v.Elems) == 1
	})

	redis := testnode.StartRedis(t)
	mustReply(t, dial(t, redis), "FUNCTION", "RESTORE", mustReply(t, dial(t, n), "FUNCTION", "DUMP").Text)
	adds(redis)
	mustReply(t, dial(t, redis), "SAVE")
	target := testnode.StartCairn(t)
	cairn(t, exitOK, "load", filepath.Join(redis.Dir, "dump.rdb"), "--addr", target.Addr())
	adds(target)
}

// TestRestoreMergesLibraries restores two shards onto one node. The shards have one identical
// library, one unique library each, different versions of another library, and two libraries that
// define the same function.
func TestRestoreMergesLibraries(t *testing.T) {
	testnode.Parallel(t)
	url, dir := "file://"+t.TempDir(), filepath.Join(t.TempDir(), "restored")
	nodes := createCluster(t, 2, 0, "--backup-url", url, "--backup-recipients", "none")
	for i, n := range nodes {
		own := strconv.Itoa(i)
		for _, l := range [][3]string{
			{"common", "common", "0"}, {"own" + own, "own" + own, "0"}, {"versions", "versions", own}, {"rival" + own, [2]string{"rival", "RIVAL"}[i], "0"},
		} {
			eventually(t, n, "FUNCTION", "LOAD", "REPLACE", fmt.Sprintf("#!lua name=%s\nredis.register_function('%s', function() return %s end)", l[0], l[1], l[2]))
		}
	}
	cairn(t, exitOK, "backup", nodes[0].Addr(), "--name", "all")
	if out := cairn(t, exitFailure, "restore", url, dir, "--at", "all"); !strings.Contains(out, "--partial") {
		t.Errorf("got %q, want the option that accepts the conflicts", out)
	}
	out := cairn(t, exitOK, "restore", url, dir, "--at", "all", "--partial")
	if strings.Count(out, "cannot be restored: ") != 2 || !strings.Contains(out, `a different version of "versions"`) || !strings.Contains(out, `as does "rival`) {
		t.Errorf("the conflicts are not reported:\n%s", out)
	}
	restored := dial(t, testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), dir)))
	for _, function := range []string{"common", "own0", "own1", "versions", "rival"} {
		mustReply(t, restored, "FCALL", function, "0")
	}
}
