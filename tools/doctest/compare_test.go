package doctest

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

var (
	elapsedTime = regexp.MustCompile(`\b(after[ =]|as of )([\d.]+(µs|ms|s|m))+`)
	errorLine   = regexp.MustCompile(`(?m)^(cairn:|\(error\)) `)
)

// compare checks a command's output and exit status against the output that a page shows.
func compare(shown, got string, exit error) error {
	mask := func(s string) string { return elapsedTime.ReplaceAllString(s, "${1}TIME") }
	pattern := "^"
	for line := range strings.Lines(mask(shown)) {
		if line == "…\n" {
			pattern += `(.*\n)*`
		} else {
			pattern += strings.ReplaceAll(regexp.QuoteMeta(line), "…", ".*")
		}
	}
	if !regexp.MustCompile(pattern + "$").MatchString(mask(got)) {
		return fmt.Errorf("wrong output: got\n%swant\n%s", got, shown)
	}
	if failed := exit != nil; failed != errorLine.MatchString(shown) {
		return fmt.Errorf("wrong exit status (%v) for the output\n%s", exit, got)
	}
	return nil
}

func TestCompare(t *testing.T) {
	failure := errors.New("exit status 1")
	for _, c := range []struct {
		shown, got string
		exit       error
		matches    bool
	}{
		{"(integer) 1\n", "(integer) 1\n", nil, true},
		{"(integer) 1\n", "(integer) 2\n", nil, false},
		{"1.5\n", "125\n", nil, false},
		{"", "a\n", nil, false},
		{"a\n", "a\nb\n", nil, false},
		{"b\n", "a\nb\n", nil, false},
		{"…\nc\n…\n", "a\nb\nc\n", nil, true},
		{"…\n6 keys\n", "16 keys\n", nil, false},
		{"…\nb\n…\na\n…\n", "a\nb\n", nil, false},
		{"a … d\n", "a b c d\n", nil, true},
		{"a … d\n", "a b\nc d\n", nil, false},
		{"ok after 4.41s\n", "ok after 900ms\n", nil, true},
		{"timeout 5s\n", "timeout 6s\n", nil, false},
		{"…\n", "cairn: failed\n", failure, false},
		{"(error) ERR\n", "(error) ERR\n", failure, true},
		{"(error) ERR\n", "(error) ERR\n", nil, false},
	} {
		if err := compare(c.shown, c.got, c.exit); (err == nil) != c.matches {
			t.Errorf("%q and %q: got %v, want a match: %t", c.shown, c.got, err, c.matches)
		}
	}
}
