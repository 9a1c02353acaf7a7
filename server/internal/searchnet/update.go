package searchnet

import (
	"context"
	"errors"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
)

// Synonyms and dictionaries are loaded with many small changes, so nodes send each other only the
// changed terms. A node gets the whole entry if it has missed a change.

// update changes the terms of the entry whose version is Base.
type update struct {
	DB     int
	Name   string
	Base   index.Version
	Change index.Update
}

func (ch *change) changesTerms() bool {
	return ch.Kind == updateSynonyms || ch.Kind == addTerms || ch.Kind == deleteTerms
}

// termsUpdate returns the terms that a change adds or removes.
func (ch *change) termsUpdate(version index.Version) index.Update {
	return index.Update{Version: version, Remove: ch.Kind == deleteTerms, Group: ch.Target, Terms: ch.Args}
}

// updateFor returns the update with which a change turns old into next, or nil if there is none.
func updateFor(ch *change, old, next *index.Entry) *update {
	if !ch.changesTerms() || len(old.Args) == 0 || next.Deleted {
		return nil
	}
	return &update{DB: ch.DB, Name: ch.Name, Base: old.Version, Change: ch.termsUpdate(next.Version)}
}

// fetchNewer gets the newest entry of one name from the reachable primaries. Comparing whole
// catalogs would transfer them whenever another change is being distributed.
func (s *Service) fetchNewer(ctx context.Context, db int, name string) {
	ours, err := s.entry(db, name)
	if err != nil {
		return
	}
	known := []index.Entry{{DB: db, Name: name, Version: ours.Version}}
	s.eachPeer(ctx, s.peers(true), func(ctx context.Context, id slotmap.NodeID) error {
		res, err := s.call(ctx, id, &request{Op: opNewer, Entries: known})
		if err != nil {
			return err
		}
		return s.merge(ctx, res.Entries, true)
	})
}

// newerThan returns this node's entry of a name, if it is newer than theirs.
func (s *Service) newerThan(theirs *index.Entry) ([]index.Entry, error) {
	ours, err := s.entry(theirs.DB, theirs.Name)
	if err != nil || ours.Version.Compare(theirs.Version) <= 0 {
		return nil, err
	}
	return []index.Entry{ours}, nil
}

// send gives another node the result of a change.
func (s *Service) send(ctx context.Context, to slotmap.NodeID, c committed) error {
	if c.update != nil {
		_, err := s.call(ctx, to, &request{Op: opUpdate, Update: c.update})
		if !errors.Is(err, search.ErrVersion) {
			return err
		}
	}
	_, err := s.call(ctx, to, &request{Op: opMerge, Entries: c.entries})
	return err
}

// mergeUpdate is like merge for an update. It returns search.ErrVersion if this node needs the
// whole entry.
func (s *Service) mergeUpdate(ctx context.Context, u *update) error {
	return s.withStore(ctx, func(ctx context.Context, a *attachment) error {
		result := index.Entry{DB: u.DB, Name: u.Name, Version: u.Change.Version}
		if s.view().Self().Primary != "" {
			return a.awaitEntries(ctx, []index.Entry{result})
		}
		// The update may have overtaken its predecessor.
		if a.awaitEntries(ctx, []index.Entry{{DB: u.DB, Name: u.Name, Version: u.Base}}) != nil {
			return search.ErrVersion
		}
		return s.writeCatalog(ctx, a, func(t *engine.Txn) error {
			switch old, _ := a.indexes.Entry(u.DB, u.Name); {
			case a.has(result):
				return nil
			case old.Version != u.Base:
				return search.ErrVersion
			}
			return a.indexes.UpdateLocked(t, u.DB, u.Name, u.Change)
		})
	})
}
