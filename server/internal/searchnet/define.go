package searchnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/schema"
)

// changeKind is sent between nodes, so its values must not change.
type changeKind uint8

const (
	createIndex changeKind = iota + 1
	alterIndex
	dropIndex
	addAlias
	updateAlias
	deleteAlias
	updateSynonyms
	clearSkipInitialScan
	addTerms
	deleteTerms
)

// change is a request to modify the catalog entry of a name.
type change struct {
	Kind changeKind
	DB   int
	Name string
	// Expect is the version of the index that the caller's permissions were checked against. It is
	// zero if the name was an alias that referred to no index.
	Expect index.Version
	// Args holds a schema, the fields to add, or the terms of a synonym group or a dictionary.
	Args []string
	// Target is the index of an alias, or the name of a synonym group.
	Target string
}

// Create defines an index.
func (s *Service) Create(ctx context.Context, c Caller, name string, sc *schema.Schema) error {
	if !c.Permit(sc.Prefixes, false) {
		return ErrNoPermission
	}
	if sc.Temporary > 0 && !c.Permit(sc.Prefixes, true) { // its expiry deletes the keys
		return ErrNoPermission
	}
	err := s.define(ctx, c, &change{Kind: createIndex, DB: c.DB, Name: name, Args: sc.Args()})
	// During an import, the keys to skip may be yet to come, and the expiry would delete them.
	if err == nil && sc.SkipInitialScan && !s.LacksKeys && (sc.Temporary == 0 || !s.o.Host.Importing()) {
		s.clearSkipIfEmpty(ctx, c, name)
	}
	return err
}

// Alter adds fields to an index; see schema.Schema.Add.
func (s *Service) Alter(ctx context.Context, c Caller, name string, args []string) error {
	return s.modify(ctx, c, name, change{Kind: alterIndex, Args: args}, func(_ context.Context, def Definition, _ search.Query) error {
		_, err := def.Schema.Add(args)
		return err
	})
}

// UpdateSynonyms adds terms to a synonym group of an index.
func (s *Service) UpdateSynonyms(ctx context.Context, c Caller, name, group string, terms []string) error {
	return s.modify(ctx, c, name, change{Kind: updateSynonyms, Target: group, Args: terms}, nil)
}

// DropMode selects what happens to the keys of a dropped index.
type DropMode uint8

// The modes of Drop.
const (
	KeepKeys DropMode = iota
	DeleteKeys
	// DeleteTemporaryKeys deletes the keys that the expiry of the index would delete.
	DeleteTemporaryKeys
)

// Drop removes an index and its aliases. It deletes the indexed keys first, so that the command can
// be repeated if it fails.
func (s *Service) Drop(ctx context.Context, c Caller, name string, mode DropMode) error {
	return s.modify(ctx, c, name, change{Kind: dropIndex}, func(ctx context.Context, def Definition, q search.Query) error {
		switch sc := def.Schema; {
		case mode == KeepKeys, mode == DeleteTemporaryKeys && (sc.Temporary == 0 || sc.SkipInitialScan):
			return nil
		case !c.Permit(sc.Prefixes, true):
			return ErrNoPermission
		case sc.SkipInitialScan:
			return errSkippedKeys
		}
		if err := s.checkNested(c); err != nil {
			return err
		}
		_, err := s.scatter(ctx, c, def, &request{Op: opDeleteKeys, Search: &search.Request{Query: q}})
		return err
	})
}

// SetAlias makes an alias refer to an index. Unless replace is set, the alias must be new.
func (s *Service) SetAlias(ctx context.Context, c Caller, alias, name string, replace bool) error {
	def, err := s.Lookup(ctx, c, name)
	if err != nil {
		return err
	}
	if def.Entry.Name != name { // aliases do not form chains
		return index.ErrNoIndex
	}
	if replace {
		return s.modifyAlias(ctx, c, &change{Kind: updateAlias, DB: c.DB, Name: alias, Target: name})
	}
	return s.define(ctx, c, &change{Kind: addAlias, DB: c.DB, Name: alias, Target: name})
}

// DeleteAlias removes an alias.
func (s *Service) DeleteAlias(ctx context.Context, c Caller, alias string) error {
	return s.modifyAlias(ctx, c, &change{Kind: deleteAlias, DB: c.DB, Name: alias})
}

// modifyAlias applies a change if the caller may read the index that the alias refers to, because
// the change affects the users of that index.
func (s *Service) modifyAlias(ctx context.Context, c Caller, ch *change) error {
	for retry := (backoff{}); ; {
		def, err := s.Lookup(ctx, c, ch.Name)
		if err != nil && !errors.Is(err, index.ErrNoIndex) {
			return err
		}
		ch.Expect = def.Entry.Version
		err = s.define(ctx, c, ch)
		if !errors.Is(err, search.ErrVersion) || c.Txn != nil || !retry.wait(ctx, unavailableTimeout) {
			return err
		}
	}
}

