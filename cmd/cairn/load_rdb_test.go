package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// samples returns commands that create small and large values of every type.
func samples() [][]string {
	commands := [][]string{
		{"SET", "int", "-70000"}, {"SET", "empty", ""}, {"SET", "binary", "\x00\r\n\xff"}, {"SET", "long", strings.Repeat("compressible ", 100_000)},
		{"SET", strings.Repeat("long key ", 100), "v"}, {"SET", "12345", "a key that is a number"},
		{"SETEX", "soon", "5000", "v"}, {"PSETEX", "gone", "1", "v"},
		{"SADD", "ints", "1", "70000", "5000000000"}, {"SADD", "words", "a", "b", "1"},
		{"RPUSH", "list", "a", "1", strings.Repeat("x", 20_000)}, {"HSET", "hash", "f", "v", "1", "2"}, {"EXPIRE", "hash", "6000"},
		{"ZADD", "scores", "1.5", "a", "-inf", "b", "7", "c"},
		{"XADD", "stream", "1-1", "f", "v"}, {"XADD", "stream", "2-1", "f", "w", "g", "x"}, {"XADD", "stream", "3-0", "f", "w"}, {"XDEL", "stream", "2-1"},
		{"XGROUP", "CREATE", "stream", "g", "0"}, {"XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", "stream", ">"},
	}
	for i := range soak.Size(600, 3000) { // Redis packs up to 512 elements
		n := fmt.Sprint(i)
		commands = append(commands, []string{"SADD", "many", "m" + n}, []string{"RPUSH", "queue", n, "element " + n}, []string{"HSET", "fields", "f" + n, n},
			[]string{"ZADD", "board", n + ".25", "m" + n}, []string{"XADD", "log", n + "-1", "f", n})
	}
	return append(commands, []string{"SELECT", "3"}, []string{"SET", "int", "other"}, []string{"SADD", "ints", "9"})
}

// sameKeys compares the values and expiry times of a database's keys.
func sameKeys(t *testing.T, redis, cairn *wire.Conn) {
	t.Helper()
	keys := mustReply(t, redis, "KEYS", "*").Strings()
	if n := mustReply(t, cairn, "DBSIZE").Int(); n != int64(len(keys)) || n == 0 {
		t.Errorf("got %d keys, want %d", n, len(keys))
	}
	for _, key := range keys {
		for _, command := range [][]string{{"DEBUG", "DIGEST-VALUE", key}, {"PEXPIRETIME", key}, {"TYPE", key}} {
			if want, got := mustReply(t, redis, command...), mustReply(t, cairn, command...); !got.Equal(want) {
				t.Errorf("%.50q: %v, want %v", command, got, want)
			}
		}
	}
}

// TestLoadSnapshot loads Redis's snapshots, compressed and uncompressed, as an RDB file and as the
// base of an append-only directory.
func TestLoadSnapshot(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartRedis(t, "--enable-debug-command", "yes", "--appendonly", "yes", "--save", "")
	redis := dial(t, source)
	pipeline(t, redis, samples())
	mustReply(t, redis, "SELECT", "0")
	poll.Until(t, "a key expires", func() bool { return mustReply(t, redis, "EXISTS", "gone").Int() == 0 })
	for _, compression := range []string{"yes", "no"} {
		mustReply(t, redis, "CONFIG", "SET", "rdbcompression", compression)
		mustReply(t, redis, "SAVE")
		loadAndCompare(t, redis, filepath.Join(source.Dir, "dump.rdb"))
	}

	mustReply(t, redis, "BGREWRITEAOF")
	poll.Until(t, "the append-only file is rewritten", func() bool {
		return strings.Contains(mustReply(t, redis, "INFO", "persistence").Text, "aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0")
	})
	pipeline(t, redis, [][]string{{"APPEND", "int", "0"}, {"SELECT", "3"}, {"APPEND", "int", " one"}, {"SELECT", "0"}})
	mustReply(t, redis, "CONFIG", "SET", "appendonly", "no") // flushes the append-only file
	loadAndCompare(t, redis, source.Dir)

	dir := filepath.Join(t.TempDir(), "offline")
	cairn(t, exitOK, "load", "--dir", dir, source.Dir)
	sameSamples(t, redis, serveChecked(t, dir, "--enable-debug-command", "yes"))
}

