package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/testnode"
)

// goldenBucket copies a bucket of format version 1, with one node, one snapshot and a backup named
// before-flush.
func goldenBucket(t *testing.T, kind string) (dir, url string) {
	dir = filepath.Join(t.TempDir(), kind)
	if err := os.CopyFS(dir, os.DirFS("../../replication/backup/repo/testdata/v1/"+kind)); err != nil {
		t.Fatal(err)
	}
	return dir, "file://" + dir
}

func TestBackupKey(t *testing.T) {
	testnode.Parallel(t)
	file := filepath.Join(t.TempDir(), "backup.key")
	code, public, _ := runCommand("backup", "key", file)
	info, err := os.Stat(file)
	if code != exitOK || err != nil || info.Mode().Perm() != 0o600 {
		t.Fatal(code, err, info)
	}
	sealer, err := repo.NewSealer([]string{public})
	if err != nil {
		t.Fatal(err)
	}
	opener, err := repo.NewOpener([]string{file})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := opener.Open(sealer.Seal(strings.NewReader("x"))); err != nil {
		t.Error(err)
	}
	before, _ := os.ReadFile(file)
	code, _, stderr := runCommand("backup", "key", file)
	after, _ := os.ReadFile(file)
	if code != exitFailure || !strings.Contains(stderr, "never overwritten") || !bytes.Equal(before, after) {
		t.Errorf("%d: %s", code, stderr)
	}
}

func TestBackupList(t *testing.T) {
	testnode.Parallel(t)
	for _, kind := range []string{"plain", "sealed"} {
		_, url := goldenBucket(t, kind)
		code, text, stderr := runCommand("backup", "list", url)
		if code != exitOK || !strings.HasPrefix(text, "any time from") || !strings.Contains(text, "before-flush") || !strings.Contains(text, "exact  6.9 KiB  kept") {
			t.Errorf("%s: %d\n%s%s", kind, code, text, stderr)
		}
		_, text, _ = runCommand("backup", "list", url, "--json")
		var list restore.Catalog
		if err := json.Unmarshal([]byte(text), &list); err != nil {
			t.Fatal(err)
		}
		if len(list.Times) != 1 || list.Times[0].To.Sub(list.Times[0].From) < 5*time.Second || len(list.Backups) != 1 || !list.Backups[0].Kept ||
			list.Encrypted != (kind == "sealed") || len(list.Damage) > 0 {
			t.Errorf("%s", text)
		}
	}
	if code, _, stderr := runCommand("backup", "list", "file://"+t.TempDir()); code != exitFailure || !strings.Contains(stderr, "no Cairn backups") {
		t.Errorf("%d: %s", code, stderr)
	}
}

// flip changes a bit in the middle of a file.
func flip(name string) error {
	content, err := os.ReadFile(name)
	if err == nil {
		content[len(content)/2] ^= 1
		err = os.WriteFile(name, content, 0o600)
	}
	return err
}

// TestBackupVerify checks that missing, truncated and corrupt objects are found and named without
// the private key.
func TestBackupVerify(t *testing.T) {
	testnode.Parallel(t)
	remove := os.Remove
	shorten := func(name string) error { return os.Truncate(name, 50) }
	for _, c := range []struct {
		label, objects string
		corrupt        func(string) error
		read           bool
	}{
		{"data is missing", "data/*", remove, false},
		{"data is truncated", "data/*", shorten, false},
		{"data is corrupt", "data/*", flip, true},
		{"log is truncated", "log/*/*/*", shorten, false},
		{"log is corrupt", "log/*/*/*", flip, true},
		{"a manifest is corrupt", "snapshots/*/*/*", flip, false},
		{"a head is corrupt", "heads/*/*", flip, false},
		{"a cut is corrupt", "cuts/*", flip, false},
	} {
		t.Run(c.label, func(t *testing.T) {
			testnode.Parallel(t)
			dir, url := goldenBucket(t, "sealed")
			if code, text, stderr := runCommand("backup", "verify", url, "--read", "--partial"); code != exitOK || !strings.Contains(text, "is intact") {
				t.Fatalf("%d: %s%s", code, text, stderr)
			}
			found, err := filepath.Glob(filepath.Join(dir, c.objects))
			if err != nil || len(found) == 0 {
				t.Fatal(found, err)
			}
			if err := c.corrupt(found[0]); err != nil {
				t.Fatal(err)
			}
			name, _ := filepath.Rel(dir, found[0])
			args := []string{"backup", "verify", url}
			if c.read {
				if code, _, stderr := runCommand(args...); code != exitOK {
					t.Errorf("without --read: %d: %s", code, stderr)
				}
				args = append(args, "--read")
			}
			if code, text, stderr := runCommand(args...); code != exitCorrupt || !strings.Contains(text, name) {
				t.Errorf("%d: %s%s", code, text, stderr)
			}
			if _, err := os.Stat(found[0] + ".corrupt"); (err == nil) != (c.label == "data is corrupt") {
				t.Errorf("got %v for the marker, want one only for corrupt data", err)
			}
			if _, text, _ := runCommand("backup", "list", url); !c.read && !strings.Contains(text, name) {
				t.Errorf("backup list does not report the object: %s", text)
			}
		})
	}
}

