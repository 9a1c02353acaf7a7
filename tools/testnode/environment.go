package testnode

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// clientVariables configure cairn's client commands and redis-cli. The user's values are meant for
// other servers.
const clientVariables = `REDISCLI_AUTH CAIRN_PASSWORD CAIRN_USER CAIRN_TLS CAIRN_CACERT CAIRN_CERT
	CAIRN_CERT_KEY CAIRN_IDENTITY CAIRN_FOLLOW CAIRN_SOURCE_PASSWORD CAIRN_TARGET_PASSWORD
	CAIRN_PASSWORD_FILE CAIRN_SOURCE_PASSWORD_FILE CAIRN_TARGET_PASSWORD_FILE CAIRN_FOLLOW_PASSWORD
	CAIRN_FOLLOW_PASSWORD_FILE CAIRN_NEW_NODE_PASSWORD CAIRN_NEW_NODE_PASSWORD_FILE`

func init() {
	if testing.Testing() {
		for name := range strings.FieldsSeq(clientVariables) {
			os.Unsetenv(name)
		}
	}
}

// userCache is the user's cache directory before IsolateCache, or "" if HOME is not set.
var userCache, _ = os.UserCacheDir()

// IsolateCache gives this process and its children a temporary cache directory, so that cluster
// commands neither read nor change the user's journals. Call it from TestMain. It has no effect on
// macOS, where the directory depends only on HOME.
func IsolateCache() (remove func()) {
	dir, err := os.MkdirTemp("", "cairn-cache")
	if err != nil {
		panic(err)
	}
	// The default location of the build cache would move too.
	if out, err := exec.Command("go", "env", "GOCACHE").Output(); err == nil {
		os.Setenv("GOCACHE", strings.TrimSpace(string(out)))
	}
	os.Setenv("XDG_CACHE_HOME", dir)
	return func() { os.RemoveAll(dir) }
}

// SocketPath returns an unused path for a Unix socket. The limit is 103 bytes on macOS and 107 on
// Linux, which a path in t.TempDir can exceed.
func SocketPath(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "cairn") //nolint:usetesting // the path must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "socket")
}

// NeedAddress skips the test if the machine lacks the loopback address. Many containers have no
// ::1, and macOS has no 127.0.0.2.
func NeedAddress(t testing.TB, ip string) {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		Missing(t, "%v", err)
	}
	l.Close()
}

// NeedFiles skips the test if the process cannot open n files.
func NeedFiles(t testing.TB, n int) {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if limit.Cur < uint64(n) {
		Missing(t, "the open file limit is %d, but the test needs %d", limit.Cur, n)
	}
}
