package feed

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Scan returns the selected keys of all selected databases from one SCAN cursor up to Batch.Next,
// which is at most to. It leaves the position's offset unchanged, so the consumer also receives
// every later change of these keys.
func Scan(s *engine.Store, at Position, r *Request, from, to uint64) (*Batch, error) {
	if err := validate(s, &at); err != nil {
		return nil, err
	}
	sc := &scanner{valueReader: newValueReader(s, r), from: from, to: to}
	dbs := sc.usedDatabases()
	for _, db := range dbs {
		if err := sc.survey(db, len(dbs)); err != nil {
			return nil, err
		}
	}
	if err := sc.readSpread(); err != nil {
		return nil, err
	}
	// A database that was swapped meanwhile may have yielded another one's keys. Its resync follows.
	var swapped [engine.MaxDatabases]bool
	for _, db := range dbs {
		swapped[db.logical] = db.physical != s.DB(db.logical)
	}
	found := slices.DeleteFunc(sc.keys, func(k Key) bool { return swapped[k.DB] || cursorOf(k.Slot, k.Name) >= sc.to })
	end := s.End() // a survey takes no locks, and can see any commit
	return &Batch{Position: reaching(s, at, end), Keys: found, Next: sc.to, LagBytes: end - at.Offset}, nil
}

func cursorOf(slot uint16, name []byte) uint64 { return keys.Cursor(slot, keys.Hash(name)) }

// scanner is one call of Scan. Each of its steps can lower to.
type scanner struct {
	*valueReader
	from, to uint64
	spread   []spreadKey
}

// spreadKey is a key whose value must be read under its lock.
type spreadKey struct {
	engine.Key
	db     int
	cursor uint64
}

type database struct {
	logical  int
	physical uint8
	keys     int64
}

// usedDatabases returns the selected databases that have keys. The largest is first, because it
// ends the step soonest.
func (sc *scanner) usedDatabases() (used []database) {
	sc.txn.Lock(nil, false)
	defer sc.txn.Discard()
	for _, db := range sc.Databases {
		physical := sc.store.DB(db)
		// The counts omit a slot that has lost its counters, whose keys must not seem deleted.
		if n := sc.store.DBCounts(physical).Keys; n > 0 || db == sc.Databases[0] {
			used = append(used, database{db, physical, n})
		}
	}
	slices.SortFunc(used, func(a, b database) int { return cmp.Compare(b.keys, a.keys) })
	return used
}

// survey reads the inline values of one of n databases, without the record cache.
func (sc *scanner) survey(db database, n int) (err error) {
	t := sc.txn
	defer t.Discard()
	r := engine.SurveyRange{
		DB: db.physical, From: sc.from, To: sc.to, Prefix: sc.Prefix,
		MaxKeys: max(sc.Count/n, 1), MaxBytes: sc.MaxBytes / 2 / n, Need: engine.NeedValue,
	}
	if !sc.Values {
		r.Need = engine.NeedExpiry
	}
	var failed error
	sc.to, _, err = t.SurveyMatching(r, sc.Match, func(found *engine.SurveyedKey) {
		if failed != nil || !sc.selects(found.Slot, found.Name) {
			return
		}
		switch k := (engine.Key{Slot: found.Slot, DB: found.DB, Name: bytes.Clone(found.Name)}); {
		case !sc.Values:
			failed = sc.add(db.logical, k, found.Record, nil)
		case found.Record.ID != 0:
			sc.spread = append(sc.spread, spreadKey{k, db.logical, cursorOf(k.Slot, k.Name)})
		default:
			t.ReadSurveyed(found, func() { failed = sc.add(db.logical, k, found.Record, nil) })
		}
	})
	return cmp.Or(err, failed)
}

// readSpread reads the spread values in cursor order, until they reach the size limit. That counts
// the values that are too large for the batch, because the consumer reads them next.
func (sc *scanner) readSpread() error {
	slices.SortFunc(sc.spread, func(a, b spreadKey) int { return cmp.Compare(a.cursor, b.cursor) })
	size := uint64(sc.bytes)
	for i, k := range sc.spread {
		if k.cursor >= sc.to || i > 0 && k.cursor > sc.spread[i-1].cursor && size >= uint64(sc.MaxBytes) {
			sc.to = min(sc.to, k.cursor)
			break
		}
		sc.txn.Lock([]uint16{k.Slot}, false)
		rec, err := sc.get(k.Key)
		if err == nil && rec.Type != keys.TypeNone {
			err = sc.add(k.db, k.Key, rec, nil)
		}
		if sc.txn.Discard(); err != nil {
			return err
		}
		size += rec.Spread()
	}
	return nil
}
