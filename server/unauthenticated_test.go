package server

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// A client that neither authenticates nor reads holds little memory and is disconnected.
func TestUnauthenticatedClientThatNeverReads(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ portable, secure bool }{
		"loop": {}, "loop with TLS": {secure: true}, "portable": {portable: true}, "portable with TLS": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := setup{portable: c.portable, args: []string{"--requirepass", "secret"}}
			var srv *testServer
			var conn net.Conn
			var err error
			if c.secure {
				a := testnode.NewAuthority(t)
				srv = startTLS(t, s, a, "--tls-auth-clients", "no")
				conn, err = tls.Dial("tcp", srv.addr, clientTLSConfig(t, a, ""))
			} else {
				srv = start(t, s)
				conn, err = net.Dial("tcp", srv.addr)
			}
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			done := make(chan struct{})
			go func() {
				defer close(done)
				defer conn.Close()
				for requests := bytes.Repeat([]byte("HELLO\r\n"), 1000); ; {
					if _, err := conn.Write(requests); err != nil {
						return
					}
				}
			}()
			peak := int64(0)
			poll.Until(t, "the client is disconnected", func() bool {
				peak = max(peak, srv.unsent())
				return srv.node.Stats.ClientOutLimit.Load() == 1
			})
			<-done
			if peak > 2*unauthenticatedBurst {
				t.Errorf("%d bytes of replies were pending", peak)
			}
		})
	}
}

// The limits on unauthenticated clients end with AUTH, even for requests that follow it in the same
// write.
func TestPipelineAfterAuth(t *testing.T) {
	t.Parallel()
	for name, portable := range map[string]bool{"loop": false, "portable": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := start(t, setup{portable: portable, args: []string{"--requirepass", "secret"}})
			conn, err := net.Dial("tcp", srv.addr)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			const size, count = 1 << 20, 16
			value := strings.Repeat("v", size)
			requests := fmt.Sprintf("AUTH secret\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n", size, value) + strings.Repeat("GET k\r\n", count)
			if _, err := io.WriteString(conn, requests); err != nil {
				t.Fatal(err)
			}
			want := "+OK\r\n+OK\r\n" + strings.Repeat(fmt.Sprintf("$%d\r\n%s\r\n", size, value), count)
			got := make([]byte, len(want))
			if n, err := io.ReadFull(conn, got); err != nil || string(got) != want {
				t.Errorf("read %d of %d bytes, starting with %.40q: %v", n, len(want), got, err)
			}
		})
	}
}
