package remote

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/wire"
)

// Scope selects the keys of a source, and gives them their names on a target. Its steps apply in
// the order of the fields. The zero value selects all keys, and keeps their names.
type Scope struct {
	// SourceNamespace selects the keys with its prefix, and removes it.
	SourceNamespace Namespace
	// Match, unless it is empty, selects the names that match any of these glob patterns.
	Match []string
	// Renames replace prefixes. Of those that apply to a name, the longest does.
	Renames []Rename
	// Namespace adds its prefix.
	Namespace Namespace
}

// Rename replaces the prefix From with To. Either may be empty.
type Rename struct{ From, To string }

// UnmarshalText parses FROM=TO, in which \= and \\ stand for those characters.
func (r *Rename) UnmarshalText(text []byte) error {
	parts := [][]byte{nil}
	for i := 0; i < len(text); i++ {
		if text[i] == '=' {
			parts = append(parts, nil)
			continue
		}
		if text[i] == '\\' && i+1 < len(text) && (text[i+1] == '=' || text[i+1] == '\\') {
			i++
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], text[i])
	}
	if len(parts) != 2 {
		return errors.New(`expected FROM=TO; within a prefix, write \= for an equals sign`)
	}
	if r.From, r.To = string(parts[0]), string(parts[1]); *r == (Rename{}) {
		return errors.New("FROM and TO are both empty") // an unset shell variable must not widen the scope
	}
	return nil
}

// Validate returns an error if the renames contradict each other.
func (s *Scope) Validate() error {
	for i, r := range s.Renames {
		if slices.ContainsFunc(s.Renames[:i], func(other Rename) bool { return other.From == r.From && other != r }) {
			return fmt.Errorf("the prefix %q has two replacements", r.From)
		}
	}
	return nil
}

// IsZero reports whether the scope has all keys under their own names.
func (s *Scope) IsZero() bool { return !s.IsPartial() && len(s.Renames) == 0 && s.Namespace == "" }

// IsPartial reports whether the scope is a selection of keys, as opposed to all data of a source.
func (s *Scope) IsPartial() bool { return s.SourceNamespace != "" || len(s.Match) > 0 }

// Selects reports whether a key of the source is in the scope.
func (s *Scope) Selects(name string) bool {
	name, ok := s.SourceNamespace.Name(name)
	return ok && (len(s.Match) == 0 || slices.ContainsFunc(s.Match, func(pattern string) bool {
		return pattern == "*" || glob.Match([]byte(pattern), []byte(name), false) // as in SCAN
	}))
}

// Key returns the target's name for a selected key.
func (s *Scope) Key(name string) string {
	name, _ = s.SourceNamespace.Name(name)
	r := s.renameOf(name)
	return string(s.Namespace) + r.To + name[len(r.From):]
}

func (s *Scope) renameOf(name string) (longest Rename) {
	for _, r := range s.Renames {
		if len(r.From) >= len(longest.From) && strings.HasPrefix(name, r.From) {
			longest = r
		}
	}
	return longest
}

// Name is the inverse of Key. It returns false for a key of the target that is outside the scope.
// If several names lead to the key, it returns the one with the longest replacement.
func (s *Scope) Name(key string) (name string, found bool) {
	renamed, ok := s.Namespace.Name(key)
	if !ok {
		return "", false
	}
	longest := -1
	try := func(r Rename) {
		if rest, ok := strings.CutPrefix(renamed, r.To); ok && len(r.To) > longest {
			if n := r.From + rest; s.renameOf(n) == r && s.Selects(s.SourceNamespace.Key(n)) {
				name, longest = s.SourceNamespace.Key(n), len(r.To)
			}
		}
	}
	for _, r := range s.Renames {
		try(r)
	}
	try(Rename{})
	return name, longest >= 0
}

// ErrAmbiguousName means that two keys of a source could get the same name on the target.
var ErrAmbiguousName = errors.New("the new name of a key is ambiguous")

// Check returns an error unless Name is the inverse of Key for a selected name.
func (s *Scope) Check(name string) error {
	if len(s.Renames) == 0 {
		return nil
	}
	key := s.Key(name)
	if other, _ := s.Name(key); other != name {
		return fmt.Errorf("%w: %.100q becomes %.100q, and so would %.100q; select one of them with --match", ErrAmbiguousName, name, key, other)
	}
	return nil
}

// Source returns the scope's keys on the source.
func (s *Scope) Source() Side { return Side{scope: *s} }

// Target returns the scope's keys on the target.
func (s *Scope) Target() Side { return Side{scope: *s, target: true} }

// Side is the set of keys that a Scope has on the source or on the target. A name is always the
// source's, and a key is what the side stores. The zero value has all keys.
type Side struct {
	scope  Scope
	target bool
}

// Key returns the key with a name.
func (s *Side) Key(name string) string {
	if s.target {
		return s.scope.Key(name)
	}
	return name
}

// Name is the inverse of Key. It returns false for a key outside the scope.
func (s *Side) Name(key string) (string, bool) {
	if s.target {
		return s.scope.Name(key)
	}
	return key, s.scope.Selects(key)
}

// Names returns the names of those keys that are in the scope, and overwrites its argument.
func (s *Side) Names(stored []string) []string {
	names := stored[:0]
	for _, key := range stored {
		if name, ok := s.Name(key); ok {
			names = append(names, name)
		}
	}
	return names
}

// Prefixes returns sorted prefixes, of which each key has exactly one.
func (s *Side) Prefixes() (all []string) {
	selected := []string{""}
	if len(s.scope.Match) > 0 {
		selected = nil
	}
	for _, pattern := range s.scope.Match {
		selected = append(selected, glob.LiteralPrefix(pattern))
	}
	for _, prefix := range selected {
		if all = append(all, s.Key(s.scope.SourceNamespace.Key(prefix))); !s.target {
			continue
		}
		for _, r := range s.scope.Renames {
			if strings.HasPrefix(r.From, prefix) {
				all = append(all, s.scope.Namespace.Key(r.To))
			}
		}
	}
	slices.Sort(all)
	shortest := all[:1]
	for _, prefix := range all[1:] {
		if !strings.HasPrefix(prefix, shortest[len(shortest)-1]) {
			shortest = append(shortest, prefix)
		}
	}
	return shortest
}

// Prefix returns the longest prefix that all keys have.
func (s *Side) Prefix() string {
	all := s.Prefixes()
	prefix := all[0]
	for !strings.HasPrefix(all[len(all)-1], prefix) {
		prefix = prefix[:len(prefix)-1]
	}
	return prefix
}

// Slot returns the slot of all keys, if they have the same one.
func (s *Side) Slot() (slot uint16, ok bool) { return keys.PrefixSlot([]byte(s.Prefix())) }

// Cursors returns the first and the last SCAN cursor at which a server can have the keys. Cairn
// scans in slot order, so the size of its other slots does not matter.
func (s *Side) Cursors(conn *wire.Conn) (first, last int64) {
	if slot, ok := s.Slot(); ok {
		if info, _ := conn.Info("server"); info["cairn_version"] != "" { // a full scan also works
			return int64(keys.Cursor(slot, 0)), int64(keys.Cursor(slot+1, 0)) - 1
		}
	}
	return 0, math.MaxInt64
}
