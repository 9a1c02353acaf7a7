package rollback

import (
	"fmt"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
)

// Counts are numbers of distinct keys.
type Counts struct {
	// Discarded counts the keys that the tail has written or deleted.
	Discarded int64 `json:"discarded_keys"`
	// Saved counts those whose value or deletion is in the files.
	Saved int64 `json:"saved_keys"`
	// Deleted counts those that were found not to exist at the end of the tail.
	Deleted int64 `json:"deleted_keys"`
}

// report describes one rollback.
type report struct {
	Counts
	StoreWide []string `json:"store_wide_changes,omitempty"`
	// Incomplete is set if the tail may have changed more keys than were counted.
	Incomplete bool      `json:"incomplete"`
	FirstWrite time.Time `json:"first_write,omitzero"`
	LastWrite  time.Time `json:"last_write,omitzero"`
	Time       time.Time `json:"time"` // of the discard or, while Pending, of the save
	Pending    bool      `json:"pending,omitempty"`

	tail      tailID
	bytes     int64 // size of the data files
	limit     int64 // on their size in this process's last attempt
	hasValues bool  // the RDB file exists
	orphan    bool  // files were found without a readable report
	dirty     bool  // the report has yet to be written
	failed    bool  // the last attempt to write it failed
}

// empty reports whether the tail had only records that no client would miss.
func (r *report) empty() bool { return r.Discarded == 0 && len(r.StoreWide) == 0 && !r.Incomplete }

// tailID identifies a tail. A term has one writer, so it and an offset determine the history.
type tailID struct {
	from, to engine.Offset
	term     string // prefix of the last term's replication ID
}

const tailFormat = "%d-%d-%s"

func newTail(from, to engine.Offset, terms []wal.Term) tailID {
	return tailID{from, to, lastTerm(terms)}
}

// termPrefix is the number of digits of a replication ID that identify a term.
const termPrefix = 12

func lastTerm(terms []wal.Term) string {
	if len(terms) == 0 {
		return "none"
	}
	return terms[len(terms)-1].ID[:termPrefix]
}

func parseTail(name string) (id tailID, ok bool) {
	_, err := fmt.Sscanf(name, tailFormat, &id.from, &id.to, &id.term)
	return id, err == nil && id.String() == name
}

func (id tailID) String() string { return fmt.Sprintf(tailFormat, id.from, id.to, id.term) }

// in reports whether the history of a log includes the entire tail.
func (id tailID) in(log *wal.Log) bool {
	shared, known := Position{id.to, id.term}.sharedWith(log)
	return known && shared == id.to
}
