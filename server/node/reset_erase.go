package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// resetWait limits how long an erasure waits for one event, such as a change of role or the
	// release of the log.
	resetWait = time.Minute
	resetPoll = 5 * time.Millisecond
	// damageWait is shorter, because corruption that remains is an error.
	damageWait = 10 * time.Second
)

// erase deletes what the node had from its cluster, and then erases all deleted data from the
// store, the log and the search indexes. It can be repeated after a failure at any point.
func (n *Node) erase() error {
	// The reset has checked that no restore needs the log, or the operator has accepted the gap.
	if n.Backup != nil {
		n.Backup.Abandon()
	}
	if err := n.UserStore.Unshare(); err != nil {
		return err
	}
	if n.Settings != nil {
		if err := n.Settings.Leave(); err != nil {
			return err
		}
	}
	if err := n.deleteReplicatedKeys(); err != nil {
		return err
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
	n.awaitRemovalOfDamage()
	if err := n.purgeStoreForReset(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(n.ctx, 10*resetWait)
	defer cancel()
	if err := n.Search.Purge(ctx); err != nil {
		return fmt.Errorf("search indexes: %w", err)
	}
	return nil
}

// deleteReplicatedKeys deletes the keys of a former replica.
func (n *Node) deleteReplicatedKeys() error {
	if !n.reset.replicaKeys.Load() {
		return nil
	}
	if err := n.awaitForReset("the end of replication", func() bool { return !n.CurrentStore().Following() }); err != nil {
		return err
	}
	if err := n.flushAll(); err != nil {
		return err
	}
	// From here on, any key belongs to a later use of the node, which a restart must not delete.
	if err := n.CurrentStore().Log().Sync(); err != nil {
		return err
	}
	n.recordReset(false)
	return nil
}

func (n *Node) awaitForReset(event string, done func() bool) error {
	ctx, cancel := context.WithTimeoutCause(n.ctx, resetWait, errResetTimeout(event))
	defer cancel()
	for !done() {
		n.reset.detail.Store(new("waiting for " + event))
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
	if len(n.View().Self().Slots) > 0 {
		return errors.New("it has been assigned slots since")
	}
	if err := txn.FlushAll(); err != nil {
		return err
	}
	return txn.Commit()
}

// awaitRemovalOfDamage gives the store time to notice that a flush has removed the data of its
// corrupt files. If a file stays corrupt, the purge names it.
func (n *Node) awaitRemovalOfDamage() {
	ctx, cancel := context.WithTimeout(n.ctx, damageWait)
	defer cancel()
	affectsData := func(d engine.Damage) bool { return len(d.Slots) > 0 }
	for slices.ContainsFunc(n.CurrentStore().Health().Damage, affectsData) {
		if wake.Sleep(ctx, resetPoll) != nil {
			return
		}
	}
}

// purgeStoreForReset purges the store, and gives up if that waits for one event for resetWait.
func (n *Node) purgeStoreForReset() error {
	ctx, cancel := context.WithCancelCause(n.ctx)
	defer cancel(nil)
	waiting, stop := "", func() bool { return false }
	defer func() { stop() }()
	_, err := n.CurrentStore().Purge(ctx, func(p engine.PurgeProgress) {
		n.reset.progress.Add(1)
		if p.Waiting == "" {
			n.reset.detail.Store(nil)
		} else {
			n.reset.detail.Store(new("waiting for " + p.Waiting))
		}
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
