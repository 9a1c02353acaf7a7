package load

import (
	"context"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/server/wire"
)

// Like a flush of keys, a flush of functions deletes only the libraries that its source has loaded.

// libraryNames decodes the reply to FUNCTION LIST.
func libraryNames(list wire.Value) (names []string) {
	for _, e := range list.Elems {
		names = append(names, e.Field("library_name").Text)
	}
	return names
}

// confineFunction returns the form of a FUNCTION command that spares the target's own libraries, or
// nil if it has been executed.
func (a *applier) confineFunction(args []string) ([]string, error) {
	if in := a.l.Input; in != nil && !a.listedLibraries && !in.Loss.Accepts(loss.Replace) {
		list, err := a.l.callFirst("FUNCTION", "LIST")
		if err != nil {
			return nil, err
		}
		a.ownLibraries, a.listedLibraries, a.librariesUnknown = libraryNames(list), true, wire.IsReply(list.Err(), "NOPERM")
	}
	var rest []string
	switch {
	case len(args) == 4 && strings.EqualFold(args[1], "RESTORE") && strings.EqualFold(args[3], "FLUSH"):
		rest = []string{args[0], args[1], args[2], "REPLACE"}
	case len(args) < 2 || !strings.EqualFold(args[1], "FLUSH"):
		return args, nil
	}
	if a.librariesUnknown {
		return args, a.l.Input.Loss.Check(loss.Replace, "the input's FUNCTION FLUSH may delete libraries of the target, which denies FUNCTION LIST")
	}
	if len(a.ownLibraries) == 0 {
		return args, nil
	}
	a.sparedLibraries = !a.live
	return rest, a.l.flushFunctionsExcept(a.ownLibraries)
}

// recopyLibraries loads the libraries that a source cluster has and the target lacks. A deletion on
// one primary removes a library from the target, although other primaries may still have it.
func (r *replication) recopyLibraries(ctx context.Context) error {
	l, err := r.openTarget(ctx)
	if err != nil {
		return err
	}
	list, err := l.callFirst("FUNCTION", "LIST")
	present := libraryNames(list)
	for i := 0; err == nil && i < len(r.followers); i++ {
		err = withConn(ctx, r.Source, r.followers[i].link.state().addr, func(conn *wire.Conn) error {
			list, err := conn.Do("FUNCTION", "LIST", "WITHCODE") // the comparison reports an error reply
			for j, name := range libraryNames(list) {
				if err == nil && !slices.Contains(present, name) {
					r.Log("copying the function library %s again", quoted(name))
					present = append(present, name)
					err = l.callAll(0, "FUNCTION", "LOAD", "REPLACE", list.Elems[j].Field("library_code").Text)
				}
			}
			return err
		})
	}
	if err == nil {
		err = l.awaitDurable(ctx)
	}
	return l.Close(err)
}

// flushFunctionsExcept deletes the target's function libraries, other than the named ones.
func (l *Loader) flushFunctionsExcept(kept []string) error {
	if len(kept) == 0 {
		return l.flushFunctions()
	}
	list, err := l.callFirst("FUNCTION", "LIST")
	for _, name := range libraryNames(list) {
		if err == nil && !slices.Contains(kept, name) {
			if err = l.callAll(0, "FUNCTION", "DELETE", name); wire.IsReply(err, "ERR Library not found") {
				err = nil // another primary of the source has sent the same command
			}
		}
	}
	return err
}
