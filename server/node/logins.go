package node

import (
	"net/netip"
	"sync"
	"time"
)

// Logins slows down clients that guess passwords. After some wrong ones from an address each
// further login from there waits, longer with every failure, before the client learns whether the
// password is right: if only wrong passwords had to wait, a guesser could hang up and try the next.
//
// Programs that share an address with the one that guesses, as behind a router, must not suffer for
// it: a user that has logged in from there lately, and has the right password, does not wait. That
// tells a guesser at once which password is right, so the exemption ends when too many fail within
// a minute.
type Logins struct {
	mu      sync.Mutex
	guesses map[netip.Prefix]guesses
	proven  map[proof]time.Time // when the user has logged in from there last
}

// guesses are the logins that failed from one address.
type guesses struct {
	failed int
	last   time.Time
	// lately are those that failed since minute, which is less than a minute ago.
	lately int
	minute time.Time
}

// at returns g without the failures that count no longer.
func (g guesses) at(now time.Time) guesses {
	if now.Sub(g.last) > guessesKept {
		g = guesses{}
	}
	if now.Sub(g.minute) >= time.Minute {
		g.lately, g.minute = 0, now
	}
	return g
}

type proof struct {
	from netip.Prefix
	user string
}

const (
	// freeGuesses may fail before logins wait: people mistype.
	freeGuesses = 5
	// mostAnswered may fail within a minute before proven users wait like others.
	mostAnswered = 100
	// firstWait is the first wait; each further failure doubles it.
	firstWait = time.Millisecond
	// guessesKept is how long after the last failure an address is under suspicion, provenKept how
	// long a user counts as proven at an address.
	guessesKept = time.Minute
	provenKept  = 24 * time.Hour
	// mostKept bounds the addresses, and the users with addresses, that are remembered.
	mostKept = 10_000
)

// Wait is how long a login has to wait, no longer than most. right is true if the password is
// correct.
func (l *Logins) Wait(addr, user string, right bool, most time.Duration, now time.Time) time.Duration {
	from := network(addr)
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.guesses[from].at(now)
	before := g.failed
	if !right {
		if l.guesses == nil {
			l.guesses = make(map[netip.Prefix]guesses)
		}
		makeRoom(l.guesses, from)
		l.guesses[from] = guesses{before + 1, now, g.lately + 1, g.minute}
	}
	switch at, known := l.proven[proof{from, user}]; {
	case most == 0 || before < freeGuesses:
		return 0
	case right && known && now.Sub(at) < provenKept && g.lately < mostAnswered:
		return 0
	case before-freeGuesses >= 30: // more would overflow
		return most
	}
	return min(most, firstWait<<(before-freeGuesses))
}

// Succeeded notes that a user has logged in from an address.
func (l *Logins) Succeeded(addr, user string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.proven == nil {
		l.proven = make(map[proof]time.Time)
	}
	p := proof{network(addr), user}
	makeRoom(l.proven, p)
	l.proven[p] = now
}

// makeRoom forgets some entry if there are too many for another one.
func makeRoom[K comparable, V any](m map[K]V, next K) {
	if _, ok := m[next]; ok || len(m) < mostKept {
		return
	}
	for k := range m {
		delete(m, k)
		return
	}
}

// network is the prefix under which logins from an address are counted: a /64 for IPv6, because a
// host with one address there has all 2^64 that begin alike. All clients of a Unix socket count as
// one.
func network(addr string) netip.Prefix {
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		return netip.Prefix{}
	}
	ip := ap.Addr().Unmap().WithZone("")
	p, _ := ip.Prefix(min(ip.BitLen(), 64))
	return p
}

// LoginWait is how long a client's login has to wait before it is answered.
func (n *Node) LoginWait(c *Client, user string, password []byte) time.Duration {
	right := n.Users.Authenticate(user, password) != nil
	wait := n.logins.Wait(c.Addr, user, right, n.Config.LoginMaxWait(), time.Now())
	if wait > 0 {
		n.Stats.SlowLogins.Add(1)
	}
	return wait
}

// LoggedIn notes that a client has logged in.
func (n *Node) LoggedIn(c *Client, user string) { n.logins.Succeeded(c.Addr, user, time.Now()) }
