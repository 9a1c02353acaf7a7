package main

import (
	"crypto/sha256"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/testnode"
)

// addCorruptSnapshot adds a newer copy of a bucket's only snapshot, in which one file was corrupt
// before its upload. It returns the path of the intact manifest.
func addCorruptSnapshot(t *testing.T, dir, url, name string) string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b, l, err := listBackups(t.Context(), url)
	check(err)
	intact := l.Snapshots[0].Name()
	s, err := repo.Get[repo.Snapshot](t.Context(), b, intact)
	check(err)
	f := &s.Files[slices.IndexFunc(s.Files, func(f repo.File) bool { return f.Name == name })]
	content, err := os.ReadFile(filepath.Join(dir, f.Key))
	check(err)
	content[20] ^= 1
	f.Key, f.CRC = repo.DataKey(sha256.Sum256(content), s.Run), crc32.Checksum(content, crc32.MakeTable(crc32.Castagnoli))
	check(os.WriteFile(filepath.Join(dir, f.Key), content, 0o600))
	s.WallUntil++
	check(repo.Put(t.Context(), b, s))
	return filepath.Join(dir, intact)
}

func TestFileThatWasUploadedCorrupt(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	for _, name := range []string{"000004.sst", "000005.blob"} {
		dir, url := goldenBucket(t, "plain")
		intact := addCorruptSnapshot(t, dir, url, name)
		expect := func(want int, args ...string) {
			t.Helper()
			if code, text, stderr := runCommand(args...); code != want || !strings.Contains(text+stderr, name) {
				t.Errorf("%v: got exit code %d, want %d and a message about %s\n%s%s", args, code, want, name, text, stderr)
			}
		}
		expect(exitCorrupt, "backup", "verify", url, "--read")
		restored := filepath.Join(t.TempDir(), "new")
		expect(exitOK, "restore", url, restored, "--at", "before-flush")
		if code, text, _ := runCommand("check", restored); code != exitOK || !strings.Contains(text, "keys    10,") {
			t.Errorf("wrong data from the earlier snapshot: %d\n%s", code, text)
		}

		if err := os.Remove(intact); err != nil {
			t.Fatal(err)
		}
		expect(exitCorrupt, "restore", url, restored+"2")
		expect(exitCorrupt, "restore", url, "--rdb", restored+".rdb")
		expect(exitCorrupt, "restore", url, "--into", n.Addr(), "--prefix", "old:")
	}
}

// TestVerifyRejectsUncheckedFiles uses encrypted files that their node did not verify.
func TestVerifyRejectsUncheckedFiles(t *testing.T) {
	testnode.Parallel(t)
	_, url := goldenBucket(t, "sealed")
	for _, c := range []struct {
		options []string
		code    int
		message string
	}{
		{nil, exitFailure, "pass --partial"},
		{[]string{"--partial"}, exitOK, "files were not checked"},
		{[]string{"--identity", "../../replication/backup/repo/testdata/v1/key.txt"}, exitOK, "is intact: "},
	} {
		code, text, stderr := runCommand(append([]string{"backup", "verify", url, "--read"}, c.options...)...)
		if code != c.code || !strings.Contains(text+stderr, c.message) {
			t.Errorf("%v: got exit code %d, want %d and %q\n%s%s", c.options, code, c.code, c.message, text, stderr)
		}
	}
}
