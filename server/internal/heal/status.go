package heal

import (
	"cmp"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster"
)

// A Phase is what a scrub is doing.
type Phase string

// The phases.
const (
	PhaseIdle      Phase = "idle"
	PhaseFiles     Phase = "files"
	PhaseComparing Phase = "comparing"
)

// A State is what a node is doing about a disk fault.
type State string

// The states.
const (
	StateNone        State = "none"
	StateWaiting     State = "waiting" // the node acts as soon as it can
	StateHandingOver State = "handing-over"
	StateFetching    State = "fetching"
	StateManual      State = "manual" // an operator must act
)

// Progress counts the bytes of a pass or repair.
type Progress struct{ Done, Total int64 }

// Recovery describes the response to the current fault.
type Recovery struct {
	State State
	// Reason explains StateWaiting and StateManual.
	Reason string
	Progress
}

// Running reports whether a handover or repair is in progress.
func (r Recovery) Running() bool { return r.State == StateHandingOver || r.State == StateFetching }

// Blocked reports whether the node has a fault on which it cannot act now.
func (r Recovery) Blocked() bool { return r.State == StateWaiting || r.State == StateManual }

// Counters count from the start of the process.
type Counters struct{ Handovers, Repairs, FailedRepairs, ScrubbedBytes int64 }

// Status is a snapshot of a Healer.
type Status struct {
	Phase Phase
	// Progress, FoundFiles, Uncompared and Error are those of the current or last pass.
	Progress
	FoundFiles []string
	Uncompared int
	Error      string
	// Completed is the end of the last complete pass, or zero. Age is the time since then, or since
	// the node's first start.
	Completed time.Time
	Age       time.Duration

	CorruptFiles []string
	// Damaged holds the slots that may have unreadable keys.
	Damaged Slots
	// Different holds the slots in which this node differs from its primary or from a replica.
	Different         Slots
	DifferentReplicas []Difference

	Recovery Recovery
	History  []Event
	Counters
}

// Status returns the current state. It does not wait for the disk.
func (h *Healer) Status() *Status {
	c, replica := h.condition(), h.isReplica()
	h.mu.Lock()
	defer h.mu.Unlock()
	r := &h.record
	st := &Status{
		Phase: PhaseIdle, Progress: h.scrubbed, FoundFiles: slices.Clone(r.Found), Uncompared: r.Uncompared.Len(), Error: r.Error,
		Completed: r.Completed, Age: max(0, time.Since(cmp.Or(r.Completed, r.Created))),
		CorruptFiles: slices.Concat(c.files, c.segments), Damaged: c.damaged, Different: h.owned(r.Differences.slots()),
		Recovery: h.recovery, History: slices.Clone(r.History), Counters: h.counters,
	}
	if h.pass != nil {
		st.Phase = h.pass.phase
	}
	if st.Recovery.State == StateNone && c.storage() != cluster.StorageOK {
		st.Recovery = Recovery{State: StateWaiting, Reason: "the fault has just been found"}
	}
	for _, d := range r.Differences {
		if d.Slots = h.owned(d.Slots); !replica && d.ID != primaryID && !d.Slots.empty() {
			st.DifferentReplicas = append(st.DifferentReplicas, d)
		}
	}
	return st
}
