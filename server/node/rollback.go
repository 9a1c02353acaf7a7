package node

import (
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// tailInterval is far shorter than repl-timeout, for which a primary holds the log of a replica
// that it has lost.
const tailInterval = time.Second

// guardTail holds the log that a rollback would need, from the start of a cluster node and from the
// end of its lease, until the node serves or has compared its history with its primary's.
func (r *Replication) guardTail() {
	n := r.node
	r.HoldTail()
	n.Go(func() {
		for wake.Sleep(n.ctx, tailInterval) == nil {
			primary := n.View().Self().Primary == ""
			if linked, _ := r.Link(); linked || primary && n.Cluster.Serving() || n.ResetStatus().State == ResetErasing {
				r.ReleaseTail()
			} else if primary {
				r.HoldTail()
			}
		}
	})
}
