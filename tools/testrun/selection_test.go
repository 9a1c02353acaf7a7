package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestListedTestsExist checks the Makefile's lists. A renamed test would silently change targets.
func TestListedTestsExist(t *testing.T) {
	t.Parallel()
	const root = "../.."
	for _, file := range []string{"integration.txt", "race-all.txt"} {
		list, err := readTestList(file)
		if err != nil {
			t.Fatal(err)
		}
		for dir := range list.packages {
			if _, err := os.Stat(filepath.Join(root, strings.TrimSuffix(dir, "/..."))); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
		for dir, tests := range list.tests {
			source := testSource(t, filepath.Join(root, dir))
			for _, test := range tests {
				if !strings.Contains(source, "\nfunc "+test+"(") {
					t.Errorf("%s: %s has no %s", file, dir, test)
				}
			}
		}
	}
}

func testSource(t *testing.T, dir string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source.Write(text)
	}
	return source.String()
}
