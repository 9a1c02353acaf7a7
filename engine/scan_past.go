package engine

import (
	"errors"
	"maps"
	"slices"

	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// A checkpoint has no index of names, but the store that it came from can locate its keys. A key
// that existed at a log offset is visible throughout a later scan, unless the log has changed it
// since that offset, or its commit was not yet published.

const (
	// A lookup takes as long as a scan of lookupCost keys.
	lookupCost = 32
	// maxPastCursors and maxPastLog bound the memory and the log bytes of PrefixCursorsAt.
	maxPastCursors = 1 << 18
	maxPastLog     = 64 << 20
	// maxPastWaste is the number of other keys after which it gives up. They suffice to start the
	// build of the index.
	maxPastWaste = 32 << 10
)

var errNotNarrow = errors.New("engine: a scan of all keys is needed")

// PrefixCursorsAt returns ascending scan cursors, which include those of all keys with a prefix that
// a logical database had at a log offset. ok is false if it cannot find them faster than a scan of
// all keys. The log from that offset must be held. For the server.
func (s *Store) PrefixCursorsAt(db int, prefix string, at Offset) (cursors []uint64, ok bool) {
	s.world.RLock() // an uncommitted SWAPDB has already changed the mapping
	from, physical := min(at, s.Published()), s.DB(db)
	s.world.RUnlock()
	limit := int(min(s.DBCounts(physical).Keys/lookupCost, maxPastCursors))
	if prefix == "" || limit == 0 {
		return nil, false
	}
	found := map[uint64]bool{}
	add := func(name []byte) {
		if hasPrefix(name, prefix) {
			found[keys.Cursor(keys.Slot(name), keys.Hash(name))] = true
		}
	}
	t, examined := s.NewTxn(), 0
	defer t.Discard()
	r := SurveyRange{DB: physical, To: keys.CursorEnd, MaxKeys: 4096, MaxBytes: PartBytes, Need: NeedExistence, Prefix: prefix}
	for r.From < r.To {
		next, n, err := t.SurveyMatching(r, func(name []byte) bool { add(name); return false }, func(*SurveyedKey) {})
		if r.From, examined = next, examined+n; err != nil || len(found) > limit || examined-len(found) > maxPastWaste {
			return nil, false
		}
	}
	err := s.eachChangeSince(from, func(c logrecord.Change) error {
		if c.Kind == logrecord.KeyChanged && c.DB == physical {
			add(c.Name)
		}
		if len(found) > limit || c.Kind != logrecord.KeyChanged && c.Kind != logrecord.SubChanged && c.Kind != logrecord.SubsDeleted {
			return errNotNarrow
		}
		return nil
	})
	return slices.Sorted(maps.Keys(found)), err == nil
}

// eachChangeSince calls fn for the changes from an offset to the end of the log. It fails after a
// FLUSHALL, or if they exceed maxPastLog.
func (s *Store) eachChangeSince(from Offset, fn func(logrecord.Change) error) error {
	end := s.log.End()
	if from == end {
		return nil
	}
	if _, err := s.log.Flush(); err != nil || end-from > maxPastLog {
		return errors.Join(err, errNotNarrow)
	}
	cursor, err := s.log.Read(from)
	if err != nil {
		return err
	}
	defer cursor.Close()
	for cursor.Offset() < end {
		rec, err := cursor.Next()
		if err != nil || rec.Kind == wal.KindFlushAll {
			return errors.Join(err, errNotNarrow)
		}
		if err := logrecord.EachChange(&rec, fn); err != nil {
			return err
		}
	}
	return nil
}
