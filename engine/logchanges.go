package engine

import (
	"github.com/cairndb/cairn/engine/internal/logrecord"
	wal "github.com/cairndb/cairn/engine/log"
)

// LogChange describes one operation of a log record. For the server.
type LogChange = logrecord.Change

// The kinds of a LogChange that affect what clients can read. For the server.
const (
	KeyChanged       = logrecord.KeyChanged
	SubChanged       = logrecord.SubChanged
	SubsDeleted      = logrecord.SubsDeleted
	SlotDropped      = logrecord.SlotDropped
	SlotImported     = logrecord.SlotImported
	DatabasesChanged = logrecord.DatabasesChanged
)

// EachLogChange calls fn for the changes in a log record, in order. For the server.
func EachLogChange(rec *wal.Record, fn func(LogChange) error) error {
	return logrecord.EachChange(rec, fn)
}
