package main

import (
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"strings"
)

// testList names packages and tests. In its file, a line has a package's directory relative to the
// module, followed by some of its top-level tests. A directory without tests stands for the entire
// package, and "DIR/..." includes the packages below it. Comments start with "#".
type testList struct {
	packages map[string]bool
	tests    map[string][]string // by directory
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)\w*$`)

func readTestList(file string) (testList, error) {
	l := testList{map[string]bool{}, map[string][]string{}}
	text, err := os.ReadFile(file)
	if err != nil {
		return l, err
	}
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		dir, tests := fields[0], fields[1:]
		if len(tests) == 0 {
			l.packages[dir] = true
		}
		for _, test := range tests {
			if !testName.MatchString(test) {
				return l, fmt.Errorf("%s:%d: %q is not the name of a top-level test", file, i+1, test)
			}
			l.tests[dir] = append(l.tests[dir], test)
		}
	}
	return l, nil
}

func (l testList) hasPackage(dir string) bool {
	for d := dir; d != path.Dir(d); d = path.Dir(d) {
		if l.packages[d+"/..."] {
			return true
		}
	}
	return l.packages[dir]
}

// selection is either the tests of a list or all other tests, so each test belongs to exactly one
// of a list's two selections. Unlike build tags, both use the same test binaries. The zero value
// selects all tests.
type selection struct {
	list testList
	only bool
}

// read sets the selection from the file of a list.
func (s *selection) read(file string, only bool) (err error) {
	if s.list.packages != nil {
		return errors.New("only one list of tests is allowed")
	}
	s.only = only
	s.list, err = readTestList(file)
	return err
}

// filter reports whether the package has selected tests. If it also has others, flag restricts its
// test binary to the selected ones.
func (s selection) filter(dir string) (flag string, selected bool) {
	tests := s.list.tests[dir]
	if listed := s.list.hasPackage(dir); listed || len(tests) == 0 {
		return "", listed == s.only
	}
	pattern := "^(" + strings.Join(tests, "|") + ")$"
	if s.only {
		return "-test.run=" + pattern, true
	}
	return "-test.skip=" + pattern, true
}

// selectPackages returns the matching packages that have selected tests, and records their filters.
func (r *runner) selectPackages(patterns []string) (selected []string, err error) {
	if len(patterns) == 0 {
		return nil, nil
	}
	const format = "{{.ImportPath}}\t{{.Dir}}\t{{with .Module}}{{.Path}}{{end}}"
	out, err := r.goList(append([]string{"-e", "-find", "-f", format}, patterns...)...)
	for line := range strings.Lines(out) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		pkg, dir, root := fields[0], fields[1], fields[2]
		flag, ok := r.selection.filter(path.Join(".", strings.TrimPrefix(pkg, root)))
		if ok {
			selected = append(selected, pkg)
		}
		if flag != "" {
			r.filters[dir] = flag
		}
	}
	return selected, err
}
