package lifecycle

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster"
)

// checkArchived records a problem if a node that is down may have the only copy of log that the
// backup lacks. A running node is asked instead; see forget.
func (o *Operator) checkArchived(p *Plan, v *view, n *node) {
	backsUp := func(m *node) bool { return m.fields["backup_archived_offset"] != "" }
	if n.live() || errors.Is(n.err, errSuperseded) || !slices.ContainsFunc(v.nodes, backsUp) {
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
	unarchived := err != nil && strings.Contains(err.Error(), cluster.ErrUnarchived.Error())
	if !unarchived || !o.Force || n.fields["backup_last_error"] == "" {
		return err
	}
	if err := o.send(ctx, n.state.Addr, "CLUSTER", "RESET", "HARD"); err != nil {
		return err
	}
	o.Logf("Warning: discarded the unarchived log of %s, so point-in-time recovery has a gap: %s", n, n.fields["backup_last_error"])
	return o.send(ctx, on.state.Addr, "CLUSTER", "FORGET", n.ID)
}
