// Package changes follows the change feed of a node or cluster. It merges the replies of
// CAIRN.CHANGES from all primaries into one sequence of events, with a cursor from which it can
// resume. docs/reference/changes.md defines the events and their guarantees.
//
// One goroutine owns all state, and works in rounds: it sends a request to each idle shard, and
// turns the replies that have arrived into events. Requests run on other goroutines (link.go). Each
// slot is accepted from one shard at a time, and is scanned whenever that shard changes (shard.go).
package changes

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/server/wire"
)

// The values of Options.From other than a cursor.
const (
	FromStart = "start" // all existing keys, and then their changes
	FromNow   = "now"   // only later changes
)

// Options configures Follow.
type Options struct {
	Selection
	// From is FromStart, FromNow, or the cursor of a checkpoint.
	From string
	// Once ends the feed at the first checkpoint that covers all earlier writes.
	Once bool
	// Resync scans the slots of a shard whose position is too old, instead of failing.
	Resync bool
	// Payloads delivers a value that the node has sent as a DUMP payload in that form.
	Payloads bool
	// Interval is the longest time between two checkpoints; defaultInterval if it is 0.
	Interval time.Duration
	// Stale, if set, returns keys that the consumer wants to receive again. Each gets an OpSet or
	// an OpDelete, or is covered by a resync. Stale is called between events, and directly before
	// each checkpoint, whose cursor remembers the keys. It should hold back those beyond room if it
	// can.
	Stale func(room int) []Key
	// Rescan resyncs all slots, after a cursor in From has shown that the source is the same.
	Rescan bool
	// Logf, if set, reports that the feed is waiting for a node.
	Logf func(format string, args ...any)
}

// Key identifies a key. Its name does not include Selection.Namespace.
type Key struct {
	DB   int
	Name string
}

// Selection specifies the keys of a feed. A cursor is valid only for its own selection.
type Selection struct {
	// Match has glob patterns for the names without the namespace. If it is empty, all keys match.
	Match     []string
	Databases []int // nil for all
	Namespace remote.Namespace
	KeysOnly  bool
}

// The errors of a cursor that cannot be continued.
var (
	ErrInvalidCursor = errors.New("the cursor is invalid")
	ErrTooOld        = errors.New("the cursor is too old")
)

// ErrUnavailable means that the feed has given up waiting for a node. A later attempt can succeed.
var ErrUnavailable = errors.New("the source is unavailable")

// Op is the kind of an Event.
type Op string

// The kinds of events.
const (
	OpSet        Op = "set"
	OpUpdate     Op = "update"
	OpDelete     Op = "delete"
	OpChanged    Op = "changed"
	OpResync     Op = "resync"
	OpResynced   Op = "resynced"
	OpCheckpoint Op = "checkpoint"
)

// The reasons for a resync, besides those that a node reports.
const (
	ReasonStart    wire.ResyncReason = "start"
	ReasonDiverged wire.ResyncReason = "diverged"
	ReasonTooOld   wire.ResyncReason = "too-old"
)

// Event is a line of the feed.
type Event struct {
	Op Op

	// Slot and Record describe the key of OpSet, OpDelete and OpChanged. OpUpdate has Update instead
	// of Record. Head is the index of the first element of a list that can get updates.
	Slot   uint16
	Record *record.Record
	Update *record.Update
	Head   *int64
	// Payload is the value of an OpSet if Record lacks it; see Options.Payloads. Length is then the
	// number of elements of a list that has a Head.
	Payload string
	Length  int64
	// Exact is set for an OpUpdate that leaves the value as it was at one instant. Otherwise, the
	// update can describe the value's length and its last ID ahead of its elements.
	Exact bool
	// Written is set if the event reports a write, as opposed to a resync or Options.Stale.
	Written bool

	// Slots and DB are the scope of OpResync and OpResynced. DB may be wire.AllDatabases.
	Slots  slotmap.Range
	DB     int
	Reason wire.ResyncReason

	// The other fields belong to OpCheckpoint.
	Cursor     string
	Consistent bool
	Lag        time.Duration
	// Waiting is the time for which some slots have been unavailable.
	Waiting time.Duration
	// Resyncing is set while a resync is in progress or has yet to begin.
	Resyncing bool
	// CompleteUntil is a time on this process's clock. The events so far cover all writes that were
	// acknowledged before it. It is zero while some slots or stale keys have yet to be read.
	CompleteUntil time.Time
}

// Follow calls emit with each event, from the calling goroutine, until ctx ends or emit fails. It
// waits out failovers, restarts and slot migrations.
func Follow(ctx context.Context, e wire.Endpoint, o Options, emit func(*Event) error) error {
	f, err := newFollower(e, o, emit)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer f.close()
	defer cancel()
	return f.run(ctx)
}
