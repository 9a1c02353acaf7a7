package bucket_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

func put(t *testing.T, b bucket.Bucket, name, text string) {
	t.Helper()
	if _, err := b.Put(t.Context(), name, strings.NewReader(text), int64(len(text))); err != nil {
		t.Fatal(err)
	}
}

func names(t *testing.T, b bucket.Bucket) (all []string) {
	t.Helper()
	err := b.List(t.Context(), "", "", func(o bucket.Object) error {
		all = append(all, o.Name)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestDirIsNeverCreated checks that a missing directory, which may be an unmounted disk, is an
// error.
func TestDirIsNeverCreated(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "not-mounted")
	b := open(t, "file://"+dir, bucket.Options{})
	_, err := b.Put(t.Context(), "a", strings.NewReader("x"), 1)
	if !errors.Is(err, bucket.ErrNoBucket) || !strings.Contains(err.Error(), dir) {
		t.Errorf("put: %v", err)
	}
	if _, err := b.Get(t.Context(), "a", 0, -1); !errors.Is(err, bucket.ErrNoBucket) {
		t.Errorf("get: %v", err)
	}
	if err := b.List(t.Context(), "", "", nil); !errors.Is(err, bucket.ErrNoBucket) {
		t.Errorf("list: %v", err)
	}
	if err := b.Delete(t.Context(), "a"); !errors.Is(err, bucket.ErrNoBucket) {
		t.Errorf("delete: %v", err)
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	put(t, b, "a", "x") // mounted
}

// TestDirLeftovers checks that the temporary files of crashed uploads are not listed, and are
// removed after a day or by Sweep.
func TestDirLeftovers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := open(t, "file://"+dir, bucket.Options{})
	put(t, b, "data/1", "x")
	files := map[string]time.Duration{".put-old": 25 * time.Hour, ".put-new": time.Minute, ".snapshot": 99 * time.Hour}
	for name, age := range files {
		path := filepath.Join(dir, "data", name)
		at := time.Now().Add(-age)
		if err := errors.Join(os.WriteFile(path, nil, 0o644), os.Chtimes(path, at, at)); err != nil {
			t.Fatal(err)
		}
	}
	if got := names(t, b); len(got) != 1 || got[0] != "data/1" {
		t.Errorf("listed: %q", got)
	}
	left := func() (found []string) {
		entries, err := os.ReadDir(filepath.Join(dir, "data"))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			found = append(found, e.Name())
		}
		return found
	}
	if got := strings.Join(left(), " "); got != ".put-new .snapshot 1" {
		t.Errorf("files remaining after a listing: %s", got)
	}
	if n, err := bucket.Sweep(t.Context(), b, time.Now()); n != 1 || err != nil {
		t.Errorf("swept %d, %v", n, err)
	}
	if got := strings.Join(left(), " "); got != ".snapshot 1" {
		t.Errorf("files remaining after a sweep: %s", got)
	}
}

// TestDirFailedPut checks that a failed Put changes nothing and leaves nothing behind.
func TestDirFailedPut(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := open(t, "file://"+dir, bucket.Options{})
	put(t, b, "a", "before")
	broken := errors.New("broken")
	_, err := b.Put(t.Context(), "a", io.MultiReader(strings.NewReader("aft"), &failing{broken}), 5)
	if !errors.Is(err, broken) {
		t.Errorf("put: %v", err)
	}
	if data, err := read(t.Context(), b, "a", 0, -1); string(data) != "before" {
		t.Errorf("got %q, %v", data, err)
	}
	if entries, err := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("leftover files: %v, %v", entries, err)
	}
}

type failing struct{ err error }

func (f *failing) Read([]byte) (int, error) { return 0, f.err }

// TestDirLinks checks that a link cannot escape the directory.
func TestDirLinks(t *testing.T) {
	t.Parallel()
	dir, outside := t.TempDir(), t.TempDir()
	if err := errors.Join(os.Symlink(outside, filepath.Join(dir, "data")), os.WriteFile(filepath.Join(outside, "1"), nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	b := open(t, "file://"+dir, bucket.Options{RetryTimeout: -1})
	if _, err := b.Put(t.Context(), "data/2", strings.NewReader("x"), 1); err == nil {
		t.Error("Put followed a symbolic link")
	}
	if _, err := b.Get(t.Context(), "data/1", 0, -1); err == nil {
		t.Error("Get followed a symbolic link")
	}
	if err := b.Delete(t.Context(), "data/1"); err == nil {
		t.Error("Delete followed a symbolic link")
	}
	if got := names(t, b); len(got) != 0 {
		t.Errorf("listed: %q", got)
	}
}

// TestDirConcurrentRemoval removes emptied directories while other goroutines write into them.
func TestDirConcurrentRemoval(t *testing.T) {
	t.Parallel()
	b := open(t, "file://"+t.TempDir(), bucket.Options{})
	var all sync.WaitGroup
	for _, name := range []string{"a/b/1", "a/b/2", "a/c"} {
		all.Go(func() {
			for range soak.Size(60, 200) {
				if _, err := b.Put(t.Context(), name, strings.NewReader("x"), 1); err != nil {
					t.Error(err)
					return
				}
				if err := b.Delete(t.Context(), name); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
}

// TestUnreadableDirectories checks that a private directory of a NAS is skipped, but a directory of
// the backup is not.
func TestUnreadableDirectories(t *testing.T) {
	t.Parallel()
	if testnode.RerunUnprivileged(t) { // root can read every directory
		return
	}
	for name, want := range map[string]error{"@eaDir": nil, "#recycle": nil, "0a1b": bucket.ErrDenied} {
		dir := t.TempDir()
		b := open(t, "file://"+dir, bucket.Options{})
		put(t, b, "log/a", "x")
		if err := os.Mkdir(filepath.Join(dir, "log", name), 0); err != nil {
			t.Fatal(err)
		}
		if err := b.List(t.Context(), "log/", "", func(bucket.Object) error { return nil }); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
}
