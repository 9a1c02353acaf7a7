package proxy

import (
	"bytes"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// In a namespace, the commands for an entire database scan one slot.

const (
	namespacePage = 1000
	// maxDatabases ends the search for a database that the user may select.
	maxDatabases = 256
)

// checkAllowed lets a node check the user's permission for a command that the proxy emulates.
func (s *session) checkAllowed(r *route) error {
	_, err := s.fetchOK(&op{args: words("CAIRN.PROXY", "ALLOWED", r.Name), slot: s.namespace.slot})
	return err
}

// eachPage calls fn with the stored names of the namespace's keys that match pattern. The names are
// valid only during the call.
func (s *session) eachPage(pattern []byte, fn func(names [][]byte) error) error {
	sc := &scanner{pattern: pattern}
	for s.limitScan(sc); sc.cursor < sc.end; {
		before := s.scratch.size
		sc.count, sc.found = namespacePage, nil
		if err := s.advance(sc); err != nil {
			return err
		}
		slices.SortFunc(sc.found, bytes.Compare) // a key in transit is on two nodes
		if len(sc.found) > 0 {
			if err := fn(slices.CompactFunc(sc.found, bytes.Equal)); err != nil {
				return err
			}
		}
		s.scratch.resize(before)
	}
	return nil
}

func (s *session) listNamespace(r *route, args [][]byte) error {
	if err := s.checkAllowed(r); err != nil {
		return err
	}
	list := spool{account: &account{usage: &s.usage}}
	defer list.account.resize(0)
	var count int64
	err := s.eachPage(args[1], func(names [][]byte) error {
		var w resp.Writer
		for _, name := range names {
			w.Bulk(name[len(s.namespace.prefix):])
		}
		if _, _ = list.Write(w.Buf); list.overflow {
			return errMemory
		}
		count += int64(len(names))
		return nil
	})
	if err == nil {
		writeHeader(s.out, '*', count)
		s.out.Write(list.buf)
	}
	return err
}

func (s *session) countNamespace(r *route, _ [][]byte) error {
	if err := s.checkAllowed(r); err != nil {
		return err
	}
	var count int64
	err := s.eachPage([]byte("*"), func(names [][]byte) error {
		count += int64(len(names))
		return nil
	})
	if err == nil {
		writeHeader(s.out, ':', count)
	}
	return err
}

func (s *session) flushNamespace(r *route, args [][]byte) error {
	err := s.checkAllowed(r)
	if err != nil {
		return err
	}
	if len(args) > 2 || len(args) == 2 && !command.EqualFold(args[1], "sync") && !command.EqualFold(args[1], "async") {
		return replyError(resp.ErrSyntax)
	}
	if err = s.confirmClient(); err == nil {
		err = s.emptyNamespace()
	}
	if err == nil && r.Name == "flushall" {
		err = s.emptyOtherDatabases()
	}
	if err == nil {
		s.out.WriteString("+OK\r\n")
	}
	return err
}

func (s *session) emptyNamespace() error {
	return s.eachPage([]byte("*"), func(names [][]byte) error {
		_, err := s.fetchOK(&op{args: append(words("UNLINK"), names...), slot: s.namespace.slot, effect: once | writes | continues})
		return err
	})
}

// emptyOtherDatabases covers those that exist, and that the user may select.
func (s *session) emptyOtherDatabases() error {
	for db := range int64(maxDatabases) {
		if db == s.database() {
			continue
		}
		selected := false
		err := s.visitDatabase(selectRequest(db), func() error {
			selected = true
			return s.emptyNamespace()
		})
		switch {
		case err == nil:
		case selected || s.denied != nil || !isReplyError(err):
			return err
		case errorCode(err.Error()) == "ERR" || strings.Contains(err.Error(), "'select'"):
			return nil
		case errorCode(err.Error()) != "NOPERM":
			return err
		}
	}
	return nil
}
