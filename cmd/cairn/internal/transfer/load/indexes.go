package load

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
)

// This file copies the definitions of search indexes. As with keys, a definition that a server has
// written replaces one of the same name, so that a load can be repeated and every shard of a source
// cluster can send its own copy.

// indexCommand is a command that changes a definition.
type indexCommand struct {
	name string // the form that clients send
	// repeated is the prefix of the error reply which means that the change has already been made.
	repeated string
}

const (
	createIndex = "FT.CREATE"
	dropIndex   = "FT.DROPINDEX"

	replyIndexExists  = "Index already exists"
	replyUnknownIndex = "Unknown Index name" // earlier releases write "index"
	replyUnknownAlias = "Alias does not exist"
)

// indexCommands has the commands as clients send them, and as Redis logs them.
var indexCommands = func() map[string]indexCommand {
	all := map[string]indexCommand{}
	for _, name := range []string{"FT.SYNUPDATE", "FT.ALIASUPDATE", "FT.DICTADD", "FT.DICTDEL"} {
		all[name] = indexCommand{name: name}
	}
	for logged, c := range map[string]indexCommand{
		indexdef.Create:    {createIndex, replyIndexExists},
		"FT._ALTERIFNX":    {"FT.ALTER", "Duplicate field in schema"},
		"FT._DROPINDEXIFX": {dropIndex, replyUnknownIndex},
		"FT._DROPIFX":      {"FT.DROP", replyUnknownIndex},
		"FT._ALIASADDIFNX": {name: "FT.ALIASADD"},
		"FT._ALIASDELIFX":  {"FT.ALIASDEL", replyUnknownAlias},
	} {
		all[logged], all[c.name] = c, c
	}
	return all
}()

// indexChange converts a command that changes a definition to the form that clients send. repeated
// is as in indexCommand. It returns nil for any other command. logged is set if a server wrote it.
func indexChange(name string, args []string, logged bool) (command []string, repeated string) {
	local := strings.TrimPrefix(name, "_") // the shards of a Redis cluster log this prefix
	if !strings.HasPrefix(local, "FT.") || len(args) < 2 {
		return nil, ""
	}
	c, ok := indexCommands[local]
	switch {
	case !ok:
		return nil, ""
	case !logged && name == c.name:
		return args, ""
	case c.name == "FT.ALIASADD":
		c.name = "FT.ALIASUPDATE"
	// The log contains the deletions of the documents as separate commands.
	case c.repeated == replyUnknownIndex && hasOption(args[2:], "_FORCEKEEPDOCS"):
		return dropDefinition(args[1]), c.repeated
	}
	return append([]string{c.name}, args[1:]...), c.repeated
}

// dropDefinition returns the command that drops an index and keeps its keys. FT.DROPINDEX would
// delete those of a temporary index.
func dropDefinition(name string) []string { return []string{"FT.DROP", name, "KEEPDOCS"} }

