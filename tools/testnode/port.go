package testnode

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// BusOffset is the distance from a node's client port to its cluster bus port.
const BusOffset = 10000

var (
	portMu    sync.Mutex
	portNext  int // offset in the block of the next port to try
	portBlock int // first port of this process's block

	// portLock reserves the block.
	portLock net.Listener //nolint:unused // the garbage collector closes an unreachable listener
)

// Tests of several packages run concurrently. To keep two processes from choosing the same free
// port, each reserves a block of ports by listening on the block's lock port.
const (
	blocks     = 10
	blockSize  = 1000
	firstPort  = 11000
	firstBlock = firstPort - blocks // first lock port
)

// reserveBlock listens on a free lock port for the life of the process.
func reserveBlock() {
	for _, i := range rand.Perm(blocks) {
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", firstBlock+i)); err == nil {
			portLock, portBlock = l, firstPort+i*blockSize
			return
		}
	}
	portBlock = firstPort + rand.IntN(blocks)*blockSize // all are reserved; share one and risk a clash
}

// FreePort returns a free port whose bus port is also free. Both are below the ephemeral port
// range, so an outgoing connection cannot take them before the server binds.
func FreePort() (int, error) { return FreePorts(1) }

// FreePorts is like FreePort but returns the first of n consecutive ports.
//
// Ports are allocated cyclically, so they need no release. A port whose server is stopped or not
// yet started is safe until the process has allocated the rest of its block.
func FreePorts(n int) (int, error) {
	portMu.Lock()
	defer portMu.Unlock()
	if portBlock == 0 {
		reserveBlock()
		portNext = rand.IntN(blockSize)
	}
	free := 0
	for range blockSize + n {
		if portNext == blockSize {
			portNext, free = 0, 0
		}
		port := portBlock + portNext
		portNext++
		if !isFree(port) || !isFree(port+BusOffset) {
			free = 0
		} else if free++; free == n {
			return port - n + 1, nil
		}
	}
	return 0, errors.New("no free port")
}

func isFree(port int) bool {
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return false
	}
	l.Close()
	return true
}
