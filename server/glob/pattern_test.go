package glob

import (
	"strings"
	"testing"
)

// FuzzPattern checks that a compiled pattern agrees with Match.
func FuzzPattern(f *testing.F) {
	for _, seed := range [][2]string{{"", ""}, {"*", ""}, {"*", "a"}, {"ab*", "ab"}, {"ab*", "a"}, {"ab", "abc"}, {"ab", "ab"}, {"a**", "a"}, {"a?", "ab"}, {`a\*`, "a*"}, {"a[b", "ab"}, {`a\`, `a\`}} {
		f.Add(seed[0], seed[1])
	}
	f.Fuzz(func(t *testing.T, pattern, name string) {
		if len(pattern) > 100 || len(name) > 100 {
			return
		}
		p := Compile(pattern)
		if got, want := !p.Excludes(Prefix64([]byte(name))) && p.Match([]byte(name)), Match([]byte(pattern), []byte(name), false); got != want {
			t.Errorf("%q against %q: Match = %v, compiled pattern = %v", pattern, name, want, got)
		}
		prefix := LiteralPrefix(pattern)
		if p.Match([]byte(name)) && (!strings.HasPrefix(name, prefix) || IsLiteral(pattern) && name != prefix) {
			t.Errorf("%q matches %q, but has the literal prefix %q", pattern, name, prefix)
		}
	})
}
