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
