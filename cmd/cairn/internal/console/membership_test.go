package console

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestReusedAddress(t *testing.T) {
	testnode.Parallel(t)
	ours, theirs := startCluster(t, 1)[0], startCluster(t, 1)[0]
	for _, n := range []*testnode.Node{ours, theirs} { // the console does not need this permission
		if _, err := n.Do("ACL", "SETUSER", "default", "-cluster|slots"); err != nil {
			t.Fatal(err)
		}
	}
	var reached atomic.Pointer[testnode.Node]
	reached.Store(ours)
	pin := new(wire.Pin)
	v := openConsole(t, Options{Open: true, Access: wire.Access{Pin: pin, Dialer: func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", reached.Load().Addr())
	}}}, ours.Addr())
	v.run("ACL SETUSER alice on >secret +@all")
	reached.Store(theirs)
	if got := v.failure("publish", m{"channel": "x", "message": "m"}); !strings.Contains(got, "another cluster") {
		t.Errorf("got %q", got)
	}

	// The other cluster's rejection of a password must not lock the user out.
	idle := New(Options{Seeds: []string{theirs.Addr(), ours.Addr()}, Access: wire.Access{Pin: pin}, Timeout: time.Minute})
	defer idle.Close()
	if err := idle.authenticate(t.Context(), Account{"alice", "secret"}); err != nil {
		t.Error(err)
	}
}

func TestLoginWithStaleAddresses(t *testing.T) {
	testnode.Parallel(t)
	node := startCluster(t, 1)[0]
	var dialed []string
	c := New(Options{Seeds: []string{"127.0.0.1:1"}, Timeout: time.Minute, Access: wire.Access{Dialer: func(ctx context.Context, addr string) (net.Conn, error) {
		dialed = append(dialed, strings.TrimPrefix(addr, "127.0.0.1:"))
		return new(net.Dialer).DialContext(ctx, "tcp", node.Addr())
	}}})
	defer c.Close()
	if err := c.authenticate(t.Context(), Account{}); err != nil {
		t.Fatal(err)
	}
	c.known, dialed = []string{"127.0.0.1:2", "127.0.0.1:3", "127.0.0.1:4", "127.0.0.1:5"}, nil
	if err := c.authenticate(t.Context(), Account{"alice", "typo"}); !isAuthError(err) || strings.Join(dialed, " ") != "1 2 3" {
		t.Errorf("got %v from the ports %v, want a rejection from the seed and two others", err, dialed)
	}
}

// TestUnverifiableUser checks that no request reaches a cluster node whose identity the user may
// not read, whether or not the console has seen its cluster yet. Like release 1.0.0-rc.1, the node
// lacks CAIRN.IDENTIFY.
func TestUnverifiableUser(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCluster(t, 1, "--rename-command", "cairn.identify", "renamed")[0]
	root := openConsole(t, Options{Open: true}, node.Addr())
	root.expect("ACL SETUSER ada on >secret ~* +@all -cluster", "OK")
	v := openConsole(t, Options{}, node.Addr())
	v.rejects("login", Account{"ada", "secret"}, "needs +cluster|info")

	root.expect("ACL SETUSER ada +cluster|info", "OK")
	v.token = mustPost[sessionInfo](v, "login", Account{"ada", "secret"}).Token
	v.expect("SET a 1", "OK")
	root.expect("ACL SETUSER ada -cluster", "OK")
	if got := v.run("SET a 2"); !strings.Contains(got, "was not sent") {
		t.Errorf("got %q, want a rejection", got)
	}
	root.expect("GET a", `"1"`)
}
