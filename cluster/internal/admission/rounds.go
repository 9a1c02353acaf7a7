package admission

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// In a round, a node sends its ring to the members. Each saves the secrets, and answers with its
// own ring. An answer is therefore a confirmation.

const (
	roundInterval = 250 * time.Millisecond
	callTimeout   = 3 * time.Second
	maxCalls      = 8
	// warnAfterRounds is the number of rounds after which the pending members are logged.
	warnAfterRounds = 20
)

// run performs rounds until ctx is canceled.
func (k *Keeper) run(ctx context.Context) {
	var unfinished int
	confirmed := map[slotmap.NodeID]int{} // the number of secrets that each member has confirmed
	for wake.Sleep(ctx, roundInterval) == nil {
		switch own := k.own(); {
		case own.state == Closing:
			err := k.tryClosing(ctx, own)
			if unfinished++; unfinished == warnAfterRounds && k.own().state == Closing && ctx.Err() == nil {
				k.o.Logger.Warn("cluster: the bus stays open until all members have its secret; upgrade, start or forget them. "+
					"If this node has lost its secret, run CLUSTER MEET on it", "members", *k.pending.Load(), "err", err)
			}
		case len(own.secrets) > 1: // some members may have none in common
			uninformed := slices.DeleteFunc(k.members(), func(id slotmap.NodeID) bool { return confirmed[id] == len(own.secrets) })
			for id := range k.round(ctx, own, uninformed) {
				confirmed[id] = len(own.secrets)
			}
		default:
			unfinished = 0
			clear(confirmed)
		}
	}
}

// members returns the other members.
func (k *Keeper) members() (ids []slotmap.NodeID) {
	for _, n := range k.table.View().Nodes() {
		if !n.Myself {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// tryClosing performs a round with all members, and takes the next step that their answers allow.
func (k *Keeper) tryClosing(ctx context.Context, sent ring) error {
	answers := k.round(ctx, sent, k.members())
	_, err := k.change(func(r ring) ring {
		pending := slices.DeleteFunc(k.members(), func(id slotmap.NodeID) bool { return answers[id] != "" })
		k.pending.Store(&pending)
		switch {
		case k.alone(): // reset during the round
		case len(sent.secrets) > 0 && len(r.secrets) > 0 && len(pending) == 0:
			r.state = Closed
		case k.generates(answers):
			r = r.nonEmpty()
		}
		return r
	})
	return err
}

// generates reports whether this node has the lowest ID of those that want a secret. The others
// wait for it, so that there is usually only one.
func (k *Keeper) generates(answers map[slotmap.NodeID]State) bool {
	self := k.table.View().Self().ID
	return !slices.ContainsFunc(slices.Collect(maps.Keys(answers)), func(id slotmap.NodeID) bool {
		return id < self && answers[id] == Closing
	})
}

// round returns the states of the members that have confirmed own.
func (k *Keeper) round(ctx context.Context, own ring, members []slotmap.NodeID) map[slotmap.NodeID]State {
	answers := map[slotmap.NodeID]State{}
	var mu sync.Mutex
	var calls errgroup.Group
	calls.SetLimit(maxCalls)
	for _, id := range members {
		calls.Go(func() error {
			state, err := k.call(ctx, id, own)
			if err != nil {
				k.o.Logger.Debug("cluster: failed to share the bus secret", "node", id, "err", err)
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			answers[id] = state
			return nil
		})
	}
	_ = calls.Wait() // the calls log their errors
	return answers
}

func (k *Keeper) call(ctx context.Context, id slotmap.NodeID, own ring) (State, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := k.channel.Dial(ctx, id)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := peers.WriteFrame(conn, []byte(own.String())); err != nil {
		return "", err
	}
	return k.receive(id, conn)
}

func (k *Keeper) serve(from slotmap.NodeID, conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(callTimeout))
	if _, err := k.receive(from, conn); err != nil {
		k.o.Logger.Debug("cluster: failed to receive the bus secret", "node", from, "err", err)
		return
	}
	_ = peers.WriteFrame(conn, []byte(k.own().String()))
}

// receive reads a member's ring, saves its secrets, and returns its state.
func (k *Keeper) receive(from slotmap.NodeID, conn net.Conn) (State, error) {
	text, err := peers.ReadFrame(conn)
	if err != nil {
		return "", err
	}
	theirs, err := parseRing(string(text))
	if err != nil {
		return "", err
	}
	var known bool
	_, err = k.change(func(r ring) ring {
		if known = k.knows(from); !known { // this node may have been reset in the meantime
			return r
		}
		return r.with(theirs.secrets)
	})
	if err == nil && !known {
		err = peers.ErrUnknownNode
	}
	return theirs.state, err
}
