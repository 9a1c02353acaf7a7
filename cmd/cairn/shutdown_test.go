package main

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestShutdownCommand checks that every form of SHUTDOWN exits with 0 and loses no acknowledged
// write. NOSAVE leaves the log to be replayed.
func TestShutdownCommand(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	for _, c := range []struct {
		command string
		clean   string
	}{
		{"SHUTDOWN NOSAVE", "0"},
		{"SHUTDOWN", "1"},
		{"SHUTDOWN NOSAVE NOW FORCE", "0"},
		{"SHUTDOWN SAVE NOW", "1"},
	} {
		for _, bad := range []string{"SHUTDOWN SAVE NOSAVE", "SHUTDOWN ABORT NOW", "SHUTDOWN perhaps", "SHUTDOWN ABORT"} {
			if v := do(t, n.Port, strings.Fields(bad)...); !v.IsError() {
				t.Errorf("%s: %v", bad, v)
			}
		}
		do(t, n.Port, "SET", "ended by", c.command)
		if v, err := n.Do(strings.Fields(c.command)...); err == nil {
			t.Errorf("%s: got %v, want no reply", c.command, v)
		}
		if err := n.Wait(deadline(t, waitTimeout)); err != nil {
			t.Fatalf("%s: %v", c.command, err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if v := do(t, n.Port, "GET", "ended by"); v.Text != c.command {
			t.Errorf("%s: the key is %v", c.command, v)
		}
		info, err := n.Info("engine")
		if err != nil || info["recovery_clean"] != c.clean {
			t.Errorf("%s: recovery_clean is %q, want %s; %v", c.command, info["recovery_clean"], c.clean, err)
		}
	}
}

// TestShutdownTimeout checks that a slow command, whether or not it can be canceled, delays the
// shutdown by at most shutdown-timeout.
func TestShutdownTimeout(t *testing.T) {
	testnode.Parallel(t)
	for name, c := range map[string]struct {
		slow func(*wire.Conn)
		logs string
	}{
		"cancelable": {func(conn *wire.Conn) { _ = conn.Send("DEBUG", "SLEEP", "600") }, "connections did not drain in time"},
		"not cancelable": {func(conn *wire.Conn) {
			_ = conn.Send("MSET", "{a}1", strings.Repeat("ab", 2000), "{a}2", strings.Repeat("ba", 2000))
			_ = conn.Send("MULTI")
			for range 1000 {
				_ = conn.Send("LCS", "{a}1", "{a}2")
			}
			_ = conn.Send("EXEC")
		}, "was interrupted"},
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			n := testnode.StartCairn(t, "--shutdown-timeout", "1", "--enable-debug-command", "yes")
			do(t, n.Port, "SET", "k", "v")
			conn, err := n.Dial()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			c.slow(conn)
			if err := conn.Flush(); err != nil {
				t.Fatal(err)
			}
			poll.Succeeds(t, time.Minute, func() error {
				if list := do(t, n.Port, "CLIENT", "LIST").Text; !strings.Contains(list, "cmd=debug") && !strings.Contains(list, "cmd=exec") {
					return os.ErrNotExist
				}
				return nil
			})
			began := time.Now()
			if err := n.Stop(time.Minute); err != nil {
				t.Error(err)
			}
			// A busy machine can only make the shutdown take longer.
			if took := time.Since(began); took < time.Second {
				t.Errorf("stopped after only %v", took)
			}
			if log := n.Log(); !strings.Contains(log, c.logs) {
				t.Errorf("%q is not in the log", c.logs)
			}
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
			if v := do(t, n.Port, "GET", "k"); v.Text != "v" {
				t.Errorf("k is %v", v)
			}
		})
	}
}

// TestDataDirContents checks that a data directory with unrelated files is rejected, that common
// operator files are accepted, and that Redis's files are rejected unless there is a store.
func TestDataDirContents(t *testing.T) {
	testnode.Parallel(t)
	for name, c := range map[string]struct {
		files   []string
		refused string
	}{
		"usual":     {[]string{"redis.conf", "nodes.conf", "node.log", "node.log.1.gz", "redis.pid", "lost+found/", ".keep"}, ""},
		"dump":      {[]string{"dump.rdb"}, "`cairn load --dir NEW-DIRECTORY "},
		"dumps":     {[]string{"backup.rdb", "dump.rdb"}, "data/dump.rdb`"},
		"probe":     {[]string{"disk-probe"}, ""},
		"documents": {[]string{"thesis.txt", "redis.conf", "a", "b", "c"}, "(a, b, c, …): choose an empty or new directory with --dir"},
		"redis":     {[]string{"a.rdb", "appendonlydir/", "dump.rdb"}, "data/appendonlydir`"},
		"lost":      {[]string{"log/", "store/"}, "no CAIRN file"},
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			n, err := testnode.New(testnode.CairnOptions(testnode.Binary(t), filepath.Join(t.TempDir(), "data")))
			if err != nil {
				t.Fatal(err)
			}
			testnode.Register(t, n)
			populate(t, n.Dir, c.files)
			if c.refused != "" {
				if out := cairn(t, exitFailure, "server", "--port", "0", "--dir", n.Dir); !strings.Contains(out, c.refused) {
					t.Errorf("%q is missing from:\n%s", c.refused, out)
				}
				return
			}
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
			if log := n.Log(); strings.Contains(log, "are not loaded") {
				t.Errorf("log:\n%s", log)
			}
			populate(t, n.Dir, []string{"appendonlydir/", "stray"}) // an existing data directory may hold anything
			if err := n.Restart(false); err != nil {
				t.Fatal(err)
			}
			if log := n.Log(); !strings.Contains(log, "appendonlydir") {
				t.Errorf("log:\n%s", log)
			}
		})
	}
}

