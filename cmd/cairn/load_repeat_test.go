package main

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
	"github.com/cairndb/cairn/tools/testnode"
)

// loadInto returns a function that runs cairn load, and checks its exit code and output.
func loadInto(t *testing.T, n *testnode.Node) func(code int, want string, args ...string) string {
	return func(code int, want string, args ...string) string {
		t.Helper()
		got, stdout, stderr := runCommand(append([]string{"load", n.Addr()}, args...)...)
		if got != code || !strings.Contains(stderr+stdout, want) {
			t.Errorf("%q: got exit code %d, want %d and %q in:\n%s", args, got, code, want, stderr+stdout)
		}
		return stderr + stdout
	}
}

func TestLoadCountsNewAndReplacedKeys(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	load, node := loadInto(t, target), dial(t, target)
	first, second := saveData(t, "a.csv", "id,n\n1,a\n2,a\n"), saveData(t, "b.csv", "id,n\n2,b\n3,b\n3,c\n2,c\n4,c\n")
	for _, rule := range []string{"+", "-"} { // without these commands, the load falls back to EXISTS
		mustReply(t, node, "ACL", "SETUSER", "default", rule+"command", rule+"cairn.set")
		for _, as := range []string{"hash", "json", "string"} {
			key := "--key=" + as + rule + ":#{id}"
			load(exitOK, ": 2 new, 0 replaced", first, key)
			load(exitOK, ": 2 new, 1 replaced", second, key, "--as", as, "--partial", "--dry-run")
			load(exitOK, ": 2 new, 1 replaced", second, key, "--as", as, "--partial", "--ttl", "1h")
		}
	}
	load(exitOK, `"replaced": 0`, first, "--key", "k:#{id}", "--json")
	mustReply(t, node, "ACL", "SETUSER", "default", "-exists")
	load(exitOK, target.Addr()+"\n", first, "--key", "k:#{id}")
	mustReply(t, node, "ACL", "SETUSER", "default", "+command", "+cairn.set")
	load(exitOK, ": 0 new, 2 replaced", first, "--key", "k:#{id}")
	load(exitOK, ": 0 new, 2 replaced", first, "--key", "k:#{id}", "--as", "string", "--ttl", "1h")
	if ttl := mustReply(t, node, "TTL", "k:1").Int(); ttl <= 0 || ttl > 3600 {
		t.Errorf("got the TTL %d", ttl)
	}
}

func TestLoadKeepsNumberedKeys(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	load, node := loadInto(t, target), dial(t, target)
	month := func(name string) string {
		return saveData(t, name+".csv", "month,n\n"+strings.Repeat(name+",1\n", 3000))
	}
	january, february := month("january"), month("february")
	expect := func(script, want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(runScript(t, target, script)), " "); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}

	mustReply(t, node, "HSET", "sale:3000", "month", "old") // as the only key that is in the way
	for _, flag := range []string{"--dry-run", "--index=sales", "--partial"} {
		load(exitFailure, `"sale:3000" exists`, january, "--key", "sale:#{#}", flag)
	}
	load(exitFailure, `"sale:3000" exists`, saveData(t, "bad.csv", "month,n\n"+strings.Repeat("a,1\n", 2998)+"a,1,x\na,1\n"),
		"--key", "sale:#{#}", "--rejects", filepath.Join(t.TempDir(), "rejects"))
	expect("DBSIZE; FT._LIST", ":1 *[]")
	load(exitOK, "2999 new, 1 replaced", january, "--key", "sale:#{#}", "--replace")
	load(exitFailure, "pass --replace", february, "--key", "sale:#{#}")
	if got := mustReply(t, node, "HGET", "sale:1", "month").Text; got != "january" {
		t.Errorf("got a record of %s, want that of the first load", got)
	}
	load(exitOK, "3000 new", january, "--key", "#{month}:#{#}")
	load(exitOK, "3000 new", february, "--key", "#{month}:#{#}")
	load(exitFailure, "pass --replace", february, "--key", "#{month}:#{#}")

	for range 2 { // its keys are names, not numbers
		load(exitOK, "10 records loaded", "--demo", demoSet, "--limit", "10")
	}
	mustReply(t, node, "ACL", "SETUSER", "default", "-exists")
	load(exitFailure, "NOPERM", february, "--key", "other:#{#}")
	load(exitOK, "3000 keys loaded", february, "--key", "other:#{#}", "--replace")
}

func TestSuggestedKeysReplaceNothing(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	load := loadInto(t, target)
	suggest := func(path string) string {
		return regexp.MustCompile(`--key '(.*)'`).FindStringSubmatch(load(exitFailure, "needs --key", path))[1]
	}
	a, b := saveData(t, "sales.csv", "item,n\nx,1\nx,2\n"), saveData(t, "sales.csv", "item,n\nx,1\nx,3\n")
	if key := suggest(a); key == suggest(b) || key != suggest(a) {
		t.Errorf("the numbered key %s does not depend on the content alone", key)
	}
	a, b = saveData(t, "shops.csv", "id,n\n1,a\n"), saveData(t, "shops.csv", "id,n\n1,b\n")
	if key := suggest(a); key == suggest(b) {
		t.Errorf("two files that are not loaded yet both get the key %s", key)
	}
	long := []byte("id,n\n")
	for i := range mapping.AdviceRecords {
		long = fmt.Appendf(long, "%d,a\n", i)
	}
	for last, want := range map[string]string{"-1,a": "#{id}", "7,a": "#{#}", ",a": "#{#}"} {
		mentions(t, suggest(saveData(t, "long.csv", string(long)+last)), want)
	}
	for i := range 3 {
		if i == 2 {
			mustReply(t, dial(t, target), "ACL", "SETUSER", "default", "-scan")
		}
		path := saveData(t, "users.csv", fmt.Sprintf("id,n\n1,%d\n", i))
		load(exitOK, "1 new, 0 replaced", path, "--key", suggest(path))
		_ = os.Remove(path) // so that only the target shows the collision
	}
	dir := filepath.Dir(saveData(t, "a.csv", "id,n\n1,a\n"))
	if err := os.Rename(saveData(t, "b.csv", "id,n\n1,b\n"), filepath.Join(dir, "b.csv")); err != nil {
		t.Fatal(err)
	}
	load(exitOK, "2 new, 0 replaced", dir, "--key", suggest(dir))
}

