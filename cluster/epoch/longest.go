package epoch

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// Each primary chooses the duration of its own lease, and durations differ while the node timeout
// changes. A wait for leases to expire must therefore last as long as the longest one that may
// still be valid. Two rules provide that bound:
//
//   - A voter saves a duration before it promises a lease that long (longestLease). Its quiet
//     period after a restart is at least as long.
//   - Every valid lease was promised by a quorum, so the leader learns of it from any set of voters
//     that intersects all quorums (askLongestLease).

// longestFile holds a duration in nanoseconds (uvarint). A release that does not maintain the file
// deletes it at startup; see removeOthers.
const longestFile = memberPrefix + "longest-lease"

// longestLease tracks the longest lease that this node may have promised, and that may be valid.
type longestLease struct {
	// saveMu is held while the file changes, and is acquired before mu.
	saveMu wake.Mutex

	mu    sync.Mutex
	until map[time.Duration]time.Duration // when the last promise of each duration ends
	saved time.Duration                   // at most the content of the file
}

// note records a promise, and reports whether the file covers it.
func (l *longestLease) note(now, lease time.Duration) (covered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until[lease] = max(l.until[lease], now+lease)
	return lease <= l.saved
}

// longestLease returns this node's lease duration, or a longer one that it may have promised.
func (g *Group) longestLease() time.Duration {
	g.longest.mu.Lock()
	defer g.longest.mu.Unlock()
	return g.longestLeaseLocked()
}

func (g *Group) longestLeaseLocked() time.Duration {
	longest, now := g.Lease(), g.o.Clock.Now()
	for lease, until := range g.longest.until {
		if now < until {
			longest = max(longest, lease)
		} else {
			delete(g.longest.until, lease)
		}
	}
	return longest
}

// loadLongestLease restores the result of saveLongestLease.
func (g *Group) loadLongestLease() {
	g.longest.until = make(map[time.Duration]time.Duration)
	body, err := g.readCorrected(longestFile)
	d := newDecoder(body)
	if lease := d.duration(); err == nil && d.Complete() {
		g.longest.saved = lease
		g.longest.note(g.o.Clock.Now(), lease)
	} else if !errors.Is(err, fs.ErrNotExist) {
		g.o.Logger.Error("failed to read the duration of earlier leases; assuming the node timeout", "file", g.dir.join(longestFile), "err", err)
	}
}

// saveLongestLease brings the file up to date.
func (g *Group) saveLongestLease() error {
	l := &g.longest
	l.saveMu.Lock()
	defer l.saveMu.Unlock()
	l.mu.Lock()
	longest, was := g.longestLeaseLocked(), l.saved
	l.saved = min(was, longest) // a promise made from now on must not rely on the old content
	l.mu.Unlock()
	if longest == was {
		return nil
	}
	if err := g.dir.write(longestFile, binary.AppendUvarint(nil, uint64(longest))); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.saved = longest
	return nil
}

// removeLongestLease deletes the file of a node that is no longer a voter.
func (g *Group) removeLongestLease() error {
	l := &g.longest
	l.saveMu.Lock()
	defer l.saveMu.Unlock()
	l.mu.Lock()
	l.saved = 0
	l.mu.Unlock()
	return g.dir.remove(longestFile)
}

// mayPromise reports whether a restart of this voter would outwait a lease that starts now.
func (g *Group) mayPromise(now, lease time.Duration) bool {
	if g.longest.note(now, lease) || g.saveLongestLease() == nil && g.longest.note(now, lease) {
		return true
	}
	// A voter on a full disk keeps granting the leases that a restart with its settings outwaits.
	return lease <= g.o.Lease
}

// maintainLongestLease shortens the quiet period of this voter's next start once the longer leases
// have expired, until the Group is closed.
func (g *Group) maintainLongestLease() {
	for wake.Sleep(g.ctx, max(g.Lease(), time.Second)) == nil {
		if g.member() == nil {
			continue
		}
		if err := g.saveLongestLease(); err != nil {
			g.o.Logger.Warn("failed to save the lease duration; this voter grants no leases longer than before", "err", err)
		}
	}
}

// askLongestLease returns a duration that no valid lease exceeds. Only the leader calls it. If too
// few voters respond, it returns raft.ErrNotLeader, because the leader is about to step down.
func (g *Group) askLongestLease(ctx context.Context, m *member) (time.Duration, error) {
	servers, err := m.servers()
	if err != nil {
		return 0, err
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, max(2*g.o.Election, surveyTimeout))
	defer cancel()
	type answer struct {
		lease time.Duration
		ok    bool
	}
	answers := make(chan answer, len(servers))
	for _, id := range serverIDs(servers) {
		asking.Go(func() {
			lease, ok := g.askVoterForLongest(ctx, m.id, id)
			answers <- answer{lease, ok}
		})
	}
	longest, missing := g.longestLease(), len(servers)-majority(len(servers))+1
	for range servers {
		if a := <-answers; a.ok {
			longest = max(longest, a.lease)
			if missing--; missing == 0 {
				return longest, nil
			}
		}
	}
	return 0, raft.ErrNotLeader
}

func (g *Group) askVoterForLongest(ctx context.Context, id identity, voter slotmap.NodeID) (lease time.Duration, ok bool) {
	if voter == g.o.Self {
		return g.longestLease(), true
	}
	b, err := g.peers.call(ctx, voter, callClaim, nil)
	d := newDecoder(b)
	code, _, cluster, generation, _ := d.Byte(), d.Byte(), d.id(), d.Uvarint(), d.Uvarint()
	remembers := true
	if d.Len() > 0 { // absent in 1.0.0-rc.1, which requires equal durations
		remembers, lease = d.Byte() == 1, d.duration()
	}
	return lease, err == nil && !d.Failed() && code == answerDone && cluster == id.cluster && generation == id.generation && remembers
}

// appendLongestLease appends this node's answer to askVoterForLongest. A node that has lost its log
// has also forgotten its promises.
func (g *Group) appendLongestLease(b []byte) []byte {
	m := g.member()
	return binary.AppendUvarint(append(b, bit(m != nil && m.isVoter(), 1)), uint64(g.longestLease()))
}
