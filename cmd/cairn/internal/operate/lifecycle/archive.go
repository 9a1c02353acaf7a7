package lifecycle

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/wire"
)

func (n *node) backsUp() bool { return n.fields["backup_archived_offset"] != "" }

// checkArchived records a problem if a node that is down may have the only copy of log that the
// backup lacks. A running node is asked instead; see forget.
func (o *Operator) checkArchived(p *Plan, v *view, n *node) {
	if n.live() || errors.Is(n.err, errSuperseded) || !slices.ContainsFunc(v.nodes, (*node).backsUp) {
		return
	}
	const risk = "%s is down, and may have log that the backup lacks, because %s. Start it, so that it archives that log. " +
		"Without it, a period may not be restorable"
	switch primary := v.byID(v.shardOf(n)); {
	case primary == n && n.Slots == 0:
		o.rejectUnlessForced(p, risk, n, "it has not joined another shard, as a drained primary does once its log is archived")
	case primary != nil && primary.fields["backup_lacks_log"] == "1":
		o.rejectUnlessForced(p, risk, n, "its primary lacks that log too")
	}
}

// forget makes one node forget another. It rejects that while the other has the only copy of
// log that the backup lacks. If the storage is failing, Force abandons that log.
func (o *Operator) forget(ctx context.Context, on, n *node) error {
	err := o.send(ctx, on.state.Addr, "CLUSTER", "FORGET", n.ID)
	if !isUnarchived(err) || !o.mayDiscardLog(n) {
		return err
	}
	// The erasure may fail, or outlast the request. The node must be forgotten regardless, and
	// Operator.reset reports the outcome afterwards.
	if err := o.send(ctx, n.state.Addr, "CLUSTER", "RESET", "HARD"); err != nil {
		if now := o.client(o.Access).Node(ctx, n.state.Addr); now.Err != nil || now.Self().ID == n.ID {
			return err
		}
	}
	o.reportDiscardedLog(n)
	return o.send(ctx, on.state.Addr, "CLUSTER", "FORGET", n.ID)
}

// mayDiscardLog reports whether a node's unarchived log may be abandoned. If the storage is only
// behind, waiting saves that log.
func (o *Operator) mayDiscardLog(n *node) bool { return o.Force && n.fields["backup_last_error"] != "" }

func (o *Operator) reportDiscardedLog(n *node) {
	o.Logf("Warning: discarded the unarchived log of %s, so point-in-time recovery has a gap: %s", n, n.fields["backup_last_error"])
}

func isUnarchived(err error) bool {
	return err != nil && strings.Contains(err.Error(), cluster.ErrUnarchived.Error())
}

// confirmArchived returns an error if a former primary that the cluster has forgotten has log that
// the backup lacks. CLUSTER FORGET cannot ask a node that has failed, and a hard reset does not
// check. A soft reset does, and its other rejections concern the keys, which checkCopies covers.
func (o *Operator) confirmArchived(ctx context.Context, n *node) error {
	if !n.backsUp() || n.state.Self().Primary != "" || len(n.state.Peers()) <= 1 {
		return nil
	}
	err := o.send(ctx, n.state.Addr, "CLUSTER", "RESET", "SOFT")
	if isUnarchived(err) && o.mayDiscardLog(n) {
		o.reportDiscardedLog(n)
		return nil
	}
	if isUnarchived(err) || !errors.As(err, new(wire.ReplyError)) {
		return err
	}
	return nil
}
