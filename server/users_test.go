package server

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
)

// TestEachCommandNeedsItsPermission sends each command in the table as a user who is allowed
// everything else.
func TestEachCommandNeedsItsPermission(t *testing.T) {
	srv := start(t, setup{})
	root, user := srv.dial(), srv.dial()
	if _, err := user.Must("ACL", "SETUSER", "u", "on", "nopass", "+@all", "~*", "&*"); err != nil {
		t.Fatal(err)
	}
	if _, err := user.Must("AUTH", "u", "any"); err != nil {
		t.Fatal(err)
	}
	denied := 0
	try := func(cmd *command.Command) {
		if cmd.Flags&(command.NoAuth|command.Unrestricted) != 0 {
			return
		}
		if _, err := root.Must("ACL", "SETUSER", "u", "+@all", "-"+cmd.Name); err != nil {
			t.Error(err)
			return
		}
		args := strings.Split(cmd.Name, "|")
		for len(args) < max(cmd.Arity, -cmd.Arity) {
			args = append(args, "1")
		}
		v, err := user.Do(args...)
		if err != nil {
			t.Fatalf("%v: %v", args, err)
		}
		if want := "NOPERM User u has no permissions to run the '" + cmd.Name + "' command"; !strings.HasSuffix(v.Text, want) {
			t.Errorf("%v: %v", args, v)
		}
		denied++
	}
	handlers.NewTable().Each(func(cmd *command.Command) {
		for _, sub := range cmd.Sub {
			try(sub)
		}
		if cmd.Sub == nil {
			try(cmd)
		}
	})
	if denied < 300 {
		t.Errorf("only %d commands", denied)
	}
}

// TestSubscriptionsFollowUser checks that tracking broadcasts name no key that the user may not
// read, and that a connection that authenticates as another user does not keep the first user's
// permissions for its subscriptions.
func TestSubscriptionsFollowUser(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{})
	c, admin := srv.dial(), srv.dial()
	expect(t, admin, "ACL SETUSER a on nopass +@all ~a* &*", "+OK")
	expect(t, admin, "ACL SETUSER b on nopass +@all ~b* %W~a* resetchannels", "+OK")
	_, _ = c.Must("HELLO", "3")
	expect(t, c, "CLIENT TRACKING ON BCAST", "+OK")
	expectInvalidation := func(keys string) {
		t.Helper()
		if v, err := c.Receive(); err != nil || v.String() != `>[$"invalidate" `+keys+`]` {
			t.Fatalf("got %v, %v; want %s", v, err, keys)
		}
	}
	for _, user := range []string{"a", "b"} {
		expect(t, c, "AUTH "+user+" any", "+OK")
		if user == "b" { // b may read b1, whose change the connection has missed
			expectInvalidation(`_null`)
		}
		expect(t, admin, "MSET a1 v b1 v", "+OK")
		expectInvalidation(`*[$"` + user + `1"]`)
	}
	expect(t, c, "AUTH b any", "+OK") // the same user has missed nothing that it may read
	expect(t, c, "PING", "+PONG")
	expect(t, admin, "ACL SETUSER b ~a*", "+OK")
	expectInvalidation(`_null`)
	expect(t, c, "AUTH a any", "+OK")
	do(t, c, "SUBSCRIBE news")
	expect(t, c, "AUTH b any", "+OK")
	if v, err := c.Receive(); !errors.Is(err, io.EOF) {
		t.Errorf("the connection is still open: %v, %v", v, err)
	}
}
