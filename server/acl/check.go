package acl

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/glob"
)

// Reason says what of a request a user lacks the right to. The greater tells more.
type Reason uint8

// Reasons.
const (
	Allowed Reason = iota
	DeniedDatabase
	DeniedCommand
	DeniedKey
	DeniedChannel
	// DeniedAuth is a login that failed; only the log has it.
	DeniedAuth
)

// String is the reason's name in ACL LOG.
func (r Reason) String() string {
	return [...]string{"allowed", "database", "command", "key", "channel", "auth"}[r]
}

// Request is what a user asks for.
type Request struct {
	Args [][]byte
	// Command is the command's number, First the index of its first argument.
	Command, First int
	// Free is set for a command that everybody may use (AUTH).
	Free bool
	// Keys are the keys in Args.
	Keys []Key
	// Channels is the range in Args of channels, or of patterns of them.
	Channels [2]int
	Patterns bool
	// Databases are those that the request accesses; AllDatabases is set if it affects every one.
	// Both are only needed if Rights.RestrictsDatabases.
	Databases    []Database
	AllDatabases bool
}

// Key is a key of a request.
type Key struct {
	At          int // in Request.Args
	Read, Write bool
}

// Check reports whether one of the user's selectors allows the whole request. If none does, it
// tells what was missing at the selector that came nearest, and which argument that was.
func (r *Rights) Check(q *Request) (why Reason, at int) {
	for _, s := range r.selectors {
		denied, arg := s.check(q)
		if denied == Allowed {
			return Allowed, 0
		}
		if denied > why || denied == why && arg > at {
			why, at = denied, arg
		}
	}
	return why, at
}

func (s *selector) check(q *Request) (Reason, int) {
	if s.databases.restricted {
		if at, ok := s.databases.check(q); !ok {
			return DeniedDatabase, at
		}
	}
	if !q.Free && !s.allCommands && !s.has(q.Command) && !s.hasFirstArg(q) {
		return DeniedCommand, 0
	}
	if !s.allKeys {
		for i := range q.Keys {
			if k := &q.Keys[i]; !s.allowsKey(q.Args[k.At], k.Read, k.Write) {
				return DeniedKey, k.At
			}
		}
	}
	if !s.allChannels {
		for at := q.Channels[0]; at < q.Channels[1]; at++ {
			if !s.allowsChannel(q.Args[at], q.Patterns) {
				return DeniedChannel, at
			}
		}
	}
	return Allowed, 0
}

func (s *selector) hasFirstArg(q *Request) bool {
	if s.firstArgs == nil || q.First >= len(q.Args) {
		return false
	}
	return slices.ContainsFunc(s.firstArgs[q.Command], func(arg string) bool { return strings.EqualFold(arg, string(q.Args[q.First])) })
}

func (s *selector) allowsKey(name []byte, read, write bool) bool {
	begin := glob.Beginning(name)
	for i := range s.keys {
		p := &s.keys[i]
		if !p.prepared.Excludes(begin) && (p.read || !read) && (p.write || !write) && p.prepared.Match(name) {
			return true
		}
	}
	return false
}

// allowsChannel reports whether a channel may be used, or a pattern: that has to be one of the
// user's own, letter by letter.
func (s *selector) allowsChannel(name []byte, pattern bool) bool {
	return slices.ContainsFunc(s.channels, func(allowed string) bool {
		if pattern {
			return allowed == string(name)
		}
		return glob.Match([]byte(allowed), name, false)
	})
}

// AllKeys reports whether a command may be used with any key of a database: SORT reads keys that
// only its data name.
func (r *Rights) AllKeys(command, db int) bool {
	return slices.ContainsFunc(r.selectors, func(s *selector) bool {
		return s.databases.allows(db) && (s.allCommands || s.has(command)) && (s.allKeys || slices.ContainsFunc(s.keys, func(p keyPattern) bool { return p.glob == "*" && p.read }))
	})
}

// Unreadable returns what reports whether the user may not read a key; nil if there is no such key.
func (r *Rights) Unreadable() func(key string) bool {
	if slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.allKeys }) {
		return nil
	}
	return func(key string) bool {
		return !slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.allowsKey([]byte(key), true, false) })
	}
}

// Hears reports whether a user may go on to listen to a channel, or to a pattern.
func (r *Rights) Hears(name []byte, pattern bool) bool {
	return slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.allChannels || s.allowsChannel(name, pattern) })
}
