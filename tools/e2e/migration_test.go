package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// guideCommand returns the arguments of the command in docs/guides/migration.md that has some text,
// for a Redis and a node of a cluster.
func guideCommand(t *testing.T, text string, redis, cairn *testnode.Node) []string {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/migration.md")
	if err != nil {
		t.Fatal(err)
	}
	addrs := strings.NewReplacer("127.0.0.1:6379", redis.Addr(), "127.0.0.1:7000", cairn.Addr(), "'", "")
	for line := range strings.Lines(strings.ReplaceAll(string(page), "\\\n", "")) {
		if command, ok := strings.CutPrefix(strings.TrimSpace(line), "$ cairn "); ok && strings.Contains(command, text) {
			return strings.Fields(addrs.Replace(command))
		}
	}
	t.Fatalf("the guide has no command with %q", text)
	return nil
}

// startLiveCopy runs "cairn load --follow" in a directory until it is live.
func startLiveCopy(t *testing.T, dir string, args []string) (cutover func()) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	output := func() string {
		text, _ := os.ReadFile(log.Name())
		return string(text)
	}
	cmd := exec.CommandContext(t.Context(), testnode.Binary(t), args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	testnode.DieWithParent(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _ = cmd.Wait(); t.Failed() {
			t.Logf("cairn %s:\n%s", args, output())
		}
	})
	poll.Until(t, "the copy is live", func() bool { return strings.Contains(output(), "live, lag") })
	return func() {
		t.Helper()
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestGuideFromRedisAndBack(t *testing.T) {
	testnode.Parallel(t)
	redis, nodes, dir := testnode.StartRedis(t, "--repl-diskless-sync-delay", "0"), testnode.StartCluster(t, 2), t.TempDir()
	do(t, redis, "MSET", "bar", "1", "foo", "1", "kept", "1")
	startLiveCopy(t, dir, guideCommand(t, "--reverse-cursor-file", redis, nodes[0]))()

	do(t, nodes[0], "INCR", "bar")
	cutover := startLiveCopy(t, dir, guideCommand(t, " --cursor-file", redis, nodes[0]))
	do(t, nodes[1], "DEL", "foo")
	cutover()
	if got := do(t, redis, "GET", "bar") + do(t, redis, "EXISTS", "foo") + do(t, redis, "GET", "kept"); got != "201" {
		t.Errorf("Redis has the values %q, want 2, none and 1", got)
	}
}

func TestGuideMovesLiveQueue(t *testing.T) {
	testnode.Parallel(t)
	node := nodeWith(t, libraries...)
	redis, nodes := testnode.StartRedis(t, "--repl-diskless-sync-delay", "0"), testnode.StartCluster(t, 2)
	env := append(os.Environ(), fmt.Sprint("SOURCE_PORT=", redis.Port))
	queue := startApplication(t, env, node, filepath.Join("node", "bullmq_migration.cjs"), "cluster", strconv.Itoa(nodes[0].Port))
	queue.expect("working")
	cutover := startLiveCopy(t, t.TempDir(), guideCommand(t, "bull:", redis, nodes[0]))
	queue.finish()
	queue.expect("stopped")
	cutover()
	do(t, nodes[0], "SET", "{bar}moved", "1")
	queue.stopAndVerify()
}
