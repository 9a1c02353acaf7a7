//go:build !linux

package proxy

import "syscall"

func readPeerState(fd int) peerState {
	_, err := syscall.Getpeername(fd)
	return peerState{closed: err != nil, reset: err != nil}
}
