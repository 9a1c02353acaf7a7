package diskio

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestLimiterCountsHandlesInUse(t *testing.T) {
	t.Parallel()
	mem, l := vfs.NewMem(), NewLimiter(2)
	lazy := func(name string) *LazyFile {
		f, err := mem.Create(name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
		return &LazyFile{Limiter: l, FS: mem, Name: name}
	}
	acquire := func(f *LazyFile, want error) *Handle {
		t.Helper()
		h, err := f.Acquire(false)
		if !errors.Is(err, want) {
			t.Fatalf("%s: got %v, want %v", f.Name, err, want)
		}
		return h
	}
	a, b, c := lazy("a"), lazy("b"), lazy("c")
	acquire(&LazyFile{Limiter: l, FS: mem, Name: "missing"}, fs.ErrNotExist)
	first, second := acquire(a, nil), acquire(b, nil)
	acquire(c, ErrBusy)
	second.Release()
	third := acquire(c, nil) // replaces b, although a is older
	a.Close()
	acquire(a, fs.ErrClosed)
	acquire(b, ErrBusy) // the read of a is still in flight
	first.Release()
	acquire(b, nil).Release()
	third.Release()
	b.Close()
	c.Close()
	if n := l.Used(); n != 0 {
		t.Errorf("got %d open files, want 0", n)
	}
}

// TestLimiterUnderContention reads files while others are evicted, closed and switched to direct
// I/O. A descriptor that was closed too early would fail, or read another file.
func TestLimiterUnderContention(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, limit := range []int{2, 2 * minShardFiles} {
		l, files := NewLimiter(limit), make([]*LazyFile, 2*limit+8)
		for i := range files {
			files[i] = &LazyFile{Limiter: l, FS: vfs.Default, Name: filepath.Join(dir, strconv.Itoa(i)), RequestsOnly: i%3 > 0}
			if err := os.WriteFile(files[i].Name, []byte{byte(i)}, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var readers sync.WaitGroup
		const closers = 8
		for reader := range closers {
			readers.Go(func() {
				buf := NewBuffer(BufferSize(1))
				for step := range 200 {
					if step == 100 {
						files[reader].Close()
					}
					i := rand.IntN(len(files))
					files[i].SetDirect(step%16 == 0)
					h, err := files[i].Acquire(true)
					if err != nil {
						if i >= closers || !errors.Is(err, fs.ErrClosed) {
							t.Error(err)
						}
						continue
					}
					var r Request
					r.Prepare(&h.File, buf, 0, 1)
					if r.Read(); r.Err != nil || r.Data[0] != byte(i) || l.Used() > limit {
						t.Errorf("file %d: got %v, %v with %d open files", i, r.Data, r.Err, l.Used())
					}
					h.Release()
				}
			})
		}
		readers.Wait()
		for _, f := range files {
			f.Close()
		}
		if n := l.Used(); n != 0 {
			t.Errorf("got %d open files, want 0", n)
		}
	}
}
