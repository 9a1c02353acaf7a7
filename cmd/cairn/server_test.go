package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestStartErrors checks that a server that cannot start reports the cause in one line, with the
// right exit code.
func TestStartErrors(t *testing.T) {
	testnode.Parallel(t)
	running := testnode.StartCairn(t)
	dir := t.TempDir()
	write := func(name, content string) string {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	conf := write("bad.conf", "port 0\n\nmaxmemory lots\n")
	foreign := filepath.Dir(write("foreign/PG_VERSION", "15\n"))
	newer := filepath.Dir(write("newer/CAIRN", "cairn data folder, format 99\n"))
	port := fmt.Sprint(running.Port)
	socket := testnode.SocketPath(t)
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{conf}, exitUsage, "bad.conf, line 3: 'maxmemory lots': argument must be a memory value"},
		{[]string{"--port", "99999"}, exitUsage, "command line: 'port 99999': argument must be between 0 and 65535"},
		{[]string{"--prot", "1"}, exitUsage, "command line: 'prot ...': unknown directive: did you mean port?"},
		{[]string{"/nonexistent.conf"}, exitUsage, "can't open config file"},
		{[]string{"--port", "0", "--dir", filepath.Join(dir, "new"), "--rename-command", "get", "SET"}, exitUsage, "already a command"},
		{[]string{"--port", port, "--bind", "127.0.0.1", "--dir", filepath.Join(dir, "new")}, exitFailure, "127.0.0.1:" + port + " is in use"},
		{[]string{"--port", "0", "--dir", running.Dir}, exitFailure, "is in use by another process"},
		{[]string{"--port", "0", "--dir", foreign}, exitFailure, "PG_VERSION"},
		{[]string{"--port", "0", "--dir", newer}, exitFailure, "format 99"},
		{[]string{"--port", "0", "--dir", conf}, exitFailure, "not a directory"},
		{[]string{"--port", "0", "--dir", running.Dir, "--unixsocket", socket}, exitFailure, "is in use by another process"},
	} {
		out := cairn(t, c.code, append([]string{"server"}, c.args...)...)
		last := out[strings.LastIndex(strings.TrimSpace(out), "\n")+1:]
		if !strings.HasPrefix(last, "cairn: ") || !strings.Contains(last, c.want) {
			t.Errorf("%v: unexpected output:\n%s", c.args, out)
		}
	}
}

// TestSignals checks that SIGHUP reopens the log file, and that SIGTERM shuts down gracefully and
// removes the pidfile.
func TestSignals(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	logFile, pidFile := filepath.Join(dir, "cairn.log"), filepath.Join(dir, "cairn.pid")
	n := testnode.StartCairn(t, "--logfile", logFile, "--pidfile", pidFile)
	if pid, err := os.ReadFile(pidFile); err != nil || strings.TrimSpace(string(pid)) != fmt.Sprint(n.PID()) {
		t.Errorf("pidfile %q, %v", pid, err)
	}
	if err := os.Rename(logFile, logFile+".1"); err != nil {
		t.Fatal(err)
	}
	if err := n.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	poll.Succeeds(t, time.Minute, func() error {
		_, err := os.Stat(logFile)
		return err
	})
	if err := n.Stop(time.Minute); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(pidFile); !os.IsNotExist(err) {
		t.Errorf("the pidfile was not removed: %v", err)
	}
	if out, _ := os.ReadFile(logFile); !strings.Contains(string(out), "Stopping") {
		t.Errorf("the new log file holds %q", out)
	}
}

// TestNoPidfile checks that an unwritable pidfile causes only a warning: the node serves, and shuts
// down successfully.
func TestNoPidfile(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t, "--pidfile", filepath.Join(t.TempDir(), "missing", "cairn.pid"))
	if log := n.Log(); !strings.Contains(log, "failed to write the pidfile") {
		t.Errorf("log:\n%s", log)
	}
	if err := n.Stop(time.Minute); err != nil {
		t.Error(err)
	}
}

