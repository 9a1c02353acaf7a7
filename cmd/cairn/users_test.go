package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// startWith starts a node with a configuration file.
func startWith(t *testing.T, conf, password string) *testnode.Node {
	t.Helper()
	return testnode.Start(t, testnode.Options{Command: []string{testnode.Binary(t), "server", conf}, Dir: filepath.Join(t.TempDir(), "data"), Password: password})
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// reply sends a command as a user, and returns the reply or the error text, since a deleted user
// loses the connection.
func reply(t *testing.T, n *testnode.Node, user, password string, args ...string) string {
	t.Helper()
	c, err := wire.Dial(n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if v, err := c.Do("AUTH", user, password); err != nil || v.IsError() {
		return v.Text
	}
	v, err := c.Do(args...)
	if err != nil {
		return err.Error()
	}
	return v.String()
}

// TestUsersInConfiguration checks that users are read from the configuration file, written by
// CONFIG REWRITE, and present after a restart.
func TestUsersInConfiguration(t *testing.T) {
	testnode.Parallel(t)
	conf := filepath.Join(t.TempDir(), "cairn.conf")
	writeText(t, conf, "requirepass first\r\nuser ann on >secret ~a* +@read\r\n# the end\r\n")
	n := startWith(t, conf, "first")
	if got := reply(t, n, "ann", "secret", "GET", "a"); got != "$null" {
		t.Errorf("ann reads a: %s", got)
	}
	if got := reply(t, n, "ann", "secret", "GET", "b"); !strings.Contains(got, "NOPERM") {
		t.Errorf("ann reads b: %s", got)
	}
	for _, args := range [][]string{{"ann", "~b*", "~it's*"}, {"default", "<first", ">second"}} {
		if got := reply(t, n, "default", "first", append([]string{"ACL", "SETUSER"}, args...)...); got != "+OK" {
			t.Fatalf("%v: %s", args, got)
		}
	}
	if got := reply(t, n, "default", "second", "CONFIG", "REWRITE"); got != "+OK" {
		t.Fatal(got)
	}
	if err := n.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(conf)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "secret") || !strings.Contains(string(text), "# the end") || strings.Count(string(text), "user ") != 2 {
		t.Errorf("unexpected rewritten file:\n%s", text)
	}
	n = startWith(t, conf, "second")
	if got := reply(t, n, "ann", "secret", "GET", "b"); got != "$null" {
		t.Errorf("ann reads b after the restart: %s", got)
	}
	if got := reply(t, n, "default", "second", "PING"); got != "+PONG" {
		t.Errorf("the changed password: %s", got)
	}
	if got := reply(t, n, "default", "first", "PING"); !strings.Contains(got, "WRONGPASS") {
		t.Errorf("the old password: %s", got)
	}
}

// TestRewriteWithIncludedUsers checks that CONFIG REWRITE does not define an included user again,
// and fails if a restart would undo a change of that user.
func TestRewriteWithIncludedUsers(t *testing.T) {
	testnode.Parallel(t)
	conf, included := filepath.Join(t.TempDir(), "cairn.conf"), filepath.Join(t.TempDir(), "users.conf")
	writeText(t, included, "user ann on >secret ~a* +@read\n")
	writeText(t, conf, "requirepass first\ninclude "+included+"\n")
	n := startWith(t, conf, "first")
	for _, step := range [][2]string{
		{"ACL SETUSER bob on >b +ping", "+OK"}, {"CONFIG REWRITE", "+OK"},
		{"ACL SETUSER ann off", "+OK"}, {"CONFIG REWRITE", included},
		{"ACL DELUSER ann bob", ":2"}, {"CONFIG REWRITE", included},
	} {
		if got := reply(t, n, "default", "first", strings.Fields(step[0])...); !strings.Contains(got, step[1]) {
			t.Fatalf("%s: got %s, want %s", step[0], got, step[1])
		}
	}
	if err := n.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	n = startWith(t, conf, "first")
	if got := reply(t, n, "ann", "secret", "GET", "a") + reply(t, n, "bob", "b", "PING"); got != "$null+PONG" {
		t.Errorf("after the restart: %s", got)
	}
}

// TestACLFile checks ACL LOAD and ACL SAVE. An invalid file changes nothing.
func TestACLFile(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "users.acl")
	writeText(t, file, "\ufeffuser default on >first ~* &* +@all\r\nuser ann on >secret ~a* +@read\r\n")
	writeText(t, filepath.Join(dir, "cairn.conf"), "aclfile "+file+"\n")
	n := startWith(t, filepath.Join(dir, "cairn.conf"), "first")
	root := func(args ...string) string { return reply(t, n, "default", "first", args...) }
	if got := root("ACL", "SETUSER", "bob", "on", ">b", "+ping"); got != "+OK" {
		t.Fatal(got)
	}
	if got := root("ACL", "SAVE"); got != "+OK" {
		t.Fatal(got)
	}
	saved, err := os.ReadFile(file)
	if err != nil || !strings.Contains(string(saved), "user bob on sanitize-payload #") {
		t.Fatalf("%s, %v", saved, err)
	}
	writeText(t, file, string(saved)+"user eve +nosuch\nnobody\n")
	if got := root("ACL", "LOAD"); !strings.Contains(got, "users.acl:4: '+nosuch': Unknown command") || !strings.Contains(got, "users.acl:5:") {
		t.Error(got)
	}
	writeText(t, file, strings.Replace(string(saved), "user bob", "user eve", 1))
	if got := root("ACL", "LOAD"); got != "+OK" {
		t.Error(got)
	}
	if got := root("ACL", "USERS"); got != `*[$"ann" $"default" $"eve"]` {
		t.Error(got)
	}
	if got := reply(t, n, "bob", "b", "PING"); !strings.Contains(got, "WRONGPASS") {
		t.Errorf("deleted user bob: got %s", got)
	}
}

// TestInvalidUser checks that an invalid rule is reported with its line number and prevents the
// start.
func TestInvalidUser(t *testing.T) {
	testnode.Parallel(t)
	conf := filepath.Join(t.TempDir(), "cairn.conf")
	writeText(t, conf, "port 0\nuser ann +get\nuser eve +nosuch\nuser ann +set\n")
	out := cairn(t, exitUsage, "server", conf, "--dir", t.TempDir())
	for _, want := range []string{"line 3", "'+nosuch': Unknown command", "line 4", "Duplicate user"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}