// TestMissingStore checks that a node whose volume is not mounted does not start, and that it
// has its data once the volume is back.
func TestMissingStore(t *testing.T) {
	testnode.Parallel(t)
	n, away := testnode.StartCairn(t), t.TempDir()
	do(t, n.Port, "SET", "k", "v")
	move := func(from, to string) {
		t.Helper()
		for _, name := range []string{"store", "log"} {
			if err := errors.Join(os.RemoveAll(filepath.Join(to, name)), os.Rename(filepath.Join(from, name), filepath.Join(to, name))); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := n.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	move(n.Dir, away)
	populate(t, n.Dir, []string{"store/", "store/lost+found/", "log/"})
	for range 2 { // a failed start must not create a store
		mentions(t, cairn(t, exitFailure, "server", "--port", "0", "--dir", n.Dir), "the store is missing", "mount its volume")
	}
	move(away, n.Dir)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if got := do(t, n.Port, "GET", "k").Text; got != "v" {
		t.Errorf("got %q, want v", got)
	}
}

// TestMissingLog removes the log of a node whose writes are nowhere else yet.
func TestMissingLog(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	do(t, n.Port, "SET", "k", "v")
	n.Kill()
	if err := os.RemoveAll(filepath.Join(n.Dir, "log")); err != nil {
		t.Fatal(err)
	}
	for range 2 { // a failed start must not create a log
		mentions(t, runBinary(t, exitFailure, "server", "--port", "0", "--dir", n.Dir), "log/ is absent or empty")
	}
}

// populate creates empty files, and directories for names that end in a slash.
func populate(t *testing.T, dir string, names []string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		err := os.MkdirAll(path, 0o755)
		if !strings.HasSuffix(name, "/") {
			_ = os.Remove(path)
			err = os.WriteFile(path, nil, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestUnwritableDataDir checks that the startup error is one line.
func TestUnwritableDataDir(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	for path, mode := range map[string]os.FileMode{filepath.Dir(dir): 0o755, dir: 0o555} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), testnode.Binary(t), "server", "--port", "0", "--dir", dir)
	testnode.Unprivileged(t, cmd)
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	if code := cmd.ProcessState.ExitCode(); code != exitFailure || !strings.Contains(string(out), "is not writable") {
		t.Errorf("exit code %d\n%s", code, out)
	}
}

// TestPortConflictFirst checks that a port conflict is reported before the store is created.
func TestPortConflictFirst(t *testing.T) {
	testnode.Parallel(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	dir := t.TempDir()
	if out := cairn(t, exitFailure, "server", "--bind", "127.0.0.1", "--port", port, "--dir", dir); !strings.Contains(out, "is in use") {
		t.Errorf("unexpected output:\n%s", out)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("got %v, %v; want an empty directory", entries, err)
	}
}

// TestShutdownFailsOver stops a cluster's primaries during writes, with SIGTERM and SHUTDOWN. Their
// replicas are promoted, and no acknowledged write is lost.
func TestShutdownFailsOver(t *testing.T) {
	testnode.Parallel(t)
	nodes := createCluster(t, 2, 1)
	for _, stop := range []struct {
		key string
		by  func(n *testnode.Node) error
	}{
		{"a", func(n *testnode.Node) error { return n.Stop(30 * time.Second) }},
		{"b", func(n *testnode.Node) error {
			_, _ = n.Do("SHUTDOWN") // there is no reply
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			return n.Wait(ctx)
		}},
	} {
		w := startWriter(t, nodes, stop.key)
		w.progress(someWrites, 30*time.Second)
		old := owner(t, nodes, stop.key)
		w.resetGap()
		if err := stop.by(old); err != nil {
			t.Fatal(err)
		}
		w.progress(someWrites, 30*time.Second)
		t.Logf("longest pause %v", w.longest())
		if lost := w.lost(); lost != 0 {
			t.Errorf("%d of %d acknowledged writes lost; errors %v", lost, len(w.acked), w.errors)
		}
		if err := old.Start(); err != nil {
			t.Fatal(err)
		}
		replicated(t, nodes, 2)
	}
}

// TestAbortInCluster stops a primary whose only replica hangs, so that the failover fails. SHUTDOWN
// ABORT is rejected during the attempt, and succeeds afterwards.
func TestAbortInCluster(t *testing.T) {
	testnode.Parallel(t)
	nodes := createCluster(t, 2, 1, "--shutdown-timeout", "600")
	primary := owner(t, nodes, "a")
	replica := replicaOf(t, nodes, primary)
	if err := replica.Pause(); err != nil {
		t.Fatal(err)
	}
	do(t, primary.Port, "SET", "{a}", "1")
	ended := make(chan wire.Value, 1)
	go func() {
		v, _ := primary.Do("SHUTDOWN")
		ended <- v
	}()
	poll.Succeeds(t, waitTimeout, func() error {
		return do(t, primary.Port, "SHUTDOWN", "ABORT").Err()
	})
	if v := <-ended; v.Text != abortedShutdown {
		t.Errorf("SHUTDOWN: got %s, want an error", v)
	}
	if v := do(t, primary.Port, "SET", "{a}", "2"); v.Text != "OK" {
		t.Errorf("a write after the abort: %s", v)
	}
	if err := replica.Resume(); err != nil {
		t.Fatal(err)
	}
	replicated(t, nodes, 2)
}
