package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// cli runs redis-cli against the node with the given input and returns its output.
func cli(t *testing.T, n *testnode.Node, input string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := cliCommand(ctx, t, n, args)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("redis-cli %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// startCLI runs a mode of redis-cli that never exits, until the test ends. The returned function
// waits until the output contains a text.
func startCLI(t *testing.T, n *testnode.Node, args ...string) (shows func(text string)) {
	t.Helper()
	cmd, out := cliCommand(t.Context(), t, n, args), new(output)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
	return func(text string) {
		t.Helper()
		poll.Succeeds(t, time.Minute, func() error {
			if got := out.String(); !strings.Contains(got, text) {
				return fmt.Errorf("redis-cli %v: no %q in\n%s", args, text, got)
			}
			return nil
		})
	}
}

// cliCommand returns a redis-cli whose output is line-buffered.
func cliCommand(ctx context.Context, t *testing.T, n *testnode.Node, args []string) *exec.Cmd {
	t.Helper()
	args = append([]string{"-oL", testnode.Peer(t, "redis-cli"), "-p", strconv.Itoa(n.Port)}, args...)
	return exec.CommandContext(ctx, testnode.Peer(t, "stdbuf"), args...)
}

// wants checks that a tool's output contains all texts.
func wants(t *testing.T, label, output string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			t.Errorf("%s: no %q in\n%s", label, text, output)
		}
	}
}

// TestRedisCLIModes runs redis-cli's modes on a standalone node.
func TestRedisCLIModes(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	var load strings.Builder
	const records = 5000
	for i := range records {
		fmt.Fprintf(&load, "SET rec:%d value-%d\r\n", i, i)
	}
	wants(t, "--pipe", cli(t, n, load.String(), "--pipe"), "errors: 0, replies: "+strconv.Itoa(records))
	if err := mustSet(n, "biggest", strings.Repeat("x", 50_000)); err != nil {
		t.Fatal(err)
	}
	if got := strings.Count(cli(t, n, "", "--scan", "--pattern", "rec:*"), "\n"); got != records {
		t.Errorf("--scan printed %d keys of %d", got, records)
	}
	wants(t, "--bigkeys", cli(t, n, "", "--bigkeys"), "Sampled 5001 keys", `Biggest string found '"biggest"' has 50000 bytes`)
	wants(t, "--memkeys", cli(t, n, "", "--memkeys"), "Sampled 5001 keys", `"biggest"`)
	wants(t, "--latency", cli(t, n, "", "--latency"), " ")
	stat := startCLI(t, n, "--stat", "-i", "0.1")
	stat("keys       mem      clients blocked requests")
	stat("5001")
	wants(t, "-3", cli(t, n, "", "-3", "HELLO"), "proto", "3")
	wants(t, "INFO", cli(t, n, "", "INFO", "keyspace"), "db0:keys=5001,expires=0")
	wants(t, "inline script", cli(t, n, "MULTI\nINCR n\nGET n\nEXEC\n"), "QUEUED", "1")
}

func mustSet(n *testnode.Node, key, value string) error {
	v, err := n.Do("SET", key, value)
	if err == nil {
		err = v.Err()
	}
	return err
}

// startWithConfigFiles starts nodes in cluster mode, each with a configuration file that CONFIG
// REWRITE can write.
func startWithConfigFiles(t *testing.T, count int) []*testnode.Node {
	t.Helper()
	binary, dir := testnode.Binary(t), t.TempDir()
	nodes := make([]*testnode.Node, count)
	for i := range nodes {
		conf := filepath.Join(dir, fmt.Sprintf("node%d.conf", i))
		if err := os.WriteFile(conf, []byte("# a comment that stays\ncluster-enabled yes\nappendfsync everysec\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		n := testnode.Start(t, testnode.Options{Command: []string{binary, "server", conf}, Dir: filepath.Join(dir, fmt.Sprintf("node%d", i))})
		nodes[i] = n
	}
	return nodes
}

// TestRedisCLICluster forms a cluster with redis-cli and uses it.
func TestRedisCLICluster(t *testing.T) {
	testnode.Parallel(t)
	testnode.Peer(t, "redis-cli")
	nodes := startWithConfigFiles(t, 3)
	create := []string{"--cluster", "create"}
	for _, n := range nodes {
		create = append(create, n.Addr())
	}
	wants(t, "create", cli(t, nodes[0], "", append(create, "--cluster-yes")...), "All 16384 slots covered", "All nodes agree about slots configuration")
	if err := testnode.WaitClusterOK(nodes, 30*time.Second); err != nil {
		t.Fatal(err)
	}

	const keys = 9
	for i := range keys {
		key, value := fmt.Sprintf("key:%d", i), fmt.Sprintf("value %d", i)
		wants(t, "SET with -c", cli(t, nodes[0], "", "-c", "SET", key, value), "OK")
		wants(t, "GET with -c", cli(t, nodes[i%3], "", "-c", "GET", key), value)
	}
	moved := 0
	for i := range keys {
		if strings.HasPrefix(cli(t, nodes[0], "", "GET", fmt.Sprintf("key:%d", i)), "MOVED ") {
			moved++
		}
	}
	if moved == 0 || moved == keys {
		t.Errorf("%d of %d keys are on other nodes", moved, keys)
	}
	wants(t, "-c over several nodes", cli(t, nodes[0], "GET key:1\nGET key:2\nGET key:3\n", "-c"), "value 1", "value 2", "value 3")

	address := nodes[1].Addr()
	wants(t, "check", cli(t, nodes[0], "", "--cluster", "check", address), "9 keys in 3 masters", "All nodes agree", "All 16384 slots covered")
	wants(t, "info", cli(t, nodes[0], "", "--cluster", "info", address), "9 keys in 3 masters", "slots | 0 slaves")
	if got := strings.Count(cli(t, nodes[0], "", "--cluster", "call", address, "PING"), "PONG"); got != 3 {
		t.Errorf("call: %d of 3 nodes answered PING", got)
	}
	wants(t, "set-timeout", cli(t, nodes[0], "", "--cluster", "set-timeout", address, "4321"), "New node timeout set. 3 OK, 0 ERR.")
	for _, n := range nodes {
		wants(t, "the new timeout", cli(t, n, "", "CONFIG", "GET", "cluster-node-timeout"), "4321")
	}
}
