package testnode

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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

// Peer returns the path of a program that the test compares with or drives.
func Peer(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "%s is not installed", name)
	}
	return path
}

// NeedUsage skips the test if the system does not report a process's resource usage.
func NeedUsage(t testing.TB) {
	t.Helper()
	if _, err := ProcessUsage(os.Getpid()); err != nil {
		Missing(t, "%v", err)
	}
}

// StartRedis starts a redis-server with an append-only file (everysec) and no snapshots, and kills
// it when the test ends.
func StartRedis(t testing.TB, args ...string) *Node {
	t.Helper()
	return Start(t, RedisOptions(Peer(t, "redis-server"), filepath.Join(t.TempDir(), "redis"), args...))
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

// Register kills the node when the test ends, and prints the tail of its log if the test failed.
func Register(t testing.TB, n *Node) {
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			t.Logf("log of port %d:\n%s", n.Port, n.LogTail(4000))
		}
	})
}

var build struct {
	sync.Once
	path string
	err  error
}

// Binary returns the path of the cairn binary, building it on the first call. CAIRN_BINARY
// overrides the path.
func Binary(t testing.TB) string {
	t.Helper()
	build.Do(func() { build.path, build.err = Build() })
	if build.err != nil {
		t.Fatal(build.err)
	}
	return build.path
}

// Build compiles cairn into the module's bin/test and returns the binary's path. It disables
// profile-guided optimization so that the binary and the tests share the build cache.
func Build() (string, error) {
	if path := os.Getenv("CAIRN_BINARY"); path != "" {
		return filepath.Abs(path)
	}
	root, err := ModuleRoot()
	if err != nil {
		return "", err
	}
	path := filepath.Join(root, "bin", "test", "cairn")
	return path, buildCairn(root, path, "off")
}

// BuildRelease is like Build but uses the release settings, for benchmarks.
func BuildRelease() (string, error) {
	if path := os.Getenv("CAIRN_BINARY"); path != "" {
		return filepath.Abs(path)
	}
	root, err := ModuleRoot()
	if err != nil {
		return "", err
	}
	path := filepath.Join(root, "bin", "test", "release", "cairn")
	return path, buildCairn(root, path, "auto")
}

// buildCairn compiles cairn from the given module directory, with or without profile-guided
// optimization.
func buildCairn(module, path, pgo string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	// Test processes run concurrently. Each builds under a unique name and then renames, so that a
	// running binary is never overwritten.
	temp := fmt.Sprintf("%s.%d", path, os.Getpid())
	defer os.Remove(temp)
	// If the output file exists and is up to date, go build skips the link step.
	_ = os.Link(path, temp)
	cmd := exec.Command("go", "build", "-pgo", pgo, "-o", temp, "./cmd/cairn")
	cmd.Dir = module
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building cairn: %w\n%s", err, out)
	}
	return os.Rename(temp, path)
}

// ModuleRoot returns the nearest directory at or above the working directory that contains go.mod.
func ModuleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("no go.mod at or above the working directory")
		}
		dir = parent
	}
}