// changeIndex executes the result of indexChange. Any node distributes it to the others.
func (l *Loader) changeIndex(db int, args []string, repeated string) error {
	d := &indexdef.Definition{DB: db, Name: args[1]}
	call := func(args ...string) (wire.Value, error) { return l.call(db, slotOf(d.Name), args...) }
	if l.indexes.extendsKept(db, args) {
		l.remark(fmt.Sprintf("the synonyms and aliases of the %s are left out, because the target's index is kept", l.indexes.kept), true)
		return nil
	}
	moved, err := l.indexes.describeAliasMove(db, args, call)
	if err != nil {
		return err
	}
	v, err := call(args...)
	if repeated != "" && v.IsError() && hasPrefixFold(v.Text, repeated) {
		if v = (wire.Value{}); args[0] == createIndex {
			v, err = l.replaceIndex(d, args, call)
		}
	}
	if l.indexes.kept = nil; v.IsError() && hasPrefixFold(v.Text, replyIndexExists) {
		l.indexes.kept = d
	}
	switch {
	case err != nil:
		return err
	case !v.IsError():
		if l.loaded.Add(1); moved != "" {
			l.report(moved)
		}
	default:
		if text := DescribeFailure(args, v.Text); text != "" {
			l.failed.Add(1)
			l.report(text)
		}
	}
	return nil
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// replaceIndex executes create for an index that exists, unless it would change nothing. The index
// keeps its aliases. The result is the first error reply, if any.
func (l *Loader) replaceIndex(old *indexdef.Definition, create []string, call indexdef.Call) (v wire.Value, err error) {
	if _, err := old.Fetch(call); err != nil {
		return v, err
	}
	switch {
	case old.Err != nil:
		return wire.Value{Kind: '-', Text: fmt.Sprintf("%s, and cannot be replaced: %v", replyIndexExists, old.Err)}, nil
	case old.Matches(create[2:]):
		return v, nil
	}
	commands := [][]string{dropDefinition(old.Name), create}
	for _, alias := range old.Aliases {
		commands = append(commands, []string{"FT.ALIASUPDATE", alias, old.Name})
	}
	for _, args := range commands {
		if v, err = call(args...); err == nil && v.IsError() && args[0] == createIndex {
			err = l.reinstateIndex(old, call)
		}
		if err != nil || v.IsError() {
			return v, err
		}
	}
	l.report(fmt.Sprintf("note: replaced the target's %s, which had another definition", old))
	return v, nil
}

// reinstateIndex defines a dropped index again, after the target has rejected its replacement.
func (l *Loader) reinstateIndex(old *indexdef.Definition, call indexdef.Call) error {
	commands := old.Commands()
	commands[0][0] = createIndex
	for _, args := range commands {
		if v, err := call(args...); err != nil || v.IsError() {
			l.report(fmt.Sprintf("failed to restore the previous %s; its definition was: %q", old, commands))
			return err
		}
	}
	return nil
}

// listIndexes returns the names and databases of the target's indexes.
func (l *Loader) listIndexes() (all []indexdef.Definition, err error) {
	addr, _, err := l.locate(l.ctx)
	if err != nil {
		return nil, err
	}
	err = withConn(l.ctx, l.endpoint, addr, func(conn *wire.Conn) (err error) {
		all, err = indexdef.List(conn)
		return err
	})
	return all, err
}

// flushExcept deletes the keys and indexes of a database, or of all, other than the kept indexes.
func (l *Loader) flushExcept(db int, kept []indexdef.Definition) error {
	if err := l.wipe(nil, db); err != nil {
		return err
	}
	return l.dropIndexesExcept(db, kept)
}

// dropIndexesExcept is flushExcept without the deletion of keys.
func (l *Loader) dropIndexesExcept(db int, kept []indexdef.Definition) error {
	all, err := l.listIndexes()
	for _, d := range all {
		if err == nil && (db == allDatabases || d.DB == db) && !slices.ContainsFunc(kept, d.SameName) {
			err = l.changeIndex(d.DB, dropDefinition(d.Name), replyUnknownIndex)
		}
	}
	return err
}

// IndexRecords returns the records that define indexes, and then select database 0. It skips those
// that could not be read.
func IndexRecords(all []indexdef.Definition) Records {
	return func(yield func([]string) error) error {
		var records [][]string
		for i := range all {
			if d := &all[i]; d.Err == nil {
				records = append(append(records, []string{"SELECT", strconv.Itoa(d.DB)}), d.Commands()...)
			}
		}
		if len(records) > 0 {
			records = append(records, []string{"SELECT", "0"})
		}
		for _, args := range records {
			if err := yield(args); err != nil {
				return err
			}
		}
		return nil
	}
}

// dictionaries yields the commands that fill the spelling dictionaries of database 0.
func (r *Snapshot) dictionaries(fields types.RDBReader, yield func([]string) error) error {
	commands, err := indexdef.Dictionaries(fields)
	if err != nil {
		r.Left.failWith("spelling dictionaries are left out: " + err.Error())
	}
	for _, args := range commands {
		if err := r.selectDB(0, yield); err != nil {
			return err
		}
		if err := yield(args); err != nil {
			return err
		}
	}
	return nil
}

// moduleData handles the data that a module stores apart from the keys.
func (r *Snapshot) moduleData(e *rdb.Entry, yield func([]string) error) error {
	switch fields := e.Fields(); {
	case e.Empty:
	case e.Module == indexdef.DictionaryModule && fields != nil:
		return r.dictionaries(fields, yield)
	case e.Module == indexdef.IndexModule && fields != nil:
		all, err := indexdef.FromRDB(fields)
		for i := range all {
			if loss := all[i].Loss(); loss != "" {
				r.Left.failWith(loss)
			}
		}
		if err != nil {
			r.Left.failWith("search index definitions whose names are unknown are left out: " + err.Error())
		}
		if err := r.selectDB(0, yield); err != nil {
			return err
		}
		return IndexRecords(all)(yield)
	case e.Module == indexdef.IndexModule, e.Module == "Vk-Search":
		r.Left.fail("search index definitions (module type "+e.Module+")", "")
	default:
		r.Left.fail("data of the module type "+e.Module+" that belong to no key", "")
	}
	return nil
}

// readIndexes adds the indexes of one of the source's primaries to s.indexes.
func (s *scanner) readIndexes(conn *wire.Conn) error {
	if s.Scope.IsPartial() {
		return nil
	}
	conn.Timeout = linkTimeout
	listed, err := indexdef.List(conn)
	if wire.IsReply(err, "") {
		s.l.leftOut(fmt.Sprintf("search index definitions, if the source has any (%v)", err), "")
		return nil
	}
	if err != nil {
		return err
	}
	listed = slices.DeleteFunc(listed, func(d indexdef.Definition) bool { return slices.ContainsFunc(s.indexes, d.SameName) })
	listsAliases, err := indexdef.FetchAll(conn, listed)
	if err != nil {
		return err
	}
	for i := range listed {
		if loss := listed[i].Loss(); loss != "" {
			s.l.remark(loss, true)
		}
	}
	if !listsAliases {
		err := s.Loss.Check(loss.Partial, "a scan cannot read the aliases, the spelling dictionaries and some options of this source's "+
			"search indexes, which a live migration or an RDB file copies")
		if err != nil {
			return err
		}
	}
	s.indexes = append(s.indexes, listed...)
	return nil
}

// describeIndexFailure is like DescribeFailure, but for a command that changes a definition.
func describeIndexFailure(args []string, why string) (text string, ok bool) {
	name := strings.ToUpper(args[0])
	c, ok := indexCommands[name]
	if !ok || len(args) < 2 {
		return "", false
	}
	if (c.repeated == replyUnknownIndex || c.repeated == replyUnknownAlias) && strings.EqualFold(why, c.repeated) {
		return "", true // there is nothing to delete
	}
	return printable(fmt.Sprintf("%s: %s (%s)", name, why, quoted(args[1]))), true
}