// TestLowFileLimit checks that a node with a low open file limit rejects clients before they use
// the descriptors that the store needs.
func TestLowFileLimit(t *testing.T) {
	testnode.Parallel(t)
	const files, maxClients = 256, 64
	n := testnode.Start(t, testnode.Options{
		Command: []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$0" server "$@"`, files), testnode.Binary(t)},
		Dir:     filepath.Join(t.TempDir(), "cairn"),
	})
	if log := n.Log(); !strings.Contains(log, "maxclients lowered") {
		t.Errorf("log:\n%s", log)
	}
	// Keep all connections open, including rejected ones.
	dial := func() *wire.Conn {
		c, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	c := dial()
	must := func(args ...string) wire.Value {
		t.Helper()
		v, err := c.Must(args...)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	poll.Until(t, "the startup probe has disconnected", func() bool {
		return wire.Fields(must("INFO", "clients").Text)["connected_clients"] == "1"
	})
	for range maxClients - 1 {
		if _, err := dial().Must("PING"); err != nil {
			t.Fatal(err)
		}
	}
	for range files {
		if v, err := dial().Receive(); err != nil || v.String() != "-ERR max number of clients reached" {
			t.Fatalf("client over the limit: got %v, %v", v, err)
		}
	}
	value := strings.Repeat("x", 100_000)
	for i := range 3 { // each SAVE makes new files
		must("SET", fmt.Sprint("key", i), value)
		must("SAVE")
	}
	if must("GET", "key0").Text != value {
		t.Error("the value has changed")
	}
	v, err := c.Do("CONFIG", "SET", "maxclients", fmt.Sprint(maxClients+1))
	if want := fmt.Sprint("not able to handle the specified number of clients, try with ", maxClients); err != nil || !strings.HasSuffix(v.Text, want) {
		t.Errorf("maxclients above the file limit: got %v, %v", v, err)
	}
	if got := must("CONFIG", "GET", "maxclients").Strings()[1]; got != fmt.Sprint(maxClients) {
		t.Errorf("maxclients is %s", got)
	}
}

// TestConfigOnline checks that CONFIG SET takes effect and that CONFIG REWRITE survives a restart.
func TestConfigOnline(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	conf := filepath.Join(dir, "cairn.conf")
	content := fmt.Sprintf("# mine\nport %d\nbind 127.0.0.1\ndir %q\nmaxclients 100\n", port, filepath.Join(dir, "data"))
	if err := os.WriteFile(conf, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	start := func() *exec.Cmd {
		cmd := exec.Command(testnode.Binary(t), "server", conf)
		testnode.DieWithParent(cmd)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		})
		poll.Succeeds(t, 30*time.Second, func() error {
			conn, err := wire.Dial(loopback(port))
			if err != nil {
				return err
			}
			defer conn.Close()
			_, err = conn.Must("PING")
			return err
		})
		return cmd
	}
	cmd := start()
	for _, step := range [][]string{
		{"CONFIG", "SET", "maxclients", "200", "appendfsync", "always"}, {"SET", "a", "1"}, {"CONFIG", "REWRITE"}, {"CONFIG", "RESETSTAT"},
	} {
		if v := do(t, port, step...); v.Text != "OK" {
			t.Errorf("%v: %v", step, v)
		}
	}
	if v := do(t, port, "CONFIG", "SET", "maxclients", "300", "appendfsync", "perhaps"); !v.IsError() {
		t.Errorf("a bad CONFIG SET: %v", v)
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	start()
	if got := strings.Join(do(t, port, "CONFIG", "GET", "maxclients", "appendfsync").Strings(), " "); got != "appendfsync always maxclients 200" {
		t.Errorf("after the restart: %s", got)
	}
	if out, _ := os.ReadFile(conf); !strings.HasPrefix(string(out), "# mine\nport") {
		t.Errorf("rewritten:\n%s", out)
	}
}

// TestDisabledCommands checks that a command renamed to the empty string is unknown, also to
// scripts.
func TestDisabledCommands(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t, "--rename-command", "FLUSHDB", "", "--rename-command", "flushall", "")
	for _, request := range [][]string{{"FLUSHDB"}, {"FLUSHALL"}, {"EVAL", "return redis.call('flushall')", "0"}} {
		if v := do(t, n.Port, request...); !v.IsError() || !strings.Contains(strings.ToLower(v.Text), "unknown") {
			t.Errorf("%v: %v", request, v)
		}
	}
	if v := do(t, n.Port, "SET", "a", "1"); v.IsError() {
		t.Error(v)
	}
}

func TestRenamedCommandsAndUnsupportedSettings(t *testing.T) {
	testnode.Parallel(t)
	const long = "B840FC02D524045429941CC15F59E41CB7BE6C52"
	n := testnode.StartCairn(t, "--rename-command", "CONFIG", long, "--rename-command", "incr", "Bump",
		"--rename-command", "MODULE", "hidden", "--user", "ann", "on", "nopass", "~*", "+incr",
		"--loadmodule", "redisgraph.so", "--databases", "1000")
	for _, c := range []struct{ request, want string }{
		{"CONFIG GET databases", "unknown command"},
		{strings.ToLower(long) + " GET databases", "128"},
		{long + " HELP", "CONFIG"},
		{"INCR a", "unknown command"},
		{"BUMP a", "1"},
		{"EVAL return(redis.call('bump','a')) 0", "2"},
		{"EVAL return(redis.call('incr','a')) 0", "Unknown"},
		{"ACL DRYRUN ann bump a", "OK"},
		{"INFO commandstats", "cmdstat_incr:calls=2"},
		{"SELECT 127", "OK"},
		{"SELECT 128", "out of range"},
		{"FT.SYNADD a b", "does not support"},
	} {
		if got := fmt.Sprint(do(t, n.Port, strings.Fields(c.request)...)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.request, got, c.want)
		}
	}
	if got := strings.ToLower(fmt.Sprint(do(t, n.Port, "COMMAND", "LIST")) + n.Log()); strings.Contains(got, "b840fc02") {
		t.Errorf("the new name is revealed in %s", got)
	}
	if log := n.Log(); !strings.Contains(log, "redisgraph.so") || !strings.Contains(log, "at most 128") {
		t.Errorf("warnings are missing from:\n%s", log)
	}
}

