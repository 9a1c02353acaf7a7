package bucket_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestServerPages tests paginated listings, from the start and from the middle, and bulk deletions.
func TestServerPages(t *testing.T) {
	seeds.SkipSequential(t)
	testnode.Parallel(t)
	s := buckettest.StartServer(t, "")
	b := open(t, s.URL(), bucket.Options{RetryTimeout: -1})
	put(t, b, "0", "x")
	// Create the objects as files, which is faster. The server lists them all the same.
	n := soak.Size(1600, 2345) // a page has 1,000 objects
	dir := filepath.Join(s.Dir, "backups", "cairn")
	var all []string
	for i := range n {
		name := fmt.Sprintf("log/%c/%04d", 'a'+i/1000, i)
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
		all = append(all, name)
	}
	list := func(after string) (got []string) {
		t.Helper()
		err := b.List(t.Context(), "log/", after, func(o bucket.Object) error {
			got = append(got, o.Name)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	if got := list(""); strings.Join(got, " ") != strings.Join(all, " ") {
		t.Errorf("stored %d objects, but listed %d", n, len(got))
	}
	if got := list(all[499]); strings.Join(got, " ") != strings.Join(all[500:], " ") {
		t.Errorf("stored %d objects after %s, but listed %d", n-500, all[499], len(got))
	}
	if err := b.Delete(t.Context(), all[1:]...); err != nil {
		t.Fatal(err)
	}
	if got := list(""); len(got) != 1 || got[0] != all[0] {
		t.Errorf("%d objects remain, want only the first", len(got))
	}
}

// TestServerRejects checks a real server's errors for wrong credentials and a missing bucket.
func TestServerRejects(t *testing.T) {
	s := buckettest.StartServer(t, "")
	for _, c := range []struct {
		name, key, secret, url string
		want                   error
	}{
		{"wrong secret", buckettest.KeyID, "wrong", s.URL(), bucket.ErrDenied},
		{"unknown key", "nobody", buckettest.Secret, s.URL(), bucket.ErrDenied},
		{"unknown bucket", buckettest.KeyID, buckettest.Secret, strings.Replace(s.URL(), "//backups/", "//nothing/", 1), bucket.ErrNoBucket},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv("AWS_ACCESS_KEY_ID", c.key)
			t.Setenv("AWS_SECRET_ACCESS_KEY", c.secret)
			b := open(t, c.url, bucket.Options{})
			_, putErr := b.Put(t.Context(), "a", strings.NewReader("x"), 1)
			_, largeErr := b.Put(t.Context(), "a", bytes.NewReader(pattern(17<<20)), 17<<20)
			_, getErr := b.Get(t.Context(), "a", 0, -1)
			for op, err := range map[string]error{
				"put": putErr, "put large": largeErr, "get": getErr,
				"list":   b.List(t.Context(), "", "", func(bucket.Object) error { return nil }),
				"delete": b.Delete(t.Context(), "a"), "delete two": b.Delete(t.Context(), "a", "b"),
			} {
				if !errors.Is(err, c.want) {
					t.Errorf("%s: %v", op, err)
				}
				if err != nil && strings.Contains(err.Error(), c.secret) {
					t.Errorf("the error from %s reveals the secret: %v", op, err)
				}
			}
		})
	}
}

// TestServerKilled kills the server during a large upload. No partial object is visible, and the
// upload resumes when the server is back.
func TestServerKilled(t *testing.T) {
	testnode.Parallel(t)
	s := buckettest.StartServer(t, "")
	failing := make(chan error, 100)
	reached, dead, listed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	b := open(t, s.URL(), bucket.Options{OnRetry: func(err error) {
		select {
		case <-dead:
		default:
			return
		}
		select {
		case failing <- err:
		default:
		}
		// A retry could otherwise complete the upload between the restart and the listing.
		select {
		case <-listed:
		case <-t.Context().Done():
		}
	}})
	const size = 34 << 20
	data := pattern(size)
	// The reader blocks in the third part until the server is dead.
	r := io.MultiReader(bytes.NewReader(data[:33<<20]), signal{reached}, wait{dead}, bytes.NewReader(data[33<<20:]))
	done := make(chan error, 1)
	go func() {
		_, err := b.Put(t.Context(), "a", r, size)
		done <- err
	}()
	<-reached
	s.Kill()
	close(dead)
	if err := <-failing; err == nil {
		t.Error("recovery was reported while the server is down")
	}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	again := open(t, s.URL(), bucket.Options{})
	if got := names(t, again); len(got) != 0 {
		t.Errorf("listed before the put finished: %q", got)
	}
	close(listed)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if got, err := read(t.Context(), b, "a", 0, -1); err != nil || !bytes.Equal(got, data) {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
}

// signal is an empty reader that signals when it is read.
type signal struct{ c chan struct{} }

func (s signal) Read([]byte) (int, error) { close(s.c); return 0, io.EOF }

// wait is an empty reader that blocks.
type wait struct{ c chan struct{} }

func (w wait) Read([]byte) (int, error) { <-w.c; return 0, io.EOF }

// TestServerIncompleteUploads checks that a dead client's partial upload is not an object, and that
// Sweep removes it.
func TestServerIncompleteUploads(t *testing.T) {
	testnode.Parallel(t)
	s := buckettest.StartServer(t, "")
	b := open(t, s.URL(), bucket.Options{})
	put(t, b, "other", "x")
	reached, dead := make(chan struct{}), make(chan struct{})
	r := io.MultiReader(bytes.NewReader(pattern(17<<20)), signal{reached}, wait{dead}, bytes.NewReader(nil))
	done := make(chan error, 1)
	go func() {
		_, err := b.Put(t.Context(), "a", r, 50<<20)
		done <- err
	}()
	<-reached
	if n, err := bucket.Sweep(t.Context(), b, time.Now().Add(-time.Hour)); n != 0 || err != nil {
		t.Errorf("swept %d recent uploads, %v; want 0", n, err)
	}
	if n, err := bucket.Sweep(t.Context(), b, time.Now().Add(time.Hour)); n != 1 || err != nil {
		t.Errorf("swept %d uploads, %v", n, err)
	}
	close(dead)
	if err := <-done; err == nil {
		t.Error("a removed upload succeeded")
	}
	if got := names(t, b); len(got) != 1 || got[0] != "other" {
		t.Errorf("listed: %q", got)
	}
}

// TestDiskFull checks that a full disk is reported as such, for both a directory and a server, and
// that the upload resumes once there is space.
func TestDiskFull(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for name, start := range map[string]func(t *testing.T, dir string) string{
		"dir":    func(_ *testing.T, dir string) string { return "file://" + dir },
		"server": func(t *testing.T, dir string) string { return buckettest.StartServer(t, dir).URL() },
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			dir := smallDisk(t)
			address := start(t, dir)
			filler := filepath.Join(dir, "filler")
			if err := os.WriteFile(filler, make([]byte, soak.Size(90<<20, 80<<20)), 0o644); err != nil {
				t.Fatal(err)
			}
			full := make(chan error, 1)
			b := open(t, address, bucket.Options{OnRetry: func(err error) {
				select {
				case full <- err:
				default:
				}
			}})
			data := pattern(soak.Size(17<<20, 40<<20))
			done := make(chan error, 1)
			go func() {
				_, err := b.Put(t.Context(), "a", bytes.NewReader(data), int64(len(data)))
				done <- err
			}()
			select {
			case err := <-full:
				if !errors.Is(err, bucket.ErrFull) {
					t.Errorf("got %v", err)
				}
			case err := <-done:
				t.Fatalf("Put returned although the disk is full: %v", err)
			}
			if err := os.Remove(filler); err != nil {
				t.Fatal(err)
			}
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			if got, err := read(t.Context(), b, "a", 0, -1); err != nil || !bytes.Equal(got, data) {
				t.Errorf("got %d bytes, %v", len(got), err)
			}
		})
	}
}

// smallDisk mounts a 100 MB file system, or skips the test if that is not permitted.
func smallDisk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=100m", "cairn-test", dir).CombinedOutput(); err != nil {
		testnode.Missing(t, "cannot mount a small file system: %s", out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %s", out)
		}
	})
	return dir
}
