package node

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/wake"
)

// A node that leaves its cluster erases its values before CLUSTER RESET replies (reset_erase.go).
// The reply can be lost and the node can crash, so a file marks a reset until its erasure is
// complete, INFO reports that, and the next start resumes it. The file is written before the node
// leaves, so it applies only to a node that has no peers and no slots.
//
// Rollback files stay, because they may hold the only copy of some writes.

const (
	resetFile = "RESETTING"
	// The contents of resetFile. With any other content than resetDeletesKeys, no key is deleted.
	resetDeletesKeys = "delete the keys of a former replica, and erase the deleted data\n"
	resetKeepsKeys   = "erase the deleted data\n"
)

// The values of ResetStatus.State.
const (
	ResetNone       = "none"
	ResetErasing    = "erasing"
	ResetUnfinished = "unfinished" // the last erasure has failed
)

// ResetStatus reports whether the node may still have values that a reset should have erased.
type ResetStatus struct {
	State string
	// Progress increases whenever an erasure advances. It has no unit.
	Progress int64
	// Detail is the event that the erasure waits for, or the cause of its failure.
	Detail string
}

// resetState tracks the erasures of CLUSTER RESET.
type resetState struct {
	mu          wake.Mutex   // serializes erasures
	running     atomic.Int32 // the resets that have begun, but not finished
	unfinished  atomic.Bool
	replicaKeys atomic.Bool // the keys are those of a former replica, and have yet to be deleted
	progress    atomic.Int64
	detail      atomic.Pointer[string]
}

// ResetStatus returns the state of the last reset.
func (n *Node) ResetStatus() ResetStatus {
	s := ResetStatus{State: ResetNone, Progress: n.reset.progress.Load()}
	switch {
	case n.reset.running.Load() > 0:
		s.State = ResetErasing
	case n.reset.unfinished.Load() && n.inNoCluster():
		s.State = ResetUnfinished
	}
	if detail := n.reset.detail.Load(); detail != nil {
		s.Detail = *detail
	}
	return s
}

// inNoCluster reports whether the node is in the state in which a reset leaves it.
func (n *Node) inNoCluster() bool {
	v := n.View()
	return len(v.Nodes()) == 1 && v.Self().Primary == "" && len(v.Self().Slots) == 0
}

// hasReplicaKeys reports whether a reset deletes the node's keys.
func (n *Node) hasReplicaKeys() bool {
	return n.View().Self().Primary != "" || n.reset.replicaKeys.Load() && n.inNoCluster()
}

// CheckReset returns an error if this node is a primary with keys. The store must be pinned.
func (n *Node) CheckReset() error {
	if !n.hasReplicaKeys() && n.HasKeys() {
		return errors.New("CLUSTER RESET can't be called with master nodes containing keys")
	}
	return nil
}

// Reset is one run of CLUSTER RESET.
type Reset struct {
	n     *Node
	begun bool
}

// NewReset returns a reset that has not begun.
func (n *Node) NewReset() *Reset { return &Reset{n: n} }

// Begin is the check for Cluster.Leave. The store must be pinned.
func (r *Reset) Begin() error {
	if err := r.n.CheckReset(); err != nil {
		return err
	}
	r.begun = true
	r.n.reset.running.Add(1)
	r.n.recordReset(r.n.hasReplicaKeys())
	return nil
}

// Finish erases the node's data, given the results of Cluster.Leave. It must be called even if that
// has failed. The store must not be pinned.
func (r *Reset) Finish(replica bool, err error) error {
	if !r.begun {
		return err
	}
	n := r.n
	defer n.reset.running.Add(-1)
	n.reset.mu.Lock()
	defer n.reset.mu.Unlock()
	if err != nil && !n.inNoCluster() {
		n.clearReset()
		return err
	}
	if replica && !n.reset.replicaKeys.Load() { // it has become one since Begin
		n.recordReset(true)
	}
	if err == nil {
		n.reset.detail.Store(nil)
		err = n.erase()
	}
	if err != nil {
		n.reset.unfinished.Store(true) // a concurrent reset may have cleared it
		n.reset.detail.Store(new(err.Error()))
		return fmt.Errorf("the node has left its cluster, but failed to erase its data: %w. Repeat CLUSTER RESET, "+
			"or stop the node and delete its data directory", err)
	}
	n.clearReset()
	if n.Rollbacks.Status().Bytes > 0 {
		n.Logger.Warn("the node was reset, but its rollback files still contain values; load or delete them")
	}
	return nil
}

// ResumeReset continues an erasure that the last run has left unfinished. Call it after StartBackup
// and ShareSettings, and before clients are served.
func (n *Node) ResumeReset() {
	if _, err := n.fs.Stat(n.resetPath()); err != nil || n.Cluster == nil {
		return
	}
	if !n.inNoCluster() { // it has not left, or has joined a cluster since
		n.clearReset()
		return
	}
	content, _ := fsutil.ReadFile(n.fs, n.resetPath()) // if it is unreadable, the keys stay
	n.reset.replicaKeys.Store(string(content) == resetDeletesKeys)
	n.reset.running.Add(1)
	n.Logger.Warn("resuming the erasure of an interrupted reset")
	n.Go(func() {
		if err := (&Reset{n: n, begun: true}).Finish(false, nil); err != nil && n.ctx.Err() == nil {
			n.Logger.Error("failed to resume the reset", "err", err)
		}
	})
}

func (n *Node) resetPath() string { return n.fs.PathJoin(n.Config.Dir(), resetFile) }

// recordReset marks a reset as unfinished.
func (n *Node) recordReset(replicaKeys bool) {
	n.reset.unfinished.Store(true)
	n.reset.replicaKeys.Store(replicaKeys)
	content := resetKeepsKeys
	if replicaKeys {
		content = resetDeletesKeys
	}
	// A node whose disk is full or failing must still be able to leave its cluster.
	if err := fsutil.ReplaceFile(n.fs, n.resetPath(), []byte(content)); err != nil {
		n.Logger.Warn("failed to record the reset; a restart will not resume its erasure", "err", err)
	}
}

func (n *Node) clearReset() {
	n.reset.unfinished.Store(false)
	n.reset.replicaKeys.Store(false)
	if n.fs.Remove(n.resetPath()) == nil { // a file that remains only causes another erasure
		_ = fsutil.SyncDir(n.fs, n.Config.Dir())
	}
}