// modify applies a change to the index that a name or alias refers to. before may be nil.
func (s *Service) modify(ctx context.Context, c Caller, name string, ch change, before func(context.Context, Definition, search.Query) error) error {
	q := matchAllQuery(name)
	q.Timeout = -1
	return s.coordinate(ctx, c, q, func(ctx context.Context, def Definition, q search.Query) error {
		if before != nil {
			if err := before(ctx, def, q); err != nil {
				return err
			}
		}
		ch.DB, ch.Name, ch.Expect = c.DB, def.Entry.Name, def.Entry.Version
		return s.define(ctx, c, &ch)
	})
}

// defineTimeout limits one attempt to change a definition, including its distribution.
const defineTimeout = 30 * time.Second

// define sends a change to the name's home, which is the primary that serves the slot to which the
// name hashes.
func (s *Service) define(ctx context.Context, c Caller, ch *change) error {
	if ch.usesReservedName() {
		return errReservedName
	}
	if c.Txn != nil {
		return s.defineLocked(c, ch)
	}
	if s.o.Cluster == nil {
		_, err := s.commitChange(ctx, ch)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, defineTimeout)
	defer cancel()
	for retry := (backoff{}); ; {
		view := s.view()
		home := view.Owner(keys.Slot([]byte(ch.Name)))
		if home == nil || shardIsDown(view, home) {
			return errClusterDown
		}
		_, err := s.call(ctx, home.ID, &request{Op: opDefine, Change: ch})
		switch {
		case errors.Is(err, errNoResponse):
			return errUncertain
		case !errors.Is(err, errNotServed):
			return search.MapTimeout(err)
		case !retry.wait(ctx, unavailableTimeout):
			return errClusterDown
		}
	}
}

// checkNested returns an error if a transaction cannot change definitions without other nodes.
func (s *Service) checkNested(c Caller) error {
	if view := s.view(); c.Txn != nil && view.Enabled() && (!view.OwnsAllSlots() || view.Self().Primary != "") {
		return errNested
	}
	return nil
}

func (s *Service) defineLocked(c Caller, ch *change) error {
	if err := s.checkNested(c); err != nil {
		return err
	}
	a, err := s.acquire()
	if err != nil {
		return err
	}
	defer a.release()
	_, err = s.putChange(a, c.Txn, ch)
	return err
}

// defineAtHome applies a change on a cluster node, and distributes it. The node first reconciles
// its catalog with the other primaries, because it may have only just become the name's home (see
// define).
func (s *Service) defineAtHome(ctx context.Context, ch *change) error {
	if !s.isHome(ch.Name) {
		return errNotServed
	}
	if ch.changesTerms() {
		s.fetchNewer(ctx, ch.DB, ch.Name)
	} else {
		s.reconcile(ctx)
	}
	stored, err := s.commitChange(ctx, ch)
	if err == nil && len(stored.entries) > 0 {
		s.distribute(ctx, stored)
	}
	return err
}

func (s *Service) isHome(name string) bool {
	view, slot := s.view(), keys.Slot([]byte(name))
	_, suspended := view.Suspended([]uint16{slot}, false)
	return s.o.Cluster == nil || view.Owns(slot) && !suspended && s.o.Cluster.Serving()
}

// committed is the result of a change.
type committed struct {
	entries []index.Entry // none if the change has no effect
	update  *update       // results in the only entry, or is nil
}

// commitChange applies a change to this node's catalog.
func (s *Service) commitChange(ctx context.Context, ch *change) (c committed, err error) {
	err = s.withStore(ctx, func(ctx context.Context, a *attachment) error {
		t := a.store.NewTxn()
		defer t.Discard()
		if err := s.lockForWrite(ctx, a.store, t, nil, t.LockWorld); err != nil {
			return err
		}
		if !s.isHome(ch.Name) {
			return errNotServed
		}
		s.o.Host.BeginStoreWide(a.store)
		var rejection error
		c, rejection = s.putChange(a, t, ch)
		if err := t.Commit(); err != nil {
			return err
		}
		// A rejection depends on the entry that caused it, which may not be durable yet.
		return cmp.Or(s.o.Host.WaitFinal(ctx, a.store, t.Barrier()), rejection)
	})
	return c, err
}

// putChange writes a change in a transaction that holds the world lock.
func (s *Service) putChange(a *attachment, t *engine.Txn, ch *change) (committed, error) {
	entries, err := s.entriesFor(a.indexes, ch)
	switch {
	case err != nil || len(entries) == 0:
		return committed{}, err
	case definitionBytes(&entries[0]) > maxDefinitionBytes:
		return committed{}, errDefinitionTooLarge
	case ch.Kind == addTerms && dictionaryBytes(a.indexes.Entries(), &entries[0]) > maxAllDictionaryBytes:
		return committed{}, errDictionariesTooLarge
	}
	old, _ := a.indexes.Entry(ch.DB, ch.Name)
	if u := updateFor(ch, &old, &entries[0]); u != nil {
		return committed{entries, u}, a.indexes.UpdateLocked(t, u.DB, u.Name, u.Change)
	}
	return committed{entries: entries}, a.indexes.PutLocked(t, entries...)
}

