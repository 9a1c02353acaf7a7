package index

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/cairndb/cairn/engine"
)

// Applications load a thesaurus with one command for each group, and rewriting the entry each time
// would write a quadratic number of bytes. A change of synonyms is therefore stored as an update:
// an entry that has only its version and the changed groups, under a key of its own. An entry is
// rewritten, and its updates deleted, when they would exceed its size.

const (
	// updateFlag marks the database number in the key of an update. The name of the index is
	// followed by the counter of the update's version, in big-endian order.
	updateFlag   = engine.MaxDatabases
	counterBytes = 8
)

func updateKey(n name, counter uint64) (db uint8, key string) {
	return uint8(n.db | updateFlag), string(binary.BigEndian.AppendUint64([]byte(n.name), counter))
}

// parseUpdateKey is the inverse of updateKey. ok is false for the key of an entry.
func parseUpdateKey(db uint8, key string) (n name, counter uint64, ok bool) {
	end := len(key) - counterBytes
	if db&updateFlag == 0 || end < 0 {
		return name{}, 0, false
	}
	return name{int(db &^ updateFlag), key[:end]}, binary.BigEndian.Uint64([]byte(key[end:])), true
}

// updates holds the stored updates of one name, by counter.
type updates struct {
	byCounter map[uint64]update
	bytes     int
}

type update struct {
	Entry
	bytes int // of the stored form
}

// set stores an update, or removes it if value is empty or invalid.
func (u *updates) set(n name, counter uint64, value []byte) error {
	u.bytes -= u.byCounter[counter].bytes
	if delete(u.byCounter, counter); len(value) == 0 {
		return nil
	}
	e, err := decodeEntry(n, value)
	if err != nil {
		return err
	}
	if u.byCounter == nil {
		u.byCounter = map[uint64]update{}
	}
	u.byCounter[counter] = update{e, len(value)}
	u.bytes += len(value)
	return nil
}

// applyTo returns e with the updates that are newer than it.
func (u updates) applyTo(e Entry) Entry {
	var counters []uint64
	for counter := range u.byCounter {
		if counter > e.Version.Counter {
			counters = append(counters, counter)
		}
	}
	if len(counters) == 0 || !e.isIndex() {
		return e
	}
	slices.Sort(counters)
	synonyms := make(map[string][]string, len(e.Synonyms)+len(counters))
	maps.Copy(synonyms, e.Synonyms)
	for _, counter := range counters {
		maps.Copy(synonyms, u.byCounter[counter].Synonyms)
		e.Version = u.byCounter[counter].Version
	}
	e.Synonyms = synonyms
	return e
}

// updateChangedLocked handles a change of a stored update. catalog.mu must be held.
func (m *Manager) updateChangedLocked(n name, counter uint64, value []byte) {
	c := &m.catalog
	u := c.updates[n]
	if err := u.set(n, counter, value); err != nil {
		m.o.Logger.Error("search: failed to read an update of synonyms; ignoring it", "db", n.db, "index", n.name, "err", err)
	}
	if c.updates[n] = u; len(u.byCounter) == 0 {
		delete(c.updates, n)
	}
	// Open applies all existing updates at once.
	if d := c.entries[n]; c.open && d != nil && counter > d.stored.Version.Counter {
		m.applyUpdatesLocked(n, len(value) > 0 && counter > d.Version.Counter)
	}
}

// applyUpdatesLocked replaces the definition of a name after its updates have changed. If appended
// is set, the definition already includes all but the newest. catalog.mu must be held.
func (m *Manager) applyUpdatesLocked(n name, appended bool) {
	old := m.catalog.entries[n]
	if old == nil {
		return
	}
	d := *old
	if !appended {
		d.Entry = d.stored
	}
	d.Entry = m.catalog.updates[n].applyTo(d.Entry)
	m.setDefinitionLocked(n, &d)
}

// encodeUpdate returns the stored form of an update that results in e, or nil if the whole entry
// must be written.
func (c *catalog) encodeUpdate(e *Entry) []byte {
	n := name{e.DB, e.Name}
	c.mu.RLock()
	old, used := c.entries[n], c.updates[n].bytes
	c.mu.RUnlock()
	if old == nil || !old.isIndex() || !e.isIndex() || e.Version.Counter <= old.Version.Counter || !slices.Equal(e.Args, old.Args) {
		return nil
	}
	change, kept := Entry{Version: e.Version, Synonyms: map[string][]string{}}, 0
	for group, terms := range e.Synonyms {
		before, exists := old.Synonyms[group]
		if exists {
			kept++
		}
		if !exists || !slices.Equal(terms, before) {
			change.Synonyms[group] = terms
		}
	}
	value := change.encode()
	if kept < len(old.Synonyms) || used+len(value) > old.storedBytes {
		return nil
	}
	return value
}

// write stores a whole entry, or deletes it if value is nil, and deletes its updates.
func (c *catalog) write(t *engine.Txn, n name, value []byte) error {
	c.mu.RLock()
	counters := slices.Sorted(maps.Keys(c.updates[n].byCounter))
	c.mu.RUnlock()
	// The entry comes first, so that queries never see it without the updates that it replaces.
	err := t.SetCatalog(uint8(n.db), n.name, value)
	for i := 0; i < len(counters) && err == nil; i++ {
		db, key := updateKey(n, counters[i])
		err = t.SetCatalog(db, key, nil)
	}
	return err
}
