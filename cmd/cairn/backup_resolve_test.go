package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestBackupResolve restarts a node without its data, so that the operator has to choose between
// two histories.
func TestBackupResolve(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	n := testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), t.TempDir(),
		"--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1"))
	info := func(section, field string) string {
		fields, err := n.Info(section)
		if err != nil {
			t.Fatal(err)
		}
		return fields[field]
	}
	expect := func(want int, text string, args ...string) {
		t.Helper()
		if code, stdout, stderr := runCommand(args...); code != want || !strings.Contains(stdout+stderr, text) {
			t.Fatalf("%v: exit code %d, want %d and %q:\n%s%s", args, code, want, text, stdout, stderr)
		}
	}
	mustDo(t, dial(t, n), "SET", "a", "1") // a history without data is no conflict
	expect(0, "first", "backup", n.Addr(), "--name", "first")
	old := info("replication", "master_replid")[:8]
	n.Kill()
	// A data directory without a store must be empty, so the node creates one first.
	saved := filepath.Join(t.TempDir(), "backup")
	if err := errors.Join(os.Rename(filepath.Join(n.Dir, "backup"), saved), os.RemoveAll(n.Dir), os.Mkdir(n.Dir, 0o755), n.Start()); err != nil {
		t.Fatal(err)
	}
	n.Kill()
	if err := errors.Join(os.RemoveAll(filepath.Join(n.Dir, "backup")), os.Rename(saved, filepath.Join(n.Dir, "backup")), n.Start()); err != nil {
		t.Fatal(err)
	}
	expect(0, "second", "backup", n.Addr(), "--name", "second")
	poll.Until(t, "INFO reports the conflict", func() bool { return strings.Contains(info("backup", "backup_conflict"), "restarted empty") })

	expect(exitCorrupt, old, "backup", "verify", url)
	expect(exitCorrupt, `"kind": "empty"`, "backup", "verify", url, "--json")
	expect(0, "CONFLICT", "backup", "list", url)
	expect(1, "--branch", "restore", url, filepath.Join(t.TempDir(), "new"))
	expect(0, "restoring", "restore", url, filepath.Join(t.TempDir(), "new"), "--branch", old)
	expect(1, old, "backup", "resolve", url)
	expect(0, "dismissed "+old, "backup", "resolve", url, "--branch", info("replication", "master_replid"))
	expect(0, "is intact", "backup", "verify", url)
	poll.Until(t, "the conflict is cleared", func() bool { return info("backup", "backup_conflict") == "" })
}