// maxDefinitionBytes limits an index's schema and synonyms. Every node holds them in memory.
const maxDefinitionBytes = 16 << 20

var errDefinitionTooLarge = fmt.Errorf("ERR the schema and synonyms of the index exceed %d bytes", maxDefinitionBytes)

func definitionBytes(e *index.Entry) (bytes int) {
	const header = 16 // size of a string header
	add := func(texts ...string) {
		for _, text := range texts {
			bytes += header + len(text)
		}
	}
	add(e.Args...)
	for group, terms := range e.Synonyms {
		add(group)
		add(terms...)
	}
	return bytes
}

// entriesFor returns the catalog entries that result from a change.
func (s *Service) entriesFor(catalog *index.Manager, ch *change) ([]index.Entry, error) {
	old, _ := catalog.Entry(ch.DB, ch.Name)
	// An alias whose index is gone does not occupy its name.
	current, sc, exists := catalog.Resolve(ch.DB, ch.Name)
	isIndex := exists && old.AliasOf == ""
	next := index.Entry{DB: ch.DB, Name: ch.Name, Version: s.nextVersion(old.Version)}
	switch ch.Kind {
	case createIndex:
		if exists {
			// A client that creates an index if it is missing relies on it after this reply.
			catalog.NoteUse(ch.DB, current.Name, time.Now())
			return nil, ErrIndexExists
		}
		next.Args = ch.Args
	case addAlias, updateAlias:
		target, _, ok := catalog.Resolve(ch.DB, ch.Target)
		switch {
		case !ok || target.Name != ch.Target:
			return nil, index.ErrNoIndex
		case isIndex:
			return nil, errAliasIsIndex
		case exists && ch.Kind == addAlias:
			return nil, ErrAliasExists
		case exists && current.Version != ch.Expect:
			return nil, search.ErrVersion
		}
		next.AliasOf = ch.Target
	case addTerms, deleteTerms:
		return changedDictionary(ch, old, next)
	case deleteAlias:
		if !exists || isIndex {
			return nil, ErrNoAlias
		}
		if current.Version != ch.Expect {
			return nil, search.ErrVersion
		}
		next.Deleted = true
	default:
		if !isIndex {
			return nil, index.ErrNoIndex
		}
		if old.Version != ch.Expect {
			return nil, search.ErrVersion
		}
		return s.modifiedIndex(catalog, ch, Definition{old, sc}, next)
	}
	return []index.Entry{next}, nil
}

func (s *Service) modifiedIndex(catalog *index.Manager, ch *change, old Definition, next index.Entry) ([]index.Entry, error) {
	switch ch.Kind {
	case alterIndex:
		sc, err := old.Schema.Add(ch.Args)
		if err != nil {
			return nil, err
		}
		// The stored arguments stay a prefix, whatever the canonical form of the release that wrote them.
		next.Args, next.Synonyms = slices.Concat(old.Entry.Args, sc.Args()[len(old.Schema.Args()):]), old.Entry.Synonyms
	case updateSynonyms:
		next = old.Entry.With(ch.termsUpdate(next.Version))
		if terms, ok := old.Entry.Synonyms[ch.Target]; ok && slices.Equal(terms, next.Synonyms[ch.Target]) {
			return nil, nil
		}
	case clearSkipInitialScan:
		sc := *old.Schema
		sc.SkipInitialScan = false
		next.Args, next.Synonyms = sc.Args(), old.Entry.Synonyms
	case dropIndex:
		next.Deleted = true
		entries := []index.Entry{next}
		for _, alias := range aliasesOf(catalog.Entries(), ch.DB, ch.Name) {
			// Raise the version by the smallest possible step, so that a concurrent update on the
			// alias's home node wins.
			version := index.Version{Counter: alias.Version.Counter + 1, Node: next.Version.Node}
			entries = append(entries, index.Entry{DB: ch.DB, Name: alias.Name, Version: version, Deleted: true})
		}
		return entries, nil
	default:
		return nil, errProtocol
	}
	return []index.Entry{next}, nil
}

func aliasesOf(entries []index.Entry, db int, name string) (aliases []index.Entry) {
	for _, e := range entries {
		if e.DB == db && !e.Deleted && e.AliasOf == name && name != "" {
			aliases = append(aliases, e)
		}
	}
	return aliases
}

// nextVersion returns a version after old, even if the clock is behind. The clock orders changes
// that were made on different home nodes that could not reach each other.
func (s *Service) nextVersion(old index.Version) index.Version {
	return index.Version{Counter: max(old.Counter+1, uint64(time.Now().UnixMicro())), Node: string(s.view().Self().ID)}
}
