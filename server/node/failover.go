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
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication"
	"github.com/cairndb/cairn/server/internal/clients"
)

// FAILOVER swaps the roles of a standalone primary and one of its replicas. Writes are paused until
// a replica has caught up. That replica is promoted, and this node becomes its replica. Only then
// do the paused writes resume, and they are rejected as on any replica. So both nodes have every
// accepted write, unless the operator forces or aborts the failover.
//
//	waiting ─▶ promoting ─▶ following ─▶ done, as a replica
//	   │           │
//	   └───────────┴─ timed out, rejected, aborted ─▶ done, as a primary

// Successor specifies the replica to promote.
type Successor struct {
	Host    string // "" for the first replica that catches up
	Port    int
	Timeout time.Duration // how long to wait for the replica; 0 for no limit
	Force   bool          // promote it after Timeout even if it is behind
}

func (s Successor) address() string { return net.JoinHostPort(s.Host, strconv.Itoa(s.Port)) }

type failoverStage uint8

const (
	failoverOver failoverStage = iota
	failoverWaiting
	failoverPromoting
	failoverFollowing
)

// Failover is the state of the failover in progress, if any.
type Failover struct {
	// roleMu serializes changes of the role, and is acquired before mu.
	roleMu wake.Mutex

	mu     sync.Mutex
	stage  failoverStage
	cancel context.CancelFunc
}

// State returns the failover stage as INFO reports it, or "" if there is no failover.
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
	failoverPollInterval = 5 * time.Millisecond
	// promotionRetry is the delay between attempts to reach the replica, and promotionTimeout the
	// time limit for each attempt.
	promotionRetry   = 200 * time.Millisecond
	promotionTimeout = 5 * time.Second
	// promotionLimit is the total time that writes stay paused while waiting for the replica's
	// reply.
	promotionLimit = 10 * time.Second
)

// StartFailover starts a failover. It returns false if one is already in progress.
func (n *Node) StartFailover(to Successor) bool {
	f := &n.Failover
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stage != failoverOver {
		return false
	}
	ctx, cancel := context.WithCancel(n.ctx)
	f.stage, f.cancel = failoverWaiting, cancel
	n.Clients.PauseForFailover(time.Now().Add(clients.Unlimited), true)
	n.Go(func() {
		defer cancel()
		if err := n.failOver(ctx, to); err != nil && n.endFailover(ctx) {
			notice.Log(n.Logger, "failover failed; this node remains the primary", "err", err)
		}
	})
	return true
}

// AbortFailover aborts the failover in progress. It returns false if there is none that can be
// aborted. A replica whose promotion has already been requested may still become a primary.
func (n *Node) AbortFailover() bool {
	f := &n.Failover
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stage == failoverOver || f.stage == failoverFollowing {
		return false
	}
	f.cancel()
	f.stage = failoverOver
	n.Clients.EndFailoverPause()
	notice.Log(n.Logger, "failover aborted; verify that the replica has not also become a primary")
	return true
}

// advance moves to the given stage, unless the failover was aborted.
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

// endFailover resumes writes. It returns false if an abort has already done so.
func (n *Node) endFailover(ctx context.Context) bool {
	f := &n.Failover
	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	f.stage = failoverOver
	n.Clients.EndFailoverPause() // under the lock, or it could end the pause of the next failover
	return true
}

func (n *Node) failOver(ctx context.Context, to Successor) error {
	to, err := n.awaitSuccessor(ctx, to)
	if err != nil {
		return err
	}
	// The role is saved first, or a crash after the promotion would leave two primaries.
	err = n.changeRole(to.Host, to.Port, func() error {
		if err := n.advance(ctx, failoverPromoting); err != nil {
			return err
		}
		notice.Log(n.Logger, "failover: promoting replica", "replica", to.address())
		if err := n.promote(ctx, to); err != nil {
			return err
		}
		if err := n.advance(ctx, failoverFollowing); err != nil {
			return err
		}
		return n.Replication.ReplicaOf(to.Host, to.Port)
	})
	if err != nil {
		return err
	}
	n.endFailover(ctx)
	return nil
}

var errBehind = errors.New("no replica caught up before the timeout")

// awaitSuccessor returns the replica to promote. It has all writes, unless the failover is forced.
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
	defer n.Replication.Acks().Request(replication.Written)()
	for {
		if found, ok := n.successor(to, end, pausedAt); ok {
			return found, nil
		}
		if wake.Sleep(wait, failoverPollInterval) == nil {
			continue
		}
		if to.Force && ctx.Err() == nil {
			return to, nil
		}
		return to, errBehind
	}
}

// successor finds the requested replica, or any replica, that has the log up to end. The replica
// must have responded since writes were paused, because a hung replica may have acknowledged
// everything earlier.
func (n *Node) successor(to Successor, end engine.Offset, pausedAt time.Time) (Successor, bool) {
	// Measured before the lags, so that a delay in between cannot make an old response look new.
	paused := time.Since(pausedAt)
	for _, r := range n.Replication.Status().Replicas {
		responsive := r.State == replication.Online && r.Lag < paused
		if responsive && r.Written >= end && (to.Host == "" || to.Host == r.Address && to.Port == r.Port) {
			to.Host, to.Port = r.Address, r.Port
			return to, true
		}
	}
	return to, false
}

// endOfWrites waits for writes in progress and returns the end of the log. The caller must have
// paused new writes.
func (n *Node) endOfWrites() engine.Offset {
	defer n.killSlowScripts()()
	n.PinStore()
	defer n.UnpinStore()
	txn := n.Store.NewTxn()
	defer txn.Discard()
	txn.LockWorld()
	return n.Store.End()
}

// promote makes a replica a primary. Without a reply the outcome is unknown, so the idempotent
// request is retried for up to promotionLimit.
func (n *Node) promote(ctx context.Context, to Successor) error {
	ctx, cancel := context.WithTimeout(ctx, promotionLimit)
	defer cancel()
	for {
		err := n.requestPromotion(ctx, to.address())
		if err == nil || errors.Is(err, errPeerRejected) {
			return err
		}
		n.Logger.Warn("failover: no reply from the replica; retrying", "replica", to.address(), "err", err)
		if wake.Sleep(ctx, promotionRetry) != nil {
			return fmt.Errorf("promotion not confirmed; verify that the replica has not also become a primary: %w", err)
		}
	}
}

func (n *Node) requestPromotion(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, promotionTimeout)
	defer cancel()
	peer, err := n.dialPeer(ctx, addr)
	if err != nil {
		return err
	}
	defer peer.Close()
	// Do not send the request to a hung replica: it would become a primary when it resumes.
	if _, err := peer.Do("PING"); err != nil {
		return err
	}
	_, err = peer.call("REPLICAOF", "NO", "ONE")
	return err
}
