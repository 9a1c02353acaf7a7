package auth

import (
	"net/netip"
	"sync"
	"time"
)

// Logins throttles password guessing. After several failures from an address, each further login
// from it is delayed, longer with every failure, before the client learns the result. Correct
// passwords are delayed too: otherwise an attacker could disconnect as soon as it notices a delay
// and try the next one.
//
// Legitimate clients that share an address with an attacker, for example behind NAT, should not be
// penalized. So a correct password is not delayed if the same user recently logged in from that
// address. This exemption reveals a correct guess immediately, so it is suspended after too many
// failures within a minute.
type Logins struct {
	mu       sync.Mutex
	guesses  map[netip.Prefix]guesses
	rejected map[netip.Prefix]rejections
	known    map[loginKey]time.Time // last successful login, by address and user
}

// guesses counts the failed logins from one address.
type guesses struct {
	failed int
	last   time.Time

	recent int       // failures in the current one-minute window
	minute time.Time // start of that window
}

// at returns g without the failures that have expired by now.
func (g guesses) at(now time.Time) guesses {
	if now.Sub(g.last) > failureTTL {
		g = guesses{}
	}
	if now.Sub(g.minute) >= time.Minute {
		g.recent, g.minute = 0, now
	}
	return g
}

type loginKey struct {
	from netip.Prefix
	user string
}

const (
	// freeGuesses is the number of failures allowed before logins are delayed, to tolerate typos.
	freeGuesses = 5
	// maxFailuresPerMinute is the failure rate at which known users lose their exemption.
	maxFailuresPerMinute = 100
	// firstWait is the initial delay. Each further failure doubles it.
	firstWait = time.Millisecond
	// failureTTL is how long an address is throttled after its last failure. knownLoginTTL is how
	// long a successful login exempts a user at an address.
	failureTTL    = time.Minute
	knownLoginTTL = 24 * time.Hour
	// maxLoginEntries bounds the number of addresses, and of address and user pairs, that are
	// remembered.
	maxLoginEntries = 10_000
)

// Wait records a login attempt and returns its delay, at most maxWait. correct specifies whether
// the password is correct.
func (l *Logins) Wait(addr, user string, correct bool, maxWait time.Duration, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitLocked(network(addr), user, correct, maxWait, now)
}

func (l *Logins) waitLocked(from netip.Prefix, user string, correct bool, maxWait time.Duration, now time.Time) time.Duration {
	g := l.guesses[from].at(now)
	before := g.failed
	if !correct {
		if l.guesses == nil {
			l.guesses = make(map[netip.Prefix]guesses)
		}
		evictIfFull(l.guesses, from)
		l.guesses[from] = guesses{before + 1, now, g.recent + 1, g.minute}
	}
	at, known := l.known[loginKey{from, user}]
	if correct && known && now.Sub(at) < knownLoginTTL && g.recent < maxFailuresPerMinute {
		return 0
	}
	return delayAfter(before, maxWait)
}

// delayAfter returns the delay of a login that follows the given number of failures.
func delayAfter(failures int, maxWait time.Duration) time.Duration {
	switch {
	case failures < freeGuesses:
		return 0
	case failures-freeGuesses >= 30: // avoid overflowing the shift
		return maxWait
	}
	return min(maxWait, firstWait<<(failures-freeGuesses))
}

// Succeeded records that a user has logged in from an address.
func (l *Logins) Succeeded(addr, user string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.known == nil {
		l.known = make(map[loginKey]time.Time)
	}
	p := loginKey{network(addr), user}
	evictIfFull(l.known, p)
	l.known[p] = now
}

// evictIfFull evicts an arbitrary entry if adding next would exceed maxLoginEntries.
func evictIfFull[K comparable, V any](m map[K]V, next K) {
	if _, ok := m[next]; ok || len(m) < maxLoginEntries {
		return
	}
	for k := range m {
		delete(m, k)
		return
	}
}

// network returns the prefix under which logins from addr are counted. For IPv6 it is a /64,
// because a single host can use all 2^64 addresses in it. All Unix socket clients count as one.
func network(addr string) netip.Prefix {
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		return netip.Prefix{}
	}
	ip := ap.Addr().Unmap().WithZone("")
	p, _ := ip.Prefix(min(ip.BitLen(), 64))
	return p
}
