package load

import (
	"os"

	"golang.org/x/sys/unix"
)

// enlargePipe lets the producer of f run ahead if f is a pipe. With the default of 64 KiB, a
// producer that writes in bursts and the reader take turns instead of running in parallel.
func enlargePipe(f *os.File) {
	const size = 1 << 20 // the default limit for unprivileged processes
	if conn, err := f.SyscallConn(); err == nil {
		_ = conn.Control(func(fd uintptr) { _, _ = unix.FcntlInt(fd, unix.F_SETPIPE_SZ, size) })
	}
}
