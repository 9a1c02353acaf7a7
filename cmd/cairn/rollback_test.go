package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestRollbackFilesRestoreDiscardedWrites runs the command that the status prints.
func TestRollbackFilesRestoreDiscardedWrites(t *testing.T) {
	testnode.Parallel(t)
	a, b := testnode.StartCairn(t), testnode.StartCairn(t)
	run := func(n *testnode.Node, script string) (replies string) {
		conn := dial(t, n)
		for line := range strings.SplitSeq(script, ";") {
			replies += fmt.Sprintln(mustReply(t, conn, strings.Fields(line)...))
		}
		return replies
	}
	sync := func(replica, primary *testnode.Node) {
		follow(t, replica, primary)
		poll.Until(t, "the replica has caught up", func() bool {
			info, _ := replica.Info("replication")
			return info["master_link_status"] == "up"
		})
	}
	large := []string{"HSET", "large"}
	for i := range 5000 {
		large = append(large, fmt.Sprint(i), strings.Repeat("v", 100))
	}
	mustDo(t, dial(t, a), large...)
	run(a, `SET unchanged old; SET deleted old; XADD stream 1-1 f v; XGROUP CREATE stream g 0; SELECT 3; SET deleted old`)
	sync(b, a)
	run(b, `REPLICAOF NO ONE; SET unchanged new`)
	run(a, `SET string v PXAT 9000000000000; RPUSH list a b; SADD set a; ZADD zset 1.5 a; HSET hash f v;
		HPEXPIREAT hash 9000000000000 FIELDS 1 f; HSET large 7 changed; XREADGROUP GROUP g c STREAMS stream >;
		JSON.SET json $ {"a":[1]}; BF.ADD bloom a; CF.ADD cuckoo a; CMS.INITBYDIM cms 10 2; CMS.INCRBY cms a 3;
		TOPK.RESERVE topk 2; TOPK.ADD topk a; TDIGEST.CREATE digest; TDIGEST.ADD digest 4; TS.ADD series 1 2;
		VADD vectors VALUES 2 1 0 a; ARSET array 5 a; FT.SUGADD suggest abc 1; DEL deleted;
		SELECT 3; DEL deleted; SET string other; SELECT 0; SET last v`)
	const reads = `DBSIZE; GET string; PEXPIRETIME string; LRANGE list 0 -1; SMEMBERS set; ZSCORE zset a;
		HPEXPIRETIME hash FIELDS 1 f; HLEN large; HGET large 7; XPENDING stream g; JSON.GET json; BF.EXISTS bloom a;
		CF.EXISTS cuckoo a; CMS.QUERY cms a; TOPK.LIST topk; TDIGEST.MAX digest; TS.GET series; VEMB vectors a;
		ARGET array 5; FT.SUGGET suggest a; MGET deleted last; SELECT 3; MGET deleted string`
	want := run(a, reads)
	sync(a, b)

	_, status, _ := runCommand("cluster", "status", a.Addr())
	command := regexp.MustCompile(`cairn load (\S+)\.rdb --addr (\S+)`).FindStringSubmatch(status)
	if command == nil || !strings.Contains(status, "discarded writes to 21 keys, and saved 21 keys") {
		t.Fatalf("got the status\n%s", status)
	}
	for _, suffix := range []string{".rdb", ".deleted.resp"} {
		cairn(t, exitOK, "load", command[1]+suffix, "--addr", command[2])
	}
	if got := run(b, reads); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := do(t, b.Port, "GET", "unchanged").Text; got != "new" {
		t.Errorf("a key that was not discarded has the value %q", got)
	}
	cairn(t, exitOK, "load", "--dir", t.TempDir(), command[1]+".rdb")
}
