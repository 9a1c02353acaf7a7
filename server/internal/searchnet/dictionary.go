package searchnet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
)

// A spelling dictionary is a catalog entry, so it reaches every node as a definition does. Its Args
// are its terms in ascending order. It has the form of an alias of an index that cannot exist, so
// releases without dictionaries retain the entry and otherwise ignore it.
const (
	// dictionaryPrefix starts the name of each such entry, and is its AliasOf.
	dictionaryPrefix = "\x00dictionary:"
	// maxDictionaryBytes limits a dictionary, because each change writes and distributes all of it.
	maxDictionaryBytes = 4 << 20
)

var errDictionaryTooLarge = fmt.Errorf("ERR the dictionary exceeds %d bytes", maxDictionaryBytes)

// usesReservedName reports whether a change to an index or an alias names an internal entry.
func (ch *change) usesReservedName() bool {
	return ch.Name == search.LabelIndex ||
		strings.HasPrefix(ch.Name, dictionaryPrefix) && ch.Kind != addTerms && ch.Kind != deleteTerms
}

// Dictionary returns the terms of a dictionary in ascending order. It has none if it does not
// exist. The result must not be modified.
func (s *Service) Dictionary(c Caller, name string) ([]string, error) {
	e, err := s.dictionaryEntry(c.DB, name)
	return e.Args, err
}

func (s *Service) dictionaryEntry(db int, name string) (index.Entry, error) {
	a, err := s.acquire()
	if err != nil {
		return index.Entry{}, err
	}
	defer a.release()
	e, _ := a.indexes.Entry(db, dictionaryPrefix+name)
	return e, nil
}

// ChangeDictionary adds or deletes terms, and returns how many it has added or deleted.
func (s *Service) ChangeDictionary(ctx context.Context, c Caller, name string, terms []string, add bool) (int, error) {
	if err := s.checkPeers(ctx, "a dictionary"); err != nil {
		return 0, err
	}
	ch := &change{Kind: deleteTerms, DB: c.DB, Name: dictionaryPrefix + name, Args: terms}
	if add {
		ch.Kind = addTerms
	}
	// The count is exact, because the change applies only to the version that it was counted on.
	for retry := (backoff{}); ; {
		old, err := s.dictionaryEntry(c.DB, name)
		if err != nil {
			return 0, err
		}
		ch.Expect = old.Version
		if err = s.define(ctx, c, ch); err == nil {
			difference := len(changedTerms(old.Args, ch)) - len(old.Args)
			return max(difference, -difference), nil
		}
		if !errors.Is(err, search.ErrVersion) || c.Txn != nil || !retry.wait(ctx, unavailableTimeout) {
			return 0, err
		}
		if s.o.Cluster != nil {
			s.reconcile(ctx) // this node may have missed a change
		}
	}
}

// changedTerms returns the terms of a dictionary after a change.
func changedTerms(old []string, ch *change) []string {
	terms := slices.DeleteFunc(slices.Clone(ch.Args), func(term string) bool { return term == "" })
	if ch.Kind == addTerms {
		terms = append(terms, old...)
		slices.Sort(terms)
		return slices.Compact(terms)
	}
	slices.Sort(terms)
	return slices.DeleteFunc(slices.Clone(old), func(term string) bool {
		_, found := slices.BinarySearch(terms, term)
		return found
	})
}

// changedDictionary completes next, the entry that follows old. If no term changes, it returns an
// entry that is not newer, so that nothing is written.
func changedDictionary(ch *change, old, next index.Entry) ([]index.Entry, error) {
	if old.Version != ch.Expect {
		return nil, search.ErrVersion
	}
	switch next.Args = changedTerms(old.Args, ch); {
	case len(next.Args) == len(old.Args):
		next.Version = old.Version
	case definitionBytes(&next) > maxDictionaryBytes:
		return nil, errDictionaryTooLarge
	}
	if next.Deleted = len(next.Args) == 0; !next.Deleted {
		next.AliasOf = dictionaryPrefix
	}
	return []index.Entry{next}, nil
}
