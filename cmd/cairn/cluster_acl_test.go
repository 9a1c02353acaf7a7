package main

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestClusterUsers checks that cluster-wide users reach all nodes, including one that was down and
// one that joins later, and survive restarts. A user changed on only one node is reported by name.
func TestClusterUsers(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	first, down := nodes[0], nodes[1]
	acl := func(code int, want string, change ...string) {
		t.Helper()
		out := cairn(t, code, append([]string{"cluster", "acl", first.Addr()}, change...)...)
		if !strings.Contains(out, want) || strings.Contains(out, "#") {
			t.Errorf("%v: want %q and no password hash, got:\n%s", change, want, out)
		}
	}
	awaitLogin := func(n *testnode.Node, user string, want string) {
		t.Helper()
		poll.Succeeds(t, time.Minute, func() error {
			if got := reply(t, n, user, "secret", "ACL", "WHOAMI"); !strings.Contains(got, want) {
				return fmt.Errorf("port %d, user %s: got %s", n.Port, user, got)
			}
			return nil
		})
	}
	acl(exitOK, "2 nodes have the same users: 2", "setuser", "ann", "on", ">secret", "~a*", "+@all", "-@admin")
	acl(exitOK, "2 nodes have the same users: 3", "setuser", "eve", "on", ">secret", "+@all")
	awaitLogin(down, "ann", "ann")
	acl(exitFailure, "Error in CAIRN.ACL SETUSER modifier '+nosuch'", "setuser", "ann", "+nosuch")
	acl(exitUsage, "expected setuser NAME", "seduser", "ann")

	down.Kill()
	acl(exitFailure, down.Addr()+"  no answer: ", "deluser", "eve")
	if err := first.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	awaitLogin(first, "ann", "ann")
	awaitLogin(down, "eve", "WRONGPASS")

	late := testnode.StartClusterNodes(t, 1)[0]
	do(t, late.Port, "CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(first.Port))
	awaitLogin(late, "ann", "ann")

	do(t, down.Port, "ACL", "SETUSER", "ann", ">other", "resetkeys")
	do(t, down.Port, "ACL", "SETUSER", "bob")
	acl(exitFailure, down.Addr()+"  has different users: ann (rules), bob (only there)")
	acl(exitFailure, down.Addr()+"  has different users: bob (only there)", "share", "ann")
	acl(exitOK, "3 nodes have the same users: 2", "deluser", "bob")
}

func TestClusterACLChangesItsOwnPassword(t *testing.T) {
	testnode.Parallel(t)
	addr := testnode.StartCluster(t, 2)[0].Addr()
	cairn(t, exitOK, "cluster", "acl", addr, "setuser", "default", "resetpass", ">one")
	cairn(t, exitOK, "cluster", "acl", "--password", "one", addr, "setuser", "default", "<one", ">two")
	cairn(t, exitOK, "cluster", "acl", "--password", "two", addr, "setuser", "default", "nopass")
}

// TestUsersOfLaterRelease checks that permissions revoked by a later release are also revoked on a
// node that does not know all commands in the rules.
func TestUsersOfLaterRelease(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 2)
	later, here := nodes[0], nodes[1]
	for _, name := range []string{"ann", "eve"} {
		do(t, here.Port, "CAIRN.ACL", "SETUSER", name, "on", "nopass", "~*", "+@all")
	}
	if err := later.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	writeText(t, filepath.Join(later.Dir, "cluster-users.acl"), `9000000000000000 user ann on nopass ~* -@all +nosuch +ping
9000000000000000 user eve on nopass ~* +@all -@nosuch
`)
	if err := later.Start(); err != nil {
		t.Fatal(err)
	}
	do(t, later.Port, "CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(here.Port))
	poll.Until(t, "eve cannot log in", func() bool { return strings.HasPrefix(reply(t, here, "eve", "", "PING"), "WRONGPASS") })
	for command, want := range map[string]string{"PING": "PONG", "DBSIZE": "NOPERM"} {
		if got := reply(t, here, "ann", "", command); !strings.Contains(got, want) {
			t.Errorf("%s: %s", command, got)
		}
	}
	poll.Until(t, "the node logs a warning", func() bool {
		return strings.Contains(here.Log(), "the user has fewer permissions on this node")
	})
}

// TestOverriddenPassword checks that a node warns at startup if, and only if, requirepass has no
// effect.
func TestOverriddenPassword(t *testing.T) {
	testnode.Parallel(t)
	conf := filepath.Join(t.TempDir(), "cairn.conf")
	writeText(t, conf, "cluster-enabled yes\nrequirepass leaked\n")
	n := startWith(t, conf, "leaked")
	const warning = "requirepass has no effect"
	share := func(names ...string) {
		t.Helper()
		if v, err := n.Do(append([]string{"CAIRN.ACL", "SHARE"}, names...)...); err != nil || v.IsError() {
			t.Fatalf("%v, %v", v, err)
		}
		if err := n.Restart(false); err != nil {
			t.Fatal(err)
		}
	}
	share()
	share("default")
	if strings.Contains(n.Log(), warning) {
		t.Error("got a warning although requirepass is in effect")
	}
	writeText(t, conf, "cluster-enabled yes\nrequirepass new\n")
	share()
	if !strings.Contains(n.Log(), warning) {
		t.Error("warning is missing")
	}
}
