package storefs

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/timeslice"
)

// Pebble (2.1.7) terminates the process if it cannot write or sync the last bytes of a new blob
// file, because it aborts the file twice. This layer cannot know which bytes are the last, so it
// never reports a blob file failure to Pebble. It fails the job in another way:
//
//   - In a flush or compaction, the sstable that is written together with the blob file fails to
//     finish.
//   - In a blob file rewrite, which writes no sstable, the directory sync fails until the rewrite
//     is abandoned (EndRewrite). Pebble skips that sync if another job has synced the
//     directory since the file was created, so other jobs wait until the file is finished or, if it
//     has failed, until the rewrite ends.

var errBlobUnfinished = errors.New("engine: failed to finish a blob file")

// output wraps a new sstable or blob file that Pebble is about to write.
func (fs *FS) output(name string, f vfs.File, c vfs.DiskWriteCategory) vfs.File {
	guarded := func(newPacer func() func()) guardedFile {
		return guardedFile{
			File: newBufferedFile(&gradualFile{File: f, fs: fs}), fs: fs,
			timeSlice: timeslice.New(fs.o.Lagging), pace: newPace(newPacer),
		}
	}
	switch {
	case strings.HasSuffix(name, BlobSuffix) && c == rewriteCategory:
		fs.rewritten.Store(new(make(chan struct{})))
		return &blobOutput{guardedFile: guarded(fs.o.RewritePacer), rewrite: true}
	case strings.HasSuffix(name, BlobSuffix):
		return &blobOutput{guardedFile: guarded(nil)}
	case strings.HasSuffix(name, TableSuffix):
		return &tableOutput{guardedFile: guarded(fs.o.TablePacer), before: fs.blobsFailed.Load()}
	}
	return &guardedFile{File: f, fs: fs}
}

// newPace calls a pacer of Options, which may be nil.
func newPace(pacer func() func()) func() {
	if pacer == nil {
		return nil
	}
	return pacer()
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

// endRewritten signals that the output of the current rewrite is complete or abandoned.
func (fs *FS) endRewritten() {
	if ends := fs.rewritten.Swap(nil); ends != nil {
		close(*ends)
	}
}

// end runs a sync or close. If any operation on the file has failed, it ensures that Pebble does
// not commit the file.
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

// tableOutput is an sstable that is being written. It fails to finish if any blob file has failed
// since it was created, because it may refer to that file.
type tableOutput struct {
	guardedFile
	before uint64 // value of blobsFailed at creation
}

func (f *tableOutput) Sync() error     { return f.end(f.File.Sync) }
func (f *tableOutput) SyncData() error { return f.end(f.File.SyncData) }

func (f *tableOutput) end(do func() error) error {
	if f.fs.blobsFailed.Load() != f.before {
		return f.fs.check(errBlobUnfinished)
	}
	return f.fs.check(do())
}

// dirFile is the store's directory, which Pebble syncs before it commits a file in it.
type dirFile struct {
	vfs.File
	fs   *FS
	name string
}

func (f *dirFile) Sync() error {
	// Compare the path, because a checkpoint syncs a different directory.
	if file := f.fs.rewriting.Load(); file != nil && f.fs.PathDir(*file) == f.name {
		if f.fs.badRewrite.Load() {
			return errBlobUnfinished
		}
		if ends := f.fs.rewritten.Load(); ends != nil {
			f.fs.rewriteWaiters.Add(1)
			<-*ends
			f.fs.rewriteWaiters.Add(-1)
		}
	}
	return f.fs.check(f.File.Sync())
}

// OpenDir implements vfs.FS.
func (fs *FS) OpenDir(name string) (vfs.File, error) {
	f, err := fs.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	if calledByMarker() {
		return markerDir{f}, nil
	}
	return &dirFile{File: f, fs: fs, name: name}, nil
}
