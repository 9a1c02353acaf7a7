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
//     period after a restart is at least as long. If it cannot, the holder settles for the saved
//     duration.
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

// note records a promise, and returns the duration that the file covers.
func (l *longestLease) note(now, lease time.Duration) (saved time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until[lease] = max(l.until[lease], now+lease)
	return l.saved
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

// promiseLimit returns how much of a lease that starts now a restart of this voter would outwait.
func (g *Group) promiseLimit(now, lease time.Duration) time.Duration {
	saved := g.longest.note(now, lease)
	if saved < lease && g.saveLongestLease() == nil {
		saved = g.longest.note(now, lease)
	}
	// A voter on a full disk also grants the leases that a restart with its settings outwaits.
	return min(lease, max(saved, g.o.Lease))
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
	s, err := g.askState(ctx, voter)
	if err != nil {
		return 0, false
	}
	return s.longestLease, id.describes(&s.table) && !s.forgetful // 1.0.0-rc.1 requires equal durations
}
