package rollback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// Position is a point in a history. A term has one writer, so all logs that have the term are
// identical up to the offset, or up to their end of the term. The zero value precedes every history.
type Position struct {
	Offset engine.Offset
	Term   string // prefix of the replication ID of a term that ends at or after Offset
}

// positionIn returns the position of an offset in a log with these terms.
func positionIn(terms []wal.Term, offset engine.Offset) Position {
	later := slices.IndexFunc(terms, func(t wal.Term) bool { return t.Start >= offset })
	if later >= 0 {
		terms = terms[:later]
	}
	return Position{offset, lastTerm(terms)}
}

func (p Position) String() string { return fmt.Sprintf("%d-%s", p.Offset, p.Term) }

// sharedWith returns the offset up to which a log has the history of p. It reports false if the log
// lacks p's term.
func (p Position) sharedWith(log *wal.Log) (engine.Offset, bool) {
	terms := log.Terms()
	for _, t := range terms {
		if len(p.Term) == termPrefix && strings.HasPrefix(t.ID, p.Term) {
			return wal.CommonPoint([]wal.Term{t}, p.Offset, terms, log.End()), true
		}
	}
	return 0, p.Offset == 0
}

// Changes is the result of ChangedSince.
type Changes struct {
	Keys []int    // indexes of the names that may have changed, in ascending order
	Next Position // of the first record that was not read
	More bool     // the log had further records when the call started
}

// maxChangesBytes limits the log that one call reads, because it delays a change of role.
const maxChangesBytes = 32 << 20

var (
	errOtherHistory = errors.New("the log has another history")
	errLogTooShort  = errors.New("the log no longer reaches back to that time")
)

// ChangedSince reads the log from a position on, and reports which keys of a logical database it
// has written or deleted. A flush, or a move of a key's slot, counts as a change. It fails if the
// log cannot prove that the other keys are unchanged. The caller must hold no locks.
func ChangedSince(ctx context.Context, s *engine.Store, since Position, db int, names [][]byte) (Changes, error) {
	from, known := since.sharedWith(s.Log())
	if !known {
		return Changes{}, errOtherHistory
	}
	c := &changeReader{reader: newReader(ctx, s, &report{}), db: s.DB(db), written: map[string]bool{}}
	c.scan.SetNoTouch(true)
	for _, name := range names {
		c.written[string(name)] = false
	}
	end := s.End()
	next, err := c.read(from, min(end, from+maxChangesBytes))
	if errors.Is(err, wal.ErrDropped) {
		err = errLogTooShort
	}
	changes := Changes{Next: positionIn(s.Log().Terms(), next), More: next < end}
	for i := 0; i < len(names) && err == nil; i++ {
		var changed bool
		if changed, err = c.hasChanged(names[i], from == 0); changed {
			changes.Keys = append(changes.Keys, i)
		}
	}
	return changes, err
}

// changeReader collects the changes of some keys.
type changeReader struct {
	*reader
	db      uint8           // physical
	written map[string]bool // has an entry for each of the keys
	// emptied marks the slots that were deleted, and edited those in which sub-keys have
	// changed.
	emptied, edited [keys.Slots]bool
	flushed         bool
}

// read reads the records that start in a range, and returns the offset after them.
func (c *changeReader) read(from, to engine.Offset) (engine.Offset, error) {
	if _, err := c.store.Log().Flush(); err != nil {
		return 0, err
	}
	cursor, err := c.store.Log().Read(from)
	if err != nil {
		return 0, err
	}
	defer cursor.Close()
	for cursor.Offset() < to && c.firstErr == nil {
		rec, err := cursor.Next()
		if err == nil && rec.Kind != wal.KindTerm {
			err = c.noteRecord(&rec)
		}
		if err != nil {
			return 0, err
		}
	}
	for v := range c.resolved {
		c.edited[v.slot] = true
	}
	return cursor.Offset(), c.firstErr
}

func (c *changeReader) noteRecord(rec *wal.Record) error {
	c.report.StoreWide = c.report.StoreWide[:0]
	err := c.readRecord(rec, func(k engine.Key) error {
		if _, wanted := c.written[string(k.Name)]; wanted && k.DB == c.db {
			c.written[string(k.Name)] = true
		}
		return nil
	})
	for _, kind := range c.report.StoreWide {
		switch kind {
		case changeFlush, changeDatabases:
			c.flushed = true
		case changeSlots:
			for _, slot := range rec.Slots {
				c.emptied[slot] = true
			}
		}
	}
	return err
}

// hasChanged reports whether the records have changed a key. At the start of a history, every key
// that exists is new, including those of an offline load, which are in no record.
func (c *changeReader) hasChanged(name []byte, fromStart bool) (bool, error) {
	slot := keys.Slot(name)
	if c.flushed || c.written[string(name)] || c.emptied[slot] || c.store.IsImporting(slot) {
		return true, nil
	}
	if !fromStart && !c.edited[slot] {
		return false, nil
	}
	// If the key has got another value ID since, a later record has its name.
	c.scan.Lock([]uint16{slot}, false)
	defer c.scan.Discard()
	rec, found, err := c.scan.Get(engine.Key{Slot: slot, DB: c.db, Name: name})
	_, edited := c.resolved[valueID{slot, rec.ID}]
	return found && (fromStart || edited), err
}
