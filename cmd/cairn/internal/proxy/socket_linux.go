package proxy

import (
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
