package storefs

import (
	"bytes"
	"errors"
	"io"
	iofs "io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/tools/bubble"
)

func gradualFS(disk vfs.FS, gradual bool) *FS {
	return New(disk, Options{Failure: storeerr.NewFailure(func(error) {}), Gradual: func() bool { return gradual }})
}

// writeInPages writes a file as Pebble does.
func writeInPages(fs vfs.FS, name string, size int) error {
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	for page := make([]byte, 4096); size > 0 && err == nil; size -= len(page) {
		_, err = f.Write(page)
	}
	return fsutil.SyncAndClose(f, err)
}

// onOp returns a file system that calls hook before each operation of a kind.
func onOp(disk vfs.FS, kind errorfs.OpKind, hook func() error) vfs.FS {
	return errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == kind {
			return hook()
		}
		return nil
	}))
}

func TestOutputsAreSyncedInParts(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"000001.sst", "000001.blob"} {
		for gradual, want := range map[bool]int{false: 0, true: 4} {
			syncs := 0
			disk := onOp(vfs.NewMem(), errorfs.OpFileSyncData, func() error { syncs++; return nil })
			if err := writeInPages(gradualFS(disk, gradual), name, 4*gradualBytes); err != nil || syncs != want {
				t.Errorf("%s, gradual %v: %d parts were synced, want %d; error: %v", name, gradual, syncs, want, err)
			}
		}
	}
}

// The kernel reports a failed write to only one sync, so the last sync may succeed.
func TestFailedPartFailsTheOutput(t *testing.T) {
	t.Parallel()
	failing := func() *FS {
		failure := error(syscall.EIO)
		failOnce := func() (err error) { err, failure = failure, nil; return err }
		return gradualFS(onOp(vfs.NewMem(), errorfs.OpFileSyncData, failOnce), true)
	}
	if err := writeInPages(failing(), "000001.sst", 4*gradualBytes); !errors.Is(err, syscall.EIO) {
		t.Errorf("writing a table: got %v, want EIO", err)
	}
	fs := failing()
	if err := writeInPages(fs, "000001.blob", 4*gradualBytes); err != nil || fs.blobsFailed.Load() == 0 {
		t.Errorf("writing a blob file: got %v and %d failures, want a failure of its job", err, fs.blobsFailed.Load())
	}
}

// closeHookFS reports the size that a file from OpenReadWrite has when it is closed.
type closeHookFS struct {
	vfs.FS
	size *int64
}

type closeHookFile struct {
	vfs.File
	size *int64
}

func (fs closeHookFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, opts...)
	return closeHookFile{f, fs.size}, err
}

func (f closeHookFile) Close() error {
	info, err := f.Stat()
	if err == nil {
		*f.size = info.Size()
	}
	return errors.Join(err, f.File.Close())
}

func TestGradualRemoval(t *testing.T) {
	t.Parallel()
	content := bytes.Repeat([]byte("x"), 3*gradualBytes+1)
	create := func(t *testing.T) string {
		t.Helper()
		path := filepath.Join(t.TempDir(), "000001.blob")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	remove := func(t *testing.T, disk vfs.FS, path string) (lastSize int64) {
		t.Helper()
		if err := gradualFS(closeHookFS{disk, &lastSize}, true).Remove(path); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(path); !errors.Is(err, iofs.ErrNotExist) {
			t.Fatalf("the file still exists: %v", err)
		}
		return lastSize
	}
	t.Run("an unused file is truncated", func(t *testing.T) {
		t.Parallel()
		if size := remove(t, vfs.Default, create(t)); size != 1 {
			t.Errorf("%d bytes were left to free at once, want 1", size)
		}
	})
	t.Run("a checkpoint keeps its data", func(t *testing.T) {
		t.Parallel()
		path := create(t)
		if err := os.Link(path, path+".link"); err != nil {
			t.Fatal(err)
		}
		remove(t, vfs.Default, path)
		if got, err := os.ReadFile(path + ".link"); err != nil || !bytes.Equal(got, content) {
			t.Errorf("the link has %d bytes, want %d; error: %v", len(got), len(content), err)
		}
	})
	t.Run("a reader keeps its data", func(t *testing.T) {
		t.Parallel()
		path := create(t)
		reader, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		remove(t, vfs.Default, path)
		if got, err := io.ReadAll(reader); err != nil || !bytes.Equal(got, content) {
			t.Errorf("the reader got %d bytes, want %d; error: %v", len(got), len(content), err)
		}
	})
	t.Run("a file that a crash may bring back is not truncated", func(t *testing.T) {
		t.Parallel()
		disk := onOp(vfs.Default, errorfs.OpFileSync, func() error { return syscall.EIO })
		if size := remove(t, disk, create(t)); size != int64(len(content)) {
			t.Errorf("the file was truncated to %d bytes", size)
		}
	})
}

func TestLaggingStoreIsNotSlowedDown(t *testing.T) {
	t.Parallel()
	slowed := false
	fs := gradualFS(onOp(vfs.NewMem(), errorfs.OpFileSyncData, func() error { slowed = true; return nil }), true)
	fs.o.TablePacer = func() func() { return func() { slowed = true } }
	fs.o.Lagging = new(atomic.Bool)
	fs.o.Lagging.Store(true)
	if err := writeInPages(fs, "000001.sst", 2*gradualBytes); err != nil || slowed {
		t.Errorf("slowed down: %v; error: %v", slowed, err)
	}
}

func TestAwaitedRewriteDoesNotPause(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		pauses := 0
		fs := gradualFS(vfs.NewMem(), true)
		fs.o.RewritePacer = func() func() { return func() { pauses++ } }
		output, err1 := fs.Create("000002.blob", rewriteCategory)
		fs.BeginRewrite("000001.blob")
		dir, err2 := fs.OpenDir(".")
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		_, err1 = output.Write([]byte("before"))
		flushed := make(chan error)
		go func() { flushed <- dir.Sync() }()
		synctest.Wait()
		_, err2 = output.Write([]byte("meanwhile"))
		if err := errors.Join(err1, err2, output.Close(), <-flushed, dir.Close()); err != nil || pauses != 1 {
			t.Errorf("the rewrite paused %d times, want once; error: %v", pauses, err)
		}
	})
}
