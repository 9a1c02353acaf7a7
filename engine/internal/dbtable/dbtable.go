// Package dbtable maps logical database numbers to the physical numbers in stored keys, which makes
// FLUSHDB and SWAPDB independent of the amount of data.
package dbtable

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
)

const (
	// MaxLogical limits the number of logical databases. The other half of the physical numbers is
	// for flushed databases that await removal.
	MaxLogical = 128
	// MaxPhysical is the number of physical databases.
	MaxPhysical = 256
)

// Table maps logical databases to the physical numbers that are stored in keys. FLUSHDB assigns
// an unused number to the database, and the reclaimer later removes the keys with the old number. A
// Table is immutable; changes replace it.
type Table struct {
	Physical [MaxLogical]uint8
	Dirty    [MaxPhysical]bool // flushed and awaiting removal
	IsLive   [MaxPhysical]bool // listed in Physical
	// Changed is false for the initial table, which is not stored.
	Changed bool
}

// New returns the initial table, in which logical and physical numbers are equal.
func New() *Table {
	t := &Table{}
	for i := range t.Physical {
		t.Physical[i] = uint8(i)
	}
	return t.Index()
}

// Index recomputes IsLive, and returns t. Call it before a changed copy is published.
func (t *Table) Index() *Table {
	t.IsLive = [MaxPhysical]bool{}
	for _, p := range t.Physical {
		t.IsLive[p] = true
	}
	return t
}

// Live reports whether a logical database has the physical number db.
func (t *Table) Live(db uint8) bool { return t.IsLive[db] }

// Logical returns the logical number of a database. It returns 0 for a flushed database.
func (t *Table) Logical(physical uint8) int { return max(slices.Index(t.Physical[:], physical), 0) }

// AnyDirty returns a flushed database that awaits removal, if there is one.
func (t *Table) AnyDirty() (db uint8, ok bool) {
	for i, d := range t.Dirty {
		if d {
			return uint8(i), true
		}
	}
	return 0, false
}

const format = 1

var errMalformed = errors.New("engine: malformed database table")

// Encode returns the stored form: format(1) physical(128) dirty(256, each 0 or 1).
func (t *Table) Encode() []byte {
	b := append([]byte{format}, t.Physical[:]...)
	for _, d := range t.Dirty {
		if d {
			b = append(b, 1)
		} else {
			b = append(b, 0)
		}
	}
	return b
}

// Decode validates and decodes the result of Encode.
func Decode(b []byte) (*Table, error) {
	if len(b) != 1+MaxLogical+MaxPhysical || b[0] != format {
		return nil, errMalformed
	}
	t := &Table{Changed: true}
	copy(t.Physical[:], b[1:])
	for i, d := range b[1+MaxLogical:] {
		t.Dirty[i] = d != 0
	}
	t.Index()
	n := 0
	for i := range t.IsLive {
		if t.IsLive[i] {
			n++
			if t.Dirty[i] {
				return nil, fmt.Errorf("%w: database %d is in use and flushed", errMalformed, i)
			}
		}
	}
	if n != MaxLogical {
		return nil, fmt.Errorf("%w: two logical databases share a physical one", errMalformed)
	}
	return t, nil
}

// CleanNumber returns a physical number that is neither in use nor awaiting removal.
func (t *Table) CleanNumber() (uint8, bool) {
	for i := range t.IsLive {
		if !t.IsLive[i] && !t.Dirty[i] {
			return uint8(i), true
		}
	}
	return 0, false
}

// Inverse maps physical database numbers to logical ones, or to -1.
type Inverse [MaxPhysical]int16

// Inverse returns the mapping from physical to logical numbers.
func (t *Table) Inverse() (l Inverse) {
	for i := range l {
		l[i] = -1
	}
	for logical, physical := range t.Physical {
		l[physical] = int16(logical)
	}
	return l
}

// Of returns the logical number of a database. ok is false if it has none.
func (l *Inverse) Of(physical uint8) (logical uint8, ok bool) {
	return uint8(l[physical]), l[physical] >= 0
}

// Counters encodes a slot's counters with logical databases.
func (l *Inverse) Counters(c *keys.Counters) []byte {
	out := keys.Counters{NextID: c.NextID}
	for _, d := range c.DBs {
		var ok bool
		if d.DB, ok = l.Of(d.DB); ok {
			out.DBs = append(out.DBs, d)
		}
	}
	slices.SortFunc(out.DBs, func(a, b keys.DBCounters) int { return int(a.DB) - int(b.DB) })
	return out.Append(nil)
}
