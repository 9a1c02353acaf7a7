package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// logObject returns the file of the log piece that starts at an offset.
func logObject(t *testing.T, bucket, from string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(bucket, "log/*/*/*"+from+"-*-*-*-*-*"))
	if err != nil || len(found) != 1 {
		t.Fatal(found, err)
	}
	return found[0]
}

// TestRestoreBeforeAGap deletes a piece of the log. A restore of the newest state then fails
// without writing anything, and names the --at that restores the state before the gap.
func TestRestoreBeforeAGap(t *testing.T) {
	testnode.Parallel(t)
	bucket, url := goldenBucket(t, "plain")
	restore := func(want int, args ...string) string {
		t.Helper()
		code, text, stderr := runCommand(append([]string{"restore", url}, args...)...)
		if code != want {
			t.Fatalf("%v: exit code %d, want %d\n%s%s", args, code, want, text, stderr)
		}
		return stderr
	}
	dir := t.TempDir()
	restore(exitOK, filepath.Join(dir, "whole"))
	if err := os.Remove(logObject(t, bucket, "21492")); err != nil {
		t.Fatal(err)
	}
	n := testnode.StartCairn(t)
	conn := dial(t, n)
	newest, named := filepath.Join(dir, "newest"), filepath.Join(dir, "named")
	for _, args := range [][]string{
		{newest}, {"--rdb", filepath.Join(dir, "dump.rdb")}, {"--into", n.Addr(), "--prefix", "all:"}, {"--into", n.Addr(), "--prefix", "one:", "--key", "scores"},
	} {
		before := mustDo(t, conn, "DBSIZE")
		stderr := restore(exitFailure, args...)
		at := atOption.FindStringSubmatch(stderr)
		if at == nil || mustDo(t, conn, "DBSIZE") != before {
			t.Fatalf("%v wrote keys or suggested no time: %s", args, stderr)
		}
		restore(exitOK, append(args, "--at", at[1])...)
	}
	restore(exitOK, named, "--at", "before-flush")
	for _, restored := range []string{newest, named} { // both hold the state before the gap
		if code, text, _ := runCommand("check", restored); code != exitOK || !strings.Contains(text, "keys    10,") {
			t.Errorf("%s: %d\n%s", restored, code, text)
		}
	}
	if code, _, stderr := runCommand("restore", url, filepath.Join(dir, "part"), "--node", "1/2"); code != exitUsage || !strings.Contains(stderr, "cannot be used") {
		t.Errorf("--node without --at: %d %s", code, stderr)
	}
}

var atOption = regexp.MustCompile(`--at "([^"]+)"`)

// TestRestoreOfCorruptLog checks that the error names the corrupt object and an earlier time, which
// can then be restored into the same directory.
func TestRestoreOfCorruptLog(t *testing.T) {
	testnode.Parallel(t)
	key, err := filepath.Abs("../../replication/backup/repo/testdata/v1/key.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"plain", "sealed"} {
		for _, from := range []string{"21161", "21412", "21572"} {
			t.Run(kind+" "+from, func(t *testing.T) {
				testnode.Parallel(t)
				bucket, url := goldenBucket(t, kind)
				object := logObject(t, bucket, from)
				if err := flip(object); err != nil {
					t.Fatal(err)
				}
				args := []string{"restore", url, filepath.Join(t.TempDir(), "new"), "--identity", key}
				code, _, stderr := runCommand(args...)
				at := atOption.FindStringSubmatch(stderr)
				if code != exitFailure || !strings.Contains(stderr, filepath.Base(object)+": the object is corrupt") || at == nil {
					t.Fatalf("%d: %s", code, stderr)
				}
				if code, _, stderr := runCommand(append(args, "--at", at[1])...); code != exitOK {
					t.Errorf("--at %q: %d: %s", at[1], code, stderr)
				}
			})
		}
	}
}

// TestRestoreKeyOfCorruptLog checks the same for a key that is read directly from the storage.
func TestRestoreKeyOfCorruptLog(t *testing.T) {
	testnode.Parallel(t)
	bucket, url := goldenBucket(t, "plain")
	if err := flip(logObject(t, bucket, "21412")); err != nil {
		t.Fatal(err)
	}
	n := testnode.StartCairn(t)
	args := []string{"restore", url, "--into", n.Addr(), "--key", "scores", "--replace"}
	code, _, stderr := runCommand(args...)
	at := atOption.FindStringSubmatch(stderr)
	if code != exitFailure || !strings.Contains(stderr, "the object is corrupt") || at == nil {
		t.Fatalf("%d: %s", code, stderr)
	}
	if code, _, stderr := runCommand(append(args, "--at", at[1])...); code != exitOK {
		t.Errorf("--at %q: %d: %s", at[1], code, stderr)
	}
}

// TestRestoreSkipsCorruptLog checks that the restore uses a second object that covers the same log
// range. Such duplicates exist if the nodes have no permission to delete objects.
func TestRestoreSkipsCorruptLog(t *testing.T) {
	testnode.Parallel(t)
	bucket, url := goldenBucket(t, "plain")
	object := logObject(t, bucket, "21412")
	content, err := os.ReadFile(object)
	if err != nil {
		t.Fatal(err)
	}
	second := strings.Replace(object, "-001797786941842-", "-001797786941843-", 1)
	if err := os.WriteFile(second, content, 0o600); err != nil || second == object {
		t.Fatal(second, err)
	}
	if err := flip(object); err != nil {
		t.Fatal(err)
	}
	code, text, stderr := runCommand("restore", url, filepath.Join(t.TempDir(), "new"))
	if code != exitOK || !strings.Contains(stderr, filepath.Base(object)+": the object is corrupt") {
		t.Errorf("%d: %s%s", code, text, stderr)
	}
}
