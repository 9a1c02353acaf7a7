package diskio

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// Direct reads report a bad sector as ENODATA, and a failed integrity check as EILSEQ. File systems
// report their own corruption as EBADMSG or EUCLEAN.
var mediaErrors = []unix.Errno{unix.EIO, unix.ENODATA, unix.EILSEQ, unix.EBADMSG, unix.EUCLEAN}

// setDirect turns direct I/O on or off, and reports whether it succeeded.
func setDirect(f vfs.File, on bool) bool {
	fd, flags := f.Fd(), 0
	if fd == vfs.InvalidFd {
		return false
	}
	if on {
		flags = unix.O_DIRECT
	}
	_, err := unix.FcntlInt(fd, unix.F_SETFL, flags)
	return err == nil
}

// evict removes a range from the page cache. A length of 0 extends to the end of the file.
func evict(f vfs.File, offset, length int64) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), offset, length, unix.FADV_DONTNEED)
	}
}
