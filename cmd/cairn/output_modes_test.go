package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestExistingOutputsBecomePrivate writes data and secrets to files that all users could read.
func TestExistingOutputsBecomePrivate(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	var paths []string
	existing := func(name string) string {
		path := filepath.Join(dir, name)
		writeText(t, path, "")
		if err := os.Chmod(path, 0o664); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
		return path
	}
	n := testnode.StartCairn(t, "--aclfile", existing("users.acl"), "--audit-file", existing("audit.log"))
	table := filepath.Join(dir, "table.csv")
	writeText(t, table, "id,name\n1,lamp\n")
	for _, command := range []string{
		"cli " + n.Addr() + " ACL SAVE",
		"load " + n.Addr() + " " + table + " --key item:#{id} --rejects " + existing("rejects.csv"),
		"export " + n.Addr() + " --output " + existing("keys.jsonl") + " --indexes " + existing("indexes.txt"),
	} {
		cairn(t, exitOK, strings.Fields(command)...)
	}
	if err := n.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if mode := info.Mode().Perm(); mode != 0o660 {
			t.Errorf("%s has mode %v", filepath.Base(path), mode)
		}
	}
}
