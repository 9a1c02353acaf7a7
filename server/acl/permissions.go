package acl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/glob"
)

// Permissions describes what a user may do. It is immutable once assigned to a User.
type Permissions struct {
	// On is set if the user may log in, and NoPass if any password is accepted.
	On, NoPass bool
	// Sanitize and SkipSanitize exist for Redis compatibility. RESTORE payloads are always
	// validated.
	Sanitize, SkipSanitize bool

	passwords []string // hex-encoded SHA-256 hashes
	// earlier holds the hashes that RotatePassword has replaced. They are accepted, but never listed
	// or saved, so the user looks the same as on a node that started with the new password.
	earlier []string
	// selectors are sets of permissions, one of which must allow the entire request. The first is
	// the root selector; the others are written in parentheses.
	selectors []*selector
	// all is set if the root selector allows everything.
	all bool
	// restrictsDatabases is set if any selector does not allow all databases.
	restrictsDatabases bool
}

// All reports whether the user is unrestricted, so that requests need no check.
func (r *Permissions) All() bool { return r.all }

// selector is one set of permissions.
type selector struct {
	// future is set if commands are allowed by default, including those added by later releases.
	future bool
	// allCommands is set if no command has been removed since "+@all".
	allCommands bool
	commands    []uint64 // bitmap by command number
	// firstArgs lists, for commands not in the bitmap, the first arguments with which they are
	// allowed.
	firstArgs map[int][]string
	// rules are the command rules applied so far, except those that later rules superseded.
	rules []string

	allKeys, allChannels bool
	keys                 []keyPattern
	channels             []string
	databases            databases
}

// keyPattern is a glob of keys that may be read, written, or both.
type keyPattern struct {
	glob        string
	prepared    glob.Pattern
	read, write bool
}

func newPermissions(table Table) *Permissions {
	return &Permissions{Sanitize: true, selectors: []*selector{newSelector(table)}}
}

func newSelector(table Table) *selector {
	return &selector{commands: make([]uint64, (table.Count()+63)/64)}
}

func (r *Permissions) clone() *Permissions {
	c := *r
	c.passwords, c.earlier = slices.Clone(r.passwords), slices.Clone(r.earlier)
	c.selectors = make([]*selector, len(r.selectors))
	for i, s := range r.selectors {
		c.selectors[i] = s.clone()
	}
	return &c
}

func (s *selector) clone() *selector {
	c := *s
	c.commands = slices.Clone(s.commands)
	c.rules = slices.Clone(s.rules)
	c.keys = slices.Clone(s.keys)
	c.channels = slices.Clone(s.channels)
	c.firstArgs = maps.Clone(s.firstArgs)
	for n, args := range c.firstArgs {
		c.firstArgs[n] = slices.Clone(args)
	}
	return &c
}

func hash(password []byte) string {
	sum := sha256.Sum256(password)
	return hex.EncodeToString(sum[:])
}

// Overrides reports whether the user is enabled, and password is not one of its own.
func (r *Permissions) Overrides(password string) bool {
	return r.On && !slices.Contains(r.passwords, hash([]byte(password)))
}

// accepts reports whether the user may log in with this password. The comparison runs in constant
// time.
func (r *Permissions) accepts(password []byte) bool {
	if !r.On {
		return false
	}
	given, ok := []byte(hash(password)), 0
	for _, p := range slices.Concat(r.passwords, r.earlier) {
		ok |= subtle.ConstantTimeCompare(given, []byte(p))
	}
	return r.NoPass || ok == 1
}

func (s *selector) has(number int) bool { return s.commands[number/64]>>(number%64)&1 != 0 }

func (s *selector) set(number int, on bool) {
	if on {
		s.commands[number/64] |= 1 << (number % 64)
		return
	}
	s.commands[number/64] &^= 1 << (number % 64)
	s.allCommands = false
}

// setAll allows all commands or none.
func (s *selector) setAll(on bool) {
	bits := uint64(0)
	if on {
		bits = ^bits
	}
	for i := range s.commands {
		s.commands[i] = bits
	}
	s.future, s.allCommands = on, on
	s.firstArgs, s.rules = nil, nil
}

// recordRule records a command rule, such as "+get" or "-@write", and drops the rules that it
// supersedes.
func (s *selector) recordRule(rule string) {
	rule = strings.ToLower(rule)
	name := rule[1:]
	within := name + "|"
	s.rules = append(slices.DeleteFunc(s.rules, func(old string) bool {
		return old[1:] == name || strings.HasPrefix(old[1:], within)
	}), rule)
}
