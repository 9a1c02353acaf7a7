package epoch

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/engine/wake"
)

// commitNotifier wraps the leader's transport to send the commit index to the other voters as soon
// as it advances.
//
// In hashicorp/raft, a follower learns the commit index with the next entries or after
// CommitTimeout; heartbeats do not carry it. A new primary's lease depends on that index, and so
// does the pause during a failover or slot migration. A short CommitTimeout would make an idle
// leader read its log and call every voter constantly. Instead, after each commit, commitNotifier
// repeats the last request that each follower accepted, with the new commit index and no entries.
//
// This is a valid AppendEntries request: the follower's log matches the leader's up to the entry
// that it specifies, and the commit index does not exceed that entry. Each request carries the term
// in which it was built, so a delayed one is rejected like any other request from a stale leader.
type commitNotifier struct {
	*raft.NetworkTransport
	wakeup chan struct{} // the commit index or a match index may have advanced
	done   chan struct{}
	loop   sync.WaitGroup
	sent   sync.WaitGroup

	diskHung atomic.Bool // see Group.SetDiskHung

	mu       sync.Mutex
	progress map[raft.ServerID]*followerProgress
}

// followerProgress is the last entry at which a follower's log is known to match the leader's.
type followerProgress struct {
	target raft.ServerAddress
	header raft.RPCHeader
	// term is the leader's term. entryTerm is the term of the entry at index.
	term, index, entryTerm uint64
	notified               uint64 // last commit index sent to the follower
	busy                   bool
}

func newCommitNotifier(t *raft.NetworkTransport) *commitNotifier {
	return &commitNotifier{NetworkTransport: t, wakeup: make(chan struct{}, 1), done: make(chan struct{}), progress: make(map[raft.ServerID]*followerProgress)}
}

// wake makes run check for commits to send.
func (h *commitNotifier) wake() {
	wake.Notify(h.wakeup)
}

// start sends r's commits to the followers until close is called.
func (h *commitNotifier) start(r *raft.Raft) { h.loop.Go(func() { h.run(r) }) }

func (h *commitNotifier) run(r *raft.Raft) {
	for {
		select {
		case <-h.done:
			return
		case <-h.wakeup:
		}
		if r.State() != raft.Leader {
			continue
		}
		// Read the index before the term, so that a commit from a later term is never sent under
		// this one.
		committed := r.CommitIndex()
		term := r.CurrentTerm()
		h.mu.Lock()
		for id, t := range h.progress {
			if upTo := min(committed, t.index); t.term == term && upTo > t.notified && !t.busy {
				t.busy = true
				request := t.request(upTo) // built here because the goroutine does not hold mu
				h.sent.Go(func() { h.send(id, t, request) })
			}
		}
		h.mu.Unlock()
	}
}

// request builds an AppendEntries request that carries the commit index. The caller must hold mu.
func (t *followerProgress) request(committed uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: t.header, Term: t.term,
		PrevLogEntry: t.index, PrevLogTerm: t.entryTerm, LeaderCommitIndex: committed,
	}
}

// send sends a request. It does not retry, because Raft sends the commit index later anyway.
func (h *commitNotifier) send(id raft.ServerID, t *followerProgress, r *raft.AppendEntriesRequest) {
	var answer raft.AppendEntriesResponse
	err := h.NetworkTransport.AppendEntries(id, t.target, r, &answer)
	h.mu.Lock()
	t.busy = false
	t.notified = max(t.notified, r.LeaderCommitIndex)
	h.mu.Unlock()
	if err == nil {
		h.wake() // more may have been committed in the meantime
	}
}

// AppendEntries implements raft.Transport. It records the follower's progress.
func (h *commitNotifier) AppendEntries(id raft.ServerID, target raft.ServerAddress, r *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) error {
	if h.diskHung.Load() {
		return errors.New("this node's disk does not respond")
	}
	err := h.NetworkTransport.AppendEntries(id, target, r, answer)
	if err != nil || !answer.Success || r.PrevLogEntry == 0 && len(r.Entries) == 0 {
		return err // heartbeats specify no entry
	}
	index, entryTerm := r.PrevLogEntry, r.PrevLogTerm
	if n := len(r.Entries); n > 0 {
		index, entryTerm = r.Entries[n-1].Index, r.Entries[n-1].Term
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.progress[id]
	if t == nil || t.term != r.Term || t.target != target {
		t = &followerProgress{target: target, header: r.RPCHeader, term: r.Term}
		h.progress[id] = t
	}
	t.index, t.entryTerm, t.notified = index, entryTerm, max(t.notified, min(index, r.LeaderCommitIndex))
	if t.notified < index {
		h.wake()
	}
	return nil
}

// close stops the notifier. The transport must already be closed, so that in-flight requests fail
// promptly.
func (h *commitNotifier) close() {
	close(h.done)
	h.loop.Wait()
	h.sent.Wait()
}
