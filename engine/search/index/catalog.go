package index

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/internal/damage"
	"github.com/cairndb/cairn/engine/internal/lsm"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/wake"
)

// Version orders the changes of one name in the catalog. Node breaks ties.
type Version struct {
	Counter uint64
	Node    string
}

// Compare returns -1, 0 or 1 if v is older than, equal to or newer than o.
func (v Version) Compare(o Version) int {
	return cmp.Or(cmp.Compare(v.Counter, o.Counter), cmp.Compare(v.Node, o.Node))
}

// Entry is an entry of the catalog: an index, an alias, or a deletion marker. Indexes and aliases
// share one namespace in each logical database. The slices and maps of a returned entry must not be
// modified.
type Entry struct {
	DB       int
	Name     string
	Version  Version
	Deleted  bool
	Args     []string            // Schema.Args of an index
	AliasOf  string              // the index of an alias
	Synonyms map[string][]string // terms by group
}

func (e *Entry) isIndex() bool { return !e.Deleted && e.AliasOf == "" }

// entryFormat starts the stored form of an entry, which is part of the data format. Numbers are
// uvarints, a string is its length and its bytes, and a list is its length and its strings:
//
//	format counter node deleted aliasOf args groups, then for each group: name terms
const entryFormat = 1

func (e *Entry) encode() []byte {
	var w encoder
	w.uint(entryFormat)
	w.uint(e.Version.Counter)
	w.string(e.Version.Node)
	w.bool(e.Deleted)
	w.string(e.AliasOf)
	w.strings(e.Args)
	w.uint(uint64(len(e.Synonyms)))
	for _, group := range slices.Sorted(maps.Keys(e.Synonyms)) {
		w.string(group)
		w.strings(e.Synonyms[group])
	}
	return w
}

func decodeEntry(n name, value []byte) (Entry, error) {
	r := newDecoder(value)
	if format := r.Uvarint(); format != entryFormat {
		return Entry{}, fmt.Errorf("unknown format %d", format)
	}
	e := Entry{DB: n.db, Name: n.name, Version: Version{r.Uvarint(), r.string()}, Deleted: r.bool(), AliasOf: r.string(), Args: r.strings()}
	for range r.count() {
		if e.Synonyms == nil {
			e.Synonyms = map[string][]string{}
		}
		group := r.string()
		e.Synonyms[group] = r.strings()
	}
	return e, r.finish()
}

// name is the key of the catalog.
type name struct {
	db   int
	name string
}

// identity is a hash of an index's name and of everything that determines its documents. Entries
// with the same identity share an index, so a recreated definition can reuse (adopt) a dropped
// index.
type identity [16]byte

func identityOf(n name, args []string) identity {
	var w encoder
	w.uint(uint64(n.db))
	w.string(n.name)
	w.strings(args)
	sum := sha256.Sum256(w)
	return identity(sum[:16])
}

// definition is an immutable, parsed entry.
type definition struct {
	Entry
	schema *schema.Schema // nil unless it is an index
	id     identity
	// stored is the entry without its updates, and storedBytes its encoded size; see updates.go.
	stored      Entry
	storedBytes int
	// incarnation changes when the index is dropped and created again; see Manager.Incarnation.
	incarnation uint64
	// inherited is set if another node may already have reported the index as built.
	inherited bool
}

// incarnations numbers the indexes that this process has seen.
var incarnations atomic.Uint64

// parseDefinition decodes a catalog entry. If it cannot parse the index's arguments, it returns
// both an error and a definition without a schema. The arguments may come from a newer release, so
// the entry must still be synchronized with other nodes.
func parseDefinition(n name, value []byte) (*definition, error) {
	e, err := decodeEntry(n, value)
	if err != nil {
		return nil, err
	}
	d := &definition{Entry: e, stored: e, storedBytes: len(value)}
	if !e.isIndex() {
		return d, nil
	}
	s, err := schema.Parse(e.Args)
	if err == nil {
		d.schema, d.id = s, identityOf(n, slices.Concat(e.Args, s.Revisions()))
	}
	return d, err
}

// catalog mirrors the store's catalog. Its mutex is last in the lock order, because the store calls
// CatalogChanged in the middle of a commit.
type catalog struct {
	mu      sync.RWMutex
	entries map[name]*definition
	updates map[name]updates
	used    map[name]time.Time // the last use of each temporary index; see idle.go
	indexes int                // entries that have a schema
	changed map[name]struct{}  // entries whose index the follower has yet to create or retire
	// open is set between Open and Close, and following while the follower's goroutine runs.
	open, following bool

	rewrites atomic.Int64 // see bulkRewrites
}

func (c *catalog) get(n name) *definition {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.entries[n]
}

// resolve returns the index of that name, or the one that an alias of that name refers to.
func (c *catalog) resolve(n name) *definition {
	c.mu.RLock()
	defer c.mu.RUnlock()
	d := c.entries[n]
	if d != nil && !d.Deleted && d.AliasOf != "" {
		d = c.entries[name{n.db, d.AliasOf}]
	}
	if d == nil || d.schema == nil {
		return nil
	}
	return d
}

