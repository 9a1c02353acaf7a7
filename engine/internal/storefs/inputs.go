package storefs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/blocksum"
)

// input is a file that Pebble reads. Pebble reports neither a bad sector nor a file that was
// truncated while it was open, so failed reads are reported here.
type input struct {
	vfs.File
	fs   *FS
	name string
}

func (fs *FS) openInput(name string, opts []vfs.OpenOption) (vfs.File, error) {
	if slices.Contains(opts, vfs.SequentialReadsOption) && fs.gradual() {
		opts = nil // the option doubles the kernel's readahead
	}
	f, err := fs.FS.Open(name, opts...)
	if err != nil {
		fs.readFailed(name)
		return nil, err
	}
	return &input{File: f, fs: fs, name: name}, nil
}

func (fs *FS) readFailed(name string) {
	if fs.o.OnReadError != nil {
		fs.o.OnReadError(name)
	}
}

// ReadAt implements io.ReaderAt. A read of a table must cover exactly one block, or the footer.
// Blocks are verified here, because Pebble is very slow to reject one; see package blocksum.
func (f *input) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if err == nil && strings.HasSuffix(f.name, TableSuffix) {
		err = f.checkBlock(p, off)
	}
	if err != nil {
		f.fs.readFailed(f.name)
	}
	return n, err
}

func (f *input) checkBlock(p []byte, off int64) error {
	mismatch := blocksum.Check(p, off)
	if mismatch == nil {
		return nil
	}
	if info, err := f.Stat(); err != nil || off+int64(len(p)) == info.Size() { // the footer
		return err
	}
	return fmt.Errorf("%w: file %s: %s", pebble.ErrCorruption, f.fs.PathBase(f.name), mismatch.Error())
}
