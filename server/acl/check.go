package acl

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/glob"
)

// Reason is the cause of a permission denial. Larger values are more specific.
type Reason uint8

// Values of Reason.
const (
	Allowed Reason = iota
	DeniedDatabase
	DeniedCommand
	DeniedKey
	DeniedChannel
	// DeniedAuth is a failed login. It appears only in logs.
	DeniedAuth
)

// String returns the reason's name in ACL LOG.
func (r Reason) String() string {
	return [...]string{"allowed", "database", "command", "key", "channel", "auth"}[r]
}

// Request describes a request to authorize.
type Request struct {
	Args [][]byte
	// Command is the command's number, and First the index of its first argument.
	Command, First int
	// Unrestricted is set for commands that every user may run, such as AUTH.
	Unrestricted bool
	// Implied is set if the permissions for other commands also allow this one.
	Implied *Implication
	// Keys are the keys in Args.
	Keys []Key
	// WritesAllKeys is set if the request deletes or replaces keys that it does not name.
	WritesAllKeys bool
	// Channels is the range of Args that holds channels or channel patterns.
	Channels [2]int
	Patterns bool
	// Databases are those that the request accesses; AllDatabases is set if it affects every one.
	// Both are needed only if Permissions.RestrictsDatabases.
	Databases    []Database
	AllDatabases bool
}

// Implication allows a command to users who can achieve its effect with other commands, unless a
// rule denies it by name.
type Implication struct {
	Name string
	// By lists sets of command numbers. A selector must allow all commands of one set.
	By [][]int
}

// Key is a key of a request.
type Key struct {
	At          int // index in Request.Args
	Read, Write bool
}

// Check returns Allowed if one of the user's selectors allows the entire request. Otherwise it
// returns the reason and the argument index from the selector that came closest.
func (r *Permissions) Check(q *Request) (reason Reason, at int) {
	for _, s := range r.selectors {
		denied, arg := s.check(q)
		if denied == Allowed {
			return Allowed, 0
		}
		if denied > reason || denied == reason && arg > at {
			reason, at = denied, arg
		}
	}
	return reason, at
}

func (s *selector) check(q *Request) (Reason, int) {
	if s.databases.restricted {
		if at, ok := s.databases.check(q); !ok {
			return DeniedDatabase, at
		}
	}
	if !q.Unrestricted && !s.allCommands && !s.has(q.Command) && !s.hasFirstArg(q) && !s.implies(q.Implied) {
		return DeniedCommand, 0
	}
	if !s.allKeys {
		if q.WritesAllKeys && !slices.ContainsFunc(s.keys, func(p keyPattern) bool { return p.glob == "*" && p.write }) {
			return DeniedKey, 0
		}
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

func (s *selector) implies(i *Implication) bool {
	if i == nil || slices.Contains(s.rules, "-"+i.Name) {
		return false
	}
	return slices.ContainsFunc(i.By, func(set []int) bool {
		return !slices.ContainsFunc(set, func(number int) bool { return !s.has(number) })
	})
}

func (s *selector) hasFirstArg(q *Request) bool {
	if s.firstArgs == nil || q.First >= len(q.Args) {
		return false
	}
	return slices.ContainsFunc(s.firstArgs[q.Command], func(arg string) bool { return strings.EqualFold(arg, string(q.Args[q.First])) })
}

func (s *selector) allowsKey(name []byte, read, write bool) bool {
	begin := glob.Prefix64(name)
	for i := range s.keys {
		p := &s.keys[i]
		if !p.prepared.Excludes(begin) && (p.read || !read) && (p.write || !write) && p.prepared.Match(name) {
			return true
		}
	}
	return false
}

// allowsChannel reports whether a channel or pattern is allowed. A pattern must literally equal one
// of the user's patterns.
func (s *selector) allowsChannel(name []byte, pattern bool) bool {
	return slices.ContainsFunc(s.channels, func(allowed string) bool {
		if pattern {
			return allowed == string(name)
		}
		return glob.Match([]byte(allowed), name, false)
	})
}

// AllKeys reports whether a command may read any key of a database. SORT needs this because it
// derives key names from data.
func (r *Permissions) AllKeys(command, db int) bool {
	return slices.ContainsFunc(r.selectors, func(s *selector) bool {
		return s.databases.allows(db) && (s.allCommands || s.has(command)) && (s.allKeys || slices.ContainsFunc(s.keys, func(p keyPattern) bool { return p.glob == "*" && p.read }))
	})
}

// AllowsPrefixes reports whether one selector allows q, and also allows reading every key that
// starts with one of the prefixes. If write is set, it must allow writing them, too.
func (r *Permissions) AllowsPrefixes(q *Request, prefixes []string, write bool) bool {
	return slices.ContainsFunc(r.selectors, func(s *selector) bool {
		reason, _ := s.check(q)
		return reason == Allowed && !slices.ContainsFunc(prefixes, func(prefix string) bool { return !s.allowsPrefix(prefix, write) })
	})
}

func (s *selector) allowsPrefix(prefix string, write bool) bool {
	return s.allKeys || slices.ContainsFunc(s.keys, func(p keyPattern) bool {
		return p.read && (p.write || !write) && glob.MatchesPrefix([]byte(p.glob), []byte(prefix))
	})
}

// ConfinedTo reports whether all keys that the user may access start with prefix.
func (r *Permissions) ConfinedTo(prefix string) bool {
	escapes := func(p keyPattern) bool { return !strings.HasPrefix(glob.LiteralPrefix(p.glob), prefix) }
	return !slices.ContainsFunc(r.selectors, func(s *selector) bool {
		return s.allKeys && prefix != "" || slices.ContainsFunc(s.keys, escapes)
	})
}

// ReadablePatterns returns the glob patterns of the keys that the selectors that allow q may read.
func (r *Permissions) ReadablePatterns(q *Request) (globs []string) {
	for _, s := range r.selectors {
		if reason, _ := s.check(q); reason != Allowed {
			continue
		}
		if s.allKeys {
			return []string{"*"}
		}
		for i := range s.keys {
			if s.keys[i].read {
				globs = append(globs, s.keys[i].glob)
			}
		}
	}
	return globs
}

// Unreadable returns a function that reports whether the user may not read a key. It returns nil if
// the user can access all keys.
func (r *Permissions) Unreadable() func(key string) bool {
	if slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.allKeys }) {
		return nil
	}
	return func(key string) bool {
		return !slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.allowsKey([]byte(key), true, false) })
	}
}

// MaySubscribe reports whether the user may remain subscribed to a channel or pattern.
func (r *Permissions) MaySubscribe(name []byte, pattern bool) bool {
	return slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.allChannels || s.allowsChannel(name, pattern) })
}
