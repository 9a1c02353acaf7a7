package proxy

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

func readPeerState(fd int) peerState {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return peerState{}
	}
	return peerState{
		closed:    info.State != unix.BPF_TCP_ESTABLISHED,
		reset:     info.State == unix.BPF_TCP_CLOSE,
		quiet:     time.Duration(info.Last_data_recv) * time.Millisecond,
		roundTrip: time.Duration(info.Rtt) * time.Microsecond,
	}
}

// socketSet finds the sockets that have input, at a cost that does not depend on the idle ones.
type socketSet struct {
	epoll int
	open  bool
}

func (set *socketSet) add(conn net.Conn, key int32) (added bool) {
	if !set.open {
		epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
		if err != nil {
			return false
		}
		set.epoll, set.open = epoll, true
	}
	withDescriptor(conn, func(fd int) {
		added = unix.EpollCtl(set.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: key}) == nil
	})
	return added
}

// remove has nothing to do for a closed socket, which the kernel has removed.
func (set *socketSet) remove(conn net.Conn) {
	withDescriptor(conn, func(fd int) { _ = unix.EpollCtl(set.epoll, unix.EPOLL_CTL_DEL, fd, nil) })
}

func (set *socketSet) readable() (keys []int32) {
	for events := make([]unix.EpollEvent, 16); ; events = make([]unix.EpollEvent, 8*len(events)) {
		if n, _ := unix.EpollWait(set.epoll, events, 0); n < len(events) {
			for i := range n {
				keys = append(keys, events[i].Fd)
			}
			return keys
		}
	}
}

func (set *socketSet) close() {
	if set.open {
		_ = unix.Close(set.epoll)
		set.open = false
	}
}
