package export

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// TestWriteFileSyncsBeforeItRenames turns the new file's descriptor into a pipe, on which only the
// sync fails.
func TestWriteFileSyncsBeforeItRenames(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "export")
	r, pipe, err := os.Pipe()
	if err := errors.Join(err, os.WriteFile(path, []byte("old"), 0o600)); err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer pipe.Close()
	err = WriteFile(path, func(w io.Writer) error {
		return syscall.Dup3(int(pipe.Fd()), int(w.(*os.File).Fd()), syscall.O_CLOEXEC)
	})
	if failed, ok := errors.AsType[*os.PathError](err); !ok || failed.Op != "sync" {
		t.Errorf("got %v, want the error of the sync", err)
	}
	if got, err := os.ReadFile(path); string(got) != "old" {
		t.Errorf("got %q and %v, want the old file", got, err)
	}
}
