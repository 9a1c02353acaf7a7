package index

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/schema"
)

// RemoveTemporaries removes the temporary indexes and their aliases from a store that has no
// Manager, and returns those indexes. Their keys remain.
func RemoveTemporaries(s *engine.Store) (removed []Entry, err error) {
	t := s.NewTxn()
	t.LockWorld()
	defer t.Discard()
	entries, err := StoredEntries(s)
	if err != nil {
		return nil, err
	}
	doomed := map[name]bool{}
	for _, e := range entries {
		if sc, err := schema.Parse(e.Args); err == nil && e.isIndex() && sc.Temporary > 0 {
			removed, doomed[name{e.DB, e.Name}] = append(removed, e), true
		}
	}
	for _, e := range entries {
		if e.AliasOf != "" && doomed[name{e.DB, e.AliasOf}] {
			doomed[name{e.DB, e.Name}] = true
		}
	}
	var stored []name // the entries and their updates, by catalog key
	err = s.Catalog(func(db uint8, key string, _ []byte) error {
		n, _, isUpdate := parseUpdateKey(db, key)
		if isUpdate && doomed[n] || doomed[name{int(db), key}] {
			stored = append(stored, name{int(db), key})
		}
		return nil
	})
	for i := 0; i < len(stored) && err == nil; i++ {
		err = t.SetCatalog(uint8(stored[i].db), stored[i].name, nil)
	}
	if err != nil {
		return nil, err
	}
	return removed, t.Commit()
}