// takeChanges returns the entries that have changed since the last call, or all entries if all is
// set. A name that has no index maps to nil.
func (c *catalog) takeChanges(all bool) map[name]*definition {
	c.mu.Lock()
	defer c.mu.Unlock()
	if all {
		for n := range c.entries {
			c.changed[n] = struct{}{}
		}
	}
	if len(c.changed) == 0 {
		return nil
	}
	changes := make(map[name]*definition, len(c.changed))
	for n := range c.changed {
		changes[n] = nil
		if d := c.entries[n]; d != nil && d.schema != nil {
			changes[n] = d
		}
	}
	c.changed = map[name]struct{}{}
	return changes
}

func (c *catalog) isEmpty() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.indexes == 0
}

// stopIfEmpty records that the follower has stopped, unless there is an index to follow.
func (c *catalog) stopIfEmpty() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.following = c.indexes > 0
	return !c.following
}

// hooks implements engine.Indexer.
type hooks struct{ m *Manager }

func (h hooks) CatalogChanged(db uint8, key string, value []byte) {
	m, c := h.m, &h.m.catalog
	if n, counter, ok := parseUpdateKey(db, key); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		m.updateChangedLocked(n, counter, value)
		return
	}
	n := name{int(db), key}
	var d *definition
	if len(value) > 0 {
		var err error
		if d, err = parseDefinition(n, value); err != nil {
			m.o.Logger.Error("search: failed to read the definition of an index; ignoring it", "db", db, "index", key, "err", err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if d != nil {
		d.Entry = c.updates[n].applyTo(d.stored)
	}
	m.setDefinitionLocked(n, d)
}

// setDefinitionLocked replaces an entry of the catalog, or removes it if d is nil. catalog.mu must
// be held.
func (m *Manager) setDefinitionLocked(n name, d *definition) {
	c := &m.catalog
	old := c.entries[n]
	wasIndex, isIndex := old != nil && old.schema != nil, d != nil && d.schema != nil
	if delete(c.entries, n); d != nil {
		c.entries[n] = d
	}
	c.trackUseLocked(n, d)
	switch _, pending := c.changed[n]; {
	case wasIndex && isIndex:
		d.incarnation, d.inherited = old.incarnation, old.inherited && pending
	case isIndex:
		c.indexes++
		d.incarnation = incarnations.Add(1)
	case wasIndex:
		c.indexes--
		if m.o.OnDrop != nil {
			m.o.OnDrop()
		}
	default:
		return
	}
	if c.changed[n] = struct{}{}; isIndex {
		d.inherited = d.inherited || m.store.Following() || m.puttingMissed.Load()
		m.startLocked(nil, false)
	}
	wake.Notify(m.wake)
}

func (h hooks) Flushing(t *engine.Txn, db int) error {
	if h.m.o.Cluster {
		return nil
	}
	for _, e := range h.m.Entries() {
		if db >= 0 && e.DB != db {
			continue
		}
		if err := h.m.catalog.write(t, name{e.DB, e.Name}, nil); err != nil {
			return err
		}
	}
	return nil
}

// maxOpenWait limits how long a checkpoint waits for the indexes to be loaded.
const maxOpenWait = 10 * time.Second

func (h hooks) Checkpoint(dir string) (hold *wal.Hold, ok bool) {
	m := h.m
	// A full sync or a snapshot often begins immediately after startup. Without the index files,
	// its receiver would have to rebuild all indexes.
	select {
	case <-m.opened.Done():
	case <-m.store.Closing():
	case <-time.After(maxOpenWait):
	}
	m.mu.Lock()
	db := m.db
	if db != nil {
		hold, _ = m.store.Log().Hold(m.durable)
	}
	m.mu.Unlock()
	if db == nil || m.o.FS != m.resources.FS {
		return hold, false
	}
	err := db.Checkpoint(dir)
	if err != nil {
		m.o.Logger.Warn("search: failed to add the indexes to a checkpoint; its receiver will rebuild them", "err", err)
	}
	return hold, err == nil
}

var _ damage.Indexes = hooks{}

// Files implements damage.Indexes.
func (h hooks) Files() (files *lsm.Files, discard func(error)) {
	m := h.m
	m.mu.Lock()
	db := m.db
	m.mu.Unlock()
	if db == nil || m.o.FS != m.resources.FS {
		return nil, nil
	}
	return db.Files()
}

// Entries returns the catalog, including deletion markers, in order of database and name.
func (m *Manager) Entries() []Entry {
	c := &m.catalog
	c.mu.RLock()
	entries := make([]Entry, 0, len(c.entries))
	for _, d := range c.entries {
		entries = append(entries, d.Entry)
	}
	c.mu.RUnlock()
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Or(cmp.Compare(a.DB, b.DB), cmp.Compare(a.Name, b.Name)) })
	return entries
}

// Entry returns one entry, which may be an alias or a deletion marker.
func (m *Manager) Entry(db int, key string) (Entry, bool) {
	if d := m.catalog.get(name{db, key}); d != nil {
		return d.Entry, true
	}
	return Entry{}, false
}

