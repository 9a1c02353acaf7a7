package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestRollbackFilesRestoreDiscardedWrites runs the command that the status prints.
func TestRollbackFilesRestoreDiscardedWrites(t *testing.T) {
	testnode.Parallel(t)
	a, b := testnode.StartCairn(t), testnode.StartCairn(t)
	large := []string{"HSET", "large"}
	for i := range 5000 {
		large = append(large, fmt.Sprint(i), strings.Repeat("v", 100))
	}
	mustDo(t, dial(t, a), large...)
	runScript(t, a, `SET unchanged old; SET deleted old; XADD stream 1-1 f v; XGROUP CREATE stream g 0; SELECT 3; SET deleted old`)
	catchUp(t, b, a)
	runScript(t, b, `REPLICAOF NO ONE; SET unchanged new`)
	runScript(t, a, `SET string v PXAT 9000000000000; RPUSH list a b; SADD set a; ZADD zset 1.5 a; HSET hash f v;
		HPEXPIREAT hash 9000000000000 FIELDS 1 f; HSET large 7 changed; XREADGROUP GROUP g c STREAMS stream >;
		JSON.SET json $ {"a":[1]}; BF.ADD bloom a; CF.ADD cuckoo a; CMS.INITBYDIM cms 10 2; CMS.INCRBY cms a 3;
		TOPK.RESERVE topk 2; TOPK.ADD topk a; TDIGEST.CREATE digest; TDIGEST.ADD digest 4; TS.ADD series 1 2;
		VADD vectors VALUES 2 1 0 a; ARSET array 5 a; FT.SUGADD suggest abc 1; DEL deleted;
		SELECT 3; DEL deleted; SET string other; SELECT 0; SET last v`)
	const reads = `DBSIZE; GET string; PEXPIRETIME string; LRANGE list 0 -1; SMEMBERS set; ZSCORE zset a;
		HPEXPIRETIME hash FIELDS 1 f; HLEN large; HGET large 7; XPENDING stream g; JSON.GET json; BF.EXISTS bloom a;
		CF.EXISTS cuckoo a; CMS.QUERY cms a; TOPK.LIST topk; TDIGEST.MAX digest; TS.GET series; VEMB vectors a;
		ARGET array 5; FT.SUGGET suggest a; MGET deleted last; SELECT 3; MGET deleted string`
	want := runScript(t, a, reads)
	catchUp(t, a, b)

	_, status, _ := runCommand("cluster", "status", a.Addr())
	command := regexp.MustCompile(`cairn load (\S+)\.rdb --addr (\S+)`).FindStringSubmatch(status)
	if command == nil || !strings.Contains(status, "discarded writes to 21 keys, and saved 21 keys") {
		t.Fatalf("got the status\n%s", status)
	}
	for _, suffix := range []string{".rdb", ".deleted.resp"} {
		cairn(t, exitOK, "load", command[1]+suffix, "--addr", command[2])
	}
	if got := runScript(t, b, reads); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := do(t, b.Port, "GET", "unchanged").Text; got != "new" {
		t.Errorf("a key that was not discarded has the value %q", got)
	}
	cairn(t, exitOK, "load", "--dir", t.TempDir(), command[1]+".rdb")
}

