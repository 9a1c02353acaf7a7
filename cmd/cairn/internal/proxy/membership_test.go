package proxy

import (
	"context"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestReusedAddress directs new connections to other servers, as a stale DNS record does. Neither
// the proxy's user nor the client's may run CLUSTER INFO.
func TestReusedAddress(t *testing.T) {
	testnode.Parallel(t)
	ours := testnode.StartCluster(t, 1)[0]
	others := []*testnode.Node{testnode.StartCluster(t, 1)[0], testnode.StartClusterNodes(t, 1)[0], testnode.StartCairn(t)}
	for _, n := range append(others, ours) {
		connect(t, n.Addr()).play("ACL SETUSER topology on >t +cluster|slots => OK; ACL SETUSER default -cluster => OK")
	}
	var reached atomic.Pointer[testnode.Node]
	reached.Store(ours)
	p := startProxy(t, ours.Addr(), func(o *Options) {
		o.RetryFor = 0
		o.Access = wire.Access{User: "topology", Password: "t", Dialer: func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", reached.Load().Addr())
		}}
	})
	for _, other := range others {
		reached.Store(ours)
		poll.Until(t, "the proxy serves its cluster", func() bool { return connect(t, p.addr).do("SET a 1") == "OK" })
		reached.Store(other)
		for _, request := range []string{"GET a", "SET a 2", "FLUSHALL", "BLPOP l 1", "SUBSCRIBE x", "PUBLISH x m", "EVAL return 0"} {
			connect(t, p.addr).play(request + " => -CLUSTERDOWN ...")
			name := strings.ToLower(strings.Fields(request)[0])
			if strings.Contains(connect(t, other.Addr()).do("INFO commandstats"), "cmdstat_"+name+":") {
				t.Fatalf("%s has reached another server", request)
			}
		}
	}
}

// TestClusterFormsAndIsReset changes a node's cluster while its connections stay open.
func TestClusterFormsAndIsReset(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 1)
	p := startProxy(t, nodes[0].Addr(), func(o *Options) { o.RetryFor = 0 })
	check(t, testnode.FormCluster(nodes, time.Minute))
	poll.Until(t, "the proxy sees the cluster", p.o.Access.Pin.Bound)
	subscriber := connect(t, p.addr)
	subscriber.play("SUBSCRIBE x => [subscribe x 1]")
	connect(t, nodes[0].Addr()).play("CLUSTER RESET HARD => OK")
	check(t, testnode.FormCluster(nodes, time.Minute))
	subscriber.expect(closed)
	// The proxy closes its other links just after the subscriber's, which can fail a request first.
	poll.Until(t, "the error names the cause", func() bool {
		reply := connect(t, p.addr).do("SET a 1")
		if !matches(reply, "-CLUSTERDOWN ...") {
			t.Fatalf("got %q, want CLUSTERDOWN", reply)
		}
		return strings.Contains(reply, "another cluster")
	})
}

// TestSeedWithStaleAddress is not parallel, because it replaces the resolver.
func TestSeedWithStaleAddress(t *testing.T) {
	testnode.NeedAddress(t, "127.0.0.2")
	names, system := testnode.NewDNSServer(t), net.DefaultResolver
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		// An abandoned lookup can outlive the test, so it must not read net.DefaultResolver.
		return (&net.Dialer{Resolver: system}).DialContext(ctx, "udp", names.Addr)
	}}
	t.Cleanup(func() { net.DefaultResolver = system })
	ours, theirs := testnode.StartCluster(t, 1)[0], testnode.StartCluster(t, 1)[0]
	names.Set("nodes.test", "127.0.0.1")
	p := startProxy(t, net.JoinHostPort("nodes.test.", strconv.Itoa(ours.Port)))
	connect(t, p.addr).play("SET owner ours => OK")

	check(t, ours.Stop(time.Minute))
	theirs.Kill()
	theirs.Port = ours.Port
	ours.SetHost("127.0.0.2")
	check(t, theirs.Start())
	check(t, ours.Start())
	names.Set("nodes.test", "127.0.0.1", "127.0.0.2")
	connect(t, p.addr).play("GET owner => ours")
}

func TestOutdatedOwnPassword(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, password string
		standalone     bool
	}{
		{"changed", "old", false}, {"first set", "", false}, {"standalone", "old", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			testnode.Parallel(t)
			var reached atomic.Pointer[testnode.Node]
			if c.standalone {
				reached.Store(testnode.StartCairn(t))
			} else {
				reached.Store(testnode.StartCluster(t, 1)[0])
			}
			ours, theirs := reached.Load(), testnode.StartCluster(t, 1)[0]
			admin, other := connect(t, ours.Addr()), connect(t, theirs.Addr())
			_, err := admin.Must("CONFIG", "SET", "requirepass", c.password)
			check(t, err)
			p := startProxy(t, ours.Addr(), func(o *Options) {
				o.RetryFor = 0
				o.Access = wire.Access{Password: c.password, Dialer: func(ctx context.Context, _ string) (net.Conn, error) {
					return new(net.Dialer).DialContext(ctx, "tcp", reached.Load().Addr())
				}}
			})
			admin.play("CONFIG SET requirepass new => OK; CLIENT KILL TYPE normal => ...")
			connect(t, p.addr).play("GET a => -NOAUTH ...; AUTH new => OK; SET a 1 => OK")
			connect(t, p.addr).play("HELLO 3 AUTH default new => [...]; GET a => 1")

			other.play("SET a theirs => OK; CONFIG SET requirepass new => OK; ACL SETUSER limited on >l ~* +del => OK")
			reached.Store(theirs)
			connect(t, p.addr).play("AUTH new => -CLUSTERDOWN ...another cluster...")
			connect(t, p.addr).play("AUTH limited l => -CLUSTERDOWN ...another cluster...")
			other.play("GET a => theirs")
		})
	}
}

// aliasedConn appears to lead to another address.
type aliasedConn struct {
	net.Conn
	remote net.Addr
}

func (c aliasedConn) RemoteAddr() net.Addr { return c.remote }

// TestNodeWithSeveralAddresses resolves a node's name to a different address each time.
func TestNodeWithSeveralAddresses(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCluster(t, 1)[0]
	connect(t, node.Addr()).play("ACL SETUSER topology on >t +cluster|slots => OK; ACL SETUSER default -cluster => OK")
	var lookups atomic.Int32
	p := startProxy(t, node.Addr(), func(o *Options) {
		o.Access = wire.Access{User: "topology", Password: "t", Dialer: func(ctx context.Context, addr string) (net.Conn, error) {
			remote, err := net.ResolveTCPAddr("tcp", addr)
			if err != nil {
				return nil, err
			}
			if addr == node.Addr() {
				remote.IP = net.IPv4(127, 0, 1, byte(lookups.Add(1)))
			}
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", node.Addr())
			return aliasedConn{conn, remote}, err
		}}
	})
	connect(t, p.addr).play("SET a 1 => OK")
}