// TestLoad sends commands from a file, one of which fails.
func TestLoad(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	path := filepath.Join(t.TempDir(), "commands")
	content := "SET a 1\r\nset \"b c\" 'x y'\nSET word w\n*3\r\n$3\r\nSET\r\n$1\r\nd\r\n$3\r\n\x00\r\n\r\nINCR word\nINCR a"
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	out := cairn(t, exitFailure, "load", path, "--addr", n.Addr())
	if !strings.Contains(out, "1 of 6 commands failed") || !strings.Contains(out, "INCR: ERR value is not an integer") {
		t.Errorf("unexpected output of load:\n%s", out)
	}
	for key, want := range map[string]string{"a": "2", "b c": "x y", "d": "\x00\r\n"} {
		if v := do(t, n.Port, "GET", key); v.Text != want {
			t.Errorf("%s is %q", key, v.Text)
		}
	}
}

// TestLoadConnectionRefused checks that for every kind of input, load fails and names the address
// if the connection is refused.
func TestLoadConnectionRefused(t *testing.T) {
	testnode.Parallel(t)
	port, err := testnode.FreePort() // it has just been closed, and no other test gets it
	if err != nil {
		t.Fatal(err)
	}
	addr, source := loopback(port), "redis://"+testnode.StartCairn(t).Addr()
	path := filepath.Join(t.TempDir(), "commands")
	if err := os.WriteFile(path, []byte("SET a 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, input := range [][]string{{path}, {"-"}, {"--demo", demoSet}, {"--follow", source}, {"--follow", source, "--scan"}} {
		out := cairn(t, exitFailure, append([]string{"load", "--addr", addr}, input...)...)
		oneLine := strings.HasPrefix(out, "cairn: ") && strings.Count(out, "\n") == 1
		if !oneLine || !strings.Contains(out, addr) || !strings.Contains(out, "connection refused") {
			t.Errorf("load %v: unexpected output:\n%s", input, out)
		}
	}
}

// TestCheckExitCodes checks that "cairn check" distinguishes an intact, a corrupt and a missing
// data directory.
func TestCheckExitCodes(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	for i := range 200 {
		do(t, n.Port, "SET", fmt.Sprint("key:", i), strings.Repeat("v", 500))
	}
	if out := cairn(t, exitFailure, "check", n.Dir); !strings.Contains(out, "in use by another process") {
		t.Errorf("check of a running node:\n%s", out)
	}
	if err := n.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	cairn(t, exitOK, "check", n.Dir)
	cairn(t, exitFailure, "check", filepath.Join(n.Dir, "nothing"))

	tables, err := filepath.Glob(filepath.Join(n.Dir, "store", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("no tables: %v", err)
	}
	for _, path := range tables {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		content[len(content)/3] ^= 0x10
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out := cairn(t, exitCorrupt, "check", n.Dir); !strings.Contains(out, "is corrupt") {
		t.Errorf("check of a corrupt directory:\n%s", out)
	}
}
