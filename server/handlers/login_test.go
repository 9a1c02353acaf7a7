package handlers_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// TestPasswordGuessesAreThrottled checks that a client that guesses passwords is delayed
// increasingly, and is rejected inside MULTI. Other clients are not delayed, including one with the
// right password that has logged in from the same address before.
func TestPasswordGuessesAreThrottled(t *testing.T) {
	t.Parallel()
	l := startLive(t, "--requirepass", "secret", "--login-max-wait", "50")
	root, guesser := l.dial(), l.dial()
	count := func(field string) string { return wire.Fields(must(t, root, "INFO", "stats").Text)[field] }
	expect(t, root, "+OK", "AUTH", "secret")
	expect(t, root, "+OK", "ACL", "SETUSER", "new", "on", ">right", "+@all")

	const guesses = 12
	began := time.Now()
	for i := range guesses {
		if err := guesser.Send("AUTH", strconv.Itoa(i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := guesser.Flush(); err != nil {
		t.Fatal(err)
	}
	expect(t, root, "+PONG", "PING")
	for range guesses {
		if v, err := guesser.Receive(); err != nil || !strings.HasPrefix(v.Text, "WRONGPASS") {
			t.Fatalf("%v, %v", v, err)
		}
	}
	if took, least := time.Since(began), 113*time.Millisecond; took < least { // 1, 2, 4, 8, 16, 32 and 50
		t.Errorf("%d guesses took only %v", guesses, took)
	}
	if got := count("acl_access_denied_auth") + " " + count("slowed_logins"); got != "12 7" {
		t.Errorf("got denied and slowed logins %s, want 12 7", got)
	}
	expect(t, l.dial(), "+OK", "AUTH", "secret")
	if got := count("slowed_logins"); got != "7" {
		t.Errorf("a known client was delayed: got slowed_logins %s, want 7", got)
	}
	expect(t, root, "+OK", "MULTI")
	expect(t, root, "+QUEUED", "AUTH", "new", "right")
	if v := must(t, root, "EXEC"); len(v.Elems) != 1 || !strings.Contains(v.Elems[0].Text, "outside of MULTI") {
		t.Errorf("a login in MULTI: %v", v)
	}
	if v := must(t, guesser, "HELLO", "3", "AUTH", "new", "right", "SETNAME", "me"); v.Kind != '%' {
		t.Errorf("correct password after a delay: got %v", v)
	}
	expect(t, guesser, `$"me"`, "CLIENT", "GETNAME")
	expect(t, root, "+OK", "CONFIG", "SET", "login-max-wait", "0")
	expect(t, guesser, "-WRONGPASS invalid username-password pair or user is disabled.", "AUTH", "new", "wrong")
	if got := count("slowed_logins"); got != "9" {
		t.Errorf("login was delayed with login-max-wait 0: got slowed_logins %s, want 9", got)
	}
}
