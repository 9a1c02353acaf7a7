package lifecycle

import (
	"context"
	"strings"

	"github.com/cairndb/cairn/cluster"
)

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
