package export

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/cairndb/cairn/engine/fsutil"
)

// WriteFile replaces the file at path with the output of write, atomically and durably. If write
// fails, the file is unchanged. A new file is readable only by its owner. A device or a named pipe
// is written directly.
func WriteFile(path string, write func(io.Writer) error) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(write(f), f.Close())
	}
	return fsutil.ReplaceUserFile(path, 0o600, write)
}
