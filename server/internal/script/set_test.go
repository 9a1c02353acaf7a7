package script

import (
	"fmt"
	"strings"
	"testing"
)

func newLibrary(t *testing.T, name string, functions ...string) *Library {
	t.Helper()
	code := "#!lua name=" + name + "\n"
	for _, f := range functions {
		code += fmt.Sprintf("server.register_function(%q, function() return server.LOG_WARNING end)\n", f)
	}
	l, err := NewInterpreters(nil, loadHost{}.RedisVersion).compile([]byte(code), 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestSetChanges(t *testing.T) {
	t.Parallel()
	base, err := NewSet([]*Library{newLibrary(t, "b", "Two", "one"), newLibrary(t, "a", "three")})
	if err != nil {
		t.Fatal(err)
	}
	describe := func(s *Set, err error) string {
		if err != nil {
			return err.Error()
		}
		var found []string
		for _, name := range []string{"ONE", "two", "three"} {
			if f := s.Function([]byte(name)); f != nil {
				found = append(found, f.library.Name+"."+f.Name())
			}
		}
		return strings.Join(found, " ")
	}
	without, _ := base.Without("b")
	for _, c := range [][2]string{
		{describe(base.With([]*Library{newLibrary(t, "a", "x")}, false)), "ERR Library 'a' already exists"},
		{describe(base.With([]*Library{newLibrary(t, "c", "TWO")}, true)), "ERR Function TWO already exists"},
		{describe(base.With([]*Library{newLibrary(t, "a", "two"), newLibrary(t, "b", "three")}, true)), "a.two b.three"},
		{describe(without, nil), "a.three"},
		{describe(base, nil), "b.one b.Two a.three"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
	if l, _ := NewInterpreters(nil, loadHost{}.RedisVersion).Recompile(base.Libraries[1].Code, base); l != base.Libraries[1] {
		t.Error("a known library was compiled again")
	}
}

func TestAddingALibraryRebuildsNoIndex(t *testing.T) {
	var libraries []*Library
	for i := range 5000 {
		name := fmt.Sprint("L", i)
		libraries = append(libraries, &Library{Name: name, Functions: []*Function{{SHA: name, key: strings.ToLower(name)}}})
	}
	set, err := NewSet(libraries[1:])
	if err != nil {
		t.Fatal(err)
	}
	// An index of this size takes more than a dozen allocations; the race detector adds a few.
	if allocs := testing.AllocsPerRun(5, func() { _, _ = set.With(libraries[:1], true) }); allocs > 8 {
		t.Errorf("%v allocations", allocs)
	}
}