func loadAndCompare(t *testing.T, redis *wire.Conn, path string) {
	t.Helper()
	target := testnode.StartCairn(t, "--enable-debug-command", "yes")
	do(t, target.Port, "SET", "int", "is replaced")
	cairn(t, exitOK, "load", path, "--addr", target.Addr())
	sameSamples(t, redis, target)
}

func sameSamples(t *testing.T, redis *wire.Conn, target *testnode.Node) {
	t.Helper()
	node := dial(t, target)
	for _, db := range []string{"3", "0"} {
		mustReply(t, redis, "SELECT", db)
		mustReply(t, node, "SELECT", db)
		sameKeys(t, redis, node)
	}
	pending := []string{"XPENDING", "stream", "g"}
	if want, got := mustReply(t, redis, pending...), mustReply(t, node, pending...); !got.Equal(want) {
		t.Errorf("%q: %v, want %v", pending, got, want)
	}
}

// TestLoadSnapshotIntoCluster checks that keys reach their slots' owners, and that unsupported data
// is counted and named while the rest is loaded, also from a truncated file.
func TestLoadSnapshotIntoCluster(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3)
	var file strings.Builder
	file.WriteString("REDIS0011\xf5\x04#!lu\xfd\x01\x00\x00\x00\x00\x03old\x01x\x07\x01m\x01\x00\x02\x03bad\x02\x01a\x01a")
	for i := range 1000 {
		fmt.Fprintf(&file, "\x00\x04%04d\xc1%s", i, []byte{byte(i), byte(i >> 8)})
	}
	file.WriteString("\xfe\x01\x00\x01k\x01v")
	path := filepath.Join(t.TempDir(), "dump.rdb")
	write := func(content string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(file.String() + "\xff\x00\x00\x00\x00\x00\x00\x00\x00")
	out := cairn(t, exitFailure, "load", path, "--addr", nodes[0].Addr())
	for _, want := range []string{"4 of 1004 commands failed", "keys that have expired: 1\n", `values of the module type AAAAAAAAA: 1 ("m")`, "Missing library metadata",
		`CAIRN.LOAD: ERR Bad data format ("bad")`, "SELECT 1: a cluster has database 0 only"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing from:\n%s", want, out)
		}
	}
	keys := int64(0)
	for _, n := range nodes {
		keys += do(t, n.Port, "DBSIZE").Int()
	}
	if keys != 1000 {
		t.Errorf("%d keys", keys)
	}
	write(file.String())
	if out = cairn(t, exitFailure, "load", path, "--addr", nodes[0].Addr()); !strings.Contains(out, "truncated; nothing was loaded") ||
		!strings.Contains(out, "(0 commands were loaded") {
		t.Errorf("wrong output for a truncated file and a target with keys:\n%s", out)
	}
	if out = cairn(t, exitFailure, "load", path, "--partial", "--addr", nodes[0].Addr()); !strings.Contains(out, fmt.Sprintf("byte %d, after 1004 keys: the file is truncated", file.Len())) ||
		!strings.Contains(out, "(1000 commands were loaded before the error, 4 failed)") {
		t.Errorf("unexpected output for a truncated file:\n%s", out)
	}
}

