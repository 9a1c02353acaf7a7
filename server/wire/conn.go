package wire

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// Conn is a connection to a server. One goroutine may send while another one receives.
type Conn struct {
	net.Conn
	r *bufio.Reader
	w *bufio.Writer
	// Timeout bounds the wait for each reply, and the time to write each 64 KiB of requests. It is
	// 30 s by default. If it is 0, the caller sets the deadlines.
	Timeout time.Duration
	// mayNeedTLS is set on a dialed plaintext connection until its first reply.
	mayNeedTLS bool
	// infoDenied is the NOPERM reply to CLUSTER INFO. Asking again would flood the node's ACL log.
	infoDenied error
	// noProof is set if the server has rejected CAIRN.IDENTIFY, and describes its reply.
	noProof error
	// proof is the reply that Pin.Verify has received, until the check after the login uses it.
	proof *Proof
	// dialed is the address that Access.Dial or Endpoint.Dial was given.
	dialed string
}

const (
	bufferSize = 64 << 10
	// maxStatus is the maximum length of a reply that ReceiveStatus accepts.
	maxStatus = 4 << 10
)

// NewConn wraps an established connection.
func NewConn(conn net.Conn) *Conn {
	c := &Conn{Conn: conn, r: bufio.NewReaderSize(conn, bufferSize), Timeout: 30 * time.Second}
	c.w = bufio.NewWriterSize(deadlineWriter{c}, bufferSize)
	return c
}

// deadlineWriter renews the write deadline for each chunk, so that a large request fails only if it
// stops making progress.
type deadlineWriter struct{ c *Conn }

func (w deadlineWriter) Write(b []byte) (n int, err error) {
	if w.c.Timeout == 0 {
		return w.c.Write(b)
	}
	for chunk := range slices.Chunk(b, bufferSize) {
		if err := w.c.SetWriteDeadline(time.Now().Add(w.c.Timeout)); err != nil {
			return n, err
		}
		m, err := w.c.Write(chunk)
		if n += m; err != nil {
			return n, err
		}
	}
	return n, nil
}

// CloseOnDone closes the connection when ctx is done, which interrupts a pending read or write.
// Calling stop detaches the connection from ctx.
func (c *Conn) CloseOnDone(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = c.Close() })
}

// Do sends one command and returns its reply. It returns an error only for connection failures; an
// error reply is returned as a Value.
func (c *Conn) Do(args ...string) (Value, error) {
	if err := c.Send(args...); err != nil {
		return Value{}, err
	}
	if err := c.Flush(); err != nil {
		return Value{}, err
	}
	return c.Receive()
}

// Must is like Do, but also returns error replies as errors.
func (c *Conn) Must(args ...string) (Value, error) {
	v, err := c.Do(args...)
	if err == nil {
		err = v.Err()
	}
	if err != nil {
		err = fmt.Errorf("%s to %s: %w", args[0], c.RemoteAddr(), err)
	}
	return v, err
}

// Send buffers a command.
func (c *Conn) Send(args ...string) error {
	c.Begin(len(args))
	return c.SendArgs(args...)
}

// SendBytes is like Send, for arguments that are byte slices.
func (c *Conn) SendBytes(args ...[]byte) error {
	c.Begin(len(args))
	for _, a := range args {
		c.header('$', len(a))
		_, _ = c.w.Write(a)
		_, _ = c.w.WriteString("\r\n")
	}
	return c.writeErr()
}

// Begin starts a command of n arguments, which calls to SendArgs must then supply.
func (c *Conn) Begin(n int) { c.header('*', n) }

// SendArgs buffers arguments of the command that Begin has started.
func (c *Conn) SendArgs(args ...string) error {
	const framing = 24 // "$", the length, and two CRLFs
	for _, a := range args {
		if b := c.w.AvailableBuffer(); len(a) <= cap(b)-framing {
			b = strconv.AppendInt(append(b, '$'), int64(len(a)), 10)
			_, _ = c.w.Write(append(append(append(b, '\r', '\n'), a...), '\r', '\n'))
			continue
		}
		c.header('$', len(a))
		_, _ = c.w.WriteString(a)
		_, _ = c.w.WriteString("\r\n")
	}
	return c.writeErr()
}

