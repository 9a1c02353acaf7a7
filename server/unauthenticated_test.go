package server

import (
	"bytes"
	"crypto/tls"
	"net"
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
				conn, err = tls.Dial("tcp", srv.addr, trusting(t, a, ""))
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
				peak = max(peak, srv.outgoing.Load())
				return srv.node.Stats.ClientOutLimit.Load() == 1
			})
			<-done
			if peak > 2*unauthenticatedBurst {
				t.Errorf("%d bytes of replies were pending", peak)
			}
		})
	}
}
