package role

import (
	"slices"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	wal "github.com/cairndb/cairn/engine/log"
)

// term describes the start of this node's term as a primary.
type term struct {
	epoch uint64
	// base covers all writes in the log that the term continues, and start is the end of the record
	// that opens it. previous is the start of the term before.
	previous, base, start uint64
	// complete lists the members that are known to have the log up to base.
	complete []slotmap.NodeID
}

// newTerm describes a term that continues a log with the given history and end. source is the
// primary from which this node has that log, or empty after a restart.
func newTerm(at uint64, history []wal.Term, end uint64, source slotmap.NodeID, final topology.FinalState) term {
	t := term{epoch: at, base: end, start: end, complete: []slotmap.NodeID{source}}
	if len(history) == 0 {
		return t
	}
	last := history[len(history)-1]
	t.previous = last.Start
	if last.ID == final.Term && final.Offset <= end {
		t.base, t.complete = final.Offset, final.Replicas
	}
	return t
}

// writesEnd returns the offset that covers all writes in a log that ends at end.
func (t *term) writesEnd(end uint64) uint64 {
	if end <= t.start {
		return t.base
	}
	return end
}

// hasAll reports whether a replica has the log up to end. acked is the last offset that it has
// acknowledged to this process, or 0.
func (t *term) hasAll(id slotmap.NodeID, acked, end uint64) bool {
	if acked == 0 && slices.Contains(t.complete, id) {
		acked = t.base
	}
	return acked >= end
}
