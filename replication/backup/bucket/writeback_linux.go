package bucket

import (
	"os"

	"golang.org/x/sys/unix"
)

// startWriteback starts writeback of a file range. It is only a hint.
func startWriteback(file *os.File, from, n int64) {
	_ = unix.SyncFileRange(int(file.Fd()), from, n, unix.SYNC_FILE_RANGE_WRITE)
}
