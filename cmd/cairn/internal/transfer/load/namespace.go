package load

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/server/wire"
)

// A load into a namespace shares the target with other applications, so it changes no key outside
// the namespace, no search index and no existing function library. An applier uses the source's
// names until route, which adds the prefix or fails the command.

var errNamespaceSearch = errors.New("search indexes are not supported in a namespace")

// inNamespace returns a command with the prefix added to every key that it names.
func inNamespace(n remote.Namespace, args []string) ([]string, error) {
	if n == "" {
		return args, nil
	}
	name, idx := strings.ToUpper(args[0]), keysOf(args)
	prefixed := slices.Clone(args)
	switch {
	case hasAnyPrefix(name, "FT.", "_FT.") && !strings.HasPrefix(name, "FT.SUG"):
		return nil, errNamespaceSearch
	case hasAnyPrefix(name, "EVAL", "FCALL"):
		return nil, errors.New("a script could use keys outside the namespace")
	case len(idx) == 0, name == "MIGRATE", name == replaceCommand, name == loadValue && len(args) != 3:
		return nil, errors.New("the command is unknown, or cannot be confined to a namespace")
	case name == "SORT" || name == "SORT_RO":
		idx = sortKeysAndPatterns(args)
	case name == linkCommand && len(args) == 3:
		prefixed[2] = linksInNamespace(n, args[2])
	}
	for _, i := range idx {
		prefixed[i] = n.Key(args[i])
	}
	return prefixed, nil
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

func linksInNamespace(n remote.Namespace, stored string) string {
	links, ok := series.ParseLinks([]byte(stored))
	if !ok {
		return stored // the target rejects it
	}
	if links.Source != nil {
		links.Source = []byte(n.Key(string(links.Source)))
	}
	for i, r := range links.Rules {
		links.Rules[i].Dest = []byte(n.Key(string(r.Dest)))
	}
	return string(links.Stored())
}

// needsPrefix reports whether a payload names keys of a namespace, as the links of a series do.
func (a *applier) needsPrefix(payload string) bool {
	return a.l.Namespace != "" && moduleFields(payload, seriesType) != nil && !isUnlinkedSeries(payload)
}

// seriesCommands converts a payload to commands, in which the links can get the prefix.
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

// addLibraries executes FUNCTION or SCRIPT for a namespace. It skips deletions and the script
// cache, which loses no data.
func (l *Loader) addLibraries(args []string) (err error) {
	var libraries [][]byte
	switch {
	case strings.EqualFold(args[0], "SCRIPT"):
	case len(args) >= 3 && strings.EqualFold(args[1], "LOAD"):
		libraries = [][]byte{[]byte(args[len(args)-1])}
	case len(args) >= 3 && strings.EqualFold(args[1], "RESTORE"):
		if libraries, err = rdb.LoadLibraries(nil, []byte(args[2])); err != nil {
			l.fail(args, err.Error())
			return nil
		}
	default:
		l.report(fmt.Sprintf("note: skipped %.100s, because all namespaces share the function libraries", strings.Join(args, " ")))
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
			return fmt.Errorf("%w with other code, which a load into a namespace does not replace", v.Err())
		})
	}
	return err
}

// checkNamespaceEmpty returns an error if a node has keys of the namespace in some databases.
func (m *Migration) checkNamespaceEmpty(conn *wire.Conn, dbs []int) error {
	_ = markImport(conn) // if this is allowed, the copy also sees the keys that have expired
	return scanKeys(conn, m.Namespace, dbs, func(db int, names []string) error {
		if len(names) == 0 {
			return nil
		}
		return fmt.Errorf("the namespace must be empty, but database %d has the key %s: use --replace to delete the namespace's keys",
			db, quoted(m.Namespace.Key(names[0])))
	})
}
