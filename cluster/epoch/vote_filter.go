package epoch

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft assumes that a voter never forgets. One that returns from a disk snapshot can join a lagging
// voter in electing a leader that lacks committed entries, and the table then forks. A table proves
// that the log is committed up to its version, so no correct election needs a candidate with a
// shorter log, and voters reject it. A restarted voter first fetches the other nodes' tables.

var errShortLog = errors.New("the candidate's log lacks committed entries")

// maxWitnesses limits the nodes that a restarted voter asks.
const maxWitnesses = 16

// voteFilter wraps a transport to reject the candidates with a short log, including this node.
type voteFilter struct {
	*commitNotifier
	committed committedFunc
	accepted  chan raft.RPC
	// led is set once a leader has contacted this member, or this member has led.
	led atomic.Bool
}

// committedFunc returns an index that is known to be committed. If ask is set, it may block briefly.
type committedFunc func(ask bool) uint64

// newVoteFilter returns a filter that runs until the transport is closed.
func newVoteFilter(net *commitNotifier, committed committedFunc) *voteFilter {
	f := &voteFilter{commitNotifier: net, committed: committed, accepted: make(chan raft.RPC)}
	f.loop.Go(f.forward)
	return f
}

// Consumer implements raft.Transport.
func (f *voteFilter) Consumer() <-chan raft.RPC { return f.accepted }

func (f *voteFilter) forward() {
	for {
		var rpc raft.RPC
		select {
		case rpc = <-f.commitNotifier.Consumer():
		case <-f.done:
			return
		}
		if !f.accepts(rpc.Command) {
			rpc.Respond(nil, errShortLog)
			continue
		}
		select {
		case f.accepted <- rpc:
		case <-f.done:
			return
		}
	}
}

func (f *voteFilter) accepts(command any) bool {
	switch r := command.(type) {
	case *raft.RequestPreVoteRequest: // a hopeless candidate must not raise the term
		return r.LastLogIndex >= f.committed(false)
	case *raft.RequestVoteRequest:
		return r.LastLogIndex >= f.committed(!f.led.Load())
	case *raft.AppendEntriesRequest:
		f.led.Store(true)
	}
	return true
}

// RequestVote implements raft.Transport.
func (f *voteFilter) RequestVote(id raft.ServerID, target raft.ServerAddress, r *raft.RequestVoteRequest, answer *raft.RequestVoteResponse) error {
	if !f.accepts(r) {
		return errShortLog
	}
	return f.commitNotifier.RequestVote(id, target, r, answer)
}

// RequestPreVote implements raft.WithPreVote.
func (f *voteFilter) RequestPreVote(id raft.ServerID, target raft.ServerAddress, r *raft.RequestPreVoteRequest, answer *raft.RequestPreVoteResponse) error {
	if !f.accepts(r) {
		return errShortLog
	}
	return f.commitNotifier.RequestPreVote(id, target, r, answer)
}

// committedIn returns the committedFunc of a member.
func (g *Group) committedIn(id identity) committedFunc {
	return func(ask bool) uint64 {
		if ask && g.Table().Formed() {
			g.askWitnesses()
		}
		if t := g.Table(); t.Cluster == id.cluster && t.Generation == id.generation {
			return t.Version
		}
		return 0
	}
}

// askWitnesses fetches the tables of the nodes that respond well within an election.
func (g *Group) askWitnesses() {
	// This is not a deadline, which would also close a slow connection that renewals are using.
	ctx, cancel := context.WithCancel(g.ctx)
	defer cancel()
	defer time.AfterFunc(g.o.Election/4, cancel).Stop()
	var asking sync.WaitGroup
	t := g.Table()
	witnesses := g.sources(t)
	for _, id := range witnesses[:min(len(witnesses), maxWitnesses)] {
		asking.Go(func() { g.pullTable(ctx, id, empty(), t) })
	}
	asking.Wait()
}
