package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// answers waits until a node gives the replies, which it may not do until its indexes are built.
// The arguments alternate between commands and replies.
func answers(t *testing.T, when string, n *testnode.Node, pairs ...string) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		for i := 0; i < len(pairs); i += 2 {
			if v, err := n.Do(splitQuoted(pairs[i])...); err != nil || v.String() != pairs[i+1] {
				return fmt.Errorf("%s: %s returns %v, %v; want %s", when, pairs[i], v, err, pairs[i+1])
			}
		}
		return nil
	})
}

// analyzedNone checks that a node has reused complete index files, and so has not analyzed any
// document again.
func analyzedNone(t *testing.T, when string, n *testnode.Node) {
	t.Helper()
	if info, err := n.Info("search"); err != nil || info["search_indexed_documents"] != "0" {
		t.Errorf("%s: %s documents were analyzed again, %v", when, info["search_indexed_documents"], err)
	}
}

func splitQuoted(command string) (args []string) {
	words, _ := resp.SplitArgs([]byte(command))
	for _, word := range words {
		args = append(args, string(word))
	}
	return args
}

func mentions(t *testing.T, output string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			t.Errorf("the output lacks %q:\n%s", text, output)
		}
	}
}

func serveDir(t *testing.T, dir string, args ...string) *testnode.Node {
	t.Helper()
	return testnode.Start(t, testnode.CairnOptions(testnode.Binary(t), dir, args...))
}

