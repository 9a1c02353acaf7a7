package fsutil

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestOtherUsersLoseAccess(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(f *os.File) error{
		"Restrict": Restrict,
		"ReplaceUserFile": func(f *os.File) error {
			return ReplaceUserFile(f.Name(), 0o600, func(io.Writer) error { return nil })
		},
	} {
		f, err := os.Create(filepath.Join(t.TempDir(), name))
		if err != nil {
			t.Fatal(err)
		}
		changeErr := errors.Join(f.Chmod(0o664), change(f), f.Close())
		info, err := os.Stat(f.Name())
		if err := errors.Join(changeErr, err); err != nil {
			t.Fatal(err)
		}
		if mode := info.Mode().Perm(); mode != 0o660 {
			t.Errorf("%s: got mode %v", name, mode)
		}
	}
}
