// Package feed reads the changes of a store for the change feed. It keeps no state for a consumer,
// which holds a Position instead.
//
// The log supplies the names of the changed keys and sub-keys, and the store their current values.
// The log cannot supply the values, because a delta needs a base that the store no longer has. A
// consumer that lags therefore receives values that are newer than its position, and receives them
// again when it reaches the records that wrote them.
//
// Invariant: a consumer that has applied each Batch, and scanned the slots of each Resync, has the
// current value of every selected key that no record after its position changes.
//
// Values are read as stored, even if they have expired. Their deletion follows in the log, so the
// consumer's copy does not depend on any clock.
package feed

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
)

// The errors for a position that cannot be continued.
var (
	// ErrTooOld indicates that the log no longer has the records after the position.
	ErrTooOld = errors.New("the log no longer has the changes after the position")
	// ErrDiverged indicates that the consumer may have received writes that the store lacks.
	ErrDiverged = errors.New("the position belongs to another history of writes")
)

// Request selects the keys of a Batch, and limits its size.
type Request struct {
	// Match reports whether a name is selected. All such names start with Prefix.
	Match     func(name []byte) bool
	Prefix    string
	Databases []int // logical
	// Covers reports whether the store is responsible for a slot.
	Covers func(slot uint16) bool
	// Restricted is set if the consumer may not read the other databases.
	Restricted bool
	// Values requests Key.Payload and Key.Edits.
	Values bool
	// Count limits the keys. MaxBytes limits the log that is read, and is the usual size of the
	// values. They can take up to overshoot times as much, if they have grown since they were logged.
	Count, MaxBytes int
}

const (
	overshoot = 4
	// maxPayload is the size of the largest spread value that is sent in a Batch.
	maxPayload = 1 << 20
)

func (r *Request) selects(slot uint16, name []byte) bool {
	return r.Covers(slot) && r.Match(name) && !keys.IsStaging(name)
}

// Batch is the result of a read. The store must have its log up to Position.Reach in every possible
// future before the consumer may see it.
type Batch struct {
	Position Position
	Keys     []Key
	Resyncs  []Resync
	// Exact is set if the batch brings each slot to its state at one instant.
	Exact bool
	// LagBytes is the size of the log that has not been read.
	LagBytes uint64
	// OldestMillis is the time of the first record that was read, or 0.
	OldestMillis int64
	// Next is the cursor at which a Scan has ended.
	Next uint64
}

// Key is the current state of a key. If it exists, but has neither a payload nor edits, its value
// must be read separately.
type Key struct {
	DB   int // logical
	Slot uint16
	Name []byte
	// Header has the type keys.TypeNone if the key does not exist.
	Header keys.Header
	// Payload is the DUMP payload of the entire value.
	Payload []byte
	// Edits is not nil if the key has an update.
	Edits []types.Edit
	// Head is the result of types.ListHead, or nil.
	Head *int64
}

// Resync reports keys that have changed without being named in the log.
type Resync struct {
	Reason wire.ResyncReason
	DB     int      // or wire.AllDatabases
	Slots  []uint16 // nil for all
}

// Confirm validates a position, and extends its reach to every value that has been read so far.
func Confirm(s *engine.Store, at Position) (*Batch, error) {
	if err := validate(s, &at); err != nil {
		return nil, err
	}
	end := s.End()
	return &Batch{Position: reaching(s, at, end), LagBytes: end - at.Offset}, nil
}
