package testnode

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// RequirePeers names the environment variable that makes a missing peer (redis-server, redis-cli,
// node and so on) fail a test instead of skipping it.
const RequirePeers = "CAIRN_REQUIRE_PEERS"

// Missing skips the test because a peer or a privilege is missing, or fails it if peers are
// required.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv(RequirePeers) == "1" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format+" ("+RequirePeers+"=1 makes this a failure)", args...)
}

// needsMoreThanGo fails a test that uses another program in "make test", even if the program is
// installed. Otherwise only newcomers would notice that the test is skipped.
func needsMoreThanGo(t testing.TB, program string) {
	t.Helper()
	if os.Getenv("CAIRN_GO_ONLY") == "1" {
		t.Fatalf("this test needs %s; list it in tools/testrun/integration.txt", program)
	}
}

// Peer returns the path of a program that the test compares with or drives.
func Peer(t testing.TB, name string) string {
	t.Helper()
	needsMoreThanGo(t, name)
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "%s is not installed", name)
	}
	return path
}

// Python returns a Python interpreter that has the module. It prefers Debian's, which sees
// Debian's packages.
func Python(t testing.TB, module, debian string) string {
	t.Helper()
	needsMoreThanGo(t, "Python")
	// Importing a large package takes most of a second.
	const find = "import importlib.util, sys; sys.exit(not importlib.util.find_spec(sys.argv[1]))"
	for _, interpreter := range []string{"/usr/bin/python3", "python3"} {
		if exec.Command(interpreter, "-c", find, module).Run() == nil {
			return interpreter
		}
	}
	Missing(t, "Python with %s (%s) is not installed", module, debian)
	return ""
}

// NeedUsage skips the test if the system does not report a process's resource usage.
func NeedUsage(t testing.TB) {
	t.Helper()
	if _, err := ProcessUsage(os.Getpid()); err != nil {
		Missing(t, "%v", err)
	}
}

var redisVersion = sync.OnceValue(func() string {
	out, err := exec.Command("redis-server", "--version").Output()
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(out))
})

// StartRedis starts Redis 7.0 with an append-only file (everysec) and no snapshots, and kills it
// when the test ends.
func StartRedis(t testing.TB, args ...string) *Node {
	t.Helper()
	program := Peer(t, "redis-server")
	if version := redisVersion(); !strings.Contains(version, " v=7.0.") {
		Missing(t, "%s is not Redis 7.0: %s", program, version)
	}
	return Start(t, RedisOptions(program, filepath.Join(t.TempDir(), "redis"), args...))
}

// StartCairn builds cairn, starts a server and kills it when the test ends.
func StartCairn(t testing.TB, args ...string) *Node {
	t.Helper()
	return Start(t, CairnOptions(Binary(t), filepath.Join(t.TempDir(), "cairn"), args...))
}

// RedisOptions describes a redis-server with an append-only file and without snapshots.
func RedisOptions(binary, dir string, args ...string) Options {
	args = append([]string{"--save", "", "--appendonly", "yes", "--enable-debug-command", "yes"}, args...)
	return Options{Command: []string{binary}, Dir: dir, Args: args}
}

// CairnOptions describes a cairn server.
func CairnOptions(binary, dir string, args ...string) Options {
	return Options{Command: []string{binary, "server"}, Dir: dir, Args: args}
}

// Start starts a node and kills it when the test ends.
func Start(t testing.TB, o Options) *Node {
	t.Helper()
	n, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	Register(t, n)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	return n
}

// Register kills the node when the test ends, and prints the tail of its log if the test failed. A
// data race in a node that was built with the detector fails the test.
func Register(t testing.TB, n *Node) {
	t.Cleanup(func() {
		n.Kill()
		const race = "WARNING: DATA RACE"
		if _, report, found := strings.Cut(n.Log(), race); found {
			t.Errorf("port %d: %s%s", n.Port, race, report)
		}
		if t.Failed() {
			t.Logf("log of port %d:\n%s", n.Port, n.LogTail(4000))
		}
	})
}
