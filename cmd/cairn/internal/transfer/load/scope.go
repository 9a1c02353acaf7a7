package load

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/server/wire"
)

// A confined load shares the target with other applications or sources, so it changes no key
// outside its scope, and no existing function library. An applier uses the source's names until
// route, which translates them or fails the command.

var errScopeSearch = errors.New("search indexes cannot be renamed or put in a namespace (--match '*' copies only the keys)")

// isConfined reports whether the load must spare the target's other keys.
func (l *Loader) isConfined() bool { return !l.Scope.IsZero() || len(l.peers) > 0 }

// confine returns a command with the target's name for every key that it names.
func (l *Loader) confine(args []string) (_ []string, err error) {
	if !l.isConfined() {
		return args, nil
	}
	name, idx := strings.ToUpper(args[0]), keysOf(args)
	renamed := slices.Clone(args)
	switch {
	case hasAnyPrefix(name, "FT.", "_FT.") && !strings.HasPrefix(name, "FT.SUG"):
		return nil, errScopeSearch
	case isScript(name):
		return nil, errors.New("a script could use keys outside the load's scope")
	case len(idx) == 0, name == "MIGRATE", name == replaceCommand, name == loadValue && len(args) != 3:
		return nil, errors.New("the command is unknown, or cannot be confined to the load's keys")
	case name == "SORT" || name == "SORT_RO":
		idx = sortKeysAndPatterns(args)
	case name == linkCommand && len(args) == 3:
		renamed[2], err = l.renameLinks(args[2])
	}
	for i := 0; i < len(idx) && err == nil; i++ {
		renamed[idx[i]], err = l.targetKey(args[idx[i]])
	}
	return renamed, err
}

func isScript(name string) bool { return hasAnyPrefix(name, "EVAL", "FCALL") }

// targetKey returns the target's name for a key of the source.
func (l *Loader) targetKey(name string) (string, error) {
	if !l.Scope.Selects(name) {
		return "", fmt.Errorf("it depends on the key %s, which is not selected", quoted(name))
	}
	return l.Scope.Key(name), l.Scope.Check(name)
}

// selectKeys returns the part of a write that concerns the selected keys, or nil. If it cannot be
// divided, a live migration reads those keys from the source, and any other load fails the write.
func (a *applier) selectKeys(name string, args []string) []string {
	scope := &a.l.Scope
	if !scope.IsPartial() && len(scope.Renames) == 0 || isScript(name) {
		return args
	}
	if change, _ := indexChange(name, args, false); change != nil && scope.IsPartial() {
		a.l.report("note: skipped the search indexes, because only some keys are selected")
		return nil
	}
	idx := keysOf(args)
	if name == refetchRecord {
		idx = []int{1}
	}
	excluded := func(i int) bool { return !scope.Selects(args[i]) }
	hasPatterns := name == "SORT" && len(sortKeysAndPatterns(args)) > len(idx)
	if !hasPatterns && !slices.ContainsFunc(idx, excluded) {
		return args
	}
	if width := argsPerKey[name]; width > 0 && (len(args)-1)%width == 0 {
		return keepItems(args, width, func(item []string) bool { return scope.Selects(item[0]) })
	}
	switch written := slices.DeleteFunc(writtenKeys(name, args), excluded); {
	case len(written) == 0:
	case a.rereader != nil:
		a.rereader.markKeys(a.db, args, written)
	default:
		a.l.fail(args, "it may depend on keys that are not selected, or are renamed")
	}
	return nil
}

// keepItems filters a command that consists of independent items, each led by its key. It returns
// nil if no item remains.
func keepItems(args []string, width int, keep func(item []string) bool) []string {
	rest := []string{args[0]}
	for item := range slices.Chunk(args[1:], width) {
		if keep(item) {
			rest = append(rest, item...)
		}
	}
	if len(rest) == 1 {
		return nil
	}
	return rest
}

func sortKeysAndPatterns(args []string) []int {
	idx := []int{1}
	for i := 2; i+1 < len(args); i++ {
		switch option := strings.ToUpper(args[i]); option {
		case "BY", "GET", "STORE":
			if i++; option == "STORE" || strings.Contains(args[i], "*") {
				idx = append(idx, i)
			}
		}
	}
	return idx
}

