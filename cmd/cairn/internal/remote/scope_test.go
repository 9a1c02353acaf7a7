package remote

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestScopeNames(t *testing.T) {
	for _, c := range []struct {
		scope     Scope
		name, key string // key is empty if the name is not selected
		prefixes  []string
	}{
		{Scope{}, "a", "a", []string{""}},
		{Scope{Namespace: "{t}"}, "a", "{t}a", []string{"{t}"}},
		{Scope{SourceNamespace: "{t}"}, "a", "", []string{""}},
		{Scope{SourceNamespace: "{t}", Match: []string{"a*"}, Namespace: "{u}"}, "{t}ab", "{u}ab", []string{"{u}a"}},
		{Scope{Match: []string{"bull:*"}, Renames: []Rename{{"bull:", "{bull}:"}}}, "bull:q", "{bull}:q", []string{"{bull}:"}},
		{Scope{Renames: []Rename{{"a:b:", "y:"}, {"", "x:"}}}, "a:b:c", "y:c", []string{"x:", "y:"}},
		{Scope{Renames: []Rename{{"a:", ""}}}, "a:b", "b", []string{""}},
	} {
		selected, target := c.scope.Selects(c.name), c.scope.Target()
		if selected != (c.key != "") || selected && c.scope.Key(c.name) != c.key {
			t.Errorf("%+v: %q is selected: %t, and becomes %q", c.scope, c.name, selected, c.scope.Key(c.name))
		}
		if got := target.Prefixes(); !slices.Equal(got, c.prefixes) {
			t.Errorf("%+v: got the prefixes %q, want %q", c.scope, got, c.prefixes)
		}
	}
}

// TestScopeNeverMergesKeys checks, for random scopes, that the keys which pass Check have distinct
// names, and that both sides know where to find them.
func TestScopeNeverMergesKeys(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func(limit int) (w string) {
		for range random.IntN(limit + 1) {
			w += string("ab"[random.IntN(2)])
		}
		return w
	}
	for range 2000 {
		var s Scope
		for range random.IntN(3) {
			s.Match = append(s.Match, word(2)+"*"+word(1))
		}
		for range random.IntN(4) {
			s.Renames = append(s.Renames, Rename{word(2), word(2)})
		}
		if s.Validate() != nil {
			continue
		}
		names := map[string]string{}
		for range 50 {
			name := word(4)
			if !s.Selects(name) || s.Check(name) != nil {
				continue
			}
			if other, taken := names[s.Key(name)]; taken && other != name {
				t.Fatalf("%+v: %q and %q get the same name", s, name, other)
			}
			names[s.Key(name)] = name
			for _, side := range []Side{s.Source(), s.Target()} {
				key := side.Key(name)
				back, ok := side.Name(key)
				covered := slices.ContainsFunc(side.Prefixes(), func(p string) bool { return strings.HasPrefix(key, p) })
				if !ok || back != name || !covered || !strings.HasPrefix(key, side.Prefix()) {
					t.Fatalf("%+v: %q is stored as %q, and read as %q (%t); the prefixes are %q", side, name, key, back, ok, side.Prefixes())
				}
			}
		}
	}
}

func TestParseRename(t *testing.T) {
	for text, want := range map[string]Rename{"a=b": {"a", "b"}, "=b": {"", "b"}, "a=": {"a", ""}, `id\==\\x\n`: {"id=", `\x\n`}} {
		var got Rename
		if err := got.UnmarshalText([]byte(text)); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"", "=", "a", "a=b=c"} {
		if new(Rename).UnmarshalText([]byte(text)) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
