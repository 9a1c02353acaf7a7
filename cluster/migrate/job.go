package migrate

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// Status describes a job, as reported by CLUSTER GETSLOTMIGRATIONS.
type Status struct {
	Name           slotmap.NodeID
	Export         bool
	Slots          *slotmap.Set
	Source, Target slotmap.NodeID
	// Created, Updated and Acked are the times of the job's start, its last state change, and the
	// last message from the other side.
	Created, Updated, Acked time.Time
	State                   State
	Message                 string
	// Remaining estimates the bytes still to be sent. Sent counts the bytes sent, and Moved the
	// slots completed.
	Remaining, Sent int64
	Moved           int
	// Paused is the longest time for which the source suspended commands.
	Paused time.Duration
}

// Operation returns EXPORT or IMPORT.
func (s *Status) Operation() string {
	if s.Export {
		return "EXPORT"
	}
	return "IMPORT"
}

// job is one side's view of a slot migration.
type job struct {
	name           slotmap.NodeID
	exporting      bool
	slots          *slotmap.Set
	source, target slotmap.NodeID
	created        time.Time
	ctx            context.Context // for an export, canceled by the operator
	stop           context.CancelCauseFunc

	acked           atomic.Int64 // wake.Nanos
	sent, remaining atomic.Int64
	moved           atomic.Int64
	paused          atomic.Int64

	mu struct {
		sync.Mutex
		state   State
		updated time.Time
		message string
	}
}

var errCancelled = errors.New("cancelled by CLUSTER CANCELSLOTMIGRATIONS")

func newJob(name slotmap.NodeID, exporting bool, slots *slotmap.Set, source, target slotmap.NodeID) *job {
	j := &job{name: name, exporting: exporting, slots: slots, source: source, target: target, created: time.Now()}
	j.mu.updated = j.created
	j.touch()
	j.ctx, j.stop = context.WithCancelCause(context.Background())
	if !exporting {
		j.mu.state = WaitingForAck
	}
	return j
}

func (j *job) touch() { j.acked.Store(wake.Nanos()) }

func (j *job) set(state State, message string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.state != state || j.mu.message != message {
		j.mu.state, j.mu.message, j.mu.updated = state, message, time.Now()
	}
}

func (j *job) ended() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.state.Ended()
}

func (j *job) status() Status {
	j.mu.Lock()
	defer j.mu.Unlock()
	return Status{
		Name: j.name, Export: j.exporting, Slots: j.slots, Source: j.source, Target: j.target,
		Created: j.created, Updated: j.mu.updated, Acked: time.Unix(0, j.acked.Load()), State: j.mu.state, Message: j.mu.message,
		Remaining: j.remaining.Load(), Sent: j.sent.Load(), Moved: int(j.moved.Load()),
		Paused: time.Duration(j.paused.Load()),
	}
}

// rangesText formats a set as in CLUSTER GETSLOTMIGRATIONS.
func rangesText(set *slotmap.Set) string {
	var b strings.Builder
	for i, r := range set.Ranges() {
		if i > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(fullRange(r))
	}
	return b.String()
}

// SlotRanges formats the job's slots as in CLUSTER GETSLOTMIGRATIONS.
func (s *Status) SlotRanges() string { return rangesText(s.Slots) }

// fullRange formats a range as "first-last", even for a single slot.
func fullRange(r slotmap.Range) string {
	return strconv.Itoa(int(r.First)) + "-" + strconv.Itoa(int(r.Last))
}