func (c *Conn) header(kind byte, n int) {
	b := strconv.AppendInt(append(c.w.AvailableBuffer(), kind), int64(n), 10)
	_, _ = c.w.Write(append(b, '\r', '\n'))
}

// writeErr returns the first error of any write, which bufio.Writer retains.
func (c *Conn) writeErr() error {
	_, err := c.w.Write(nil)
	return err
}

// SendRaw buffers bytes verbatim.
func (c *Conn) SendRaw(b string) error {
	_, err := c.w.WriteString(b)
	return err
}

// Flush writes the buffer to the socket.
func (c *Conn) Flush() error { return c.w.Flush() }

// Pipeline sends commands together and reads all their replies. It returns the first error reply,
// or else the last reply. Nothing is read until everything is sent, so the replies must be small.
func (c *Conn) Pipeline(commands ...[]string) (result Value, err error) {
	for _, args := range commands {
		if err := c.Send(args...); err != nil {
			return Value{}, err
		}
	}
	if err := c.Flush(); err != nil {
		return Value{}, err
	}
	for range commands {
		v, err := c.Receive()
		if err != nil {
			return Value{}, err
		}
		if !result.IsError() {
			result = v
		}
	}
	return result, nil
}

// Receive reads one reply.
func (c *Conn) Receive() (Value, error) {
	if err := c.renewReadDeadline(); err != nil {
		return Value{}, err
	}
	v, err := ReadValue(c.r)
	if c.mayNeedTLS && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)) {
		err = fmt.Errorf("the server closed the connection without a reply; for a TLS port use rediss:// or --tls (%w)", err)
	}
	c.mayNeedTLS = false
	return v, err
}

// ReceiveAck is like Receive, but discards a simple string or an integer without allocating. In
// that case acked is true and v is empty.
func (c *Conn) ReceiveAck() (v Value, acked bool, err error) {
	if err := c.renewReadDeadline(); err != nil {
		return v, false, err
	}
	c.mayNeedTLS = false
	first, err := c.r.Peek(1)
	if err != nil {
		return v, false, err
	}
	if first[0] == '+' || first[0] == ':' {
		_, err = c.r.ReadSlice('\n')
		return v, err == nil, err
	}
	v, err = ReadValue(c.r)
	return v, false, err
}

// ReceiveStatus reads a reply that must be a short simple string or error, so that an untrusted
// peer cannot cause a large allocation. It returns the text of an error reply, and "" for a simple
// string.
func (c *Conn) ReceiveStatus() (errorText string, err error) {
	if c.r.Buffered() == 0 { // the buffered replies of a pipeline share one deadline
		if err := c.renewReadDeadline(); err != nil {
			return "", err
		}
	}
	line, err := c.r.ReadSlice('\n')
	switch text := bytes.TrimRight(line, "\r\n"); {
	case err != nil:
		return "", err
	case len(line) > maxStatus:
	case line[0] == '+':
		return "", nil
	case line[0] == '-' && len(text) > 1:
		return string(text[1:]), nil
	}
	return "", errors.New("wire: malformed status reply")
}

func (c *Conn) renewReadDeadline() error {
	if c.Timeout == 0 {
		return nil
	}
	return c.SetReadDeadline(time.Now().Add(c.Timeout))
}

// Reader returns the buffered input, for data that is not a reply, such as a replication stream.
func (c *Conn) Reader() *bufio.Reader { return c.r }

// Info returns the fields of a section of INFO.
func (c *Conn) Info(section string) (map[string]string, error) {
	v, err := c.Must("INFO", section)
	if err != nil {
		return nil, err
	}
	return Fields(v.Text), nil
}
