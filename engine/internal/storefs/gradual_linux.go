package storefs

import "golang.org/x/sys/unix"

// shrinkUnshared truncates a deleted file part by part, unless a checkpoint has a link to it or
// anything else has it open. It ignores errors, because closing the file frees the rest.
func shrinkUnshared(fd uintptr, size int64) {
	var stat unix.Stat_t
	if unix.Fstat(int(fd), &stat) != nil || stat.Nlink > 0 || !isOnlyDescriptor(fd) {
		return
	}
	for size > gradualBytes && unix.Ftruncate(int(fd), size-gradualBytes) == nil {
		size -= gradualBytes
	}
}

// isOnlyDescriptor reports whether no process has opened the file a second time. The kernel grants
// a write lease only in that case.
func isOnlyDescriptor(fd uintptr) bool {
	if _, err := unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}
