package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestRestoreRDB checks that Redis loads an exported backup with every type, and that a full disk
// leaves no partial file under the final name.
func TestRestoreRDB(t *testing.T) {
	testnode.Parallel(t)
	dir, bucket := t.TempDir(), t.TempDir()
	url := "file://" + bucket
	n := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none", "--enable-debug-command", "yes")
	node := dial(t, n)
	pipeline(t, node, samples())
	mustReply(t, node, "SELECT", "0")
	poll.Until(t, "a key expires", func() bool { return mustReply(t, node, "EXISTS", "gone").Int() == 0 })
	cairn(t, exitOK, "backup", n.Addr(), "--name", "leaving")

	file := filepath.Join(dir, "dump.rdb")
	args := []string{"restore", url, "--at", "leaving", "--rdb", file}
	if _, text, _ := runCommand(append(args, "--dry-run")...); !strings.Contains(text, "would be read") {
		t.Error(text)
	}
	if err := os.Symlink("/dev/full", file+".part"); err != nil {
		t.Fatal(err)
	}
	if code, _, stderr := runCommand(args...); code != exitFailure || !strings.Contains(stderr, syscall.ENOSPC.Error()) {
		t.Errorf("on a full disk: %d %s", code, stderr)
	}
	if left, err := filepath.Glob(file + "*"); err != nil || len(left) != 1 || left[0] == file {
		t.Error("want only the scratch directory, got", left, err)
	}
	if code, text, stderr := runCommand(args...); code != exitOK || !strings.Contains(text, "Redis 7.0, Valkey 7.2 and later") {
		t.Fatal(code, text, stderr)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Error("want only the RDB file, got", left, err)
	}
	if code, _, stderr := runCommand(args...); code != exitUsage || !strings.Contains(stderr, "exists") {
		t.Errorf("again: %d %s", code, stderr)
	}

	redis := dial(t, testnode.StartRedis(t, "--dir", dir, "--appendonly", "no", "--enable-debug-command", "yes"))
	for _, db := range []string{"3", "0"} {
		mustReply(t, redis, "SELECT", db)
		mustReply(t, node, "SELECT", db)
		sameKeys(t, node, redis)
	}
}

// TestRestoreRDBFormat checks that a hash with expiring fields is written for the chosen server.
func TestRestoreRDBFormat(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	n := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none")
	mustDo(t, dial(t, n), "HSETEX", "h", "EX", "100000", "FIELDS", "1", "f", "v")
	cairn(t, exitOK, "backup", n.Addr(), "--name", "leaving")
	for format, magic := range map[string]string{"redis": "REDIS", "valkey": "VALKEY"} {
		file := filepath.Join(t.TempDir(), "dump.rdb")
		code, _, stderr := runCommand("restore", url, "--at", "leaving", "--rdb", file, "--rdb-format", format)
		content, err := os.ReadFile(file)
		if code != exitOK || err != nil || !strings.HasPrefix(string(content), magic) {
			t.Errorf("%s: exit code %d, file %.12q, %v\n%s", format, code, content, err, stderr)
		}
	}
}
