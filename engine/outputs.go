package engine

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble (2.1.7) ends the process when the last bytes of a new blob file can't be written or
// synced: it gives the file up, and then once more. It can't be known here which bytes are the last
// ones. So Pebble is never told of a failure: the table that was being written together with the
// file can't be finished instead; and where a blob file is rewritten, without a table, the folder
// can't be synced until that has been given up (Store.rewriteEnds). Pebble syncs the folder only if
// nobody else has done so since the file was created: so others wait for the end of the file, and
// of the rewriting if the file has failed. An error would end the process if they moved a marker.

const tableSuffix = ".sst"

var errBlobUnfinished = errors.New("engine: a file of values could not be finished")

// output returns the file by which Pebble writes a new table or blob file.
func (fs *storeFS) output(name string, f vfs.File, c vfs.DiskWriteCategory) vfs.File {
	g := guardedFile{File: f, fs: fs, turn: turn{behind: fs.behind}}
	switch {
	case strings.HasSuffix(name, blobSuffix):
		if c == rewriteCategory {
			ends := make(chan struct{})
			fs.rewritten.Store(&ends)
		}
		return &blobOutput{guardedFile: g, rewrite: c == rewriteCategory}
	case strings.HasSuffix(name, tableSuffix):
		return &tableOutput{guardedFile: g, before: fs.blobsFailed.Load()}
	}
	return &guardedFile{File: f, fs: fs}
}

// blobOutput is a blob file that is being written.
type blobOutput struct {
	guardedFile
	rewrite bool
	err     error
}

func (f *blobOutput) Write(p []byte) (int, error) {
	if f.err == nil {
		_, f.err = f.guardedFile.Write(p)
	}
	return len(p), nil
}

func (f *blobOutput) SyncTo(length int64) (fullSync bool, err error) {
	if f.err == nil {
		_, f.err = f.File.SyncTo(length)
	}
	return false, nil
}

func (f *blobOutput) Sync() error     { return f.end(f.File.Sync) }
func (f *blobOutput) SyncData() error { return f.end(f.File.SyncData) }

func (f *blobOutput) Close() error {
	err := f.end(f.File.Close)
	if f.rewrite && f.err == nil {
		f.fs.endRewritten()
	}
	return err
}

// endRewritten notes that the file that Pebble was rewriting is whole, or was given up.
func (fs *storeFS) endRewritten() {
	if ends := fs.rewritten.Swap(nil); ends != nil {
		close(*ends)
	}
}

// end does one of the last things, and sees to it that Pebble does not go by the file if any of it
// has failed.
func (f *blobOutput) end(do func() error) error {
	err := do()
	if f.err == nil {
		f.err = f.fs.check(err)
	}
	switch {
	case f.err == nil:
	case f.rewrite:
		f.fs.badRewrite.Store(true)
	default:
		f.fs.blobsFailed.Add(1)
	}
	return nil
}

// tableOutput is a table that is being written. It can't be finished if a blob file has failed
// meanwhile, which may be its own.
type tableOutput struct {
	guardedFile
	before uint64 // blob files that had failed when it was created
}

func (f *tableOutput) Sync() error     { return f.end(f.File.Sync) }
func (f *tableOutput) SyncData() error { return f.end(f.File.SyncData) }

func (f *tableOutput) end(do func() error) error {
	if f.fs.blobsFailed.Load() != f.before {
		return f.fs.check(errBlobUnfinished)
	}
	return f.fs.check(do())
}

// folder is the store's folder, which Pebble syncs before it goes by a file in it.
type folder struct {
	vfs.File
	fs   *storeFS
	name string
}

func (f *folder) Sync() error {
	// The folder is compared because a checkpoint has another one.
	if file := f.fs.rewriting.Load(); file != nil && f.fs.PathDir(*file) == f.name {
		if f.fs.badRewrite.Load() {
			return errBlobUnfinished
		}
		if ends := f.fs.rewritten.Load(); ends != nil {
			<-*ends
		}
	}
	return f.fs.check(f.File.Sync())
}

// OpenDir is part of vfs.FS.
func (fs *storeFS) OpenDir(name string) (vfs.File, error) {
	f, err := fs.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &folder{File: f, fs: fs, name: name}, nil
}
