package proxy

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// unlimitedMemory is the budget of an embedded proxy, whose only client is its own process.
const unlimitedMemory = 1 << 40

// Embed returns a connection to a private proxy in this process, which ends when the connection is
// closed. The arguments are those of Options. The caller must log in as on a node, and a client
// certificate in access logs it in too.
func Embed(ctx context.Context, seeds []string, access wire.Access, retryFor time.Duration) (net.Conn, error) {
	p, err := New(ctx, Options{
		Seeds: seeds, Access: access, RetryFor: retryFor, MaxClients: 1, Memory: unlimitedMemory,
		Logger: slog.New(slog.DiscardHandler), embedded: true,
	})
	if err != nil {
		return nil, err
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	client, server := net.Pipe()
	conn := &embeddedConn{Conn: client, proxy: p, stop: stop}
	s, err := p.admit(running, running, server)
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	conn.running.Go(func() { p.cluster.run(running) })
	conn.running.Go(s.run)
	return conn, nil
}

type embeddedConn struct {
	net.Conn
	proxy   *Proxy
	stop    context.CancelFunc
	running sync.WaitGroup
	closed  sync.Once
}

func (c *embeddedConn) Close() error {
	c.closed.Do(func() {
		_ = c.Conn.Close()
		c.stop()
		c.running.Wait()
		c.proxy.Close()
	})
	return nil
}

// greetEmbedded is like greet. It omits ATTACH, which would undo the login of a client certificate,
// and only rejects other servers than Cairn, whose SCAN cursors have another meaning.
func (l *link) greetEmbedded() (open bool, rejection string, err error) {
	l.send(words("CAIRN.PROXY", "TICKET"))
	text, err := l.status()
	switch {
	case strings.HasPrefix(text, "ERR unknown"):
		return false, "", replyError("ERR node " + l.addr + " does not run Cairn, so the replies of its shards cannot be combined")
	case errorCode(text) == "NOAUTH":
		return false, "", err
	}
	return true, text, err
}

// strictIfEmbedded makes a repeatable script command fail unless all shards answer it. Another
// proxy loads the script into a missing shard later, but an embedded one has ended by then.
func strictIfEmbedded(run func(*session, *route, [][]byte) error) func(*session, *route, [][]byte) error {
	return func(s *session, r *route, args [][]byte) error {
		if s.o.embedded {
			if _, err := s.askAll(args); err != nil {
				return err
			}
		}
		return run(s, r, args)
	}
}