func (l *Loader) renameLinks(stored string) (_ string, err error) {
	links, ok := series.ParseLinks([]byte(stored))
	if !ok {
		return stored, nil // the target rejects it
	}
	rename := func(name []byte) []byte {
		key, failed := l.targetKey(string(name))
		err = cmp.Or(err, failed)
		return []byte(key)
	}
	if links.Source != nil {
		links.Source = rename(links.Source)
	}
	for i, r := range links.Rules {
		links.Rules[i].Dest = rename(r.Dest)
	}
	return string(links.Stored()), err
}

// namesKeys reports whether a payload names keys that the scope applies to, as the links of a
// series do.
func (a *applier) namesKeys(payload string) bool {
	return !a.l.Scope.IsZero() && moduleFields(payload, seriesType) != nil && !isUnlinkedSeries(payload)
}

// seriesCommands converts a payload to commands, in which the links can be renamed.
func seriesCommands(key, payload string, expireAt int64, yield func([]string) error) error {
	if err := yield([]string{"DEL", key}); err != nil {
		return err
	}
	descriptor, _ := types.Lookup(series.Code)
	fields := moduleFields(payload, seriesType)()
	err := descriptor.RDB.Commands(fields, key, func(args ...string) error { return yield(args) })
	if err = cmp.Or(fields.Err(), err); err != nil || expireAt == 0 {
		return err
	}
	return yield([]string{"PEXPIREAT", key, strconv.FormatInt(expireAt, 10)})
}

// addLibraries executes FUNCTION or SCRIPT for a confined load. It skips deletions and the script
// cache, which loses no data.
func (l *Loader) addLibraries(args []string) (err error) {
	var libraries [][]byte
	switch {
	case strings.EqualFold(args[0], "SCRIPT"):
	case l.Scope.IsPartial():
		l.report("note: skipped the function libraries, because only some keys are selected")
	case len(args) >= 3 && strings.EqualFold(args[1], "LOAD"):
		libraries = [][]byte{[]byte(args[len(args)-1])}
	case len(args) >= 3 && strings.EqualFold(args[1], "RESTORE"):
		if libraries, err = rdb.LoadLibraries(nil, []byte(args[2])); err != nil {
			l.fail(args, err.Error())
			return nil
		}
	default:
		l.report(fmt.Sprintf("note: skipped %.100s, because the load shares the function libraries with others", strings.Join(args, " ")))
	}
	for _, code := range libraries {
		if err := l.addLibrary(string(code)); wire.IsReply(err, "") {
			l.fail(args, err.Error())
		} else if err != nil {
			return err
		}
	}
	return nil
}

// addLibrary loads a library on the primaries that do not have the same code yet.
func (l *Loader) addLibrary(code string) error {
	owners, err := l.currentOwners(l.ctx)
	for i := 0; err == nil && i < len(owners); i++ {
		err = withConn(l.ctx, l.endpoint, owners[i], func(conn *wire.Conn) error {
			v, err := conn.Do("FUNCTION", "LOAD", code)
			if err != nil || !v.IsError() || !strings.HasSuffix(v.Text, "already exists") {
				return cmp.Or(err, v.Err())
			}
			list, err := conn.Must("FUNCTION", "LIST", "WITHCODE")
			if err != nil || slices.ContainsFunc(list.Elems, func(e wire.Value) bool { return e.Field("library_code").Text == code }) {
				return err
			}
			return fmt.Errorf("%w with other code, which a load of some of the target's keys does not replace", v.Err())
		})
	}
	return err
}

// checkScopeEmpty returns an error if a node has keys of the scope in some databases.
func (m *Migration) checkScopeEmpty(conn *wire.Conn, dbs []int) error {
	_ = markImport(conn) // if this is allowed, the copy also sees the keys that have expired
	return scanKeys(conn, m.Scope.Target(), dbs, func(db int, names []string) error {
		if len(names) == 0 {
			return nil
		}
		return fmt.Errorf("the target must have no keys in the load's scope, but database %d has %s: use --replace to delete the scope's keys",
			db, quoted(m.Scope.Key(names[0])))
	})
}
