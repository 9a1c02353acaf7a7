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
// shorter log, and voters reject it. A restarted voter first fetches the other nodes' tables. It
// also applies the stricter rules of recall.go.

var errShortLog = errors.New("the candidate's log lacks entries that may be committed")

// maxWitnesses limits the nodes that a restarted voter asks.
const maxWitnesses = 16

// voteFilter wraps a transport to reject unsafe candidates, including this node, and leaders.
type voteFilter struct {
	*commitNotifier
	committed committedFunc
	recall    *recall
	accepted  chan raft.RPC
	// led is set once a leader has contacted this member, or this member has led.
	led atomic.Bool
}

// committedFunc returns an index that is known to be committed. If ask is set, it may block briefly.
type committedFunc func(ask bool) uint64

// newVoteFilter returns a filter that runs until the transport is closed.
func newVoteFilter(net *commitNotifier, committed committedFunc, r *recall) *voteFilter {
	f := &voteFilter{commitNotifier: net, committed: committed, recall: r, accepted: make(chan raft.RPC)}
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
		if refusal, err := f.check(rpc.Command); refusal != nil || err != nil {
			rpc.Respond(refusal, err)
			continue
		}
		select {
		case f.accepted <- rpc:
		case <-f.done:
			return
		}
	}
}

// check returns a response or an error if Raft must not handle a request. The response makes the
// sender leave a term that is over.
func (f *voteFilter) check(command any) (refusal any, _ error) {
	<-f.recall.asked
	reached := f.recall.reachedTerm()
	switch r := command.(type) {
	case *raft.RequestPreVoteRequest: // a hopeless candidate must not raise the term
		return nil, f.checkCandidate(logEnd{r.LastLogTerm, r.LastLogIndex}, false)
	case *raft.RequestVoteRequest:
		if r.Term <= reached {
			return &raft.RequestVoteResponse{Term: reached}, nil
		}
		return nil, f.checkCandidate(logEnd{r.LastLogTerm, r.LastLogIndex}, !f.led.Load())
	case *raft.AppendEntriesRequest:
		if r.Term < reached {
			return &raft.AppendEntriesResponse{Term: reached}, nil
		}
		f.led.Store(true)
		f.recall.stopWaiting()
	}
	return nil, nil // a snapshot has only committed entries
}

func (f *voteFilter) checkCandidate(log logEnd, ask bool) error {
	if err := f.recall.checkCandidate(log); err != nil {
		return err
	}
	if log.index < f.committed(ask) {
		return errShortLog
	}
	return nil
}

// RequestVote implements raft.Transport.
func (f *voteFilter) RequestVote(id raft.ServerID, target raft.ServerAddress, r *raft.RequestVoteRequest, answer *raft.RequestVoteResponse) error {
	refusal, err := f.check(r)
	if err != nil {
		return err
	}
	if refusal, ok := refusal.(*raft.RequestVoteResponse); ok {
		*answer = *refusal
		return nil
	}
	return f.commitNotifier.RequestVote(id, target, r, answer)
}

// RequestPreVote implements raft.WithPreVote.
func (f *voteFilter) RequestPreVote(id raft.ServerID, target raft.ServerAddress, r *raft.RequestPreVoteRequest, answer *raft.RequestPreVoteResponse) error {
	if _, err := f.check(r); err != nil {
		return err
	}
	return f.commitNotifier.RequestPreVote(id, target, r, answer)
}

// committedIn returns the committedFunc of a member.
func (g *Group) committedIn(id identity) committedFunc {
	return func(ask bool) uint64 {
		if ask && g.Table().Formed() {
			g.askWitnesses()
		}
		if t := g.Table(); id.describes(t) {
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
