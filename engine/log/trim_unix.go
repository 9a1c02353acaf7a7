//go:build unix

package log

import (
	"io/fs"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// truncate also frees the space that is reserved beyond the end of the file. It does nothing to a
// file in memory, which has no reservation.
func truncate(file vfs.File, size int64) error {
	if fd := file.Fd(); fd != vfs.InvalidFd {
		return syscall.Ftruncate(int(fd), size)
	}
	return nil
}

// allocatedBytes returns the disk space of a file, or 0 if it is unknown.
func allocatedBytes(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Blocks * 512
	}
	return 0
}
