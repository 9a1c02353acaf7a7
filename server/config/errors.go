package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// FileError describes an invalid configuration line.
type FileError struct {
	Source string // file name, "standard input" or "command line"
	Line   int    // 1-based; 0 for the command line
	Text   string
	Err    error
}

// Error quotes only the part of the line that cannot contain a password.
func (e *FileError) Error() string {
	where := e.Source
	if e.Line > 0 {
		where += fmt.Sprintf(", line %d", e.Line)
	}
	if text := e.publicText(); text != "" {
		where += ": '" + text + "'"
	}
	return fmt.Sprintf("%s: %v", where, e.Err)
}

func (e *FileError) Unwrap() error { return e.Err }

// Errors lists the errors in a configuration, in line order.
type Errors []error

// maxShownErrors limits the output of Error, in case the file is not a configuration at all.
const maxShownErrors = 30

func (f Errors) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d errors in the configuration:", len(f))
	for i, err := range f {
		if i == maxShownErrors {
			fmt.Fprintf(&b, "\n  and %d more", len(f)-i)
			break
		}
		fmt.Fprintf(&b, "\n  %v", err)
	}
	return b.String()
}

// Unwrap returns the individual errors.
func (f Errors) Unwrap() []error { return f }

// unknown returns the error for an unknown directive name.
func unknown(name string) error {
	if near := similar(name); near != "" {
		return fmt.Errorf("unknown directive: did you mean %s?", near)
	}
	return fmt.Errorf("unknown directive")
}

// similar returns the directive that an unknown name may be a misspelling of, or "".
func similar(name string) string {
	return Closest(strings.ReplaceAll(strings.TrimLeft(name, "-"), "_", "-"), slices.Collect(maps.Keys(byName)))
}

// Closest returns the candidate that is closest to a misspelled name, or "" if none is close.
func Closest(name string, candidates []string) string {
	best, found := 1+min(len(name)/3, 3), ""
	for _, known := range candidates {
		n := editDistance(name, known)
		if n < best || n == best && found != "" && known < found {
			best, found = n, known
		}
	}
	return found
}

// editDistance returns the number of insertions, deletions, substitutions and adjacent
// transpositions that turn a into b (optimal string alignment distance).
func editDistance(a, b string) int {
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range len(a) {
		row[0] = i + 1
		for j := range len(b) {
			replace := last[j]
			if a[i] != b[j] {
				replace++
			}
			row[j+1] = min(replace, last[j+1]+1, row[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
		before, last, row = last, row, before
	}
	return last[len(b)]
}
