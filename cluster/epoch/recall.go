package epoch

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// A voter cannot detect that it has restarted from a disk snapshot. Whatever it has forgotten, it
// did for another voter, so after every restart it asks the other voters for their state:
//
//   - It may have voted in any term that they have reached, so it votes only in later ones, and
//     accepts no entries from a leader of an earlier one.
//   - It may have acknowledged any entry that they have, so it elects no leader with an older log.
//   - It may have promised any lease that they have, so its quiet period covers those.
//
// It does not vote until all have answered, a leader has contacted it, or its quiet period is about
// to end. That delays no lease: a quorum that needs this voter's vote also needs its promise.
//
// A sole voter asks the other nodes instead. If one has a table that its log lacks, it sets that
// log aside (resume.go).

var (
	errRecalling = errors.New("this voter has restarted, and waits for the state of the other voters")
	errOutdated  = errors.New("another node knows of later decisions, so this disk may have been restored from a snapshot")
)

// logEnd identifies the last entry of a Raft log.
type logEnd struct{ term, index uint64 }

func (e logEnd) olderThan(other logEnd) bool {
	return cmp.Or(cmp.Compare(e.term, other.term), cmp.Compare(e.index, other.index)) < 0
}

// recall holds the state that a restarted voter has learned from its witnesses.
type recall struct {
	// asked is closed once the witnesses that respond promptly have answered, and mayElectSelf once
	// Raft may store a vote, which is all that a sole voter's election takes.
	asked, mayElectSelf      chan struct{}
	markAsked, allowElection func()

	mu sync.Mutex
	// waitUntil is when the voter stops waiting for witnesses. It is zero if it has stopped.
	waitUntil time.Time
	term      uint64
	// log restricts elections until logUntil, because its owner may be unable to win one. The
	// entries that are known to be committed restrict them indefinitely (vote_filter.go).
	log      logEnd
	logUntil time.Time
}

// newRecall returns the state of a voter that waits for its witnesses for the given time.
func newRecall(wait time.Duration) *recall {
	r := &recall{asked: make(chan struct{}), mayElectSelf: make(chan struct{}), waitUntil: time.Now().Add(wait)}
	r.markAsked, r.allowElection = sync.OnceFunc(func() { close(r.asked) }), sync.OnceFunc(func() { close(r.mayElectSelf) })
	return r
}

// nothingToRecall returns the state of a voter whose log this process has created.
func nothingToRecall() *recall {
	r := newRecall(0)
	r.markAsked()
	r.allowElection()
	return r
}

// learn records a witness's term and log, and gives it the specified time to win an election.
func (r *recall) learn(term uint64, log logEnd, election time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.term = max(r.term, term)
	if !log.olderThan(r.log) {
		r.log, r.logUntil = log, time.Now().Add(election)
	}
}

func (r *recall) stopWaiting() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waitUntil = time.Time{}
}

func (r *recall) waiting() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.waitUntil)
}

// reachedTerm returns the highest term that this voter may have reached before it restarted.
func (r *recall) reachedTerm() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.term
}

// checkCandidate returns an error if this voter must not support a candidate with the given log.
func (r *recall) checkCandidate(log logEnd) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch now := time.Now(); {
	case now.Before(r.waitUntil):
		return errRecalling
	case now.Before(r.logUntil) && log.olderThan(r.log):
		return errShortLog
	}
	return nil
}

// voteStore delays the votes of a restarted voter. Its vote for itself bypasses the transport.
type voteStore struct {
	*storage
	recall *recall
}

// SetUint64 implements raft.StableStore.
func (s voteStore) SetUint64(key []byte, value uint64) error {
	if string(key) == voteTerm {
		select {
		case <-s.recall.mayElectSelf:
		case <-s.stopping:
			return raft.ErrRaftShutdown
		}
	}
	return s.storage.SetUint64(key, value)
}

// recallState questions the witnesses of a restarted member until all have answered, or it has a
// leader and its quiet period has ended.
func (g *Group) recallState(m *member) {
	ctx, cancel := context.WithCancel(g.ctx)
	q := &questioning{g: g, m: m, answered: make(map[slotmap.NodeID]bool), progress: make(chan struct{}, 1)}
	defer q.calls.Wait()
	defer cancel()
	r, began := m.recall, time.Now()
	defer r.markAsked()
	for {
		servers, _ := m.servers() // without a configuration, the member does not campaign
		sole := len(servers) == 1
		complete := q.ask(ctx, serverIDs(servers))
		if t := g.Table(); sole && m.id.describes(t) && t.Version > m.raft.LastIndex() && m.leader() == "" {
			g.discardMember(m, errOutdated)
			return
		}
		if complete {
			r.stopWaiting()
		}
		if !sole || !r.waiting() && time.Since(began) >= m.config.ElectionTimeout {
			r.allowElection()
		}
		if complete || m.leader() != "" && m.quietLeft(g.o.Clock.Now()) == 0 && time.Since(began) >= g.o.Election {
			r.allowElection()
			return
		}
		if time.Since(began) >= g.o.Election/4 {
			r.markAsked()
		}
		select {
		case <-q.progress:
		case <-time.After(g.o.Election / 8):
		case <-m.log.stopping:
			return
		case <-ctx.Done():
			return
		}
	}
}

// witnesses returns the other voters of a Raft configuration and of the newest table or, if there
// are none, the other nodes.
func (g *Group) witnesses(servers []slotmap.NodeID) []slotmap.NodeID {
	t := g.Table()
	isSelf := func(id slotmap.NodeID) bool { return id == g.o.Self }
	ids := slices.DeleteFunc(slices.Concat(servers, t.Voters), isSelf)
	if len(ids) > 0 {
		return ids
	}
	for _, s := range t.Shards {
		ids = append(ids, s.Members...)
	}
	return slices.DeleteFunc(ids, isSelf)
}

// questioning asks each witness until it answers. Only its first answer counts, because later ones
// also reflect what this voter has done since its restart.
type questioning struct {
	g        *Group
	m        *member
	calls    sync.WaitGroup
	progress chan struct{} // signals an answer

	mu sync.Mutex
	// answered is false for a witness that is being asked.
	answered map[slotmap.NodeID]bool
}

// ask starts the missing calls, and reports whether all witnesses had answered.
func (q *questioning) ask(ctx context.Context, servers []slotmap.NodeID) (complete bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	complete = true
	for _, id := range q.g.witnesses(servers) { // under mu, because an answer may name further ones
		answered, asked := q.answered[id]
		complete = complete && answered
		if asked {
			continue
		}
		q.answered[id] = false
		q.calls.Go(func() {
			ok := q.askOne(ctx, id)
			q.mu.Lock()
			defer q.mu.Unlock()
			if delete(q.answered, id); ok {
				q.answered[id] = true
				wake.Notify(q.progress)
			}
		})
	}
	return complete
}

func (q *questioning) askOne(ctx context.Context, id slotmap.NodeID) (answered bool) {
	g, m := q.g, q.m
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	state, err := g.askState(ctx, id)
	if err != nil {
		return false
	}
	if t := g.Table(); m.id.describes(&state.table) && state.table.Version > t.Version && !g.pullTable(ctx, id, empty(), t) {
		return false
	}
	if state.member.cluster == m.id.cluster && state.member.generation == m.id.generation {
		m.recall.learn(state.term, state.log, electionWait*g.o.Election)
		m.extendQuietPeriod(state.longestLease)
	}
	return true
}
