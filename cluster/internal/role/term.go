package role

import (
	"slices"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	wal "github.com/cairndb/cairn/engine/log"
)

// openingSize is the size of the log record that opens a term.
const openingSize = 80

// term describes the start of this node's term as a primary.
type term struct {
	epoch uint64
	// base covers all writes in the log that the term continues, and start is the end of the record
	// that opens it. previous is the start of the term before.
	previous, base, start uint64
	// complete lists the members that are known to have the log up to base.
	complete []slotmap.NodeID
}

// inherit completes the description from the history of the log that the term continues.
func (t *term) inherit(history []wal.Term, final topology.FinalState) {
	if len(history) > 0 {
		t.previous = history[len(history)-1].Start
	}
	// The final state holds until a later term contains more than its opening record.
	end := t.base
	for _, earlier := range slices.Backward(history) {
		if earlier.ID == final.Term && final.Offset <= end {
			t.base, t.complete = final.Offset, final.Replicas
			return
		}
		if earlier.Start+openingSize != end {
			return
		}
		end = earlier.Start
	}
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
