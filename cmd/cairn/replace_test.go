package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/faultproxy"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// replaceFixture is a node behind a proxy, whose keys the tools replace.
type replaceFixture struct {
	node  *testnode.Node
	conn  *wire.Conn
	proxy *faultproxy.Proxy
	url   string // of its backups
}

func newReplaceFixture(t *testing.T) *replaceFixture {
	url := "file://" + t.TempDir()
	// The tools send the same commands to each empty database, and each command is a test case.
	n := testnode.StartCairn(t, "--databases", soak.Size("3", "16"), "--enable-debug-command", "yes",
		"--backup-url", url, "--backup-recipients", "none")
	return &replaceFixture{n, dial(t, n), faultproxy.Start(t, n.Addr()), url}
}

func (f *replaceFixture) run(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		mustReply(t, f.conn, strings.Fields(line)...)
	}
}

// state returns the digest and the expiry of each key.
func (f *replaceFixture) state(t *testing.T) map[string]string {
	all := map[string]string{}
	for _, key := range mustReply(t, f.conn, "KEYS", "*").Strings() {
		all[key] = mustReply(t, f.conn, "DEBUG", "DIGEST-VALUE", key).String() + mustDo(t, f.conn, "PEXPIRETIME", key)
	}
	return all
}

// reset leaves only the given keys, with other values, and returns their state.
func (f *replaceFixture) reset(t *testing.T, keys map[string]string) map[string]string {
	for _, key := range mustReply(t, f.conn, "KEYS", "*").Strings() {
		mustReply(t, f.conn, "DEL", key)
	}
	for key := range keys {
		f.run(t, "HSET "+key+" old 1", "PEXPIREAT "+key+" 8888888888888")
	}
	return f.state(t)
}

func (f *replaceFixture) expect(t *testing.T, want map[string]string) {
	t.Helper()
	if got := f.state(t); !maps.Equal(got, want) {
		t.Errorf("got the keys %v, want %v", got, want)
	}
}

func (f *replaceFixture) export(t *testing.T, name string) string {
	path := filepath.Join(t.TempDir(), name)
	cairn(t, exitOK, "export", f.node.Addr(), "-o", path, "--indexes", path+".txt")
	return path
}

// failEachCommand runs a tool once for each command that it sends, and makes that command fail. An
// empty value in want stands for a deleted key.
func (f *replaceFixture) failEachCommand(t *testing.T, want map[string]string, fault faultproxy.Fault, hide func([]string) bool, args ...string) {
	for n := 1; ; n++ {
		old := f.reset(t, want)
		code, out := 0, ""
		failed := f.proxy.FailNth(n, fault, hide, func() { code, out = runTool(t, args) })
		got, complete := f.state(t), true
		about := fmt.Sprintf("command %d, %.30q, failed", n, failed[:min(len(failed), 4)])
		for key := range want {
			if complete = complete && got[key] == want[key]; got[key] != want[key] && got[key] != old[key] {
				t.Fatalf("%s: %s has lost its old value, but lacks the new one\n%s", about, key, out)
			}
			delete(got, key)
		}
		switch {
		case len(got) > 0:
			t.Fatalf("%s: got the extra keys %v, want none\n%s", about, got, out)
		case code == exitOK && !complete, code != exitOK && (code != exitFailure || failed == nil):
			t.Fatalf("%s: wrong exit code %d\n%s", about, code, out)
		case code != exitOK && fault == faultproxy.Reject && !strings.Contains(out, faultproxy.Rejection):
			t.Fatalf("%s: wrong message, which lacks the cause\n%s", about, out)
		case failed == nil:
			return
		}
	}
}

// runTool is like cairn, but accepts any exit code.
func runTool(t *testing.T, args []string) (code int, text string) {
	var out sharedBuffer
	if soak.Enabled {
		cmd := exec.CommandContext(t.Context(), testnode.Binary(t), args...)
		cmd.Stdout, cmd.Stderr = &out, &out
		_ = cmd.Run() // the exit code is the result
		code = cmd.ProcessState.ExitCode()
	} else {
		code = run(args, &output{stdout: &out, stderr: &out})
	}
	return code, out.text.String()
}

// probesReplace matches the request whose rejection makes a node look like Redis.
func probesReplace(args []string) bool {
	return slices.Equal(args, []string{"COMMAND", "INFO", "CAIRN.REPLACE"})
}

