package storefs

import (
	"bufio"
	"cmp"
	"io/fs"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// outputBuffer is the size of the writes to tables and blob files. Pebble's own buffer has 4 KiB,
// which costs a system call and a separate allocation in the page cache for every page.
const outputBuffer = 128 << 10

var outputBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, outputBuffer) }}

// bufferedFile combines the writes to a file that is not read before it is synced or closed. After
// a write has failed, so does every later write, sync and close.
type bufferedFile struct {
	vfs.File
	w *bufio.Writer // nil after Close
}

func newBufferedFile(f vfs.File) *bufferedFile {
	w := outputBuffers.Get().(*bufio.Writer)
	w.Reset(f)
	return &bufferedFile{File: f, w: w}
}

func (f *bufferedFile) Write(p []byte) (int, error) {
	if f.w == nil {
		return 0, fs.ErrClosed
	}
	return f.w.Write(p)
}

// SyncTo only starts the writeback of data that has left the buffer, so it is never a full sync.
func (f *bufferedFile) SyncTo(length int64) (fullSync bool, err error) {
	_, err = f.File.SyncTo(length)
	return false, err
}

func (f *bufferedFile) Sync() error     { return f.flushAnd(f.File.Sync) }
func (f *bufferedFile) SyncData() error { return f.flushAnd(f.File.SyncData) }

func (f *bufferedFile) flushAnd(next func() error) error {
	if f.w == nil {
		return fs.ErrClosed
	}
	if err := f.w.Flush(); err != nil {
		return err
	}
	return next()
}

func (f *bufferedFile) Close() error {
	if f.w == nil {
		return fs.ErrClosed
	}
	err := f.w.Flush()
	f.w.Reset(nil)
	outputBuffers.Put(f.w)
	f.w = nil
	return cmp.Or(err, f.File.Close())
}
