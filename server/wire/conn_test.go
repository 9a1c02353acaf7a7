package wire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/bubble"
)

// fakeConn reads from r and writes to w.
type fakeConn struct {
	net.Conn
	r io.Reader
	w io.Writer
}

func (c fakeConn) Read(b []byte) (int, error)  { return c.r.Read(b) }
func (c fakeConn) Write(b []byte) (int, error) { return c.w.Write(b) }
func (c fakeConn) RemoteAddr() net.Addr        { return &net.TCPAddr{} }

func newFakeConn(replies string, requests io.Writer) *Conn {
	c := NewConn(fakeConn{r: strings.NewReader(replies), w: requests})
	c.Timeout = 0
	return c
}

func TestRequestEncoding(t *testing.T) {
	t.Parallel()
	for _, size := range []int{0, 1, bufferSize - 40, bufferSize - 20, bufferSize, 3 * bufferSize} {
		var got strings.Builder
		c, arg := newFakeConn("", &got), strings.Repeat("x", size)
		if err := errors.Join(c.Send("SET", arg), c.SendBytes([]byte("SET"), []byte(arg)), c.Flush()); err != nil {
			t.Fatal(err)
		}
		if want := fmt.Sprintf("*2\r\n$3\r\nSET\r\n$%d\r\n%s\r\n", size, arg); got.String() != want+want {
			t.Errorf("an argument of %d bytes was encoded incorrectly", size)
		}
	}
}

// The throughput of cairn load depends on these commands not allocating.
func TestAcknowledgedCommandsDoNotAllocate(t *testing.T) {
	c := newFakeConn(strings.Repeat("+OK\r\n:1\r\n", 100), io.Discard)
	allocs := testing.AllocsPerRun(100, func() {
		err := c.Send("SET", "key", "value")
		if _, acked, readErr := c.ReceiveAck(); err != nil || !acked {
			t.Fatal(err, readErr)
		}
	})
	if allocs != 0 {
		t.Errorf("got %v allocations per command", allocs)
	}
}

func TestReceiveStatus(t *testing.T) {
	t.Parallel()
	for reply, want := range map[string]string{
		"+OK\r\n":        "",
		"-ERR no\r\n":    "ERR no",
		"-\r\n":          "failed", // not an acknowledgement
		"$536870912\r\n": "failed",
		"+" + strings.Repeat("x", maxStatus) + "\r\n": "failed",
	} {
		got, err := newFakeConn(reply, io.Discard).ReceiveStatus()
		if err != nil {
			got = "failed"
		}
		if got != want {
			t.Errorf("%.20q: got %q, want %q", reply, got, want)
		}
	}
}

func TestPipelineReturnsTheFirstError(t *testing.T) {
	t.Parallel()
	c, ping := newFakeConn("+1\r\n-2\r\n-3\r\n+4\r\n+5\r\n", io.Discard), []string{"PING"}
	if v, err := c.Pipeline(ping, ping, ping); err != nil || v.String() != "-2" {
		t.Errorf("got %v, %v; want -2", v, err)
	}
	if v, err := c.Pipeline(ping, ping); err != nil || v.String() != "+5" {
		t.Errorf("got %v, %v; want +5", v, err)
	}
}

func TestWriteTimeoutAppliesPerChunk(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		c, err := Access{Dialer: func(context.Context, string) (net.Conn, error) { return client, nil }}.Dial(t.Context(), "node:6379")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go func() {
			for range 4 {
				time.Sleep(c.Timeout / 2)
				_, _ = io.CopyN(io.Discard, server, bufferSize)
			}
		}()
		began := time.Now()
		err = c.SendBytes(make([]byte, 8*bufferSize))
		if took := time.Since(began); !errors.Is(err, os.ErrDeadlineExceeded) || took != 3*c.Timeout {
			t.Errorf("got %v after %v, want a timeout after %v", err, took, 3*c.Timeout)
		}
	})
}

func TestLogin(t *testing.T) {
	t.Parallel()
	const whoami = "ACL WHOAMI"
	for _, c := range []struct {
		name, user, password, replies string
		want                          []string
		fails                         bool
	}{
		{name: "no credentials"},
		{name: "password", password: "p", replies: "+OK\r\n", want: []string{"AUTH p"}},
		{name: "user", user: "ann", password: "p", replies: "+OK\r\n", want: []string{"AUTH ann p"}},
		{name: "certificate", user: "ann", replies: "$3\r\nann\r\n", want: []string{whoami}},
		{name: "password required", user: "ann", replies: "-NOAUTH no\r\n", want: []string{whoami}},
		{
			name: "nopass", user: "ann", replies: "$7\r\ndefault\r\n+OK\r\n",
			want: []string{whoami, "AUTH ann "},
		},
		{
			name: "unknown user", user: "ann", replies: "$7\r\ndefault\r\n-WRONGPASS no\r\n",
			want: []string{whoami, "AUTH ann "}, fails: true,
		},
	} {
		var got, want strings.Builder
		err := newFakeConn(c.replies, &got).Login(c.user, c.password)
		encoder := newFakeConn("", &want)
		for _, request := range c.want {
			if err := errors.Join(encoder.Send(strings.Split(request, " ")...), encoder.Flush()); err != nil {
				t.Fatal(err)
			}
		}
		if (err != nil) != c.fails || got.String() != want.String() {
			t.Errorf("%s: error %v, requests %q, want %q", c.name, err, got.String(), want.String())
		}
	}
}
