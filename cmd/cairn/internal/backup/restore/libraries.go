package restore

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/node"
)

// Each shard has its own function libraries, so a store that combines shards needs the libraries of
// all of them. A node cannot serve any function if two of its libraries share a name or a
// function's name. If the user accepts such a conflict, the store keeps the library that it has.

// mergeLibraries implements backup.Restorer.Merge.
func (j *Job) mergeLibraries(into, from *engine.Store, line *repo.RestoreLine) error {
	have, err := librariesOf(into)
	if err != nil {
		return err
	}
	fromBackup, err := librariesOf(from)
	if err != nil {
		return err
	}
	fromBackup = slices.DeleteFunc(fromBackup, func(code []byte) bool {
		return slices.ContainsFunc(have, func(existing []byte) bool { return bytes.Equal(existing, code) })
	})
	if len(fromBackup) == 0 {
		return nil
	}
	names := libraryNames{libraries: map[string]bool{}, functions: map[string]string{}}
	var merged []byte
	for i, code := range slices.Concat(have, fromBackup) {
		switch err := names.add(code); {
		case err == nil:
		case i < len(have):
			names.unknown = err
		default:
			err = j.req.Losses.Check(loss.Partial, "a function library of shard %.8s (slots %s) cannot be restored: %v",
				line.Line, human.Shorten(repo.FormatSlots(line.Slots), 40), err)
			if err != nil {
				return err
			}
			continue
		}
		merged = rdb.AppendLibrary(merged, code)
	}
	t := into.NewTxn()
	defer t.Discard()
	t.LockWorld()
	if err := t.SetLibraries(merged); err != nil {
		return err
	}
	return t.Commit()
}

func librariesOf(s *engine.Store) (codes [][]byte, err error) {
	if stored := s.Libraries(); stored != nil {
		return rdb.Libraries(*stored)
	}
	return nil, nil
}

// libraryNames holds the names that a set of libraries uses.
type libraryNames struct {
	libraries map[string]bool
	functions map[string]string // the library of each function, by the name in lower case
	// unknown is set if the names that one of the libraries uses could not be read. Any name may
	// then conflict.
	unknown error
}

// add records the names of a library, unless one of them is in use.
func (n *libraryNames) add(code []byte) error {
	l, err := node.InspectLibrary(code)
	switch {
	case err != nil:
		header, _, _ := bytes.Cut(code, []byte("\n"))
		return fmt.Errorf("failed to compile %.100q: %w", header, err)
	case n.unknown != nil:
		return fmt.Errorf("%q may conflict with another library: %w", l.Name, n.unknown)
	case n.libraries[l.Name]:
		return fmt.Errorf("another shard has a different version of %q", l.Name)
	}
	for _, f := range l.Functions {
		if other, used := n.functions[strings.ToLower(f.Name())]; used {
			return fmt.Errorf("%q defines the function %q, as does %q of another shard", l.Name, f.Name(), other)
		}
	}
	n.libraries[l.Name] = true
	for _, f := range l.Functions {
		n.functions[strings.ToLower(f.Name())] = l.Name
	}
	return nil
}