// TestVerifyBeforeTheFirstBackup checks that a shard without a snapshot is not reported as corrupt.
func TestVerifyBeforeTheFirstBackup(t *testing.T) {
	testnode.Parallel(t)
	dir, url := goldenBucket(t, "plain")
	for _, source := range []string{"snapshots", "cuts", "kept", "data"} {
		if err := os.RemoveAll(filepath.Join(dir, source)); err != nil {
			t.Fatal(err)
		}
	}
	if code, text, stderr := runCommand("backup", "verify", url); code != exitFailure || !strings.Contains(stderr, "nothing can be restored yet") || strings.Contains(text, "DAMAGE") {
		t.Errorf("%d: %s%s", code, text, stderr)
	}
}

// TestInvalidRestoreTimes checks that the error names the cause.
func TestInvalidRestoreTimes(t *testing.T) {
	testnode.Parallel(t)
	_, url := goldenBucket(t, "plain")
	for at, why := range map[string]string{"2m": `write "2m ago"`, "2 months ago": "unknown unit", time.Now().Add(time.Hour).Format(time.RFC3339): "is in the future"} {
		if code, _, stderr := runCommand("restore", url, filepath.Join(t.TempDir(), "new"), "--at", at); code == exitOK || !strings.Contains(stderr, why) {
			t.Errorf("%s: %d: %s", at, code, stderr)
		}
	}
	for _, args := range [][]string{{"backup", "127.0.0.1", "--name", "x"}, {"restore", url, "--into", "127.0.0.1", "--replace"}} {
		if code, _, stderr := runCommand(args...); code == exitOK || !strings.Contains(stderr, "HOST:PORT") {
			t.Errorf("%v: %d: %s", args, code, stderr)
		}
	}
}

func TestBackupKeepAndPrune(t *testing.T) {
	testnode.Parallel(t)
	_, url := goldenBucket(t, "plain")
	if code, text, stderr := runCommand("backup", "keep", url, "before-flush", "--release"); code != exitOK || !strings.Contains(text, "before-flush of") {
		t.Errorf("%d: %s%s", code, text, stderr)
	}
	if _, text, _ := runCommand("backup", "list", url); strings.Contains(text, "kept") {
		t.Error(text)
	}
	if code, _, stderr := runCommand("backup", "keep", url, "before-flush"); code != exitOK {
		t.Error(stderr)
	}
	if _, text, _ := runCommand("backup", "list", url); !strings.Contains(text, "kept") {
		t.Error(text)
	}
	if code, _, stderr := runCommand("backup", "keep", url, "another"); code != exitFailure || !strings.Contains(stderr, "no backup with this name") {
		t.Errorf("%d: %s", code, stderr)
	}
	// All objects were just written, so none may be deleted.
	if code, text, stderr := runCommand("backup", "prune", url, "--keep", "0d"); code != exitOK || !strings.HasPrefix(text, "0 objects deleted") {
		t.Errorf("%d: %s%s", code, text, stderr)
	}
	if code, _, _ := runCommand("backup", "prune", url, "--keep", "soon"); code != exitUsage {
		t.Error(code)
	}
}

// TestBackupOnS3 runs the commands on S3, and checks that their output contains no credentials. It
// is not parallel because it sets environment variables.
func TestBackupOnS3(t *testing.T) {
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": buckettest.KeyID, "AWS_SECRET_ACCESS_KEY": buckettest.Secret, "AWS_SESSION_TOKEN": "", "AWS_PROFILE": "", "AWS_SHARED_CREDENTIALS_FILE": "",
	} {
		t.Setenv(name, value)
	}
	_, source := goldenBucket(t, "sealed")
	url := buckettest.StartFake(t)
	from, err := bucket.Open(source, bucket.Options{})
	if err != nil {
		t.Fatal(err)
	}
	to, err := bucket.Open(url, bucket.Options{})
	if err != nil {
		t.Fatal(err)
	}
	err = from.List(t.Context(), "", "", func(o bucket.Object) error {
		r, err := from.Get(t.Context(), o.Name, 0, -1)
		if err != nil {
			return err
		}
		defer r.Close()
		_, err = to.Put(t.Context(), o.Name, r, o.Size)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"list", url}, {"list", url, "--json"}, {"verify", url, "--read", "--partial"}, {"keep", url, "before-flush"}, {"keep", url, "before-flush", "--release"}, {"prune", url},
	} {
		code, text, stderr := runCommand(append([]string{"backup"}, args...)...)
		if code != exitOK || text == "" || strings.Contains(text+stderr, buckettest.Secret) {
			t.Errorf("%s: %d\n%s%s", args[0], code, text, stderr)
		}
	}
	dir := filepath.Join(t.TempDir(), "restored")
	key, _ := filepath.Abs("../../replication/backup/repo/testdata/v1/key.txt")
	if code, text, stderr := runCommand("restore", url, dir, "--at", "before-flush", "--identity", key); code != exitOK {
		t.Fatalf("%d\n%s%s", code, text, stderr)
	}
	if code, text, _ := runCommand("check", dir); code != exitOK || !strings.Contains(text, "keys    10,") {
		t.Errorf("%d\n%s", code, text)
	}
	// Read one key directly from the storage.
	n := testnode.StartCairn(t)
	if code, text, stderr := runCommand("restore", url, "--into", n.Addr(), "--key", "scores", "--key", "big", "--at", "before-flush", "--identity", key, "--prefix", "old:"); code != exitOK ||
		!strings.HasPrefix(text, "2 keys restored") {
		t.Errorf("%d\n%s%s", code, text, stderr)
	}
	if v, err := n.Do("ZCARD", "old:scores"); err != nil || v.Int() == 0 {
		t.Error(v, err)
	}
}
