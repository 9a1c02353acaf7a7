package auth

import (
	"testing"
	"time"
)

func TestRepeatedLoginIsNoNewGuess(t *testing.T) {
	t.Parallel()
	const addr, maxWait = "10.0.0.1:1", time.Second
	var l Logins
	now := time.Now()
	fail := func(user string, password byte) time.Duration {
		return l.Failed(addr, user, []byte{password}, maxWait, now)
	}
	check := func(login string, got, want time.Duration) {
		t.Helper()
		if got != want {
			t.Errorf("%s is delayed by %v, want %v", login, got, want)
		}
	}
	for range 200 {
		now = now.Add(time.Second)
		for password := range byte(maxRejections) {
			fail("outdated", password)
		}
	}
	check("a repetition", fail("outdated", 0), maxWait)
	check("a correct login beside repetitions", l.Wait(addr, "app", true, maxWait, now), 0)

	for password := range byte(maxRejections) {
		fail("app", password)
	}
	check("a correct login after guesses", l.Wait(addr, "app", true, maxWait, now), maxWait)
	check("the second copy of a guess", fail("app", 0), maxWait)
	if n := len(l.rejected[network(addr)].logins); n > maxRejections {
		t.Errorf("%d logins are remembered", n)
	}
}
