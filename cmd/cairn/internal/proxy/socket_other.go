//go:build !linux

package proxy

import (
	"net"
	"syscall"
)

func readPeerState(fd int) peerState {
	_, err := syscall.Getpeername(fd)
	return peerState{closed: err != nil, reset: err != nil}
}

// socketSet accepts no socket on this system.
type socketSet struct{}

func (socketSet) add(net.Conn, int32) bool { return false }
func (socketSet) remove(net.Conn)          {}
func (socketSet) readable() []int32        { return nil }
func (socketSet) close()                   {}
