package clustercmd

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// delayingProxy forwards connections to a node until they close. It holds back the data of the
// first connection, after its first command, until release is called. release returns when the node
// has executed that data.
func delayingProxy(t *testing.T, to *testnode.Node) (port string, release func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	released, executed := make(chan struct{}), make(chan struct{})
	unblock := sync.OnceFunc(func() { close(released) })
	release = func() { unblock(); <-executed }
	t.Cleanup(func() {
		unblock()
		_ = l.Close()
	})
	pass := func(client net.Conn, wait bool) {
		defer client.Close()
		if wait {
			defer close(executed)
		}
		node, err := net.Dial("tcp", to.Addr())
		if err != nil {
			return
		}
		defer node.Close()
		go func() {
			if wait {
				first := make([]byte, 1024)
				n, _ := client.Read(first)
				_, _ = node.Write(first[:n])
				<-released
			}
			_, _ = io.Copy(node, client)
			_ = node.(*net.TCPConn).CloseWrite()
		}()
		_, _ = io.Copy(client, node)
	}
	go func() {
		for first := true; ; first = false {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go pass(client, first)
		}
	}()
	_, port, _ = net.SplitHostPort(l.Addr().String())
	return port, release
}

// TestLateKeysAreRejected checks that the keys of a failed transfer neither bring back a deleted key
// nor overwrite a key that has since been migrated again.
func TestLateKeysAreRejected(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	a, b := nodes[0], nodes[1]
	idb := mustDo(t, b, "CLUSTER", "MYID")
	mustDo(t, a, "MSET", "{bar}gone", "old", "{bar}stays", "old")
	mustDo(t, b, "CLUSTER", "SETSLOT", "5061", "IMPORTING", mustDo(t, a, "CLUSTER", "MYID"))
	mustDo(t, a, "CLUSTER", "SETSLOT", "5061", "MIGRATING", idb)
	port, release := delayingProxy(t, b)
	if v, err := a.Do("MIGRATE", "127.0.0.1", port, "", "0", "1000", "REPLACE", "KEYS", "{bar}gone", "{bar}stays"); err != nil || !v.IsError() {
		t.Fatalf("MIGRATE: got %v, %v; want an error", v, err)
	}
	poll.Until(t, "the key is deleted", func() bool {
		v, err := a.Do("DEL", "{bar}gone")
		return err == nil && !v.IsError()
	})
	poll.Until(t, "the key is written", func() bool {
		v, err := a.Do("SET", "{bar}stays", "new")
		return err == nil && !v.IsError()
	})
	mustDo(t, a, "MIGRATE", "127.0.0.1", port, "{bar}stays", "0", "20000")
	mustDo(t, b, "CLUSTER", "SETSLOT", "5061", "NODE", idb)
	release()
	if got, want := mustDo(t, b, "MGET", "{bar}gone", "{bar}stays"), `*[$null $"new"]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Without a transfer, the source could neither wait for the target's disks nor fence off late keys.
func TestMigratingSlotNeedsTransfer(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	a, b := nodes[0], nodes[1]
	mustDo(t, b, "ACL", "SETUSER", "default", "-cairn.transfer")
	mustDo(t, a, "SET", "bar", "x")
	mustDo(t, b, "CLUSTER", "SETSLOT", "5061", "IMPORTING", mustDo(t, a, "CLUSTER", "MYID"))
	mustDo(t, a, "CLUSTER", "SETSLOT", "5061", "MIGRATING", mustDo(t, b, "CLUSTER", "MYID"))
	host, port, _ := net.SplitHostPort(b.Addr())
	migrate := []string{"MIGRATE", host, port, "bar", "0", "20000"}
	if v, err := a.Do(migrate...); err != nil || !v.IsError() || !strings.Contains(v.Text, b.Addr()+" must accept CAIRN.TRANSFER") {
		t.Errorf("got %v, %v; want an error that names the target", v, err)
	}
	if here, there := mustDo(t, a, "GET", "bar"), mustDo(t, b, "CLUSTER", "COUNTKEYSINSLOT", "5061"); here != "x" || there != "0" {
		t.Errorf("got %q on the source and %s keys on the target, want x and 0", here, there)
	}
	mustDo(t, b, "ACL", "SETUSER", "default", "+cairn.transfer")
	if got := mustDo(t, a, migrate...); got != "OK" {
		t.Errorf("got %s, want OK", got)
	}
}