func writeInput(t *testing.T, name, content string) string {
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestKeysAreReplacedWhole checks that each key has its old or its new value and TTL, whichever
// command of a tool fails.
func TestKeysAreReplacedWhole(t *testing.T) {
	testnode.Parallel(t)
	f := newReplaceFixture(t)
	check := func(name string, want map[string]string, hide func([]string) bool, args ...string) {
		t.Run(name, func(t *testing.T) {
			f.failEachCommand(t, want, faultproxy.Reject, hide, args...)
			if soak.Enabled {
				f.failEachCommand(t, want, faultproxy.LoseReply, hide, args...)
			}
		})
	}
	// Every run of a restore reads the backup, so these cases come while the store is small.
	f.run(t, "HSET hash a 1", "SET text unselected")
	hash := f.state(t)["hash"]
	cairn(t, exitOK, "backup", f.node.Addr(), "--name", "small")
	check("exact", map[string]string{"hash": hash, "hash2": ""}, nil,
		"restore", f.url, "--at", "small", "--into", f.proxy.Addr, "--replace", "--exact", "--match", "hash*", "--yes")
	check("prefix", map[string]string{"old:hash": hash}, nil,
		"restore", f.url, "--at", "small", "--into", f.proxy.Addr, "--prefix", "old:", "--key", "hash", "--yes")

	f.reset(t, nil)
	f.run(t, "HSET hash a 1 b 2", "PEXPIREAT hash 9999999999999")
	check("transaction", f.state(t), nil, "load", f.proxy.Addr,
		writeInput(t, "commands", "MULTI\nDEL hash\nHSET hash a 1 b 2\nPEXPIREAT hash 9999999999999\nEXEC\n"))
	check("commands", map[string]string{"a": "", "b": ""}, nil, "load", f.proxy.Addr, writeInput(t, "log.aof", "DEL a\nMULTI\nDEL b\nEXEC\n"))
	f.run(t, "HSET hash a 1 b 2", "PEXPIREAT hash 9999999999999", "HPEXPIREAT hash 9999999999000 FIELDS 1 a", "SETRANGE text 1500000 x")
	check("rename", f.state(t), probesReplace, "load", f.proxy.Addr, f.export(t, "few.jsonl"))

	f.run(t, "SET text short PXAT 9999999999999", "RPUSH list"+strings.Repeat(" e", 17_000), "PEXPIREAT list 9999999999999",
		"SADD set{}x a b", "ZADD zset 1 a", "XADD stream 1-1 f v", "XGROUP CREATE stream g 0", "XREADGROUP GROUP g c STREAMS stream >",
		`JSON.SET json $ {"a":[1]}`, "TS.ADD series 1 2", "ARSET array 5 x", "BF.ADD bloom a")
	want, jsonl, csv := f.state(t), f.export(t, "all.jsonl"), f.export(t, "all.csv")
	check("jsonl", want, nil, "load", f.proxy.Addr, jsonl)
	check("csv", want, nil, "load", f.proxy.Addr, csv)

	f = newReplaceFixture(t) // its backup lacks the log of the cases above
	f.run(t, "HSET hash a 1", "SETRANGE text 4200000 x", "PEXPIREAT text 9999999999999")
	want, snapshot := f.state(t), filepath.Join(t.TempDir(), "dump.rdb")
	cairn(t, exitOK, "backup", f.node.Addr(), "--name", "b")
	cairn(t, exitOK, "restore", f.url, "--at", "b", "--rdb", snapshot)
	check("rdb", want, nil, "load", f.proxy.Addr, snapshot)
	check("restore", want, nil, "restore", f.url, "--at", "b", "--into", f.proxy.Addr, "--replace", "--key", "hash", "--key", "text")
	check("delete", map[string]string{"a": "", "b": ""}, nil, "keys", "delete", f.proxy.Addr, "--match", "*", "--yes")

	content, err := os.ReadFile(snapshot)
	if err != nil {
		t.Fatal(err)
	}
	content[len(content)-1] ^= 1
	old := f.reset(t, want)
	cairn(t, exitFailure, "load", f.node.Addr(), writeInput(t, "corrupt.rdb", string(content)))
	f.expect(t, old)
	for i, state := range []map[string]string{old, want} {
		pipe := exec.CommandContext(t.Context(), testnode.Binary(t), "load", f.node.Addr())
		pipe.Stdin = strings.NewReader(string(content))
		if out, err := pipe.CombinedOutput(); (err != nil) != (i == 0) {
			t.Errorf("load %d from a pipe: %v\n%s", i, err, out)
		}
		f.expect(t, state)
		content[len(content)-1] ^= 1 // repairs it
	}
}

// TestToolsWithRejectedCommands checks settings, exports, named backups and restored definitions,
// whichever command fails.
func TestToolsWithRejectedCommands(t *testing.T) {
	testnode.Parallel(t)
	f := newReplaceFixture(t)
	f.run(t, "SET text a", "RPUSH list"+strings.Repeat(" e", 3000), "FT.CREATE all SCHEMA name TEXT", "SELECT 1", "SET other b", "SELECT 0")
	mustReply(t, f.conn, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
	each := func(prepare func(n int) []string, check func(succeeded bool) bool) {
		for n, failed := 1, []string{}; failed != nil; n++ {
			args, code, out := prepare(n), 0, ""
			failed = f.proxy.FailNth(n, faultproxy.Reject, nil, func() { code, out = runTool(t, args) })
			if code != exitOK && (code != exitFailure || !strings.Contains(out, faultproxy.Rejection)) || !check(code == exitOK) {
				t.Errorf("%s with %.30q rejected: wrong result or message for exit code %d\n%s", args[0], failed, code, out)
			}
		}
	}
	complete, err := os.ReadFile(f.export(t, "all.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	each(func(int) []string {
		f.run(t, "CONFIG SET maxmemory-policy noeviction")
		return []string{"cluster", "config", "set", f.proxy.Addr, "maxmemory-policy", "allkeys-lru", "--yes"}
	}, func(succeeded bool) bool {
		return succeeded == strings.Contains(mustReply(t, f.conn, "CONFIG", "GET", "maxmemory-policy").String(), "lru")
	})
	var path, name string
	each(func(int) []string {
		path = writeInput(t, "out.jsonl", "old")
		return []string{"export", f.proxy.Addr, "--match", "?*", "-o", path}
	}, func(succeeded bool) bool {
		got, _ := os.ReadFile(path)
		return succeeded && slices.Equal(got, complete) || !succeeded && string(got) == "old"
	})
	each(func(n int) []string {
		name = fmt.Sprintf("try%03d", n)
		poll.Within(t, "the previous backup has ended", time.Minute, func() bool {
			code, _ := runTool(t, []string{"backup", f.node.Addr(), "--name", fmt.Sprint("after", n)})
			return code == exitOK
		})
		return []string{"backup", f.proxy.Addr, "--name", name}
	}, func(succeeded bool) bool {
		return !succeeded || strings.Contains(cairn(t, exitOK, "backup", "list", f.url), name)
	})
	each(func(int) []string {
		f.run(t, "FUNCTION FLUSH", "FT.DROPINDEX all", "FT.CREATE all SCHEMA changed TAG")
		return []string{"restore", f.url, "--at", name, "--into", f.proxy.Addr, "--replace", "--yes"}
	}, func(succeeded bool) bool {
		restored := !strings.Contains(mustReply(t, f.conn, "FT.INFO", "all").String(), "changed")
		return !succeeded || restored && len(mustReply(t, f.conn, "FUNCTION", "LIST").Elems) == 1
	})
}

// TestStagingKeys checks a value that is loaded in parts, on Cairn and on servers that need RENAME.
func TestStagingKeys(t *testing.T) {
	testnode.Parallel(t)
	f := newReplaceFixture(t)
	for i := range 5 {
		f.run(t, fmt.Sprintf("HSET doc f%d %s", i, strings.Repeat("x", 600_000)))
	}
	f.run(t, "HSET doc name lamp", "FT.CREATE all SCHEMA name TEXT", "ACL SETUSER writer on >secret %W~doc +@write +@connection -@dangerous")
	want, path := f.state(t), f.export(t, "doc.jsonl")
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	truncated := writeInput(t, "cut.jsonl", string(content[:len(content)-1000]))
	for _, renames := range []bool{false, true} {
		old, evicted := f.reset(t, want), false
		f.proxy.Intercept(func(args []string) faultproxy.Fault {
			if renames && probesReplace(args) {
				return faultproxy.Reject
			}
			staged, _ := f.node.Do("KEYS", "doc?*")
			if len(staged.Elems) > 0 && !evicted && (args[0] == "HSET" || args[0] == "CAIRN.REPLACE") {
				ttl, _ := f.node.Do("TTL", staged.Elems[0].Text)
				found, _ := f.node.Do("FT.SEARCH", "all", "*", "NOCONTENT")
				if ttl.Int() <= 0 || len(found.Elems) != 2 {
					t.Errorf("got the TTL %v and the documents %v, want a staging key that expires and is not indexed", ttl, found)
				}
				_, _ = f.node.Do("DEL", staged.Elems[0].Text)
				evicted = true
			}
			return faultproxy.None
		})
		for _, c := range [][2]string{{path, "evicted"}, {truncated, "truncated"}} {
			if out := cairn(t, exitFailure, "load", f.proxy.Addr, c[0]); !strings.Contains(out, c[1]) {
				t.Errorf("got %q, want %q", out, c[1])
			}
			f.expect(t, old)
		}
	}
	cairn(t, exitOK, "load", "redis://writer:secret@"+f.node.Addr(), path)
	f.expect(t, want)
	if found := mustReply(t, f.conn, "FT.SEARCH", "all", "lamp", "NOCONTENT"); len(found.Elems) != 2 {
		t.Errorf("got the documents %v, want the new value", found)
	}
	old := f.reset(t, want)
	f.run(t, "ACL SETUSER writer -hset", "ACL SETUSER reader on >secret ~other +@all")
	cairn(t, exitFailure, "load", "redis://writer:secret@"+f.node.Addr(), path)
	f.expect(t, old)

	cairn(t, exitFailure, "export", "redis://reader:secret@"+f.node.Addr(), "-o", path)
	if after, err := os.ReadFile(path); err != nil || !slices.Equal(after, content) {
		t.Errorf("a complete export was lost to an incomplete one: %v", err)
	}
}

// TestLargeValuesLoadInChunks loads the types that have no commands to recreate them, and linked
// time series, into a node that accepts no large argument.
func TestLargeValuesLoadInChunks(t *testing.T) {
	testnode.Parallel(t)
	f := newReplaceFixture(t)
	rng, vector := rand.New(rand.NewPCG(1, 1)), make([]byte, 64<<10)
	for i := range 70 {
		for j := range vector {
			vector[j] = byte(1 + rng.IntN(63))
		}
		mustReply(t, f.conn, "VADD", "vectors", "FP32", string(vector), strconv.Itoa(i), "NOQUANT", "SETATTR", `{"a":1}`)
	}
	f.run(t, "CMS.INITBYDIM counts 300000 4", "TOPK.RESERVE top 50 150000 4 0.9", "PEXPIREAT vectors 9999999999999",
		"TS.CREATE raw", "TS.CREATE sums", "TS.CREATERULE raw sums AGGREGATION sum 1")
	var items, samples strings.Builder
	for i := range 4000 {
		fmt.Fprintf(&items, " item%d %d", i, 1+i%7)
		fmt.Fprintf(&samples, " raw %d 1", i)
	}
	f.run(t, "CMS.INCRBY counts"+items.String(), "TOPK.INCRBY top"+items.String(), "TS.MADD"+samples.String())
	want, path := f.state(t), f.export(t, "large.jsonl")
	cairn(t, exitOK, "backup", f.node.Addr(), "--name", "b")
	cairn(t, exitOK, "load", "--dir", filepath.Join(t.TempDir(), "data"), "--memory", "64mb", path)
	f.proxy.Intercept(func(args []string) faultproxy.Fault {
		if probesReplace(args) || args[0] == "CAIRN.LOADCHUNK" {
			return faultproxy.Reject
		}
		return faultproxy.None
	})
	for _, args := range [][]string{
		{"load", f.proxy.Addr, path}, {"load", f.node.Addr(), path},
		{"restore", f.url, "--at", "b", "--into", f.node.Addr(), "--replace", "--yes"},
	} {
		f.reset(t, want)
		cairn(t, exitOK, args...)
		f.expect(t, want)
		if rules := mustReply(t, f.conn, "TS.INFO", "raw").Field("rules"); len(rules.Elems) != 1 {
			t.Errorf("%v has lost the compaction rule", args)
		}
		f.run(t, "CONFIG SET proto-max-bulk-len 1mb")
	}
}
