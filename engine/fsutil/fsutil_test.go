package fsutil

import (
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestReplaceFileIsAtomic fails each file operation in turn, and then crashes.
func TestReplaceFileIsAtomic(t *testing.T) {
	t.Parallel()
	for failAt := int32(0); ; failAt++ {
		mem := vfs.NewCrashableMem()
		if err := ReplaceFile(mem, "/f", []byte("old")); err != nil {
			t.Fatal(err)
		}
		failing := errorfs.Wrap(mem, errorfs.ErrInjected.If(errorfs.OnIndex(failAt)))
		err := ReplaceFile(failing, "/f", []byte("new"))
		got := readFile(t, mem.CrashClone(vfs.CrashCloneCfg{}), "/f")
		if got != "new" && (err == nil || got != "old") {
			t.Fatalf("failing operation %d: error %v, content %q", failAt, err, got)
		}
		if err == nil {
			if failAt == 0 {
				t.Fatal("no error was injected")
			}
			return
		}
	}
}

func readFile(t *testing.T, fs vfs.FS, path string) string {
	t.Helper()
	f, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	content, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestMkdirCreatesNoParent(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	if err := Mkdir(fs, "parent/child", 0o755); err == nil {
		t.Error("got no error without the parent")
	}
	for _, dir := range []string{"parent", "parent/child", "parent/child", "/rooted"} {
		if err := Mkdir(fs, dir, 0o755); err != nil {
			t.Errorf("%s: %v", dir, err)
		}
	}
}
