package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/datadir"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// stringKeys lists the string keys of databases 0 and 1 as "db/name=value".
func stringKeys(t *testing.T, conn *wire.Conn) (all []string) {
	t.Helper()
	for _, db := range []string{"1", "0"} {
		mustDo(t, conn, "SELECT", db)
		names, err := conn.Must("KEYS", "*")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names.Elems {
			all = append(all, db+"/"+name.Text+"="+mustDo(t, conn, "GET", name.Text))
		}
	}
	return all
}

// TestRestoreChangesOnlyItsSelection compares the entire target before and after each restore.
func TestRestoreChangesOnlyItsSelection(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	n := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1")
	conn := dial(t, n)
	fill := func(value string, more ...string) {
		mustDo(t, conn, "FLUSHALL")
		mustDo(t, conn, "FUNCTION", "LOAD", "REPLACE", "#!lua name=app\nredis.register_function('version', function() return '"+value+"' end)")
		mustDo(t, conn, "SELECT", "1")
		mustDo(t, conn, "SET", "a", value)
		mustDo(t, conn, "SELECT", "0")
		for _, name := range append(more, "a", "b", "x,\xff") { // a is in slot 15495, b in 3300
			mustDo(t, conn, "SET", name, value)
		}
	}
	fill("old")
	if code, _, stderr := runCommand("backup", n.Addr(), "--name", "before"); code != exitOK {
		t.Fatal(stderr)
	}
	const everything = "+0/a=old +0/b=old +0/x,\xff=old +1/a=old +function=old"
	for _, c := range []struct {
		args    string // separated by spaces; '' is the empty string
		typed   string // at a terminal; empty for a script
		code    int
		changes string // +added or overwritten, -deleted
		prints  string
	}{
		{args: "--replace --exact --match ''", code: exitUsage, prints: "--match: the value is empty"},
		{args: "--replace --exact --slots ''", code: exitUsage},
		{args: "--replace --db=-2", code: exitUsage},
		{args: "--prefix p: --prefix q:", code: exitUsage},
		{args: "--replace --key ''", code: exitFailure, prints: "nothing was changed"},
		{args: "--replace --exact --key never", code: exitFailure, prints: "nothing was changed"},
		{args: "--replace --exact --key later", changes: "-0/later", prints: "1 deleted"},
		{args: "--replace --key x,\xff --key x,\xff", changes: "+0/x,\xff=old", prints: "1 keys restored"},
		{args: "--replace --key a --key never", changes: "+0/a=old +1/a=old", prints: `did not exist then: "never"`},
		{args: "--replace --match b* --match x,\xff", changes: "+0/b=old +0/x,\xff=old"},
		{args: "--replace --slots 0 --slots 3300 --slots 15495", changes: "+0/a=old +0/b=old +1/a=old"},
		{args: "--replace --exact --db 1 --db 2", changes: "+1/a=old", prints: "function libraries were not changed"},
		{args: "--prefix old:", changes: "+0/old:a=old +0/old:b=old +0/old:x,\xff=old +1/old:a=old", prints: "4 keys restored"},
		{args: "--replace", changes: everything, prints: "4 keys restored"},

		{args: "--replace --exact", typed: "n\n", code: exitFailure, prints: "overwrite  4 current keys\ndelete     2 current keys"},
		{args: "--replace --exact", typed: "y\n", changes: everything + " -0/[p]b -0/later", prints: "1 function library"},
		{args: "--replace --match b --yes", typed: "n\n", changes: "+0/b=old"},
		{args: "--replace --key b", typed: "n\n", changes: "+0/b=old"},
		{args: "--prefix q: --db 1", typed: "n\n", changes: "+1/q:a=old"},
		{args: "--prefix [p]", typed: "n\n", code: exitFailure, prints: "overwrite  1 current key\n"},
	} {
		fill("new", "later", "[p]b")
		before := append(stringKeys(t, conn), "function=new")
		out, screen := atTerminal(strings.NewReader(c.typed))
		if c.typed == "" {
			out.terminal = nil
		}
		args := strings.Split("restore "+url+" --at before --into "+n.Addr()+" "+strings.ReplaceAll(c.args, "''", ""), " ")
		code := run(args, out)
		changes := changesBetween(before, append(stringKeys(t, conn), "function="+mustDo(t, conn, "FCALL", "version", "0")))
		if code != c.code || changes != c.changes || !strings.Contains(screen.String(), c.prints) {
			t.Errorf("%q, typing %q: exit code %d, changes %q; want %d, %q and %q\n%s",
				c.args, c.typed, code, changes, c.code, c.changes, c.prints, screen)
		}
	}

	// A restore that cannot write a key, or cannot see a database, must not report success.
	for rule, want := range map[string]string{"%R~* ~later": "none were deleted", "~* -select": "nothing was changed", "~* -scan": "nothing was changed"} {
		fill("new", "later")
		mustDo(t, conn, append(strings.Fields("ACL SETUSER default resetkeys +@all"), strings.Fields(rule)...)...)
		code, _, stderr := runCommand("restore", url, "--at", "before", "--into", n.Addr(), "--replace", "--exact")
		mustDo(t, conn, "ACL", "SETUSER", "default", "allkeys", "+@all")
		if code != exitFailure || !strings.Contains(stderr, want) || mustDo(t, conn, "GET", "later") != "new" {
			t.Errorf("with the ACL %q: exit code %d, want %q\n%s", rule, code, want, stderr)
		}
	}

	small := testnode.StartCairn(t, "--databases", "1")
	code, _, stderr := runCommand("restore", url, "--at", "before", "--into", small.Addr(), "--replace")
	if keys := keyspace(t, small); code != exitFailure || keys != "" || !strings.Contains(stderr, "database 1") {
		t.Errorf("into a node with one database: exit code %d, keys %q\n%s", code, keys, stderr)
	}

	dir := filepath.Join(t.TempDir(), "caf\xe9")
	if os.Mkdir(dir, 0o700) == nil { // some file systems accept only UTF-8
		code, _, stderr := runCommand("restore", url, dir, "--at", "before")
		if code != exitOK || datadir.IsFresh(vfs.Default, dir) || backup.CheckRestored(vfs.Default, dir) != nil {
			t.Errorf("into a directory with a Latin-1 name: exit code %d\n%s", code, stderr)
		}
	}
}

