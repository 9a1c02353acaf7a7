package standby

import (
	"context"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/server/wire"
)

// search holds the definitions of search. Temporary indexes delete their keys when they expire, so
// they are not copied, and the standby's own are dropped.
type search struct {
	indexes, temporary []indexdef.Definition
	dictionaries       map[dictionary][]string // the terms
}

type dictionary struct {
	db   int
	name string
}

// catalog is a reply to CAIRN.STANDBY CATALOG.
type catalog []wire.Value

// Catalog implements index.Catalog.
func (c catalog) Catalog(fn func(db uint8, name string, value []byte) error) error {
	for _, v := range c {
		if len(v.Elems) != 3 {
			return fmt.Errorf("unexpected entry of the catalog: %.100s", v)
		}
		if err := fn(uint8(v.Elems[0].Int()), v.Elems[1].Text, []byte(v.Elems[2].Text)); err != nil {
			return err
		}
	}
	return nil
}

func readSearch(conn *remote.Conn) (search, error) {
	s := search{dictionaries: map[dictionary][]string{}}
	v, err := conn.Must("CAIRN.STANDBY", "CATALOG")
	if err != nil {
		return s, err
	}
	all, err := indexdef.FromStore(catalog(v.Elems))
	if err != nil {
		return s, remote.Permanent(err)
	}
	s.indexes, s.temporary = indexdef.SplitTemporary(all)
	return s, remote.Permanent(indexdef.StoredDictionaries(catalog(v.Elems), func(db int, add []string) error {
		d := dictionary{db, add[1]}
		s.dictionaries[d] = append(s.dictionaries[d], add[2:]...)
		return nil
	}))
}

func copySearch(ctx context.Context, source, target *Cluster) error {
	err := reconcile(ctx, source, target, readSearch, func(conn *remote.Conn, wanted, present search) error {
		var drops []change
		for _, d := range present.temporary {
			drops = append(drops, change{d.DB, []string{"FT.DROP", d.Name, "KEEPDOCS"}})
		}
		for _, c := range slices.Concat(drops, indexChanges(wanted.indexes, present.indexes), dictionaryChanges(wanted, present)) {
			_, err := conn.Select(c.db)
			if err == nil {
				_, err = conn.Must(c.args...)
			}
			if err != nil {
				return fmt.Errorf("%s %.100q: %w", c.args[0], c.args[1], err)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("failed to copy the search indexes: %w", err)
	}
	return nil
}

// change is a command for a database.
type change struct {
	db   int
	args []string
}

// indexChanges returns the commands that turn present into wanted. Removals come first, because
// indexes and aliases share their names.
func indexChanges(wanted, present []indexdef.Definition) (changes []change) {
	var kept []indexdef.Definition
	for _, p := range present {
		i := slices.IndexFunc(wanted, p.SameName)
		if i < 0 || !canBecome(&p, &wanted[i]) {
			changes = append(changes, change{p.DB, []string{"FT.DROPINDEX", p.Name}})
			continue
		}
		kept = append(kept, p)
		for _, alias := range without(p.Aliases, wanted[i].Aliases) {
			changes = append(changes, change{p.DB, []string{"FT.ALIASDEL", alias}})
		}
	}
	for _, w := range wanted {
		i := slices.IndexFunc(kept, w.SameName)
		missing := w
		missing.Args = scanningArgs(w.Args)
		if i >= 0 {
			missing.Aliases, missing.Synonyms = without(w.Aliases, kept[i].Aliases), map[string][]string{}
			for group, terms := range w.Synonyms {
				if terms = without(terms, kept[i].Synonyms[group]); len(terms) > 0 {
					missing.Synonyms[group] = terms
				}
			}
		}
		commands := missing.Commands()
		if commands[0][0] = "FT.CREATE"; i >= 0 {
			commands = commands[1:]
		}
		for _, args := range commands {
			changes = append(changes, change{w.DB, args})
		}
	}
	return changes
}

// canBecome reports whether an index can be updated in place. No command removes a synonym.
func canBecome(present, wanted *indexdef.Definition) bool {
	for group, terms := range present.Synonyms {
		if len(without(terms, wanted.Synonyms[group])) > 0 {
			return false
		}
	}
	return present.Matches(wanted.Args)
}

// scanningArgs removes SKIPINITIALSCAN, because documents can reach the standby before their index.
func scanningArgs(args []string) []string {
	s, err := schema.Parse(args)
	if err != nil {
		return args // the node reports the error
	}
	s.SkipInitialScan = false
	return s.Args()
}

const termsPerCommand = 10_000

func dictionaryChanges(wanted, present search) (changes []change) {
	add := func(command string, from, except search) {
		for d, terms := range from.dictionaries {
			for some := range slices.Chunk(without(terms, except.dictionaries[d]), termsPerCommand) {
				changes = append(changes, change{d.db, append([]string{command, d.name}, some...)})
			}
		}
	}
	add("FT.DICTDEL", present, wanted)
	add("FT.DICTADD", wanted, present)
	return changes
}

// without returns the items of all that are not in some.
func without(all, some []string) []string {
	sorted := slices.Sorted(slices.Values(some))
	return slices.DeleteFunc(slices.Clone(all), func(item string) bool {
		_, found := slices.BinarySearch(sorted, item)
		return found
	})
}
