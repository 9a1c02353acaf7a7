package lifecycle

import (
	"context"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// archiveTimeout limits how long unreachable backup storage delays the removal of a shard.
const archiveTimeout = 30 * time.Second

// archiveLog makes a drained primary upload the rest of its log, which point-in-time recovery needs
// for the shard's last seconds. A primary that becomes a replica does so automatically.
func (o *Operator) archiveLog(ctx context.Context, n *node) {
	if !n.live() || n.Primary != "" {
		return
	}
	for deadline := time.Now().Add(min(o.Wait, archiveTimeout)); ; {
		state := o.client(o.Access).Node(ctx, n.state.Addr)
		fields, err := state.Fields(), state.Err
		if err == nil {
			if s := fields["backup_state"]; s == "" || s == "off" {
				return
			}
			if err = o.send(ctx, state.Addr, "CAIRN.CUT", "ARCHIVED", fields["master_replid"], fields["master_repl_offset"]); err == nil {
				return
			}
		}
		if strings.Contains(err.Error(), "NOPERM") || time.Now().After(deadline) || wake.Sleep(ctx, pollInterval) != nil {
			o.Logf("Warning: failed to archive the end of the log of %s, so point-in-time recovery may have a gap: %v", n, err)
			return
		}
	}
}
