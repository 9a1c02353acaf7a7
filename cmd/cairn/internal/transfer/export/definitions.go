package export

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// dictionary is a spelling dictionary.
type dictionary struct {
	db    int
	name  string
	terms []string
}

// Script returns the commands that define the indexes, dictionaries and function libraries, one per
// line.
func (r *Result) Script() string {
	var text strings.Builder
	line := func(args ...string) {
		for i := range args {
			args[i] = human.Word(args[i])
		}
		text.WriteString(strings.Join(args, " ") + "\n")
	}
	for _, code := range r.libraries {
		line("FUNCTION", "LOAD", code)
	}
	text.WriteString(indexdef.Script(r.Definitions))
	const termsPerLine = 10_000
	selected := 0
	if n := len(r.Definitions); n > 0 {
		selected = r.Definitions[n-1].DB
	}
	for _, d := range r.dictionaries {
		if d.db != selected {
			selected = d.db
			line("SELECT", strconv.Itoa(d.db))
		}
		for terms := range slices.Chunk(d.terms, termsPerLine) {
			line(append([]string{"FT.DICTADD", d.name}, terms...)...)
		}
	}
	return text.String()
}

// needsLibraries reports whether the export includes the libraries, which belong to no database.
func (o *Options) needsLibraries() bool { return o.Entire && len(o.Databases) == 0 }

func (s *sink) addLibrary(code string) {
	if !slices.Contains(s.result.libraries, code) {
		s.result.libraries = append(s.result.libraries, code)
	}
}

// checkDefinitions fails if an export of entire databases would lack the data that is not in keys.
func (s *sink) checkDefinitions() error {
	if !s.Entire || s.Definitions {
		return nil
	}
	r := &s.result
	var omitted []string
	if len(r.Definitions) > 0 {
		omitted = append(omitted, "the search indexes "+indexdef.Names(r.Definitions))
	}
	for _, d := range r.dictionaries {
		omitted = append(omitted, fmt.Sprintf("the dictionary %.100q", d.name))
	}
	if len(r.libraries) > 0 {
		omitted = append(omitted, human.Count(len(r.libraries), "function library", "function libraries"))
	}
	if len(omitted) == 0 {
		return nil
	}
	return s.Losses.Check(loss.Partial, "the export is incomplete: it holds only keys, and omits %s, which --indexes FILE writes",
		strings.Join(slices.Compact(omitted), ", and "))
}

// storedDefinitions adds the definitions of a store.
func (s *sink) storedDefinitions(store *engine.Store) error {
	indexes, err := indexdef.FromStore(store)
	if s.addIndexes(indexes); err != nil || !s.Entire {
		return err
	}
	if stored := store.Libraries(); stored != nil && s.needsLibraries() {
		codes, err := rdb.Libraries(*stored)
		if err != nil {
			return err
		}
		for _, code := range codes {
			s.addLibrary(string(code))
		}
	}
	return indexdef.StoredDictionaries(store, func(db int, add []string) error {
		if s.hasDatabase(db) {
			s.result.dictionaries = append(s.result.dictionaries, dictionary{db, add[1], add[2:]})
		}
		return nil
	})
}

// liveDefinitions adds the definitions of a running node or cluster.
func (s *sink) liveDefinitions(ctx context.Context, e wire.Endpoint) error {
	err := remote.With(ctx, e.Dial, e.Addr, s.readIndexes)
	switch {
	case err != nil && s.Definitions:
		return fmt.Errorf("reading the search indexes: %w", err)
	case !s.Entire: // the indexes only supply a note and the types of columns
		return nil
	case err == nil:
		retry := remote.Client{RetryFor: time.Minute}
		_, err = retry.Do(ctx, e.Addr, remote.Idempotent, func(wire.Hop) (wire.Value, error) {
			return wire.Value{}, s.readFromNodes(ctx, e)
		})
	}
	if wire.IsReply(err, "") {
		return s.Losses.Check(loss.Partial, "the export may be incomplete: failed to read the indexes, dictionaries and function libraries: %v", err)
	}
	return err
}

// readFromNodes reads the dictionaries, which all nodes share, and the libraries of each primary.
func (s *sink) readFromNodes(ctx context.Context, e wire.Endpoint) error {
	var primaries []string
	err := remote.With(ctx, e.Dial, e.Addr, func(conn *wire.Conn) error {
		topology, err := conn.Topology(e.Addr)
		if err != nil {
			return err
		}
		for _, shard := range topology.Shards {
			primaries = append(primaries, shard.Primary)
		}
		return s.readDictionaries(conn)
	})
	for i := 0; err == nil && s.needsLibraries() && i < len(primaries); i++ {
		err = remote.With(ctx, e.Dial, primaries[i], s.readLibraries)
	}
	return err
}

// survey sends CAIRN.KEYS DEFINITIONS. Release 1.0.0-rc.1 cannot list its dictionaries.
func survey(conn *wire.Conn) (mayHaveLibraries bool, dictionaries []wire.Value, err error) {
	v, err := conn.Must("CAIRN.KEYS", "DEFINITIONS")
	switch {
	case wire.IsReply(err, "ERR unknown"):
		return true, nil, nil
	case err != nil:
		return false, nil, err
	case len(v.Elems) == 0:
		return false, nil, errReply
	}
	return v.Elems[0].Int() == 1, v.Elems[1:], nil
}

func (s *sink) readLibraries(conn *wire.Conn) error {
	if mayHaveLibraries, _, err := survey(conn); err != nil || !mayHaveLibraries {
		return err
	}
	list, err := conn.Must("FUNCTION", "LIST", "WITHCODE")
	for _, library := range list.Elems {
		s.addLibrary(library.Field("library_code").Text)
	}
	return err
}

func (s *sink) readDictionaries(conn *wire.Conn) error {
	s.result.dictionaries = nil // from an earlier attempt
	_, list, err := survey(conn)
	selected := 0
	for _, v := range list {
		if len(v.Elems) != 2 {
			return errReply
		}
		db, name := int(v.Elems[0].Int()), v.Elems[1]
		switch {
		case !s.hasDatabase(db):
			continue
		case name.Null:
			return wire.ReplyError(fmt.Sprintf("NOPERM this user may not run FT.DICTDUMP in database %d", db))
		case db != selected:
			if _, err := conn.Must("SELECT", strconv.Itoa(db)); err != nil {
				return err
			}
			selected = db
		}
		terms, err := conn.Must("FT.DICTDUMP", name.Text)
		if err != nil {
			return err
		}
		s.result.dictionaries = append(s.result.dictionaries, dictionary{db, name.Text, terms.Strings()})
	}
	return err
}
