package feed

import (
	"slices"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/server/wire"
)

// Position is the progress of a consumer. It comes from a client, and is not trusted.
type Position = wire.FeedPosition

// Now returns the position before the next write.
func Now(s *engine.Store) Position {
	t := s.NewTxn()
	t.Lock(nil, false)
	defer t.Discard()
	// A later record may not be visible to a Scan yet.
	p := Position{Offset: max(s.Published(), s.Log().Start())}
	for db := range p.Physical {
		p.Physical[db] = s.DB(db)
	}
	return reaching(s, p, 0)
}

// reaching returns p with a reach of at least offset. It includes the record that began the current
// term, so that a store with the reach also has the term.
func reaching(s *engine.Store, p Position, offset engine.Offset) Position {
	terms := s.Log().Terms()
	p.Term = wire.FeedTerm(terms[len(terms)-1])
	p.Reach = max(p.Reach, p.Offset, offset, p.Term.Start+1)
	return p
}

// validate returns an error unless the store's history includes the reach, and its log describes
// every change after the offset.
func validate(s *engine.Store, p *Position) error {
	log, term := s.Log(), wal.Term(p.Term)
	terms := log.Terms()
	i := slices.Index(terms, term)
	switch {
	case i < 0, wal.CommonPoint([]wal.Term{term}, p.Reach, terms, log.End()) < p.Reach:
		return ErrDiverged
	case slices.ContainsFunc(terms[i+1:], engine.HidesChanges):
		return ErrDiverged
	case p.Offset < log.Start():
		return ErrTooOld
	}
	return nil
}
