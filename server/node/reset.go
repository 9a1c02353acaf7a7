package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/wake"
)

// A node that leaves its cluster erases all values from its data directory before CLUSTER RESET
// replies. The reply can be lost and the node can crash, so a file marks a reset until its erasure
// is complete, and INFO reports that.

const (
	resetFile = "RESETTING"
	// resetWait limits how long an erasure waits for one event, such as a change of role or the
	// release of the log.
	resetWait = time.Minute
	resetPoll = 5 * time.Millisecond
)

// The values of ResetState.
const (
	ResetNone       = "none"
	ResetErasing    = "erasing"
	ResetUnfinished = "unfinished" // the last reset has failed, or was interrupted
)

// resetState tracks the erasures of CLUSTER RESET.
type resetState struct {
	mu         wake.Mutex // serializes erasures
	erasing    atomic.Int32
	unfinished atomic.Bool
}

func (n *Node) resetPath() string { return n.fs.PathJoin(n.Config.Dir(), resetFile) }

func (n *Node) loadResetState() {
	_, err := n.fs.Stat(n.resetPath())
	n.reset.unfinished.Store(err == nil)
}

// ResetState reports whether the node may still have values that a reset should have erased.
func (n *Node) ResetState() string {
	switch {
	case n.reset.erasing.Load() > 0:
		return ResetErasing
	case n.reset.unfinished.Load():
		return ResetUnfinished
	}
	return ResetNone
}

// CheckReset returns an error if a reset would lose data. The store must be pinned.
func (n *Node) CheckReset(hard bool) error {
	if n.View().Self().Primary == "" && n.HasKeys() {
		return errors.New("CLUSTER RESET can't be called with master nodes containing keys")
	}
	return n.checkRollbacksErasable(hard)
}

func (n *Node) checkRollbacksErasable(hard bool) error {
	if hard || n.Rollbacks.Status().Bytes == 0 {
		return nil
	}
	return errors.New("this node has rollback files, which may hold the only copy of some writes. " +
		"Move them out of the data directory, or erase them with CLUSTER RESET HARD")
}

// BeginReset marks a reset as unfinished. It must precede the node's departure from its cluster.
func (n *Node) BeginReset() {
	n.reset.unfinished.Store(true)
	if err := fsutil.ReplaceFile(n.fs, n.resetPath(), []byte("a reset has yet to erase the data\n")); err != nil {
		n.Logger.Warn("failed to record the reset; a restart will not report whether its erasure is complete", "err", err)
	}
}

// FinishReset deletes the keys of a former replica, and erases all deleted data from the store, the
// log, the search indexes and the rollback files. The store must not be pinned.
func (n *Node) FinishReset(replica, hard bool) error {
	n.reset.erasing.Add(1)
	defer n.reset.erasing.Add(-1)
	n.reset.mu.Lock()
	defer n.reset.mu.Unlock()
	if err := n.erase(replica, hard); err != nil {
		return fmt.Errorf("the node has left its cluster, but failed to erase its data: %w. Repeat CLUSTER RESET, "+
			"or stop the node and delete its data directory", err)
	}
	n.reset.unfinished.Store(false)
	_ = n.fs.Remove(n.resetPath()) // if it remains, a tool repeats the reset after the next start
	return nil
}

func (n *Node) erase(replica, hard bool) error {
	if replica {
		if err := n.awaitForReset("the end of replication", func() bool { return !n.CurrentStore().Following() }); err != nil {
			return err
		}
		if err := n.flushAll(); err != nil {
			return err
		}
	}
	if err := n.Search.ForgetTemporaries(); err != nil {
		return err
	}
	// A flush leaves the slots that are being imported. Their migrations fail, and then drop them.
	if err := n.awaitForReset("the end of a slot import", func() bool { return len(n.CurrentStore().Importing()) == 0 }); err != nil {
		return err
	}
	n.Search.EndCursors()
	purgeHost{n}.ClearMemory()
	n.Replication.ReleaseTail()
	if err := n.Replication.DiscardCopies(); err != nil {
		return err
	}
	if err := n.purgeStoreForReset(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(n.ctx, 10*resetWait)
	defer cancel()
	if err := n.Search.Purge(ctx); err != nil {
		return fmt.Errorf("search indexes: %w", err)
	}
	if err := n.checkRollbacksErasable(hard); err != nil { // the last sync may have saved one
		return err
	}
	_, err := n.Rollbacks.Erase()
	return err
}

func (n *Node) awaitForReset(event string, done func() bool) error {
	ctx, cancel := context.WithTimeoutCause(n.ctx, resetWait, errResetTimeout(event))
	defer cancel()
	for !done() {
		if wake.Sleep(ctx, resetPoll) != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

func errResetTimeout(event string) error {
	return fmt.Errorf("timed out after %v of waiting for %s", resetWait, event)
}

func (n *Node) flushAll() error {
	n.PinStore()
	defer n.UnpinStore()
	txn := n.Store.NewTxn()
	defer txn.Discard()
	txn.LockWorld()
	if err := txn.FlushAll(); err != nil {
		return err
	}
	return txn.Commit()
}

// purgeStoreForReset purges the store, and gives up if that waits for one event for resetWait.
func (n *Node) purgeStoreForReset() error {
	ctx, cancel := context.WithCancelCause(n.ctx)
	defer cancel(nil)
	waiting, stop := "", func() bool { return false }
	defer func() { stop() }()
	_, err := n.CurrentStore().Purge(ctx, func(p engine.PurgeProgress) {
		if p.Waiting == waiting {
			return
		}
		stop()
		if waiting = p.Waiting; waiting != "" {
			stop = time.AfterFunc(resetWait, func() { cancel(errResetTimeout(p.Waiting)) }).Stop
		}
	})
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
