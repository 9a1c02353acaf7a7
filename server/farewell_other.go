//go:build !linux

package server

import "net"

// hasQueuedOutput returns false, because there is no portable way to query a socket's send queue.
func hasQueuedOutput(net.Conn) bool { return false }
