package auth

import (
	"fmt"
	"testing"
	"time"
)

// TestFailedLoginsAreThrottled checks that delays grow for an address that guesses passwords, even
// for the correct password. Other addresses, and a user who logs in from their usual address, are
// not delayed.
func TestFailedLoginsAreThrottled(t *testing.T) {
	t.Parallel()
	const maxWait = time.Second
	var l Logins
	now := time.Now()
	l.Succeeded("10.0.0.1:5000", "app", now)
	last := time.Duration(0)
	for i := range 50 {
		wait := l.Wait(fmt.Sprintf("10.0.0.1:%d", 6000+i), "admin", false, maxWait, now)
		if wait < last || i < freeGuesses && wait > 0 || i > 20 && wait != maxWait {
			t.Fatalf("guess %d is delayed by %v, the previous one by %v", i, wait, last)
		}
		last = wait
	}
	for _, c := range []struct {
		addr, user string
		right      bool
		after      time.Duration
		want       time.Duration
	}{
		{"10.0.0.1:1", "admin", true, 0, maxWait},
		{"10.0.0.1:1", "app", true, 0, 0},
		{"10.0.0.1:1", "app", false, 0, maxWait},
		{"10.0.0.2:1", "admin", true, 0, 0},
		{"/run/socket:0", "admin", true, 0, 0},
		{"10.0.0.1:1", "admin", true, 2 * failureTTL, 0},
	} {
		if got := l.Wait(c.addr, c.user, c.right, maxWait, now.Add(c.after)); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
	for i := range 2 * maxLoginEntries {
		l.Wait(fmt.Sprintf("[2001:db8:%x::%x]:1", i, i), "admin", false, maxWait, now)
	}
	if len(l.guesses) > maxLoginEntries {
		t.Errorf("%d addresses are tracked, more than the limit", len(l.guesses))
	}
	if network("[2001:db8::1]:1") != network("[2001:db8::2]:1") {
		t.Error("addresses in one IPv6 network are counted separately")
	}
}

// TestLoginThrottlingOfKnownUser checks that after 100 failures, an attacker who shares a known
// user's address can no longer learn from fast replies. A minute later the user is exempt again.
func TestLoginThrottlingOfKnownUser(t *testing.T) {
	t.Parallel()
	const maxWait = time.Second
	var l Logins
	now := time.Now()
	l.Succeeded("10.0.0.1:1", "app", now)
	for failed := range 200 {
		want := time.Duration(0)
		if failed >= 100 {
			want = maxWait
		}
		if got := l.Wait("10.0.0.1:2", "app", true, maxWait, now); got != want {
			t.Fatalf("after %d failures the correct password is delayed by %v", failed, got)
		}
		l.Wait("10.0.0.1:3", "app", false, maxWait, now)
	}
	for range 20 { // occasional typos continue
		now = now.Add(30 * time.Second)
		l.Wait("10.0.0.1:3", "app", false, maxWait, now)
	}
	if got := l.Wait("10.0.0.1:2", "app", true, maxWait, now); got != 0 {
		t.Errorf("later the correct password is delayed by %v", got)
	}
}