func TestSuggestedKeyNamesArchiveMember(t *testing.T) {
	var archive strings.Builder
	w := zip.NewWriter(&archive)
	member, _ := w.Create("2030/orders.csv")
	fmt.Fprint(member, "id,n\n1,a\n")
	_ = w.Close()
	_, _, stderr := runCommand("load", "--dir", t.TempDir(), saveData(t, "shop.zip", archive.String()), "--member", "2030/orders.csv")
	mentions(t, stderr, "'shop-2030-order:#{id}'")
}

func TestLoadReportsIndexFailures(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t, "--total-memory", "256mb")
	load, node := loadInto(t, target), dial(t, target)
	path := saveData(t, "a.jsonl", `{"id":1,"n":1,"g":"1,2","v":[1,2]}
{"id":2,"n":"many"}
{"id":3,"g":"500,2"}
{"id":4,"v":[1,2,3]}
{"id":5,"n":"filtered"}
{"id":6,"n":"few","g":"x"}
`)
	for as, root := range map[string]string{"hash": "", "json": "$."} {
		mustReply(t, node, strings.Fields(fmt.Sprintf("FT.CREATE %s ON %[1]s PREFIX 1 %[1]s: FILTER @id!=5 SCHEMA %sid AS id NUMERIC %[2]sn AS n NUMERIC "+
			"%[2]sg AS g GEO %[2]sv AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2", as, root))...)
		load(exitOK, "0 replaced\n", path, "--as", as, "--key", "other-"+as+":#{id}")
		load(exitFailure, `rejects 2 records because of the field "n"`, path, "--as", as, "--key", as+":#{id}", "--dry-run")
		load(exitFailure, "pass --partial", path, "--as", as, "--key", as+":#{id}")
		if n := mustReply(t, node, "EXISTS", as+":1").Int(); n != 0 {
			t.Errorf("%s: the failed load has stored a key", as)
		}
		load(exitOK, "; 4 indexing failures", path, "--as", as, "--key", as+":#{id}", "--partial")
		load(exitOK, `"FT.CREATE"`, path, "--as", as, "--key", as+":#{id}", "--index", as, "--json", "--partial")
		if n := mustReply(t, node, "FT.INFO", as).Field("num_docs").Int(); n != 1 {
			t.Errorf("%s: the index has %d documents, want 1", as, n)
		}
	}
	words := []byte("id,text\n1,")
	for i := range 300_000 {
		words = fmt.Appendf(words, "w%d ", i)
	}
	load(exitFailure, "total-memory allows", saveData(t, "b.csv", string(words)), "--key", "long:#{id}", "--index", "long", "--type", "text=text")
}

func TestLoadSavesRejects(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	load := loadInto(t, target)
	const header, bad = "id;n\r\n", "2;1;extra\r\n3;\"many\"\r\n;4\r\n"
	const table = header + "1;1\r\n" + bad + "5;5\r\n"
	path, rejects, link := saveData(t, "a.csv", table), saveData(t, "rejects.csv", table+table), filepath.Join(t.TempDir(), "link")
	has := func(path, want string) {
		t.Helper()
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("%s has %q, %v; want %q", path, got, err, want)
		}
	}
	const key = "--key=k:#{id}"
	if err := errors.Join(os.Symlink(path, link), os.Link(path, link+"2")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{path, link, link + "2"} {
		load(exitFailure, "would change an input", path, key, "--rejects", name)
	}
	load(exitFailure, "would change an input", filepath.Dir(path), key, "--rejects", path+".new")
	load(exitFailure, "no such file", path, key, "--rejects", link+"3/a")
	load(exitUsage, "requires a file", path, key, "--rejects=-")
	load(exitFailure, "all records are malformed", saveData(t, "b.csv", header+"1;x\r\n"), key, "--rejects", rejects, "--type", "n=number")
	has(path, table)
	has(rejects, table+table)

	load(exitFailure, "2 new, 0 replaced", path, key, "--rejects", rejects, "--type", "n=number")
	has(rejects, header+bad)
	code, stdout, _ := runCommand("load", target.Addr(), path, key, "--rejects", rejects, "--partial", "--json")
	var report loadReport
	if err := json.Unmarshal([]byte(stdout), &report); err != nil || code != exitOK || report.Rejected != 2 {
		t.Errorf("got exit code %d, %s, %v", code, stdout, err)
	}
	load(exitFailure, "another key prefix", path, "--key", "n:#{#}", "--rejects", rejects, "--dry-run")
	load(exitFailure, "HSET n:5 id 5", path, "--key", "n:#{#}", "--rejects", rejects, "--dry-run")
	load(exitFailure, "without --encoding", path, key, "--rejects", rejects, "--encoding", "windows-1251")
	load(exitFailure, "for each header", path, saveData(t, "d.csv", "n;id\n1;\n1;9\n"), key, "--rejects", rejects)
	load(exitOK, "1 key loaded", saveData(t, "c.csv", header+"1;1\r\n"), key, "--rejects", rejects)
	has(rejects, "")
}
