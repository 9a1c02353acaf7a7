package main

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestProcessListOmitsPasswords(t *testing.T) {
	testnode.Parallel(t)
	const password = "hunter2"
	hidden := func(pid int) {
		t.Helper()
		poll.Until(t, "the process masks its password", func() bool {
			line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
			return strings.Contains(string(line), "*******") && !strings.Contains(string(line), password)
		})
	}
	dir, port := t.TempDir(), freeRange(t, 1)
	pidFile := filepath.Join(dir, "cairn.pid")
	runBinary(t, exitOK, "server", "--daemonize", "yes", "--requirepass", password, "--bind", "127.0.0.1",
		"--port", strconv.Itoa(port), "--dir", dir, "--pidfile", pidFile)
	text, _ := os.ReadFile(pidFile)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(pid, syscall.SIGKILL)
		poll.Until(t, "the daemon exits", func() bool {
			line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
			return len(line) == 0
		})
	})
	hidden(pid)
	url := "redis://:" + password + "@" + loopback(port)
	for i, login := range [][]string{{url}, {loopback(port), "--password", password}} {
		queue := fmt.Sprint("queue", i)
		cmd := exec.CommandContext(t.Context(), testnode.Binary(t), append(append([]string{"cli"}, login...), "BLPOP", queue, "0")...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		hidden(cmd.Process.Pid)
		cairn(t, exitOK, "cli", url, "RPUSH", queue, "x")
		if err := cmd.Wait(); err != nil {
			t.Errorf("%q: %v", login, err)
		}
	}
}

func TestOtherUsersCannotReadData(t *testing.T) {
	testnode.Parallel(t)
	pidFile, socket := filepath.Join(t.TempDir(), "cairn.pid"), testnode.SocketPath(t)
	n := testnode.StartCairn(t, "--pidfile", pidFile, "--unixsocket", socket, "--unixsocketperm", "777")
	hasMode := func(path string, want fs.FileMode) {
		t.Helper()
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: got %v (%v), want mode %v", path, info, err, want)
		}
	}
	walk := func(root string, visit func(path string, mode fs.FileMode) error) {
		t.Helper()
		if err := filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
			if err != nil {
				return err
			}
			return visit(path, info.Mode())
		}); err != nil {
			t.Fatal(err)
		}
	}
	stopAndCheck := func() {
		t.Helper()
		if err := n.Stop(time.Minute); err != nil {
			t.Fatal(err)
		}
		walk(n.Dir, func(path string, mode fs.FileMode) error {
			if mode&0o007 != 0 && filepath.Base(path) != "notes.txt" {
				t.Errorf("%s has mode %v", path, mode)
			}
			return nil
		})
	}
	start := func() {
		t.Helper()
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	do(t, n.Port, "SET", "card", "1234")
	hasMode(pidFile, 0o644)
	hasMode(socket, 0o777)
	stopAndCheck()

	unrelated := filepath.Join(n.Dir, "notes.txt")
	if err := os.WriteFile(unrelated, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	walk(n.Dir, func(path string, _ fs.FileMode) error { return os.Chmod(path, 0o755) })
	start()
	poll.Until(t, "the node logs the change", func() bool { return strings.Contains(n.Log(), "removed other users' access") })
	stopAndCheck()
	hasMode(unrelated, 0o755)

	if err := os.Chmod(n.Dir, 0o755); err != nil {
		t.Fatal(err)
	}
	pidFile = filepath.Join(n.Dir, "cairn.pid")
	n.SetArgs("--pidfile", pidFile)
	start()
	hasMode(n.Dir, 0o751)
	hasMode(pidFile, 0o644)
}