func TestRollbackFilesKeepNewerWrites(t *testing.T) {
	testnode.Parallel(t)
	a, b := testnode.StartCairn(t), testnode.StartCairn(t)
	fill := func(n *testnode.Node, key string) { // so large that it is loaded in parts
		conn := dial(t, n)
		for i := range 40 {
			mustDo(t, conn, "HSET", key, fmt.Sprint(i), strings.Repeat(fmt.Sprint(i%10), 512<<10))
		}
	}
	runScript(t, a, `MSET deleted old recreated old removed old`)
	fill(a, "large")
	fill(a, "edited")
	catchUp(t, b, a)
	runScript(t, b, `REPLICAOF NO ONE; MSET written new recreated new; DEL removed; HSET edited 1 new; SELECT 3; SET unchanged new`)
	runScript(t, a, `MSET written lost unchanged lost removed lost; DEL deleted recreated; HSET large 2 lost; HSET edited 2 lost`)
	catchUp(t, a, b)
	info, _ := a.Info("engine")
	base := strings.TrimSuffix(info["rollback_last_file"], ".rdb")
	const reads = `MGET written unchanged removed deleted recreated; HSTRLEN edited 1; HSTRLEN edited 2; HSTRLEN large 2; HLEN large; DBSIZE`
	expect := func(script string) {
		t.Helper()
		if got, want := runScript(t, b, reads), runScript(t, b, script); got != want {
			t.Fatalf("got\n%s\nwant\n%s", got, want)
		}
	}

	for suffix, changed := range map[string][]string{".rdb": {"written", "removed", "edited"}, ".deleted.resp": {"recreated"}} {
		renamed := filepath.Join(t.TempDir(), "renamed")
		if err := os.Rename(base+suffix, renamed); err != nil {
			t.Fatal(err)
		}
		for _, dryRun := range []bool{true, false} {
			before := runScript(t, b, reads)
			code, _, stderr := runCommand("load", renamed, "--addr", b.Addr(), fmt.Sprint("--dry-run=", dryRun))
			for _, key := range changed {
				if code != exitFailure || strings.Count(stderr, "changed since the rollback: ") != len(changed) || !strings.Contains(stderr, strconv.Quote(key)) {
					t.Errorf("dry run %v: got the exit code %d and\n%s\nwant 1 and a list of %q", dryRun, code, stderr, changed)
				}
			}
			if got := runScript(t, b, reads); dryRun && got != before {
				t.Errorf("got\n%s\nafter a dry run, want\n%s", got, before)
			}
		}
		if err := os.Rename(renamed, base+suffix); err != nil {
			t.Fatal(err)
		}
	}
	expect(`EVAL return{"new","lost",false,false,"new"} 0; EVAL return(3) 0; EVAL return(524288) 0; EVAL return(4) 0; EVAL return(40) 0; EVAL return(5) 0`)

	unrelated := testnode.StartCairn(t)
	if code, _, stderr := runCommand("load", base+".rdb", "--addr", unrelated.Addr()); code != exitFailure ||
		!strings.Contains(stderr, "another history") || do(t, unrelated.Port, "DBSIZE").Int() != 0 {
		t.Errorf("got the exit code %d and\n%s\nwant no key to be loaded into an unrelated node", code, stderr)
	}

	for _, suffix := range []string{".rdb", ".deleted.resp"} {
		cairn(t, exitOK, "load", base+suffix, "--addr", b.Addr(), "--overwrite")
	}
	expect(`EVAL return{"lost","lost","lost",false,false} 0; EVAL return(524288) 0; EVAL return(4) 0; EVAL return(4) 0; EVAL return(40) 0; EVAL return(5) 0`)
}

// A file of 1.0.0-rc.1 has no header. Its keys are written while it is loaded.
func TestRollbackLoadRacesWithWrites(t *testing.T) {
	testnode.Parallel(t)
	const total = 5000
	n := testnode.StartCairn(t)
	conn, file := dial(t, n), ""
	for i := range total {
		file += fmt.Sprintf("*2\r\n$3\r\nDEL\r\n$4\r\n%04d\r\n", i)
	}
	mustDo(t, conn, "SET", "0000", "old")
	info, _ := n.Info("replication")
	path := filepath.Join(t.TempDir(), fmt.Sprintf("%s-99999-%.12s.deleted.resp", info["master_repl_offset"], info["master_replid"]))
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	mustDo(t, conn, "SET", "0001", "new")
	done := make(chan struct{})
	go func() {
		defer close(done)
		runCommand("load", path, "--addr", n.Addr())
	}()
	written := map[int]bool{1: true}
	for loading := true; loading; {
		i := 1 + rand.IntN(total-1)
		mustDo(t, conn, "SET", fmt.Sprintf("%04d", i), "new")
		written[i] = true
		select {
		case <-done:
			loading = false
		default:
		}
	}
	if got := do(t, n.Port, "DBSIZE").Int(); got != int64(len(written)) {
		t.Errorf("got %d keys, want the %d that were written after the fork", got, len(written))
	}
}

// runScript runs commands that are separated by semicolons.
func runScript(t *testing.T, n *testnode.Node, script string) (replies string) {
	conn := dial(t, n)
	for line := range strings.SplitSeq(script, ";") {
		replies += fmt.Sprintln(mustReply(t, conn, strings.Fields(line)...))
	}
	return replies
}

func catchUp(t *testing.T, replica, primary *testnode.Node) {
	follow(t, replica, primary)
	poll.Until(t, "the replica has caught up", func() bool {
		info, _ := replica.Info("replication")
		return info["master_link_status"] == "up"
	})
}
