package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// An application with an outdated password repeats one rejected login indefinitely. A repetition
// reveals nothing, so it does not count against the other clients at that address.

// maxRejections bounds the rejected logins that are remembered for an address. It also bounds the
// guesses that an attacker can repeat uncounted after a password has changed.
const maxRejections = 32

// rejections are the rejected logins of one address, with the most recent last.
type rejections struct {
	logins []rejection
	last   time.Time
}

type rejection struct {
	digest uint64
	count  int
}

// digestSalt keeps clients from computing different logins that have the same digest.
var digestSalt = rand.Text()

func loginDigest(user string, password []byte) uint64 {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%s%d:%s", digestSalt, len(user), user)
	h.Write(password)
	return binary.BigEndian.Uint64(h.Sum(nil))
}

// Failed records a login with a wrong password and returns its delay, at most maxWait. Unlike Wait,
// it counts the same user and password only once.
func (l *Logins) Failed(addr, user string, password []byte, maxWait time.Duration, now time.Time) time.Duration {
	from, digest := network(addr), loginDigest(user, password)
	l.mu.Lock()
	defer l.mu.Unlock()
	repeats := l.rejectLocked(from, digest, now)
	if repeats == 0 {
		return l.waitLocked(from, user, false, maxWait, now)
	}
	// A shorter delay than the address's would reveal the result of a guess that is sent twice.
	return delayAfter(max(repeats, l.guesses[from].at(now).failed), maxWait)
}

// rejectLocked records a rejected login, and returns how often it has been rejected before.
func (l *Logins) rejectLocked(from netip.Prefix, digest uint64, now time.Time) (before int) {
	var logins []rejection
	if r := l.rejected[from]; now.Sub(r.last) <= failureTTL {
		logins = r.logins
	}
	if i := slices.IndexFunc(logins, func(r rejection) bool { return r.digest == digest }); i >= 0 {
		before = logins[i].count
		logins = slices.Delete(logins, i, i+1)
	} else if len(logins) == maxRejections {
		logins = slices.Delete(logins, 0, 1)
	}
	if l.rejected == nil {
		l.rejected = make(map[netip.Prefix]rejections)
	}
	evictIfFull(l.rejected, from)
	l.rejected[from] = rejections{append(logins, rejection{digest, before + 1}), now}
	return before
}
