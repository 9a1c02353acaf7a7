package proxy

import (
	"strconv"

	"github.com/cairndb/cairn/server/resp"
)

// Programs ignore the result of SELECT, because it cannot fail on a default Redis. After a failure,
// a session therefore has no database. Disconnecting would not help: a library would reconnect.

// database returns the number that SELECT has last accepted.
func (s *settings) database() int64 {
	if s.db == nil {
		return 0
	}
	n, _ := resp.ParseInt(s.db[1])
	return n
}

func selectRequest(db int64) [][]byte { return words("SELECT", strconv.FormatInt(db, 10)) }

func (s *session) selectDatabase(r *route, args [][]byte) error {
	err := s.changeSetting(r, args)
	if err != nil {
		s.loseDatabase(args)
	}
	return err
}

// loseDatabase records a failed SELECT.
func (s *session) loseDatabase(args [][]byte) {
	n, ok := resp.ParseInt(args[1])
	s.noDatabase = !ok || n != s.database()
}

// useDatabase changes the database without a reply to the client.
func (s *session) useDatabase(args [][]byte) error {
	_, l, err := s.checkSetting(args)
	if err != nil {
		return err
	}
	return s.adopt("select", args, l)
}

// visitDatabase calls fn in the database of a SELECT request, and then returns to the current one.
func (s *session) visitDatabase(args [][]byte, fn func() error) error {
	home, lost := s.database(), s.noDatabase
	if err := s.useDatabase(args); err != nil {
		return err
	}
	err := fn()
	if err != nil && !isReplyError(err) {
		return err
	}
	if err := s.useDatabase(selectRequest(home)); err != nil {
		return s.deny(err)
	}
	s.noDatabase = lost
	return err
}

// checkQueuedSelect tries a transaction's SELECT in advance. If it failed in EXEC, the commands
// after it would still run.
func (s *session) checkQueuedSelect(args [][]byte) error {
	err := s.visitDatabase(args, func() error { return nil })
	if s.transaction.selects = true; err != nil {
		s.loseDatabase(args)
	}
	return err
}

// checkDatabase rejects a request that would use a database that the client has tried to leave.
func (s *session) checkDatabase(r *route) error {
	if !s.noDatabase || !r.usesDatabase || s.transaction != nil && s.transaction.selects {
		return nil
	}
	return s.refuse(errNoDatabase)
}