func changesBetween(before, after []string) string {
	var changes []string
	for _, entry := range after {
		if !slices.Contains(before, entry) {
			changes = append(changes, "+"+entry)
		}
	}
	for _, entry := range before {
		name, _, _ := strings.Cut(entry, "=")
		if !slices.ContainsFunc(after, func(e string) bool { return strings.HasPrefix(e, name+"=") }) {
			changes = append(changes, "-"+name)
		}
	}
	slices.Sort(changes)
	return strings.Join(changes, " ")
}

// TestRestoreNamedKeysOfSeveralShards checks that each key returns to its own database, although
// the shards' snapshots are replayed over the same connections.
func TestRestoreNamedKeysOfSeveralShards(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	nodes := testnode.StartCluster(t, 2, "--cluster-databases", "2", "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1")
	conns := map[string]*wire.Conn{"b": dial(t, nodes[0]), "a": dial(t, nodes[1])}
	for name, conn := range conns {
		mustDo(t, conn, "SET", name, "zero")
		mustDo(t, conn, "SELECT", "1")
		mustDo(t, conn, "SET", name, "one")
	}
	if code, _, stderr := runCommand("backup", nodes[0].Addr(), "--name", "before"); code != exitOK {
		t.Fatal(stderr)
	}
	for name, conn := range conns {
		mustDo(t, conn, "FLUSHALL")
		mustDo(t, conn, "SET", "{"+name+"}later", "1")
	}
	code, stdout, stderr := runCommand("restore", url, "--at", "before", "--into", nodes[0].Addr(), "--replace", "--exact",
		"--key", "a", "--key", "b", "--key", "{a}later", "--key", "{b}later")
	if code != exitOK || !strings.Contains(stdout, "2 deleted") {
		t.Fatalf("exit code %d\n%s%s", code, stdout, stderr)
	}
	for name, conn := range conns {
		if got, want := stringKeys(t, conn), []string{"1/" + name + "=one", "0/" + name + "=zero"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
