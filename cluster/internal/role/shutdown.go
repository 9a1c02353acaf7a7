package role

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// finalGrantTimeout limits the wait for a Raft group that seems to have a quorum.
const finalGrantTimeout = 5 * time.Second

var errNoQuorum = errors.New("a majority of the voters is down")

// stopGrace is how long a replica may lack the writes that precede a shutdown.
const stopGrace = 2 * time.Second

// PrepareStop excludes the replicas that do not soon reach the current end of the log. A shutdown
// waits for them, and a supervisor may kill the process before it calls Finish.
func (k *Keeper) PrepareStop() {
	log, ok := k.Replicator().(interface{ Written() uint64 })
	if led := k.term.Load(); ok && led != nil {
		k.exclusion.stop.Store(&stopTarget{led.epoch, log.Written(), k.o.Table.Uptime() + stopGrace})
	}
}

// stopTarget is the offset that the replicas of an epoch must have at an uptime.
type stopTarget struct {
	epoch, offset uint64
	due           time.Duration
}

// Finish ends this node's role in a graceful shutdown, after its last reply to a client. It ensures
// that no election loses a write while the node is down; see policy.Currency.
func (k *Keeper) Finish(ctx context.Context) {
	rep := k.Replicator()
	log, ok := rep.(logHistory)
	if !ok {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.finished = true
	k.o.Lease.leading.Store(false)
	st, end, led := rep.Status(), log.FinalOffset(), k.term.Load()

	t := k.o.Table.Lock()
	t.MarkStopped(st, k.o.Table.Now())
	s := t.ShardOf(t.Self())
	primary := s != nil && s.Primary == t.Self()
	wrote := s != nil && len(s.Members) > 1 && t.Own().Tracks && !t.DataLost() && (primary || k.handedOver > 0)
	if wrote {
		if !primary {
			end = min(end, k.handedOver)
		}
		wroteIn := uint64(0)
		if led != nil && (!primary || led.epoch == s.Epoch) {
			if end = led.writesEnd(end); end > led.base {
				wroteIn = led.epoch
			}
		}
		t.SetFinalOffset(end, wroteIn)
		if primary && led != nil && led.epoch == s.Epoch {
			t.SetFinalState(finalState(log, led, s, end))
		}
	}
	_ = k.o.Table.Publish() // logged, and retried by the next save
	k.o.Table.Unlock()
	if !wrote {
		return
	}
	k.o.Flush(ctx)
	if led == nil {
		return
	}
	if err := k.recordFinalSet(ctx, log, led, end); err != nil {
		k.o.Logger.Info("cluster: the final in-sync set was not recorded; replicas that may lack writes will wait for this node", "err", err)
	}
}

// finalState describes the end of a term whose writes end at end.
func finalState(log logHistory, led *term, s *epoch.Shard, end uint64) topology.FinalState {
	f := topology.FinalState{Offset: end}
	if history := log.Terms(); len(history) > 0 {
		f.Term = history[len(history)-1].ID
	}
	f.Replicas = slices.DeleteFunc(slices.Clone(s.Members), func(id slotmap.NodeID) bool {
		return id == s.Primary || !led.hasAll(id, log.LastWritten(string(id)), end)
	})
	return f
}

// recordFinalSet reduces the in-sync set to the replicas that have the log up to end. It also
// records a complete set, which shows a stopped replica that it has missed nothing.
func (k *Keeper) recordFinalSet(ctx context.Context, log logHistory, led *term, end uint64) error {
	ctx, cancel := context.WithTimeout(ctx, finalGrantTimeout)
	defer cancel()
	for {
		r, behind, err := k.finalSet(log, led, end)
		if r == nil {
			return err
		}
		// Short attempts notice when the other voters shut down too.
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		_, err = k.o.Group.Propose(attempt, *r)
		cancel()
		if err == nil && len(behind) > 0 {
			k.o.Logger.Warn("cluster: replicas lack the last writes of this node, and will not be elected until it returns", "replicas", behind)
		}
		if err == nil || wake.Sleep(ctx, stepInterval) != nil {
			return err
		}
	}
}

// finalSet returns the request of recordFinalSet, or nil if it cannot be granted.
func (k *Keeper) finalSet(log logHistory, led *term, end uint64) (r *epoch.Request, behind []slotmap.NodeID, _ error) {
	t := k.o.Table.Lock()
	defer k.o.Table.Unlock()
	s := t.ShardOf(t.Self())
	if s == nil || s.Primary != t.Self() || s.Epoch != led.epoch {
		return nil, nil, nil
	}
	voters := t.Grants().Voters
	if down := slices.DeleteFunc(slices.Clone(voters), t.InContact); 2*len(down) >= len(voters) {
		return nil, nil, errNoQuorum
	}
	r = &epoch.Request{Op: epoch.OpInSync, Shard: s.ID, Expect: s.Epoch, Revision: s.Revision, Strict: true}
	for _, id := range s.Members {
		switch {
		case id == s.Primary:
		case led.hasAll(id, log.LastWritten(string(id)), end) && (s.Eligible(id) || t.ExcludesOnlyForLag()):
			r.InSync = append(r.InSync, id)
		default:
			behind = append(behind, id)
		}
	}
	return r, behind, nil
}

// revokeFinalSet must succeed before a term accepts writes. A stopped replica would otherwise take
// the in-sync set for proof that it lacks none, if this node then outlived the quorum.
func (k *Keeper) revokeFinalSet(ctx context.Context, want topology.Role) error {
	r := shared.Locked(k.o.Table, func(t *topology.Table) *epoch.Request {
		s := t.ShardOf(t.Self())
		if s == nil || s.Epoch != want.Epoch || !s.Strict || !t.Own().Tracks {
			return nil
		}
		r := &epoch.Request{Op: epoch.OpInSync, Shard: s.ID, Expect: s.Epoch, Revision: s.Revision}
		running := slices.DeleteFunc(slices.Clone(s.InSync), func(id slotmap.NodeID) bool { return !t.InContact(id) })
		switch {
		case len(running) == len(s.InSync):
			return nil
		case len(s.InSync) < len(s.Members)-1:
			r.InSync, r.Strict = running, true
		}
		return r
	})
	if r == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, finalGrantTimeout)
	defer cancel()
	if _, err := k.o.Group.Propose(ctx, *r); err != nil {
		return fmt.Errorf("revoke the final in-sync set: %w", err)
	}
	return nil
}
