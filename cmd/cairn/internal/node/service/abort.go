package service

import (
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/server/config"
)

// prepareAbort runs just before the process exits without closing the node.
func prepareAbort(conf *config.Config, cause error) {
	if !logsOnlyToStdout(conf) { // the log file may be on a hung disk
		fmt.Fprintf(newQueuedWriter(os.Stderr), "cairn: %v\n", cause)
	}
	shutDownSockets()
	shutDownSockets() // those that were accepted or dialed meanwhile
}

// shutDownSockets ends the process's connections and, on Linux, makes its listeners refuse new
// ones. Exiting is not enough: descriptors stay open until the last thread has left the kernel,
// which one that waits for a hung disk may never do. Clients would wait for their own timeouts.
func shutDownSockets() {
	entries, _ := os.ReadDir("/dev/fd")
	for _, e := range entries {
		fd, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		// Inherited descriptors, such as the journal's socket, are shared with other processes.
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC != 0 {
			_ = unix.Shutdown(fd, unix.SHUT_RDWR) // fails unless fd is a socket
		}
	}
}
