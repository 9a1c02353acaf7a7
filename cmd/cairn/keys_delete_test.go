package main

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestKeysUsageAndDelete finds and deletes the prefix that keeps a node above maxdisk.
func TestKeysUsageAndDelete(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	conn, port := dial(t, node), strconv.Itoa(node.Port)
	mustDo(t, conn, "MSET", "user:1", "v", "user:2", "v", "log:\x1b[2J:1", "v")
	mustDo(t, conn, "SETRANGE", "log:all", "3000000", "v")
	mustDo(t, conn, "CONFIG", "SET", "maxdisk", "1mb")
	if v, err := conn.Do("SET", "user:3", "v"); err != nil || v.Code() != "OOM" {
		t.Fatalf("SET returned %v, %v", v, err)
	}
	expectOutput(t, exitDegraded, "cluster status "+port, "refuses writes: its data has reached maxdisk (1.0 MiB)", "raise maxdisk")

	expectOutput(t, exitOK, "keys usage "+port, "exact, from 4 keys", "├─ log:", `"log:\x1b[2J:"`, "└─ user:", "2.9 MiB")
	expectOutput(t, exitUsage, "keys usage "+port+" --depth 0", "--depth")
	remove := "keys delete " + port + " --match"
	expectOutput(t, exitUsage, remove+"= -y", "empty")
	expectOutput(t, exitUsage, remove+" log:*", "Matches: 2 keys", "pass --yes")
	expectOutput(t, exitOK, remove+" *:* --dry-run", "EVERY KEY")
	expectOutput(t, exitOK, remove+" none:*", "Nothing to delete")
	expectOutput(t, exitOK, remove+" log: -y", "To match a prefix, append *", "Deleted 0 keys")

	var result keysDeleteResult
	text := expectOutput(t, exitOK, remove+" log:* -y --json", "Deleted 2 keys")
	if err := json.Unmarshal([]byte(text), &result); err != nil || !result.Complete || result.Plan.Keys != 2 || result.Deleted.Keys != 2 {
		t.Errorf("%v: %s", err, text)
	}
	if left := mustDo(t, conn, "DBSIZE"); left != "2" {
		t.Errorf("%s keys are left", left)
	}
	mustDo(t, conn, "SET", "user:3", "v")
	expectOutput(t, exitOK, "cluster status "+port, "healthy")

	mustDo(t, conn, "CONFIG", "SET", "maxdisk", "0")
	mustDo(t, conn, "SETRANGE", "\xff:1", "20000", "v")
	if text := expectOutput(t, exitOK, "keys usage "+port+" --json"); strings.Count(text, `"base64"`) < 3 || strings.Contains(text, `\ufffd`) {
		t.Errorf("a binary name is not exact: %s", text)
	}
}

// TestDatabaseInURL checks that the advice for a URL with a database number leads to that database.
func TestDatabaseInURL(t *testing.T) {
	testnode.Parallel(t)
	for _, command := range []string{"keys delete URL --match a* -y", "keys usage URL", "keys show URL a", "keys history URL a", "export URL"} {
		expectOutput(t, exitUsage, strings.Replace(command, "URL", "redis://:s3cret@127.0.0.1:1/3", 1), "pass --db 3")
	}
}
