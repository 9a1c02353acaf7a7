package diskio

import (
	"errors"
	"io/fs"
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