// TestIndexesAreCopiedWithData takes indexes, their aliases and synonyms, and label queries through
// a full sync, every kind of restore, a copy by scan, and an export.
func TestIndexesAreCopiedWithData(t *testing.T) {
	testnode.Parallel(t)
	url, dir := "file://"+t.TempDir(), t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	source := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1")
	conn := dial(t, source)
	send := func(format string, args ...any) { mustDo(t, conn, strings.Fields(fmt.Sprintf(format, args...))...) }
	send("FT.CREATE docs PREFIX 1 doc: STOPWORDS 0 SCHEMA n NUMERIC SORTABLE body AS text TEXT WEIGHT 0.3 v VECTOR HNSW 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
	send("FT.CREATE json ON JSON SCHEMA $.tag AS tag TAG CASESENSITIVE")
	send("FT.ALIASADD alias docs")
	send("FT.SYNUPDATE docs group lamp lantern")
	send(`JSON.SET j $ {"tag":"A,b"}`)
	for i := range 40 {
		send("HSET doc:%d n %[1]d body lamp v %cAAA", i, 'A'+i)
	}
	for _, key := range []string{"a", "b"} { // in different halves of the slots
		send("TS.ADD %s 1 1 LABELS room 7", key)
	}
	// check verifies that the indexes contain the documents numbered first to 39.
	check := func(when string, n *testnode.Node, first int) {
		t.Helper()
		answers(t, when, n,
			"FT._LIST", `*[$"docs" $"json"]`,
			"FT.SEARCH alias @text:lantern SORTBY n NOCONTENT LIMIT 0 1", fmt.Sprintf(`*[:%d $"doc:%d"]`, 40-first, first),
			"FT.SEARCH docs '*=>[KNN 1 @v $v]' PARAMS 2 v 0AAA NOCONTENT DIALECT 2", fmt.Sprintf(`*[:1 $"doc:%d"]`, first),
			`FT.SEARCH json @tag:{A\,b} NOCONTENT`, `*[:1 $"j"]`,
			"TS.QUERYINDEX room=7", `*[$"a" $"b"]`)
	}
	check("on the source", source, 0)
	if err := source.Restart(false); err != nil { // flushes the indexes
		t.Fatal(err)
	}
	conn = dial(t, source)
	check("after a restart", source, 0)
	analyzedNone(t, "after a restart", source)
	cairn(t, exitOK, "backup", source.Addr(), "--name", "first")

	// The point in time is after the snapshot, and before changes that must not be restored.
	send("DEL doc:0 doc:1")
	at := time.Now().Add(5 * time.Millisecond)
	poll.Until(t, "the point in time has passed", func() bool { return time.Since(at) > 5*time.Millisecond })
	send("DEL doc:2")
	send("FT.CREATE later SCHEMA n NUMERIC")
	cairn(t, exitOK, "backup", source.Addr(), "--name", "last")
	send("FT.DROPINDEX later")

	cairn(t, exitOK, "restore", url, in("pitr"), "--at", at.Format(time.RFC3339Nano))
	node := serveDir(t, in("pitr"))
	check("after point-in-time recovery", node, 2)
	analyzedNone(t, "after point-in-time recovery", node)
	// The restored log starts at the snapshot, so a new replica cannot replay it.
	replica := serveDir(t, in("replica"), "--replicaof", node.Host(), fmt.Sprint(node.Port))
	check("after a full sync", replica, 2)
	analyzedNone(t, "after a full sync", replica)
	if info, err := node.Info("stats"); err != nil || info["sync_full"] == "0" {
		t.Errorf("%s full syncs, %v", info["sync_full"], err)
	}
	replica.Kill()
	node.Kill()

	var cluster []*testnode.Node
	clusterURL := "file://" + t.TempDir()
	for _, share := range []string{"1", "2"} {
		cairn(t, exitOK, "restore", url, in(share), "--at", "first", "--node", share+"/2")
		cluster = append(cluster, serveDir(t, in(share), "--cluster-enabled", "yes", "--backup-url", clusterURL, "--backup-recipients", "none"))
	}
	if err := testnode.FormCluster(cluster, time.Minute); err != nil {
		t.Fatal(err)
	}
	check("after a restore onto two nodes", cluster[1], 0)
	for _, n := range cluster {
		analyzedNone(t, "after a restore onto two nodes", n)
	}
	cairn(t, exitOK, "backup", cluster[0].Addr(), "--name", "shards")
	cairn(t, exitOK, "restore", clusterURL, in("combined"), "--at", "shards")
	node = serveDir(t, in("combined"))
	check("after a restore of two shards onto one node", node, 0)

	into := []string{"restore", url, "--into", cluster[0].Addr(), "--at", "first", "--replace"}
	do(t, cluster[0].Port, "FT.DROPINDEX", "docs", "DD")
	do(t, cluster[0].Port, "FT.DROPINDEX", "json")
	do(t, cluster[0].Port, "FT.CREATE", "json", "SCHEMA", "other", "TAG")
	mentions(t, cairn(t, exitOK, append(into, "--match", "j")...), `only --replace without a filter restores "docs", "json"`)
	mentions(t, cairn(t, exitOK, into...), "2 search indexes restored", `replaced the target's search index "json"`)
	check("after restore --into", cluster[1], 0)
	if out := cairn(t, exitOK, into...); strings.Contains(out, "replaced") {
		t.Errorf("an equal definition was replaced:\n%s", out)
	}

	cairn(t, exitOK, "load", "--follow", "redis://"+cluster[0].Addr(), "--scan", "--replace", "--addr", node.Addr())
	check("after a scan of a cluster", node, 0)
	send("SELECT 3")
	mustDo(t, conn, "FT.CREATE", "third", "PREFIX", "1", "a \"\xff\n", "SCHEMA", "n", "NUMERIC")
	cairn(t, exitOK, "load", "--follow", "redis://"+source.Addr(), "--scan", "--replace", "--addr", node.Addr())
	check("after a scan of one node", node, 3)

	mentions(t, cairn(t, exitFailure, "export", node.Addr(), "-o", in("live.jsonl")), `the search indexes "docs", "json", "third" (database 3)`)
	mentions(t, cairn(t, exitOK, "export", url, "--at", "first", "--match", "?*", "-o", in("first.csv")), `indexes "docs", "json"`+"\n")

	for _, c := range []struct {
		from    []string
		first   int
		indexes string
	}{{[]string{url, "--at", "first"}, 0, "2 search indexes"}, {[]string{source.Addr()}, 3, "3 search indexes"}} {
		mentions(t, cairn(t, exitOK, append([]string{"export", "-o", in("keys.jsonl"), "--indexes", in("indexes.txt")}, c.from...)...), c.indexes)
		do(t, node.Port, "FLUSHALL")
		cairn(t, exitOK, "load", node.Addr(), in("indexes.txt"))
		cairn(t, exitOK, "load", node.Addr(), in("keys.jsonl"))
		check("after an export of "+c.from[0], node, c.first)
	}
	conn = dial(t, node)
	send("SELECT 3")
	if v, err := conn.Must("FT.INFO", "third"); err != nil || fmt.Sprint(v.Field("index_definition").Field("prefixes").Strings()) != "[a \"\xff\n]" {
		t.Errorf("the index of database 3: %v, %v", v, err)
	}
	send("ACL SETUSER reader on >secret ~* +@all -ft.info")
	mentions(t, cairn(t, exitFailure, "export", "redis://reader:secret@"+node.Addr(), "--indexes", in("denied.txt")), `search index "docs": FT.INFO: NOPERM`)
	if _, err := os.Stat(in("denied.txt")); err == nil {
		t.Error("a failed export wrote its definitions")
	}
}

// searchSnapshot has the index "old" with the alias "alias" and the field "n", and the dictionary
// "words".
const searchSnapshot = "REDIS0011" +
	"\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x17\x02\x01\x02\x01\x05\x04old\x00\x02\x40\x53\x02\x01\x05\x02n\x00\x02\x00\x02\x02\x02\x00\x02\x00" +
	"\x05\x05HASH\x00\x02\x01\x05\x01\x00\x02\x00\x02\x00\x02\x00\x02\x00\x04\x00\x00\x00\x00\x00\x00\xf0\x3f\x02\x00\x02\x00\x02\x01\x05\x06alias\x00\x00" +
	"\xf7\x81\xb1\xc7\x6d\xca\x97\xb4\xd0\x01\x02\x02\x02\x01\x05\x06words\x00\x02\x01\x05\x02a\x00\x04\x00\x00\x00\x00\x00\x00\xf0\x3f\x00" +
	"\xff\x00\x00\x00\x00\x00\x00\x00\x00"

// TestLoadIndexes loads an append-only file of Redis's search module, online and offline.
func TestLoadIndexes(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	write := func(name, commands string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(searchSnapshot+"#\n"+strings.ReplaceAll(commands, "; ", "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good := write("good.aof", "HSET doc n 1 t lamp; TS.ADD a 1 1 LABELS room 7; FT._ALTERIFNX old SCHEMA ADD t TEXT; "+
		"FT.SYNUPDATE old g lamp lantern; FT._CREATEIFNX gone SCHEMA n NUMERIC; FT._DROPIFX gone _FORCEKEEPDOCS; FT._DROPINDEXIFX gone; "+
		"_FT.CREATE new SCHEMA n TAG; FT.CREATE new SCHEMA t TAG; FT._ALIASADDIFNX second new; FT._ALIASDELIFX none; FT.DICTADD more x")
	bad := write("bad.aof", "FT._CREATEIFNX a:1 SCHEMA g SHAPE; FT._CREATEIFNX a:2 TEMPORARY 0 SCHEMA n TAG")
	check := func(when string, n *testnode.Node) {
		t.Helper()
		answers(t, when, n, "FT._LIST", `*[$"new" $"old"]`, "FT.SEARCH alias lantern NOCONTENT", `*[:1 $"doc"]`,
			"FT.SEARCH second @t:{lamp} NOCONTENT", `*[:1 $"doc"]`, "TS.QUERYINDEX room=7", `*[$"a"]`,
			"FT.DICTDUMP words", `*[$"a"]`, "FT.DICTDUMP more", `*[$"x"]`)
	}
	offline := filepath.Join(dir, "offline")
	cairn(t, exitOK, "load", "--dir", offline, good)
	n := serveDir(t, offline)
	check("after an offline load", n)
	do(t, n.Port, "FLUSHALL")
	cairn(t, exitOK, "load", n.Addr(), good)
	check("after a load", n)
	if err := n.Restart(true); err != nil {
		t.Fatal(err)
	}
	check("after a restart", n)
	for _, target := range []string{"--addr=" + n.Addr(), "--dir=" + filepath.Join(dir, "bad")} {
		mentions(t, cairn(t, exitFailure, "load", target, bad), "Invalid field type for field `g` (\"a:1\")", `TEMPORARY: Value is outside acceptable bounds ("a:2")`)
	}
}

// TestCopiesOfATemporaryIndex checks that no copy deletes keys that the original would keep.
func TestCopiesOfATemporaryIndex(t *testing.T) {
	testnode.Parallel(t)
	const create = "FT.CREATE i TEMPORARY 1000 PREFIX 1 doc: SKIPINITIALSCAN SCHEMA t TEXT"
	url, dir := "file://"+t.TempDir(), t.TempDir()
	source, target := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none"), testnode.StartCairn(t)
	do(t, source.Port, "HSET", "doc:old", "t", "x")
	do(t, source.Port, strings.Fields(create)...)
	cairn(t, exitOK, "backup", source.Addr(), "--name", "b")
	mentions(t, cairn(t, exitOK, "restore", url, "--into", target.Addr(), "--at", "b", "--replace"), `would delete keys: "i"`)
	answers(t, "after restore --into", target, "FT._LIST", "*[]", "DBSIZE", ":1")

	cairn(t, exitOK, "load", "--follow", "redis://"+source.Addr(), "--scan", "--replace", "--addr", target.Addr())
	commands := filepath.Join(dir, "commands")
	if err := os.WriteFile(commands, []byte("HSET doc:old t x\n"+create+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cairn(t, exitOK, "load", "--dir", filepath.Join(dir, "data"), commands)
	for when, n := range map[string]*testnode.Node{"after a scan": target, "after an offline load": serveDir(t, filepath.Join(dir, "data"))} {
		answers(t, when, n, "FT._LIST", `*[$"i"]`)
		do(t, n.Port, "FT.DROPINDEX", "i") // deletes the keys that the expiry would
		answers(t, when, n, "FT._LIST", "*[]", "DBSIZE", ":1")
	}
}
