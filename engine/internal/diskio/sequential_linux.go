package diskio

import (
	"unsafe"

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

// mapHugePage returns 2 MiB that are physically contiguous if the kernel has a huge page to spare,
// or nil. A direct read into scattered pages needs a descriptor for each, which makes a virtual
// disk up to four times slower.
func mapHugePage() (page []byte, unmap func()) {
	const size = 2 * diskWindow
	m, err := unix.Mmap(-1, 0, 2*size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return nil, nil
	}
	page = m[-uintptr(unsafe.Pointer(&m[0]))&(size-1):][:size]
	_ = unix.Madvise(page, unix.MADV_HUGEPAGE)
	return page, func() { _ = unix.Munmap(m) }
}

// evict removes a range from the page cache. A length of 0 extends to the end of the file.
func evict(f vfs.File, offset, length int64) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), offset, length, unix.FADV_DONTNEED)
	}
}
