package server

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// rawRead and rawWrite are recv(2) and send(2) on non-blocking sockets. They never block, so they
// bypass the Go scheduler, which halves their overhead. Unlike read(2) and write(2), they also skip
// the permission checks of the file layer.

func rawRead(fd int, b []byte) (int, unix.Errno) {
	n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), 0, 0, 0)
	return int(n), errno
}

func rawWrite(fd int, b []byte) (int, unix.Errno) {
	n, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), unix.MSG_NOSIGNAL, 0, 0)
	return int(n), errno
}

// push implements connDriver.
func (d *epollDriver) push(c *conn, wait time.Duration) (int, error) {
	n, errno := c.sendTo(c.Out.Buf[c.sent:])
	switch errno {
	case 0:
		return n, nil
	case unix.EINTR:
		return 0, nil
	case unix.EAGAIN:
		events := int16(unix.POLLOUT)
		if d.srv.readAhead(c, time.Now()) {
			events |= unix.POLLIN
		}
		_, err := unix.Poll([]unix.PollFd{{Fd: int32(c.fd), Events: events}}, int(wait/time.Millisecond))
		if err == unix.EINTR {
			err = nil
		}
		return 0, err
	}
	return 0, errno
}
