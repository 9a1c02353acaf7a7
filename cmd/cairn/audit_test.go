package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// expectAudit stops a node and compares its audit log, except for the commands with which the loader
// prepares its connections. No line may contain "hush".
func expectAudit(t *testing.T, n *testnode.Node, file string, want ...string) {
	t.Helper()
	if err := n.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(string(text)) {
		var l struct {
			Class, User, Client, Command, Result, Error, Reason, Object string
			Args                                                        []string
		}
		if err := json.Unmarshal([]byte(line), &l); err != nil || l.Client == "" {
			t.Fatalf("%s: %v", line, err)
		}
		if l.Command == "client|import-source" || slices.Equal(l.Args, []string{"proto-max-bulk-len"}) {
			continue
		}
		got = append(got, strings.Join(strings.Fields(fmt.Sprintln(l.Class, l.User, l.Command, l.Args, l.Result, l.Error, l.Reason, l.Object)), " "))
	}
	if !slices.Equal(got, want) || strings.Contains(string(text), "hush") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// TestAuditLog checks that events have their objects and results, and no values or passwords.
func TestAuditLog(t *testing.T) {
	testnode.Parallel(t)
	file := filepath.Join(t.TempDir(), "audit.json")
	n := testnode.StartCairn(t, "--audit-file", file)
	root := dial(t, n)
	var want []string
	run := func(request string, events ...string) {
		t.Helper()
		if _, err := root.Do(strings.Fields(request)...); err != nil {
			t.Fatal(err)
		}
		want = append(want, events...)
	}
	run("ACL SETUSER ann on >hush +get ~a*", "admin default acl|setuser [ann on >(redacted) +get ~a*] ok")
	run("ACL SETUSER ann hush #hush (>hush)", "admin default acl|setuser [ann (redacted) #(redacted) (redacted)] error ERR")
	reply(t, n, "ann", "hush", "SET", "b", "hush")
	reply(t, n, "ann", "hush", "GET", "b")
	reply(t, n, "ann", "wrong-hush", "GET", "a")
	reply(t, n, "hush", "ann", "GET", "a")
	want = append(want, "login ann auth [] ok", "denied ann set [b (redacted)] denied command", "login ann auth [] ok",
		"denied ann get [b] denied key b", "login ann auth [] denied auth", "login (redacted) auth [] denied auth")
	run("CONFIG SET masterauth hush timeout 900", "admin default config|set [masterauth (redacted) timeout 900] ok")
	run("CONFIG SET timeout hush hush hush", "admin default config|set [timeout (redacted) (redacted) (redacted)] error ERR")
	run("INFO")
	run("SET b hush")
	run("FUNCTION FLUSH", "admin default function|flush [] ok")
	run("FT.CREATE i SCHEMA f TAG")
	run("FT.DROPINDEX i DD", "admin default ft.dropindex [i DD] ok")
	run("MULTI")
	run("SWAPDB 0 99", "admin default swapdb [0 99] error ERR")
	run("EVAL redis.call('FLUSHALL') 0", "admin default flushall [] ok")
	run("EXEC")
	run("CONFIG SET audit-classes write", "admin default config|set [audit-classes write] ok")
	run("FLUSHDB")
	run("EVAL redis.call('SET','a','hush');redis.call('LPOP','a','x');redis.call('DEL','b') 1 a",
		"write default set [a (redacted)] ok", "write default lpop [a (redacted)] error ERR")
	// The undeclared key makes the script run twice.
	run("EVAL redis.call('SET','a','hush');redis.call('DEL','b') 1 a", "write default set [a (redacted)] ok", "write default del [b] ok")
	run("CONFIG SET audit-classes admin", "admin default config|set [audit-classes admin] ok")
	expectAudit(t, n, file, want...)
}

// TestToolsAreAudited checks the operations that reach a node as ordinary writes.
func TestToolsAreAudited(t *testing.T) {
	testnode.Parallel(t)
	file := filepath.Join(t.TempDir(), "audit.json")
	n := testnode.StartCairn(t, "--audit-file", file, "--audit-classes", "admin")
	root := dial(t, n)
	mustReply(t, root, "ACL", "SETUSER", "jobs", "on", ">hush", "~{q}*", "+@all", "-@admin")
	mustReply(t, root, "MSET", "{q}a", "hush", "old:1", "hush")
	if got := reply(t, testnode.StartProxy(t, n, "--namespace", "jobs=q"), "jobs", "hush", "FLUSHALL"); got != "+OK" {
		t.Fatal(got)
	}
	if out, err := exec.CommandContext(t.Context(), testnode.Binary(t), "keys", "delete", n.Addr(), "--match", "old:*", "--yes").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	expectAudit(t, n, file, "admin default acl|setuser [jobs on >(redacted) ~{q}* +@all -@admin] ok",
		"admin jobs flushall [{q}*] started", "admin jobs flushall [{q}*] ok",
		"admin default keys|delete [old:*] started", "admin default keys|delete [old:*] ok")
}

func TestBulkDeletionsAreAudited(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	file, commands, url := filepath.Join(dir, "audit.json"), filepath.Join(dir, "commands.resp"), "file://"+t.TempDir()
	n := testnode.StartCairn(t, "--audit-file", file, "--audit-classes", "denied", "--backup-url", url, "--backup-recipients", "none")
	do(t, n.Port, "MSET", "{acme}a", "hush", "old:1", "hush")
	cairn(t, exitOK, "backup", n.Addr(), "--name", "before")
	do(t, n.Port, "CONFIG", "SET", "audit-classes", "admin")
	do(t, n.Port, "SET", "old:2", "hush")
	writeText(t, commands, "*1\r\n$8\r\nFLUSHALL\r\n")
	cairn(t, exitOK, "load", n.Addr(), commands, "--namespace", "acme", "--replace")
	cairn(t, exitOK, "restore", url, "--at", "before", "--into", n.Addr(), "--replace", "--exact", "--db", "0", "--match", "old:*", "--yes")
	expectAudit(t, n, file, "admin default config|set [audit-classes admin] ok",
		"admin default load|flushall [{acme}*] started", "admin default load|flushall [{acme}*] ok",
		"admin default restore|exact [db=[0] old:*] started", "admin default restore|exact [db=[0] old:*] ok")
}

func TestProtectionOfNamespaceIsAudited(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--audit-file", "audit.json", "--audit-classes", "denied")
	do(t, nodes[0].Port, "CAIRN.ACL", "SETUSER", "jobs", "on", ">hush", "~{b}*", "+@all", "-@admin")
	do(t, nodes[0].Port, "SET", "{b}a", "hush")
	proxy := testnode.StartProxy(t, nodes[0], "--namespace", "jobs=b")
	if v, err := proxy.Do("FLUSHALL"); !strings.HasPrefix(v.Text, "NOPERM") {
		t.Fatalf("got %v, %v; want NOPERM", v, err)
	}
	expectAudit(t, nodes[0], filepath.Join(nodes[0].Dir, "audit.json"), "denied default flushall [] denied namespace {b}")
}
