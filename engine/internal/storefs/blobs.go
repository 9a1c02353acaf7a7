package storefs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"strings"

	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/blocksum"
	"github.com/cairndb/cairn/engine/internal/storeerr"
)

// Pebble stores large values in blob files. It terminates the process if a blob file that it opens
// or rewrites is missing or corrupt (https://github.com/cockroachdb/pebble/issues/5127), and does
// so again after every restart, because the rewrite resumes. To prevent that, reads from blob files
// are verified here first and fail with an error that Pebble does not classify as corruption, and a
// file is rewritten only if all of it is readable.

const (
	blobMagic = "\xf0\x9f\xaa\xb3\xf0\x9f\xa6\x80"
	// A blob file's footer is: checksum of the remaining fields(4), index block offset(8), index
	// block length(8), checksum type(1), format(1), file number(8), magic(8).
	blobFooter = 38
	blobFormat = 1
	// rewriteCategory is the disk write category that Pebble uses for blob file rewrites.
	rewriteCategory = "pebble-blob-file-rewrite"
)

// blobFile is a blob file open for reading.
type blobFile struct {
	vfs.File
	fs   *FS
	name string
	size int64

	format byte
	index  block.Handle
}

// openBlob opens a blob file. If the file is missing or corrupt, it returns a descriptive
// ErrCorrupt.
func (fs *FS) openBlob(name string, opts []vfs.OpenOption) (*blobFile, error) {
	f, err := fs.openInput(name, opts)
	if errors.Is(err, iofs.ErrNotExist) {
		return nil, fs.corruptionError(name, "the file is missing")
	}
	if err != nil {
		return nil, err
	}
	b := &blobFile{File: f, fs: fs, name: name}
	if err := b.readFooter(); err != nil {
		_ = f.Close()
		return nil, err
	}
	return b, nil
}

func (b *blobFile) readFooter() error {
	info, err := b.Stat()
	if err != nil {
		return err
	}
	b.size = info.Size()
	if b.size < blobFooter {
		return b.fs.corruptionError(b.name, "too short (%d bytes)", b.size)
	}
	var footer [blobFooter]byte
	if _, err := b.File.ReadAt(footer[:], b.size-blobFooter); err != nil {
		return err
	}
	if !strings.HasSuffix(string(footer[:]), blobMagic) {
		return b.fs.corruptionError(b.name, "invalid blob file footer")
	}
	// Move the checksum to the end, as in a block trailer.
	sum := append(footer[4:], footer[:4]...)
	if err := blocksum.Check(sum, b.size-blobFooter); err != nil {
		return b.fs.corruptionError(b.name, "%v", err)
	}
	b.index = block.Handle{Offset: binary.LittleEndian.Uint64(footer[4:]), Length: binary.LittleEndian.Uint64(footer[12:])}
	b.format = footer[21]
	return nil
}

// ReadAt reads one block, or the footer.
func (b *blobFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := b.File.ReadAt(p, off)
	switch {
	case errors.Is(err, io.EOF):
		return n, b.fs.corruptionError(b.name, "truncated before byte %d", off+int64(len(p)))
	case err != nil || off+int64(len(p)) == b.size:
		return n, err
	}
	if err := blocksum.Check(p, off); err != nil {
		return n, b.fs.corruptionError(b.name, "%v", err)
	}
	return n, nil
}

// corruptionError reports a corrupt file to the operator and returns an ErrCorrupt. The format must
// not wrap an error that Pebble classifies as corruption.
func (fs *FS) corruptionError(name, format string, args ...any) error {
	err := fmt.Errorf("%w: file %s: "+format, append([]any{storeerr.ErrCorrupt, fs.PathBase(name)}, args...)...)
	if fs.o.OnCorrupt != nil {
		fs.o.OnCorrupt(name, err)
	}
	return err
}

// VerifyBlob verifies the footer and every block of f, the blob file at path.
func VerifyBlob(disk vfs.FS, path string, f vfs.File) error {
	b := &blobFile{File: f, fs: &FS{FS: disk}, name: path}
	if err := b.readFooter(); err != nil {
		return err
	}
	return b.readBlocks(nil)
}

// readBlocks reads and verifies every block of the file. pace may be nil.
func (b *blobFile) readBlocks(pace func()) error {
	if b.format != blobFormat {
		return nil
	}
	if b.index.Offset > uint64(b.size) || b.index.Length > uint64(b.size)-b.index.Offset {
		return b.fs.corruptionError(b.name, "index out of bounds (offset %d, length %d)", b.index.Offset, b.index.Length)
	}
	index := make([]byte, b.index.Length+block.TrailerLen)
	if _, err := b.ReadAt(index, int64(b.index.Offset)); err != nil {
		return err
	}
	// The index has a count of virtual blocks(4) and two columns: the locations of the virtual
	// blocks, and the start offset of each block followed by the end of the last.
	var columns colblk.BlockDecoder
	columns.Init(index[:b.index.Length], 4)
	n := columns.Rows() + 1
	starts := colblk.DecodeColumn(&columns, 1, n, colblk.DataTypeUint, colblk.DecodeUnsafeUints)
	blocks := &blocksum.Reader{File: b.File}
	for i := 1; i < n; i++ {
		if pace != nil && !b.fs.urgent() {
			pace()
		}
		from, to := starts.At(i-1), starts.At(i)
		if from+block.TrailerLen > to || to > b.index.Offset {
			return b.fs.corruptionError(b.name, "invalid block range %d to %d", from, to)
		}
		err := blocks.Check(block.Handle{Offset: from, Length: to - from - block.TrailerLen})
		if errors.Is(err, blocksum.ErrMismatch) || errors.Is(err, io.EOF) {
			return b.fs.corruptionError(b.name, "%v", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// BeginRewrite records that Pebble starts to rewrite the blob file at path. Pebble runs one rewrite
// at a time.
func (fs *FS) BeginRewrite(path string) { fs.rewriting.Store(&path) }

// EndRewrite records that the rewrite has succeeded or failed.
func (fs *FS) EndRewrite() {
	fs.badRewrite.Store(false)
	fs.endRewritten()
}

// RewriteBegun reports whether BeginRewrite has ever been called.
func (fs *FS) RewriteBegun() bool { return fs.rewriting.Load() != nil }

// beforeRewrite verifies the file that Pebble is about to rewrite. It is called when Pebble creates
// the output file, which is the last point at which an error is harmless.
func (fs *FS) beforeRewrite() error {
	name := fs.rewriting.Load()
	if name == nil {
		return nil
	}
	f, err := fs.openBlob(*name, []vfs.OpenOption{vfs.SequentialReadsOption})
	if err != nil {
		return err
	}
	return errors.Join(f.readBlocks(newPace(fs.o.RewritePacer)), f.Close())
}