// Resolve returns the index of that name, or the one that an alias of that name refers to.
func (m *Manager) Resolve(db int, key string) (Entry, *schema.Schema, bool) {
	if d := m.catalog.resolve(name{db, key}); d != nil {
		return d.Entry, d.schema, true
	}
	return Entry{}, nil, false
}

// Incarnation returns a number that identifies an index from its creation until it is dropped, or 0
// if there is no such index. It is valid only for this Manager.
func (m *Manager) Incarnation(db int, key string) uint64 {
	if d := m.catalog.get(name{db, key}); d != nil {
		return d.incarnation
	}
	return 0
}

// Put commits the entries that are newer than the catalog's, in one log record, and returns the
// offset that a reply must wait for. It fails on a replica, and can fail with
// engine.ErrFormatVetoed. Outside a cluster, a deletion marker removes the entry.
func (m *Manager) Put(ctx context.Context, entries ...Entry) (engine.Offset, error) {
	if !slices.ContainsFunc(entries, m.isNewer) {
		return m.store.End(), nil
	}
	// Admit this like a delete: a definition is tiny, and dropping an index frees disk space.
	if err := m.store.AdmitDelete(ctx); err != nil {
		return 0, err
	}
	t := m.store.NewTxn()
	t.LockWorld()
	if err := m.PutLocked(t, entries...); err != nil {
		t.Discard()
		return 0, err
	}
	err := t.Commit()
	return t.Barrier(), err
}

func (m *Manager) isNewer(e Entry) bool {
	old := m.catalog.get(name{e.DB, e.Name})
	if old == nil {
		return !e.Deleted || m.o.Cluster
	}
	return e.Version.Compare(old.Version) > 0
}

// PutLocked is like Put, within a transaction that holds the world lock. The entries take effect
// immediately, and are undone by a rollback.
func (m *Manager) PutLocked(t *engine.Txn, entries ...Entry) error {
	if err := context.Cause(m.ctx); err != nil {
		return err
	}
	mark := t.Mark()
	for _, e := range entries {
		if err := m.put(t, e); err != nil {
			t.Rollback(mark)
			return err
		}
	}
	return nil
}

// PutMissedLocked is like PutLocked, for entries that other nodes received earlier. Their indexes
// may already have been reported as built, so queries wait for the backfill.
func (m *Manager) PutMissedLocked(t *engine.Txn, entries ...Entry) error {
	m.puttingMissed.Store(true)
	defer m.puttingMissed.Store(false)
	return m.PutLocked(t, entries...)
}

func (m *Manager) put(t *engine.Txn, e Entry) error {
	if e.DB < 0 || e.DB >= engine.MaxDatabases {
		return errors.New("DB index is out of range")
	}
	if !m.isNewer(e) {
		return nil
	}
	n := name{e.DB, e.Name}
	if e.Deleted && !m.o.Cluster {
		return m.catalog.write(t, n, nil)
	}
	return m.catalog.write(t, n, e.encode())
}

// DictionaryPrefix starts the name of the entry of a spelling dictionary, and is its AliasOf.
const DictionaryPrefix = "\x00dictionary:"

// Catalog is an engine.Store, or a copy of its catalog.
type Catalog interface {
	Catalog(fn func(db uint8, name string, value []byte) error) error
}

// StoredEntries is like Manager.Entries, for a store that has no Manager.
func StoredEntries(s Catalog) (entries []Entry, err error) {
	all := map[name]updates{}
	err = s.Catalog(func(db uint8, key string, value []byte) (err error) {
		n, counter, isUpdate := parseUpdateKey(db, key)
		if isUpdate {
			u := all[n]
			err = u.set(n, counter, value)
			all[n] = u
		} else {
			var e Entry
			n = name{int(db), key}
			if e, err = decodeEntry(n, value); err == nil {
				entries = append(entries, e)
			}
		}
		if err != nil {
			return fmt.Errorf("the definition of index %q: %w", n.name, err)
		}
		return nil
	})
	for i, e := range entries {
		entries[i] = all[name{e.DB, e.Name}].applyTo(e)
	}
	return entries, err
}

// MergeCatalog copies the catalog entries of from that are newer than those of into.
func MergeCatalog(into, from *engine.Store) error {
	t := into.NewTxn()
	t.LockWorld()
	defer t.Discard()
	ours, errInto := StoredEntries(into)
	theirs, errFrom := StoredEntries(from)
	if err := cmp.Or(errInto, errFrom); err != nil {
		return err
	}
	versions := make(map[name]Version, len(ours))
	for _, e := range ours {
		versions[name{e.DB, e.Name}] = e.Version
	}
	for _, e := range theirs {
		if old, exists := versions[name{e.DB, e.Name}]; exists && e.Version.Compare(old) <= 0 {
			continue
		}
		// Older updates have no effect, and the next rewrite deletes them.
		if err := t.SetCatalog(uint8(e.DB), e.Name, e.encode()); err != nil {
			return err
		}
	}
	return t.Commit()
}
