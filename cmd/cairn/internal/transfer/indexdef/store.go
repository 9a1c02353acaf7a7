package indexdef

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
)

// FromStore returns the indexes that users have defined in a store.
func FromStore(s index.Catalog) (all []Definition, err error) {
	entries, err := index.StoredEntries(s)
	if err != nil {
		return nil, err
	}
	type name struct {
		db   int
		name string
	}
	aliases := map[name][]string{}
	for _, e := range entries {
		if target := (name{e.DB, e.AliasOf}); !e.Deleted && e.AliasOf != "" {
			aliases[target] = append(aliases[target], e.Name)
		}
	}
	for _, e := range entries {
		if !e.Deleted && e.AliasOf == "" && e.Name != search.LabelIndex {
			all = append(all, Definition{DB: e.DB, Name: e.Name, Args: e.Args, Synonyms: e.Synonyms, Aliases: aliases[name{e.DB, e.Name}]})
		}
	}
	return all, nil
}

// StoredDictionaries calls yield with the commands that fill the spelling dictionaries of a store.
func StoredDictionaries(s index.Catalog, yield func(db int, args []string) error) error {
	entries, err := index.StoredEntries(s)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name, isDictionary := strings.CutPrefix(e.Name, index.DictionaryPrefix)
		if !isDictionary || e.Deleted {
			continue
		}
		for terms := range slices.Chunk(e.Args, termsPerCommand) {
			if err := yield(e.DB, append([]string{"FT.DICTADD", name}, terms...)); err != nil {
				return err
			}
		}
	}
	return nil
}

const termsPerCommand = 50_000
