package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestDaemonize(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	pidFile := filepath.Join(dir, "cairn.pid")
	daemonPID := func() int {
		text, _ := os.ReadFile(pidFile)
		pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		return pid
	}
	t.Cleanup(func() {
		if pid := daemonPID(); pid > 0 {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	// CombinedOutput returns only when the daemon has also closed its end of the output pipe.
	start := func(source, more string, code int, want string) {
		t.Helper()
		cmd := exec.Command(testnode.Binary(t), "server", source,
			"--daemonize", "yes", "--bind", "127.0.0.1", "--port", fmt.Sprint(port), "--dir", dir, "--pidfile", pidFile)
		cmd.Stdin = strings.NewReader("requirepass secret\n" + more)
		out, _ := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), want) {
			t.Fatalf("exit code %d, want %d and %q in:\n%s", got, code, want, out)
		}
	}
	start("/dev/stdin", "", exitUsage, "use a regular file")
	start("-", "user ann on +nosuchcommand", exitUsage, "nosuchcommand")
	start("-", "", exitOK, "Ready to accept connections")
	if v := do(t, port, "PING"); !strings.HasPrefix(v.Text, "NOAUTH") {
		t.Errorf("PING: %v", v)
	}
	pid := daemonPID()
	if session, err := unix.Getsid(pid); pid == 0 || session != pid {
		t.Fatalf("process %d is in session %d: %v", pid, session, err)
	}
	start("-", "", exitFailure, "is in use")
	if now := daemonPID(); now != pid {
		t.Fatalf("a failed start changed the pidfile from %d to %d", pid, now)
	}
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the daemon removes its pidfile", func() bool { return daemonPID() == 0 })
	// The daemon writes to the data directory until it releases the lock.
	poll.Until(t, "the daemon closes its store", func() bool {
		return exec.Command(testnode.Binary(t), "check", dir).Run() == nil
	})
}
