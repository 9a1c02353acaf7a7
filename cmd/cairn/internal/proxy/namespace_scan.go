package proxy

import (
	"strings"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// In a namespace, the commands for an entire database scan one slot.

// maxDatabases ends the search for a database that the user may select.
const maxDatabases = 256

// scanner returns a scanner of the stored names whose rest matches pattern.
func (n *namespace) scanner(pattern []byte) *scanner { return slotScanner(n.slot, n.key(pattern)) }

func (s *session) listNamespace(r *route, args [][]byte) error {
	if err := s.checkAllowed(r, s.namespace.slot); err != nil {
		return err
	}
	return s.listScanned(s.namespace.scanner(args[1]), len(s.namespace.prefix))
}

func (s *session) countNamespace(r *route, _ [][]byte) error {
	if err := s.checkAllowed(r, s.namespace.slot); err != nil {
		return err
	}
	count, err := s.countScanned(s.namespace.scanner([]byte("*")))
	if err == nil {
		writeHeader(s.out, ':', count)
	}
	return err
}

func (s *session) flushNamespace(r *route, args [][]byte) error {
	err := s.checkAllowed(r, s.namespace.slot)
	if err != nil {
		return err
	}
	if len(args) > 2 || len(args) == 2 && !command.EqualFold(args[1], "sync") && !command.EqualFold(args[1], "async") {
		return replyError(resp.ErrSyntax)
	}
	if err = s.confirmClient(); err != nil {
		return err
	}
	s.auditFlush(r, "started")
	err = s.emptyNamespace()
	if err == nil && r.Name == "flushall" {
		err = s.emptyOtherDatabases()
	}
	if err != nil {
		s.auditFlush(r, "error")
		return err
	}
	s.auditFlush(r, "ok")
	s.out.WriteString("+OK\r\n")
	return nil
}

// auditFlush reports a flush to the audit log of the namespace's node, which sees only UNLINK.
func (s *session) auditFlush(r *route, result string) {
	args := append(words("CAIRN.AUDIT", r.Name, result), s.namespace.key([]byte("*")))
	_, _ = s.fetch(&op{args: args, slot: s.namespace.slot}) // older nodes do not know the command
}

func (s *session) emptyNamespace() error {
	return s.eachPage(s.namespace.scanner([]byte("*")), func(names [][]byte) error {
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
