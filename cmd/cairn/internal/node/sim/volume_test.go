package sim

import (
	"errors"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

func TestVolumeAccountsForSpace(t *testing.T) {
	var space diskSpace
	space.size.Store(1000)
	v := mount(t.Context(), vfs.NewMem(), &space, nil)
	want := func(step string, free uint64, errs ...error) {
		t.Helper()
		if usage, _ := v.GetDiskUsage(DataDir); usage.AvailBytes != free || errors.Join(errs...) != nil {
			t.Fatalf("%s: %d bytes are free, want %d; errors: %v", step, usage.AvailBytes, free, errs)
		}
	}
	const dir, moved, link, log = DataDir + "/a", DataDir + "/b", DataDir + "/link", DataDir + "/log"
	want("write", 700, v.MkdirAll(dir, 0o755), fsutil.WriteFile(v, dir+"/f", make([]byte, 300)))
	want("link", 700, v.Link(dir+"/f", link), v.Rename(dir, moved))
	f, err := v.Create(log, vfs.WriteCategoryUnspecified)
	want("preallocate", 100, err, f.Preallocate(0, 600))
	if _, err := f.Write(make([]byte, 701)); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a write beyond the size returned %v", err)
	}
	_, err = f.Write(make([]byte, 500))
	want("use preallocated space", 100, err)
	want("release the rest", 200, f.Close())
	v = mount(t.Context(), v.FS, &space, v)
	want("restart", 200)
	f, err = v.Open(link)
	want("delete an open file", 200, err, v.RemoveAll(moved), v.Remove(link))
	want("close it", 500, f.Close())
}
