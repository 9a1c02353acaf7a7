package restore

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A restoring Member occupies its node's client port, and sends one line to every connection. To
// clients, the line is an error reply. It has no secrets, so it needs neither TLS nor a password.
const statusFormat = "-LOADING Cairn is restoring a backup: node %s request %x time %d done %t\r\n"

// maxStatusBytes limits the input that either side reads.
const maxStatusBytes = 4096

// memberStatus is the progress of a Member.
type memberStatus struct {
	Addr    string
	Request uint32 // the checksum of the arguments that all members must share
	Time    int64  // the point in time in Unix ms, or 0 until it is agreed
	Done    bool
}

// responder serves a memberStatus.
type responder struct {
	listener net.Listener
	status   atomic.Pointer[memberStatus]
	wg       sync.WaitGroup
}

func startResponder(s memberStatus) (*responder, error) {
	host, port, _ := net.SplitHostPort(s.Addr)
	if net.ParseIP(host) == nil {
		host = "" // the name may not resolve yet
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, err
	}
	r := &responder{listener: listener}
	r.set(s)
	r.wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			r.wg.Go(func() { r.respond(conn) })
		}
	})
	return r, nil
}

func (r *responder) respond(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	s := r.status.Load()
	fmt.Fprintf(conn, statusFormat, s.Addr, s.Request, s.Time, s.Done)
	// Closing with unread input would reset the connection, and could discard the line.
	_ = conn.(*net.TCPConn).CloseWrite()
	_, _ = io.CopyN(io.Discard, conn, maxStatusBytes)
}

func (r *responder) set(s memberStatus) { r.status.Store(&s) }

func (r *responder) stop() {
	_ = r.listener.Close()
	r.wg.Wait()
}

// queryMember returns the status of the Member at addr, or nil if there is none.
func queryMember(ctx context.Context, addr string, timeout time.Duration) *memberStatus {
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout))
	_ = conn.(*net.TCPConn).CloseWrite() // makes a server close the connection
	var s memberStatus
	_, err = fmt.Fscanf(io.LimitReader(conn, maxStatusBytes), statusFormat, &s.Addr, &s.Request, &s.Time, &s.Done)
	if err != nil || s.Addr != addr { // a stale DNS record can lead to another node
		return nil
	}
	return &s
}
