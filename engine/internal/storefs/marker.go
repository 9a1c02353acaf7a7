package storefs

import (
	"runtime"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// To move a marker, Pebble (2.1.7) creates and closes the new file, removes the old one, and syncs
// the directory. It panics if the sync fails, but handles an error from the close. This file system
// therefore syncs the directory when the new file is closed instead. The removal need not be
// durable, because the newest marker wins.

const markerPrefix = "marker."

type markerFile struct {
	vfs.File
	fs  *FS
	dir string
}

func (f *markerFile) Close() error {
	if err := f.File.Close(); err != nil {
		return err
	}
	return f.fs.check(fsutil.SyncDir(f.fs.FS, f.dir))
}

// markerDir is a marker's handle of its directory.
type markerDir struct{ vfs.File }

func (markerDir) Sync() error { return nil }

// calledByMarker reports whether the caller is Pebble's marker code. Only the call stack
// distinguishes a marker's directory handle from the handles through which Pebble makes tables
// durable.
func calledByMarker() bool {
	var callers [8]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for {
		frame, more := frames.Next()
		if found := strings.Contains(frame.Function, "/vfs/atomicfs."); found || !more {
			return found
		}
	}
}
