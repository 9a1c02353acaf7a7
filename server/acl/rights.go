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

// Rights are what a user may do. They never change once a User has them.
type Rights struct {
	// On: the user may log in. NoPass: any password is right.
	On, NoPass bool
	// Sanitize and SkipSanitize are kept for Redis's sake: payloads of RESTORE are always checked.
	Sanitize, SkipSanitize bool

	passwords []string // SHA-256, in hexadecimal digits
	// selectors are sets of permissions, of which one has to allow the whole request. The first is
	// the user's own, the others stand in parentheses.
	selectors []*selector
	// all: the first selector allows everything.
	all bool
	// restrictsDatabases is set if any selector does not allow all databases.
	restrictsDatabases bool
}

// All reports whether the user may do everything, so that no request has to be looked at.
func (r *Rights) All() bool { return r.all }

// selector is one set of permissions.
type selector struct {
	// future: whatever is not named is allowed, also commands that a later release adds.
	future bool
	// allCommands: nothing has been taken away since "+@all".
	allCommands bool
	commands    []uint64 // by number
	// firstArgs are the first arguments with which commands are allowed that are not in commands.
	firstArgs map[int][]string
	// rules are those that have led to commands, without what later ones have made void.
	rules []string

	allKeys, allChannels bool
	keys                 []keyPattern
	channels             []string
	databases            databases
}

// keyPattern are keys that may be read, written, or both.
type keyPattern struct {
	glob        string
	prepared    glob.Pattern
	read, write bool
}

func newRights(table Table) *Rights {
	return &Rights{Sanitize: true, selectors: []*selector{newSelector(table)}}
}

func newSelector(table Table) *selector {
	return &selector{commands: make([]uint64, (table.Count()+63)/64)}
}

func (r *Rights) clone() *Rights {
	c := *r
	c.passwords = slices.Clone(r.passwords)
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

// accepts reports whether a user who gives this password may log in. How long it takes tells
// nothing of the passwords.
func (r *Rights) accepts(password []byte) bool {
	if !r.On {
		return false
	}
	given, ok := []byte(hash(password)), 0
	for _, p := range r.passwords {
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

// every allows all commands or none.
func (s *selector) every(on bool) {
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

// note keeps a rule on commands, "+get" or "-@write", and drops those that it makes void.
func (s *selector) note(rule string) {
	rule = strings.ToLower(rule)
	name := rule[1:]
	within := name + "|"
	s.rules = append(slices.DeleteFunc(s.rules, func(old string) bool {
		return old[1:] == name || strings.HasPrefix(old[1:], within)
	}), rule)
}