// TestLoadAOFDirIntoCluster checks that commands after a snapshot see its values, even if a node
// rejected one value and the others had to be sent again.
func TestLoadAOFDirIntoCluster(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	dir := t.TempDir()
	base, tail := "REDIS0011", ""
	for i := range 200 {
		if i == 100 {
			base += "\x02\x06{t}bad\x02\x01a\x01a"
		}
		base += fmt.Sprintf("\x00\x06{t}%03d\x011", i)
		tail += fmt.Sprintf("INCRBY {t}%03d %d\n", i, i)
	}
	for name, content := range map[string]string{
		"a.manifest": "file a.base.rdb seq 1 type b\nfile a.incr.aof seq 1 type i\n",
		"a.base.rdb": base + "\xff\x00\x00\x00\x00\x00\x00\x00\x00", "a.incr.aof": tail,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	out := cairn(t, exitFailure, "load", dir, "--addr", nodes[0].Addr())
	if !strings.Contains(out, "1 of 401 commands failed") || !strings.Contains(out, `ERR Bad data format ("{t}bad")`) {
		t.Errorf("unexpected output of load:\n%s", out)
	}
	owner := nodes[0]
	if do(t, owner.Port, "GET", "{t}100").IsError() {
		owner = nodes[1]
	}
	for i := range 200 {
		if got := do(t, owner.Port, "GET", fmt.Sprintf("{t}%03d", i)).Int(); got != int64(1+i) {
			t.Errorf("{t}%03d is %d", i, got)
		}
	}
}

// TestLoadCorrupt checks that the data before a truncation or corruption is loaded and counted, and
// that nothing is sent from a file without a valid header.
func TestLoadCorrupt(t *testing.T) {
	testnode.Parallel(t)
	keys := func(n int) string {
		var b strings.Builder
		b.WriteString("REDIS0011")
		for i := range n {
			fmt.Fprintf(&b, "\x00\x05%05d\x01v", i)
		}
		return b.String() + "\xff"
	}
	commands := ""
	for i := range 50 {
		commands += fmt.Sprintf("*3\r\n$3\r\nSET\r\n$2\r\n%02d\r\n$1\r\nv\r\n", i)
	}
	n := testnode.StartCairn(t)
	for _, c := range []struct {
		name, content string
		loaded        int64
		want          string
	}{
		{"cut.rdb", keys(100) + strings.Repeat("\x00", 7), 100, "after 100 keys: the file is truncated"},
		{"checksum.rdb", keys(20_000) + "damaged!", 20_000, "checksum"},
		{"cut.aof", commands + "*3\r\n$3\r\nSE", 50, "ends in the middle of the command that begins at byte 1400"},
		{"damaged.aof", commands + "*3\r\n$3\r\nSETTER\r\n" + commands, 50, "byte 1400: an argument is longer"},
		{"transaction.aof", commands + "*1\r\n$5\r\nMULTI\r\n" + commands + "*x\r\n", 50, "a transaction of 50 commands that is cut"},
		{"empty.rdb", "", 0, "empty.rdb is empty"},
		{"zeros.rdb", strings.Repeat("\x00", 100), 0, "zeros.rdb has no RDB header"},
	} {
		do(t, n.Port, "FLUSHALL")
		path := filepath.Join(t.TempDir(), c.name)
		if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		out := cairn(t, exitFailure, "load", path, "--addr", n.Addr())
		if count := fmt.Sprintf("(%d commands were loaded before the error, 0 failed)", c.loaded); !strings.Contains(out, c.want) || c.loaded > 0 && !strings.Contains(out, count) {
			t.Errorf("%s: %q or %q is missing from:\n%s", c.name, c.want, count, out)
		}
		if got := do(t, n.Port, "DBSIZE").Int(); got != c.loaded {
			t.Errorf("%s: %d keys, want %d", c.name, got, c.loaded)
		}
	}
}

// TestLoadTruncatedTransaction checks that an unterminated transaction does not absorb commands
// from the next file.
func TestLoadTruncatedTransaction(t *testing.T) {
	testnode.Parallel(t)
	dir := t.TempDir()
	for name, content := range map[string]string{
		"a.manifest": "file 1.aof seq 1 type i\nfile 2.aof seq 2 type i\n",
		"1.aof":      "SET a 1\nMULTI\nSET b 1\n", "2.aof": "SET c 1\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n := testnode.StartCairn(t)
	out := cairn(t, exitFailure, "load", dir, "--addr", n.Addr())
	if want := "1.aof: the file ends in the middle of a transaction, and is not the last one (1 commands were loaded before the error, 0 failed)"; !strings.Contains(out, want) {
		t.Errorf("%q is missing from:\n%s", want, out)
	}
	if got := do(t, n.Port, "DBSIZE").Int(); got != 1 {
		t.Errorf("%d keys", got)
	}
}

// TestLoadIntoRedis checks that a server without Cairn's command for loading values receives the
// same keys.
func TestLoadIntoRedis(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartRedis(t, "--enable-debug-command", "yes", "--appendonly", "no")
	redis := dial(t, source)
	pipeline(t, redis, samples())
	mustReply(t, redis, "SELECT", "0")
	poll.Until(t, "a key expires", func() bool { return mustReply(t, redis, "EXISTS", "gone").Int() == 0 })
	mustReply(t, redis, "SAVE")
	target := testnode.StartRedis(t, "--enable-debug-command", "yes", "--appendonly", "no")
	cairn(t, exitOK, "load", filepath.Join(source.Dir, "dump.rdb"), "--addr", target.Addr())
	sameKeys(t, redis, dial(t, target))
}

// TestLoadTooLong checks that a value above the node's limit is not sent at all, because the node
// would close the connection.
func TestLoadTooLong(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t, "--proto-max-bulk-len", "1mb")
	path := filepath.Join(t.TempDir(), "commands")
	if err := os.WriteFile(path, []byte("SET a 1\nSET long "+strings.Repeat("x", 1<<20+1)+"\nSET b 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	out := cairn(t, exitFailure, "load", path, "--addr", n.Addr())
	if !strings.Contains(out, "1 of 3 commands failed") || !strings.Contains(out, `proto-max-bulk-len of 1048576 bytes ("long")`) {
		t.Errorf("unexpected output of load:\n%s", out)
	}
}

// TestLoadLong loads collections that are too long for one command, of each type.
func TestLoadLong(t *testing.T) {
	testnode.Parallel(t)
	source := testnode.StartRedis(t, "--enable-debug-command", "yes", "--appendonly", "no", "--rdbcompression", "no")
	redis := dial(t, source)
	count, size := soak.Size(1100, 30000), soak.Size(4200, 200) // one payload holds up to 4 MiB
	for _, command := range []string{
		"redis.call('RPUSH', 'list', n .. long)", "redis.call('SADD', 'set', n .. long)", "redis.call('HSET', 'hash', n .. long, n)",
		"redis.call('ZADD', 'zset', n / 8, n .. long)", "redis.call('XADD', 'stream', n .. '-1', 'f', long, 'g', n)",
	} {
		mustReply(t, redis, "EVAL", fmt.Sprintf("local long = string.rep('v', %d) for n = 1, %d do %s end", size, count, command), "0")
	}
	pipeline(t, redis, [][]string{
		{"XDEL", "stream", fmt.Sprint(count, "-1"), "7-1"}, {"XGROUP", "CREATE", "stream", "g", "0"}, {"XREADGROUP", "GROUP", "g", "c", "COUNT", "100", "STREAMS", "stream", ">"},
		{"XACK", "stream", "g", "3-1"}, {"EXPIRE", "hash", "10000"}, {"SET", "end", "v"}, {"SAVE"},
	})
	target := testnode.StartCairn(t, "--enable-debug-command", "yes")
	cairn(t, exitOK, "load", filepath.Join(source.Dir, "dump.rdb"), "--addr", target.Addr())
	node := dial(t, target)
	sameKeys(t, redis, node)
	for _, command := range [][]string{{"XPENDING", "stream", "g"}, {"XINFO", "GROUPS", "stream"}, {"LLEN", "list"}} {
		if want, got := mustReply(t, redis, command...), mustReply(t, node, command...); !got.Equal(want) {
			t.Errorf("%q: %v, want %v", command, got, want)
		}
	}
}

// TestLoadDatabasesIntoCluster checks that a cluster receives the databases that it has, including
// commands that span two databases or several slots.
func TestLoadDatabasesIntoCluster(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--cluster-databases", "4")
	path := filepath.Join(t.TempDir(), "commands")
	// foo is in a slot of the second node. bar and hello are in two different slots of the first.
	commands := "SET foo lost\nSELECT 2\nSET foo lost\nFLUSHALL\nSELECT 9\nSET foo lost\n" +
		"SELECT 0\nSET foo zero\nMSET bar 0 hello 0\nSELECT 3\nSET foo three\nMSET bar 3 hello 3\nSELECT 2\nSET foo lost\nFLUSHDB\n" +
		"SELECT 3\nCOPY foo bar DB 1\nCOPY foo hello DB 3 REPLACE\nCOPY foo bar DB 0\nMOVE foo 2\n"
	if err := os.WriteFile(path, []byte(commands), 0o600); err != nil {
		t.Fatal(err)
	}
	out := cairn(t, exitFailure, "load", path, "--addr", nodes[0].Addr())
	if want := "SELECT 9: the cluster has 4 databases (cluster-databases)"; !strings.Contains(out, want) || !strings.Contains(out, "1 of ") {
		t.Errorf("%q is missing from:\n%s", want, out)
	}
	a, b := dial(t, nodes[0]), dial(t, nodes[1])
	for db, want := range []string{"0 0 zero", "three  ", "  three", "3 three "} {
		mustReply(t, a, "SELECT", fmt.Sprint(db))
		mustReply(t, b, "SELECT", fmt.Sprint(db))
		got := mustReply(t, a, "GET", "bar").Text + " " + mustReply(t, a, "GET", "hello").Text + " " + mustReply(t, b, "GET", "foo").Text
		if got != want {
			t.Errorf("database %d has %q, want %q", db, got, want)
		}
	}
}
