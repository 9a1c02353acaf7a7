package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/replication/throttle"
)

// A standalone primary changes places with one of its replicas (FAILOVER): writes wait until a
// replica has all of them, that one becomes a primary, and this node follows it. Only then do the
// writes go on, and are refused as those to any replica: no write is taken that one of the two
// lacks, unless the operator forces or aborts.
//
//	waiting ─▶ promoting ─▶ following ─▶ over, as a replica
//	   │           │
//	   └───────────┴─ time over, refused, aborted ─▶ over, as a primary

// Successor says which replica is to become the primary.
type Successor struct {
	Host    string // "" for the first that has everything
	Port    int
	Timeout time.Duration // for how long the replica is waited for, 0 for as long as it takes
	Force   bool          // it takes over when that time has passed, whatever it lacks
}

func (s Successor) address() string { return net.JoinHostPort(s.Host, strconv.Itoa(s.Port)) }

type failoverStage uint8

const (
	failoverOver failoverStage = iota
	failoverWaiting
	failoverPromoting
	failoverFollowing
)

// Failover is the failover under way, if there is one.
type Failover struct {
	mu     sync.Mutex
	stage  failoverStage
	cancel context.CancelFunc
}

// State is the stage of the failover in INFO's words, "" when there is none.
func (f *Failover) State() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch f.stage {
	case failoverOver:
		return ""
	case failoverWaiting:
		return "waiting-for-sync"
	}
	return "failover-in-progress"
}

const (
	failoverPace = 5 * time.Millisecond
	// promotionRetry is the pause between two tries to reach the replica, promotionTimeout what one
	// may take.
	promotionRetry   = 200 * time.Millisecond
	promotionTimeout = 5 * time.Second
	// promotionLimit is for how long writes wait for its answer in all.
	promotionLimit = 10 * time.Second
	// unlimited is how long writes may wait for a failover, or a stop, that nobody ends.
	unlimited = 365 * 24 * time.Hour
)

// StartFailover begins a failover; it returns false if one is under way.
func (n *Node) StartFailover(to Successor) bool {
	f := &n.Failover
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stage != failoverOver {
		return false
	}
	ctx, cancel := context.WithCancel(n.ctx)
	f.stage, f.cancel = failoverWaiting, cancel
	n.Clients.PauseForHandOver(time.Now().Add(unlimited), true)
	n.Go(func() {
		defer cancel()
		if err := n.failOver(ctx, to); err != nil && n.endFailover(ctx) {
			notice.Log(n.Logger, "the failover has ended, and this node stays a primary", "err", err)
		}
	})
	return true
}

// AbortFailover ends the failover under way; it returns false if there is none that can be ended. A
// replica that is just being told to take over may do so nevertheless.
func (n *Node) AbortFailover() bool {
	f := &n.Failover
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stage == failoverOver || f.stage == failoverFollowing {
		return false
	}
	f.cancel()
	f.stage = failoverOver
	n.Clients.LetGo()
	notice.Log(n.Logger, "the failover was aborted: see that the replica has not become a primary, too")
	return true
}

// advance leads to the next stage, unless the failover was aborted.
func (n *Node) advance(ctx context.Context, stage failoverStage) error {
	f := &n.Failover
	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	f.stage = stage
	return nil
}

// endFailover lets writes go on; it returns false if an abortion has done so.
func (n *Node) endFailover(ctx context.Context) bool {
	if n.advance(ctx, failoverOver) != nil {
		return false
	}
	n.Clients.LetGo()
	return true
}

func (n *Node) failOver(ctx context.Context, to Successor) error {
	to, err := n.awaitSuccessor(ctx, to)
	if err != nil {
		return err
	}
	if err := n.advance(ctx, failoverPromoting); err != nil {
		return err
	}
	notice.Log(n.Logger, "a replica becomes the primary in place of this node", "replica", to.address())
	if err := n.promote(ctx, to); err != nil {
		return err
	}
	if err := n.advance(ctx, failoverFollowing); err != nil {
		return err
	}
	if err := n.Replication.ReplicaOf(to.Host, to.Port); err != nil {
		return err
	}
	n.Config.SetReplicaOf(to.Host, to.Port)
	n.endFailover(ctx)
	return nil
}

var errBehind = errors.New("no replica has got everything in time")

// awaitSuccessor returns the replica that takes over, which has all that was written unless it is
// forced to.
func (n *Node) awaitSuccessor(ctx context.Context, to Successor) (Successor, error) {
	wait := ctx
	if to.Timeout > 0 {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(ctx, to.Timeout)
		defer cancel()
	}
	pausedAt := time.Now()
	end := n.endOfWrites()
	if _, err := n.CurrentStore().Log().Flush(); err != nil {
		return to, err
	}
	defer n.Replication.Acks().Ask(replication.Written)()
	for {
		if found, ok := n.successor(to, end, pausedAt); ok {
			return found, nil
		}
		if throttle.Sleep(wait, failoverPace) == nil {
			continue
		}
		if to.Force && ctx.Err() == nil {
			return to, nil
		}
		return to, errBehind
	}
}

// successor finds a replica that has the log up to end, the one that is asked for or any. It must
// have been heard since writes are held back: one that hangs may have acknowledged all before.
func (n *Node) successor(to Successor, end engine.Offset, pausedAt time.Time) (Successor, bool) {
	for _, r := range n.Replication.Status().Replicas {
		heard := r.State == replication.Online && r.Lag < time.Since(pausedAt)
		if heard && r.Written >= end && (to.Host == "" || to.Host == r.Address && to.Port == r.Port) {
			to.Host, to.Port = r.Address, r.Port
			return to, true
		}
	}
	return to, false
}

// endOfWrites returns the end of the log once the writes that have begun have ended. Further writes
// are held back by the caller.
func (n *Node) endOfWrites() engine.Offset {
	defer n.clearWay()()
	n.Enter()
	defer n.Leave()
	txn := n.Store.NewTxn()
	defer txn.Discard()
	txn.LockWorld()
	return n.Store.End()
}

// promote has a replica become a primary. Without an answer nobody knows whether it has, so it is
// asked again, which does no harm, for a while.
func (n *Node) promote(ctx context.Context, to Successor) error {
	ctx, cancel := context.WithTimeout(ctx, promotionLimit)
	defer cancel()
	for {
		err := n.tellPromotion(ctx, to.address())
		if err == nil || errors.Is(err, errPeerRefuses) {
			return err
		}
		n.Logger.Warn("failover: no answer from the replica", "replica", to.address(), "err", err)
		if throttle.Sleep(ctx, promotionRetry) != nil {
			return fmt.Errorf("see that the replica has not become a primary, too: %w", err)
		}
	}
}

func (n *Node) tellPromotion(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, promotionTimeout)
	defer cancel()
	peer, err := n.dialPeer(ctx, addr)
	if err != nil {
		return err
	}
	defer peer.Close()
	// One that hangs is not asked: it would become a primary when it goes on.
	if _, err := peer.Do("PING"); err != nil {
		return err
	}
	_, err = peer.ask("REPLICAOF", "NO", "ONE")
	return err
}
