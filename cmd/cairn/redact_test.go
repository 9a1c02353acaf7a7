package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestMaskArguments(t *testing.T) {
	t.Parallel()
	// Commas separate arguments, and ZZ stands for a secret.
	for _, line := range []string{
		"server,--requirepass,ZZ,--port,1,--PrimaryAuth=ZZ,--cluster-bus-secret ZZ,--dir,auth,--port,2",
		"server,--user,ZZ,ZZ,--rename-command,ZZ,ZZ,--tls-key-file-pass,ZZ",
		"compare,--source-password,ZZ,--target-password=ZZ,--password-file,f,--user,ann,7000",
		"load,--follow=rediss://ann:ZZ@host:1,redis://:ZZ@host,ann:ZZ@host:1,redis://ann@host:1",
		"cli,7000,AUTH,ZZ,ZZ", "cli,7000,HELLO,3,auth,ZZ,ZZ", "cluster,acl,7000,setuser,ZZ,ZZ",
		"cluster,config,set,7000,requirepass,ZZ", "keys,delete,7000,user:*@example.com",
	} {
		got := strings.Join(maskArguments(strings.Split(line, ",")), ",")
		if want := strings.ReplaceAll(line, "ZZ", "**"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestErrorsOmitPasswords(t *testing.T) {
	testnode.Parallel(t)
	const password = "hunter2"
	check := func(want string, args ...string) {
		t.Helper()
		if code, stdout, stderr := runCommand(args...); code == exitOK || strings.Contains(stdout+stderr, password) || !strings.Contains(stderr, want) {
			t.Errorf("%q: exit code %d, want %q and no password in:\n%s%s", args, code, want, stdout, stderr)
		}
	}
	dir := t.TempDir()
	conf, users := filepath.Join(dir, "cairn.conf"), filepath.Join(dir, "users.acl")
	write := func(path, line string) {
		if err := os.WriteFile(path, []byte("\n"+strings.ReplaceAll(line, "ZZ", password)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range []string{
		"masterauth ZZ # production", `requirepass "ZZ`, "requirpass ZZ", "requirepass=ZZ", "ZZ", "maxclients 1 requirepass ZZ",
		"sentinel auth-pass main ZZ", "rename-command config ZZ more", `loadmodule x.so "ZZ`,
		"user ann on >ZZ +@reed", "user ann on ZZ", "user ann <ZZ", "user ann #ZZ", "user ann (~a >ZZ)",
	} {
		write(conf, line)
		check("cairn.conf, line 2", "server", conf, "--port", "0", "--dir", dir)
	}
	write(users, "user ann on ZZ")
	check("users.acl:2: rule 2", "server", "--port", "0", "--dir", dir, "--aclfile", users)
	check("'requirepass ...'", "server", "--requirepass", "two", password)
	for _, url := range []string{"redis://ann:" + password + "@127.0.0.1:1", "redis://:a \"/@" + password + "@127.0.0.1:1"} {
		check("PASSWORD@", "version", url)
		check("PASSWORD@", "server", url)
	}
}

func TestRuleErrorsOmitPasswords(t *testing.T) {
	testnode.Parallel(t)
	addr := testnode.StartClusterNodes(t, 1)[0].Addr()
	check := func(want string, args ...string) {
		t.Helper()
		if _, stdout, stderr := runCommand(args...); strings.Contains(stdout+stderr, "hush") || !strings.Contains(stdout+stderr, want) {
			t.Errorf("%q: want %q and no password in:\n%s%s", args, want, stdout, stderr)
		}
	}
	for _, rule := range []string{"on >hush", "(>hush +get)", "hush", "<hush", "#hush", "(>hush"} {
		check("(redacted", "cluster", "acl", addr, "setuser", "z", "on", rule)
		check("(redacted", "cli", addr, "acl", "setuser", "z", "on", rule)
		if old := "ERR Error in ACL SETUSER modifier '" + rule + "': Syntax error"; strings.Contains(redactError(old, nil), "hush") {
			t.Errorf("not redacted: %s", old)
		}
	}
	check("expected setuser NAME", "cluster", "acl", addr, "setuser z on >hush")
}
