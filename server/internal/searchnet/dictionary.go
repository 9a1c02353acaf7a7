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
	dictionaryPrefix = index.DictionaryPrefix
	// Every node holds the dictionaries in memory. maxDictionaryBytes limits one of them, and
	// maxAllDictionaryBytes those of all databases.
	maxDictionaryBytes    = 4 << 20
	maxAllDictionaryBytes = 16 << 20
	// dictionaryOverhead is the memory of a dictionary beyond its name and terms.
	dictionaryOverhead = 512
)

var (
	errDictionaryTooLarge   = fmt.Errorf("ERR the dictionary exceeds %d bytes", maxDictionaryBytes)
	errDictionariesTooLarge = fmt.Errorf("ERR all dictionaries together exceed %d bytes", maxAllDictionaryBytes)
)

// usesReservedName reports whether a change to an index or an alias names an internal entry.
func (ch *change) usesReservedName() bool {
	return ch.Name == search.LabelIndex ||
		strings.HasPrefix(ch.Name, dictionaryPrefix) && ch.Kind != addTerms && ch.Kind != deleteTerms
}

// Dictionary returns the terms of a dictionary in ascending order. It has none if it does not
// exist. The result must not be modified.
func (s *Service) Dictionary(c Caller, name string) ([]string, error) {
	e, err := s.entry(c.DB, dictionaryPrefix+name)
	return e.Args, err
}

// entry returns this node's catalog entry of a name, which is zero if there is none.
func (s *Service) entry(db int, name string) (index.Entry, error) {
	a, err := s.acquire()
	if err != nil {
		return index.Entry{}, err
	}
	defer a.release()
	e, _ := a.indexes.Entry(db, name)
	return e, nil
}

// ChangeDictionary adds or deletes terms, and returns how many it has added or deleted.
func (s *Service) ChangeDictionary(ctx context.Context, c Caller, name string, terms []string, add bool) (int, error) {
	terms = slices.DeleteFunc(slices.Clone(terms), func(term string) bool { return term == "" })
	ch := &change{Kind: deleteTerms, DB: c.DB, Name: dictionaryPrefix + name, Args: terms}
	if add {
		ch.Kind = addTerms
	}
	// The count is exact, because the change applies only to the version that it was counted on.
	for retry := (backoff{}); ; {
		old, err := s.entry(c.DB, ch.Name)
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
		// A concurrent change arrives shortly. Otherwise this node has missed one.
		if retry.delay == maxRetryDelay && s.o.Cluster != nil && s.view().Self().Primary == "" {
			s.fetchNewer(ctx, ch.DB, ch.Name)
		}
	}
}

// changedTerms returns the terms of a dictionary after a change.
func changedTerms(old []string, ch *change) []string {
	e := index.Entry{AliasOf: dictionaryPrefix, Args: old}
	return e.With(ch.termsUpdate(index.Version{})).Args
}

// changedDictionary completes next, the entry that follows old. It returns no entry if no term
// changes.
func changedDictionary(ch *change, old, next index.Entry) ([]index.Entry, error) {
	if old.Version != ch.Expect {
		return nil, search.ErrVersion
	}
	switch next.Args = changedTerms(old.Args, ch); {
	case len(next.Args) == len(old.Args):
		return nil, nil
	case definitionBytes(&next) > maxDictionaryBytes:
		return nil, errDictionaryTooLarge
	}
	if next.Deleted = len(next.Args) == 0; !next.Deleted {
		next.AliasOf = dictionaryPrefix
	}
	return []index.Entry{next}, nil
}

// dictionaryBytes returns the size of the dictionaries in a catalog, once it contains changed.
func dictionaryBytes(catalog []index.Entry, changed *index.Entry) int {
	size := func(e *index.Entry) int { return dictionaryOverhead + len(e.Name) + definitionBytes(e) }
	bytes := size(changed)
	for i := range catalog {
		if e := &catalog[i]; e.AliasOf == dictionaryPrefix && (e.DB != changed.DB || e.Name != changed.Name) {
			bytes += size(e)
		}
	}
	return bytes
}
