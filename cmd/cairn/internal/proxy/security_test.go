package proxy

import (
	"net"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func testUsers(t *testing.T, f fixture) {
	f.onNodes(t, `ACL SETUSER reader on >r ~a ~b +@read +@transaction -@dangerous => OK
		ACL SETUSER writer on >w ~* +incr +exec +cairn.keys => OK`)
	c := connect(t, f.addr)
	c.play(`MSET a 1 b 2 c 3 => OK; AUTH reader wrong => -WRONGPASS ...; GET c => 3
		AUTH reader r => OK; MGET a b => [1 2]; MGET a c => -NOPERM ...; DEL a b => -NOPERM ...
		KEYS * => -NOPERM ...; FLUSHALL => -NOPERM ...; INFO => -NOPERM ...; SUBSCRIBE x => -NOPERM ...
		MULTI => OK; INCR a => QUEUED; EXEC => -EXECABORT ...NOPERM...
		HELLO 3 AUTH writer w => ...; GET a => -NOPERM ...; SCAN 0 => -NOPERM ...'scan'...; DBSIZE => -NOPERM ...
		MULTI => OK; INCR a => QUEUED; EXEC => -EXECABORT ...'multi'...; INCR a => 2`)
	f.onNodes(t, "ACL DELUSER writer => 1")
	poll.Until(t, "the deleted user is logged out", func() bool { return strings.HasPrefix(c.do("GET a"), "-WRONGPASS") })
	c.expect(closed)
}

func testDeniedWrites(t *testing.T, f fixture) {
	f.onNodes(t, "ACL SETUSER app reset on nopass ~a ~b +@all (~c +@all) => OK; ACL SETUSER all reset on nopass ~* +@all => OK")
	c := connect(t, f.addr)
	c.play(`MSET a 1 b 1 c 1 x 1 => OK; DEL y z => 0; AUTH app x => OK; MSET a 2 b 2 => OK
		MSET a 3 x 3 b 3 => -NOPERM ...; MSET a 3 c 3 => -NOPERM ...; DEL a b x => -NOPERM ...; UNLINK x a => -NOPERM ...
		AUTH all x => OK; MGET a b c x => [2 2 1 1]`)

	// Only the owner of the first key checks the entire request.
	for _, n := range f.nodes {
		if node := connect(t, n.Addr()); node.do("GET a") != "2" {
			node.play("ACL SETUSER all -mset => OK")
		}
	}
	c.play("MSET a 4 b 4 c 4 => -ERR NOPERM ...applied to some of its keys); MGET a b c => [4 2 1]")
}

// remoteListener makes local clients appear to be on another machine.
type remoteListener struct{ net.Listener }

type remoteConn struct{ net.Conn }

func (l remoteListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return remoteConn{conn}, err
}

func (remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1} }

func TestProtectedMode(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCluster(t, 1)[0]
	admin := connect(t, node.Addr())
	admin.play("ACL SETUSER topology on >t +cluster|slots => OK")
	account := func(o *Options) { o.Access = wire.Access{User: "topology", Password: "t"} }
	p := startProxyOn(t, remoteListener{listen(t)}, node.Addr(), account)
	connect(t, p.addr).expect("-DENIED ...", closed)
	open := startProxyOn(t, remoteListener{listen(t)}, node.Addr(), account, func(o *Options) { o.Unprotected = true })
	connect(t, open.addr).play("SET a 1 => OK")

	admin.play("CONFIG SET requirepass secret => OK")
	c := connect(t, p.addr)
	for _, request := range []string{"GET a", "MGET a b", "PING", "INFO", "DBSIZE", "SCAN 0", "MULTI", "SUBSCRIBE x", "ROLE", "WAIT 0 0", "MONITOR", "HELLO 3"} {
		c.play(request + " => -NOAUTH ...")
	}
	c.play(`AUTH secret => OK; EXISTS a a a a a a a a a a a => 11; DBSIZE => 1; RESET => RESET; GET a => -NOAUTH ...
		EXISTS a a a a a a a a a a a => -ERR Protocol error: unauthenticated multibulk length`)

	admin.play("ACL SETUSER default nopass => OK")
	connect(t, p.addr).expect("-DENIED ...", closed)
}
