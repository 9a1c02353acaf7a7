package script

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Set is an immutable collection of libraries in which library names and function names are unique.
// Both are kept in sorted slices, so that a change copies pointers and rebuilds no index.
type Set struct {
	Libraries []*Library  // sorted by name
	functions []*Function // sorted by key
}

func (s *Set) findLibrary(name string) (int, bool) {
	return slices.BinarySearchFunc(s.Libraries, name, func(l *Library, name string) int { return cmp.Compare(l.Name, name) })
}

func (s *Set) findFunction(key string) (int, bool) {
	return slices.BinarySearchFunc(s.functions, key, func(f *Function, key string) int { return cmp.Compare(f.key, key) })
}

// Function returns the function with a case-insensitive name, or nil if there is none.
func (s *Set) Function(name []byte) *Function {
	if s == nil {
		return nil
	}
	if i, found := s.findFunction(strings.ToLower(string(name))); found {
		return s.functions[i]
	}
	return nil
}

// Count returns the number of functions.
func (s *Set) Count() int { return len(s.functions) }

// Bytes returns the sum of Library.Bytes.
func (s *Set) Bytes() (n int) {
	for _, l := range s.Libraries {
		n += l.Bytes
	}
	return n
}

// NewSet returns a set of libraries, or Redis's error for a duplicate name.
func NewSet(libraries []*Library) (*Set, error) { return new(Set).With(libraries, false) }

// With returns a copy of the set with more libraries. If replace is set, they replace existing
// libraries of the same names.
func (s *Set) With(more []*Library, replace bool) (*Set, error) {
	next := s.clone(len(more))
	if replace {
		for _, l := range more {
			next.remove(l.Name)
		}
	}
	for _, l := range more {
		if err := next.add(l); err != nil {
			return nil, err
		}
	}
	return next, nil
}

// Without returns a copy of the set without a library, and whether the library existed.
func (s *Set) Without(name string) (*Set, bool) {
	next := s.clone(0)
	return next, next.remove(name)
}

// clone returns a copy with capacity for extra libraries of one function each.
func (s *Set) clone(extra int) *Set {
	return &Set{
		Libraries: append(make([]*Library, 0, len(s.Libraries)+extra), s.Libraries...),
		functions: append(make([]*Function, 0, len(s.functions)+extra), s.functions...),
	}
}

func (s *Set) add(l *Library) error {
	i, found := s.findLibrary(l.Name)
	if found {
		return fmt.Errorf("ERR Library '%s' already exists", l.Name)
	}
	s.Libraries = slices.Insert(s.Libraries, i, l)
	for _, f := range l.Functions {
		if i, found = s.findFunction(f.key); found {
			return fmt.Errorf("ERR Function %s already exists", f.Name())
		}
		s.functions = slices.Insert(s.functions, i, f)
	}
	return nil
}

func (s *Set) remove(name string) (found bool) {
	i, found := s.findLibrary(name)
	if !found {
		return false
	}
	for _, f := range s.Libraries[i].Functions {
		j, _ := s.findFunction(f.key)
		s.functions = slices.Delete(s.functions, j, j+1)
	}
	s.Libraries = slices.Delete(s.Libraries, i, i+1)
	return true
}
