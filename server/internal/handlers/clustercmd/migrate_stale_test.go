package clustercmd

import (
	"errors"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// delayingProxy forwards connections to a node until they close. It holds back the data of the
// first connection, after its first command, until release is called. release returns when the node
// has executed that data.
func delayingProxy(t *testing.T, to *testnode.Node) (port string, release func()) {
	return switchingProxy(t, to, to)
}

// switchingProxy is like delayingProxy, but forwards all connections after the first to next.
func switchingProxy(t *testing.T, initial, next *testnode.Node) (port string, release func()) {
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
		to := next
		if wait {
			to = initial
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

// TestDeletedKeysStayDeleted covers a MIGRATE whose keys reach the target after the timeout. A key
// that was deleted on the source in the meantime must exist on neither node, and a key that is sent
// again must arrive with its current value.
func TestDeletedKeysStayDeleted(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	a, b := nodes[0], nodes[1]
	mustDo(t, b, "ACL", "SETUSER", "default", "-cairn.transfer") // as if it ran an older release
	ida, idb := mustDo(t, a, "CLUSTER", "MYID"), mustDo(t, b, "CLUSTER", "MYID")
	mustDo(t, a, "SET", "{bar}gone", "old")
	mustDo(t, a, "RPUSH", "{bar}list", "last")
	mustDo(t, a, "SET", "{bar}stays", "old")
	mustDo(t, b, "CLUSTER", "SETSLOT", "5061", "IMPORTING", ida)
	mustDo(t, a, "CLUSTER", "SETSLOT", "5061", "MIGRATING", idb)
	port, release := delayingProxy(t, b)
	expectError := func(prefix string, args ...string) {
		t.Helper()
		if v, err := a.Do(args...); err != nil || !v.IsError() || !strings.HasPrefix(v.Text, prefix) {
			t.Errorf("%q: got %v, %v; want %s", args, v, err, prefix)
		}
	}
	// The timeout must not expire before the keys are sent.
	expectError("IOERR ", "MIGRATE", "127.0.0.1", port, "", "0", "2000", "REPLACE", "KEYS", "{bar}gone", "{bar}list", "{bar}stays")
	mustDo(t, a, "DEL", "{bar}gone")
	mustDo(t, a, "LPOP", "{bar}list")
	mustDo(t, a, "SET", "{bar}stays", "new")
	expectError("TRYAGAIN ", "GET", "{bar}gone")
	expectError("TRYAGAIN ", "RPUSH", "{bar}list", "next")
	expectError("ASK ", "GET", "{bar}other")
	// Data that is still in flight could overwrite what is sent now.
	expectError("IOERR ", "MIGRATE", "127.0.0.1", port, "{bar}stays", "0", "50", "REPLACE")
	mover, err := a.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer mover.Close()
	if err := errors.Join(mover.Send("MIGRATE", "127.0.0.1", port, "{bar}stays", "0", "20000", "REPLACE"), mover.Flush()); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "MIGRATE starts", func() bool { return strings.Contains(mustDo(t, a, "CLIENT", "LIST"), "cmd=migrate") })
	release()
	if v, err := mover.Receive(); err != nil || v.Text != "OK" {
		t.Errorf("retried MIGRATE: got %v, %v; want OK", v, err)
	}
	there, err := b.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer there.Close()
	for _, key := range []string{"{bar}gone", "{bar}list"} {
		poll.Until(t, key+" is redirected to the target", func() bool {
			v, err := a.Do("TYPE", key)
			return err == nil && strings.HasPrefix(v.Text, "ASK ")
		})
		_, err := there.Must("ASKING")
		if v, err2 := there.Do("EXISTS", key); err != nil || err2 != nil || v.Int() != 0 {
			t.Errorf("deleted key %s exists on the target: %v %v %v", key, v, err, err2)
		}
	}
	mustDo(t, b, "CLUSTER", "SETSLOT", "5061", "NODE", idb)
	mustDo(t, a, "CLUSTER", "SETSLOT", "5061", "NODE", idb)
	if got := mustDo(t, b, "MGET", "{bar}gone", "{bar}list", "{bar}stays"); got != `*[$null $null $"new"]` {
		t.Errorf("MGET after the migration: got %s", got)
	}
	if got := mustDo(t, b, "CLUSTER", "COUNTKEYSINSLOT", "5061"); got != "1" {
		t.Errorf("got %s migrated keys, want 1", got)
	}
}

// TestStaleCopyDeletionSparesOtherCluster gives the target's address to another cluster after a
// MIGRATE has timed out.
func TestStaleCopyDeletionSparesOtherCluster(t *testing.T) {
	testnode.Parallel(t)
	nodes, other := testnode.StartCluster(t, 2), testnode.StartCluster(t, 1)[0]
	a, b := nodes[0], nodes[1]
	mustDo(t, b, "ACL", "SETUSER", "default", "-cairn.transfer") // as if it ran an older release
	mustDo(t, a, "SET", "bar", "ours")
	mustDo(t, other, "SET", "bar", "theirs")
	mustDo(t, other, "CONFIG", "RESETSTAT")
	mustDo(t, b, "CLUSTER", "SETSLOT", "5061", "IMPORTING", mustDo(t, a, "CLUSTER", "MYID"))
	mustDo(t, a, "CLUSTER", "SETSLOT", "5061", "MIGRATING", mustDo(t, b, "CLUSTER", "MYID"))
	port, release := switchingProxy(t, b, other)
	if v, err := a.Do("MIGRATE", "127.0.0.1", port, "bar", "0", "2000", "REPLACE"); v.Code() != "IOERR" {
		t.Fatalf("MIGRATE: got %v, %v; want IOERR", v, err)
	}
	release()
	attempted := regexp.MustCompile(`cmdstat_(del:|cluster\|myid:calls=[2-9])`)
	poll.Until(t, "an attempt to delete has ended", func() bool { return attempted.MatchString(mustDo(t, other, "INFO", "commandstats")) })
	if got := mustDo(t, other, "GET", "bar"); got != "theirs" {
		t.Errorf("the other cluster's key: got %q", got)
	}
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

// TestStaleCopyDeletionKeepsNewKey checks that the requests that delete a stale copy on the target
// delete nothing if the key arrives again between them.
func TestStaleCopyDeletionKeepsNewKey(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	a, b := nodes[0], nodes[1]
	mustDo(t, a, "SET", "{bar}1", "x")
	payload := mustDo(t, a, "DUMP", "{bar}1")
	mustDo(t, b, "CLUSTER", "SETSLOT", "5061", "IMPORTING", mustDo(t, a, "CLUSTER", "MYID"))
	deleter, err := b.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer deleter.Close()
	// In the three rounds, the key on the target is initially absent, then present, then a stale
	// copy that is not sent again.
	for _, resent := range []bool{true, true, false} {
		var last wire.Value
		for _, args := range [][]string{{"UNWATCH"}, {"ASKING"}, {"WATCH", "{bar}1"}, nil, {"ASKING"}, {"MULTI"}, {"DEL", "{bar}1"}, {"EXEC"}} {
			if args != nil {
				last, err = deleter.Must(args...)
			} else if resent {
				mustDo(t, b, "RESTORE-ASKING", "{bar}1", "0", payload, "REPLACE")
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if last.Null != resent {
			t.Errorf("EXEC (key resent: %t): got %s", resent, last)
		}
		if got := mustDo(t, b, "CLUSTER", "COUNTKEYSINSLOT", "5061"); got != map[bool]string{true: "1", false: "0"}[resent] {
			t.Errorf("%s keys are left", got)
		}
	}
}
