package load

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestLoadFile runs the data-driven cases in testdata/file. The commands are:
//
//	file NAME   writes a file; each line is unquoted by Go's rules, and no newlines are added
//	read NAME   prints the commands of a file or directory, and the final error
//	cuts NAME   reads every prefix of a file, and prints the distinct outcomes
func TestLoadFile(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	datadriven.RunTest(t, "testdata/file", func(t *testing.T, d *datadriven.TestData) string {
		path := filepath.Join(dir, d.CmdArgs[0].Key)
		out := ""
		switch d.Cmd {
		case "file":
			content, err := strconv.Unquote(`"` + strings.ReplaceAll(strings.ReplaceAll(d.Input, `"`, `\"`), "\n", "") + `"`)
			if err == nil {
				err = os.MkdirAll(filepath.Dir(path), 0o755)
			}
			if err == nil {
				err = os.WriteFile(path, []byte(content), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			return ""
		case "read":
			out = readAll(path)
		case "cuts":
			out = cuts(t, path)
		}
		return strings.ReplaceAll(out, dir+"/", "")
	})
}

func readAll(path string) string {
	var b strings.Builder
	var left LeftOut
	each, err := OpenFile(path, &left)
	if err == nil {
		err = each(func(args []string) error {
			fmt.Fprintf(&b, "%q\n", args)
			return nil
		})
	}
	for _, line := range left.Lines() {
		fmt.Fprintln(&b, line)
	}
	if err != nil {
		fmt.Fprintln(&b, err)
	}
	return b.String()
}

func cuts(t *testing.T, path string) string {
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	last := ""
	for n := range len(whole) + 1 {
		if err := os.WriteFile(path, whole[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		if out := readAll(path); out != last {
			last = out
			fmt.Fprintf(&b, "%d bytes:\n%s", n, out)
		}
	}
	return b.String()
}
