package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/engine/keys"
	servercommand "github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// commandFile writes commands in the Redis protocol and returns the path.
func commandFile(t *testing.T, commands [][]string) string {
	t.Helper()
	var b strings.Builder
	for _, args := range commands {
		fmt.Fprintf(&b, "*%d\r\n", len(args))
		for _, arg := range args {
			fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	path := filepath.Join(t.TempDir(), "commands")
	if err := os.WriteFile(path, []byte(b.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// serveChecked starts a node on a directory that must pass cairn check.
func serveChecked(t *testing.T, dir string, args ...string) *testnode.Node {
	t.Helper()
	cairn(t, exitOK, "check", dir)
	return testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), dir, args...))
}

func requireSameData(t *testing.T, a, b *testnode.Node) {
	t.Helper()
	dial := wire.Endpoint{}.Dial
	result, err := compare.Run(t.Context(), compare.Server{Addr: a.Addr(), Dial: dial}, compare.Server{Addr: b.Addr(), Dial: dial},
		compare.Options{TTLTolerance: 5 * time.Minute, OnDifference: func(d compare.Difference) { t.Error(d) }})
	if err != nil || !result.Equal() || result.Keys < 50 {
		t.Fatal(result, err)
	}
}

// randomWrites returns deterministic writes of all types that load offline. Many are invalid.
func randomWrites(seed uint64, n int) (commands [][]string) {
	var tags []string
	for i := range 20 {
		tags = append(tags, strconv.Itoa(i))
	}
	g := workload.New(workload.Options{Seed: seed, Oracle: oracle.Redis8, Families: workload.DataFamilies(), Tags: tags})
	rng := rand.New(rand.NewPCG(seed, 1))
	db := func() string { return strconv.Itoa(rng.IntN(3)) }
	for len(commands) < n {
		args := g.Write()
		row := workload.Lookup(args)
		if row == nil || !row.ArityOK(len(args)) || !loadsOffline(row, args) {
			continue
		}
		commands = append(commands, args)
		switch rng.IntN(100) {
		case 0:
			commands = append(commands, []string{"SELECT", db()})
		case 1:
			commands = append(commands, []string{"MOVE", args[1], db()}, []string{"COPY", args[1], args[1], "DB", db()})
		}
	}
	return commands
}

func loadsOffline(row *servercommand.Command, args []string) bool {
	request := make([][]byte, len(args))
	for i, arg := range args {
		request[i] = []byte(arg)
	}
	at, _ := row.KeysOf(nil, request)
	random := row.Name == "spop" || row.Name == "xadd" && slices.Contains(args, "*") || strings.HasSuffix(row.Name, "claim")
	return len(at) > 0 && !random && row.Flags&servercommand.RunsCommands == 0 && !strings.HasPrefix(row.Name, "himport") &&
		(row.Undeclared == nil || !row.Undeclared(request)) &&
		!slices.ContainsFunc(at, func(i int) bool { return keys.Slot(request[i]) != keys.Slot(request[at[0]]) })
}

const offlineLibrary = "#!lua name=lib\nredis.register_function('f', function() return 7 end)"

func TestOfflineLoadMatchesOnline(t *testing.T) {
	testnode.Parallel(t)
	seed := seeds.Next(t)
	files := []string{
		commandFile(t, slices.Concat(randomWrites(seed, 300), [][]string{{"FLUSHALL"}, {"FUNCTION", "LOAD", offlineLibrary}}, randomWrites(seed+1, soak.Size(1500, 4000)))),
		commandFile(t, slices.Concat([][]string{{"SWAPDB", "0", "2"}, {"SELECT", "1"}, {"FLUSHDB"}, {"SWAPDB", "0", "x"}}, randomWrites(seed+2, soak.Size(700, 2000)))),
		commandFile(t, append(samples(), []string{"MULTI"}, []string{"MSET", "a", "1", "b", "2"}, []string{"DEL", "a", "ints"}, []string{"EXEC"})),
	}
	// Import mode keeps the node from deleting expired keys between two files.
	online, failed := testnode.StartCairn(t, "--import-mode", "yes"), 0
	for _, file := range files {
		_, _, stderr := runCommand("load", file, "--addr", online.Addr(), "--replace")
		if _, summary, ok := strings.Cut(stderr, "cairn: "); ok {
			n, _ := strconv.Atoi(strings.Fields(summary)[0])
			failed += n
		}
	}
	do(t, online.Port, "CONFIG", "SET", "import-mode", "no")
	dir := filepath.Join(t.TempDir(), "data")
	out := cairn(t, exitFailure, append([]string{"load", "--dir", dir, "--memory", "64mb", "--replace"}, files...)...)
	if want := fmt.Sprintf("cairn: %d commands or values failed", failed); !strings.Contains(out, want) {
		t.Errorf("%q is missing from:\n%s", want, out)
	}
	requireSameData(t, online, serveChecked(t, dir))
}

// TestOfflineFlushSparesEarlierFiles loads the append-only files of two shards.
func TestOfflineFlushSparesEarlierFiles(t *testing.T) {
	testnode.Parallel(t)
	first := commandFile(t, [][]string{{"SET", "first", "1"}})
	second := commandFile(t, [][]string{{"SET", "trial", "1"}, {"FLUSHALL"}, {"SET", "second", "2"}})
	dir := filepath.Join(t.TempDir(), "data")
	cairn(t, exitOK, "load", "--dir", dir, "--memory", "64mb", first, second)
	answers(t, "after the load", serveDir(t, dir), "MGET first trial second", `*[$"1" $null $"2"]`)
}

// TestOfflineLoadOfSnapshot builds a cluster and a single node from an RDB file. The log of such a
// node holds none of its data, so a replica and a backup have to copy the store.
func TestOfflineLoadOfSnapshot(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartCairn(t)
	commands := append(samples(), []string{"SELECT", "0"}, []string{"FUNCTION", "LOAD", offlineLibrary}, []string{"SETRANGE", "chunks", "5000000", "x"})
	for i := range 60 {
		commands = append(commands, []string{"SET", fmt.Sprint("key", i), "v", "EX", "9000"}, []string{"HSET", "large", strconv.Itoa(i), strings.Repeat("x", 80_000)})
	}
	pipeline(t, dial(t, source), commands)
	tmp := t.TempDir()
	url, snapshot := "file://"+t.TempDir(), filepath.Join(tmp, "dump.rdb")
	fetchSnapshot(t, source, snapshot)

	t.Run("node", func(t *testing.T) {
		testnode.Parallel(t)
		dir, restored := filepath.Join(tmp, "node"), filepath.Join(tmp, "restored")
		cairn(t, exitOK, "load", "--dir", dir, snapshot)
		node := serveChecked(t, dir, "--backup-url", url, "--backup-recipients", "none")
		replica := testnode.StartCairn(t)
		follow(t, replica, node)
		cairn(t, exitOK, "backup", node.Addr(), "--name", "loaded")
		cairn(t, exitOK, "restore", url, restored, "--at", "loaded")
		same(t, node, replica)
		for _, n := range []*testnode.Node{node, replica, serveChecked(t, restored)} {
			requireSameData(t, source, n)
		}
	})
	t.Run("cluster", func(t *testing.T) {
		testnode.Parallel(t)
		var nodes []*testnode.Node
		size := soak.Size(2, 3)
		for i := range size {
			dir := filepath.Join(tmp, strconv.Itoa(i))
			out := cairn(t, exitOK, "load", "--dir", dir, "--node", fmt.Sprintf("%d/%d", i+1, size), snapshot)
			n := serveChecked(t, dir, "--cluster-enabled", "yes", "--cluster-databases", "16")
			_, ranges, _ := strings.Cut(out, "ADDSLOTSRANGE")
			mustReply(t, dial(t, n), append([]string{"CLUSTER", "ADDSLOTSRANGE"}, strings.Fields(ranges)[:2]...)...)
			if nodes = append(nodes, n); i > 0 {
				mustReply(t, dial(t, n), "CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(nodes[0].Port))
			}
		}
		if err := testnode.WaitClusterOK(nodes, waitTimeout); err != nil {
			t.Fatal(err)
		}
		requireSameData(t, source, nodes[0])
	})
}

// fetchSnapshot saves an RDB file of a node.
func fetchSnapshot(t *testing.T, n *testnode.Node, path string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), testnode.Peer(t, "redis-cli"), "-p", strconv.Itoa(n.Port), "--rdb", path).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// TestOfflineLoadKilled kills a load of standard input and repeats it.
func TestOfflineLoadKilled(t *testing.T) {
	testnode.Parallel(t)
	dir := filepath.Join(t.TempDir(), "data")
	cmd := exec.CommandContext(t.Context(), testnode.Binary(t), "load", "--dir", dir)
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil { // more than a pipe holds, so the load has begun when the write returns
		_, err = stdin.Write([]byte(strings.Repeat("INCR n\n", 100_000)))
	}
	if err != nil {
		t.Fatal(err)
	}
	if out := cairn(t, exitFailure, "load", "--dir", dir); !strings.Contains(out, "in use by another process") {
		t.Errorf("a concurrent load: %s", out)
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	if out := cairn(t, exitFailure, "server", "--port", "0", "--dir", dir); !strings.Contains(out, "incomplete") {
		t.Errorf("a server on the incomplete directory: %s", out)
	}
	cmd = exec.CommandContext(t.Context(), testnode.Binary(t), "load", "--dir", dir)
	cmd.Stdin = strings.NewReader(strings.Repeat("INCR n\n", 1000))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got := do(t, serveChecked(t, dir).Port, "GET", "n").Text; got != "1000" {
		t.Errorf("n is %q", got)
	}
}

func TestOfflineLoadUsage(t *testing.T) {
	testnode.Parallel(t)
	dir := filepath.Join(t.TempDir(), "data")
	for _, flags := range []string{"--node 1/3", "--memory 1gb", "a b", "--dir D --node 4/3", "--dir D --memory 1mb", "--dir D --memory much", "--dir D --addr 127.0.0.1:1"} {
		args := append([]string{"load"}, strings.Fields(flags)...)
		if i := slices.Index(args, "D"); i >= 0 {
			args[i] = dir
		}
		if code, _, stderr := runCommand(args...); code != exitUsage {
			t.Errorf("%s: exit code %d: %s", flags, code, stderr)
		}
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("an invalid command line created the directory")
	}
}
