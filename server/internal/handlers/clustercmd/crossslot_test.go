package clustercmd

import (
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// crossSlots runs on a cluster of two nodes, a and b, that allow cross-slot requests. hello, bar
// and {b} are in slots 866, 5061 and 3300, which a owns; foo is in a slot of b.
const crossSlots = `
	a MSET hello 1 bar 2 {b} 3 -> OK
	a MGET hello bar {b} -> *[$"1" $"2" $"3"]
	a MGET hello foo -> -CROSSSLOT Keys in request don't hash to the same slot
	b MGET hello bar -> -MOVED 866 127.0.0.1:$aport
	a SSUBSCRIBE hello bar -> -CROSSSLOT Keys in request don't hash to the same slot

	a MULTI -> OK
	a INCR hello -> QUEUED
	a INCR bar -> QUEUED
	a EXEC -> *[:2 :3]
	a MULTI -> OK
	a INCR hello -> QUEUED
	a INCR foo -> -MOVED 12182 127.0.0.1:$bport
	a EXEC -> -EXECABORT Transaction discarded because of previous errors.

	a EVAL "redis.call('INCR',KEYS[1])return redis.call('INCR',KEYS[2])" 2 hello bar -> :4
	a EVAL "redis.call('INCR','hello')return redis.call('MGET','hello','bar')" 0 -> *[$"4" $"4"]
	a EVAL "redis.call('INCR','hello')return redis.call('INCR','foo')" 0 -> -ERR Script attempted to access a non local key in a cluster node
	a EVAL "redis.call('INCR','hello')return redis.pcall('INCR','foo')" 1 bar -> -ERR Script attempted to access a non local key in a cluster node
	a GET hello -> $"4"

	a RENAME {b} {c} -> OK
	a LPUSH {b} x -> :1
	a BLMOVE {b} {c}list LEFT LEFT 0 -> $"x"
	a BLPOP {b} {c}list 0 -> *[$"{c}list" $"x"]
	a RPUSH list 2 1 -> -MOVED 12291 127.0.0.1:$bport
	a RPUSH {b} 2 1 -> :2
	a SORT {b} GET w* -> -ERR GET option of SORT denied in Cluster mode.

	a CLUSTER SETSLOT 5061 MIGRATING $b -> OK
	b CLUSTER SETSLOT 5061 IMPORTING $a -> OK
	a MGET hello bar -> *[$"4" $"4"]
	a MGET hello {bar}none -> -TRYAGAIN Multiple keys request during rehashing of slot
	a MGET {bar}none {bar}none -> -ASK 5061 127.0.0.1:$bport
	b ASKING -> OK
	b MGET {bar}none foo -> -CROSSSLOT Keys in request don't hash to the same slot
	a CLUSTER SETSLOT 5061 STABLE -> OK
	b CLUSTER SETSLOT 5061 STABLE -> OK

	a CONFIG SET cluster-allow-cross-slot no -> OK
	a MGET hello bar -> -CROSSSLOT Keys in request don't hash to the same slot
	a EVAL "redis.call('INCR','hello')return redis.call('INCR','foo')" 0 -> -ERR Script attempted to access a non local key in a cluster node*
	a GET hello -> $"5"
`

// numbered runs on the same cluster, which has four databases.
const numbered = `
	a SELECT 4 -> -ERR DB index is out of range
	a SELECT 3 -> OK
	a SET bar three -> OK
	a SET hello three -> OK
	a DBSIZE -> :2
	a CLUSTER COUNTKEYSINSLOT 5061 -> :1
	a CLUSTER GETKEYSINSLOT 5061 10 -> *[$"bar"]
	a MOVE hello 1 -> :1
	a COPY bar {bar}copy DB 2 -> :1
	a COPY bar {bar}copy DB 4 -> -ERR DB index is out of range
	a SWAPDB 0 1 -> -ERR SWAPDB is not allowed in cluster mode
	a KEYS * -> *[$"bar"]
	a SELECT 2 -> OK
	a SCAN 0 -> *[$"0" *[$"{bar}copy"]]
	a RANDOMKEY -> $"{bar}copy"
	a CLUSTER FLUSHSLOTS -> -ERR DB must be empty to perform CLUSTER FLUSHSLOTS.
	a FLUSHDB -> OK
	a DBSIZE -> :0
	a SELECT 0 -> OK
	a CLUSTER COUNTKEYSINSLOT 5061 -> :0
	a MULTI -> OK
	a SELECT 3 -> QUEUED
	a GET bar -> QUEUED
	a EXEC -> *[+OK $"three"]
	a GET bar -> $"three"
	a SELECT 0 -> OK

	a SET {bar}zero 0 -> OK
	b CLUSTER SETSLOT 5061 IMPORTING $a -> OK
	a CLUSTER SETSLOT 5061 MIGRATING $b -> -ERR Slot 5061 has keys in database 3, but key-by-key migration moves only database 0: use CLUSTER MIGRATESLOTS (cairn cluster rebalance)
	a SET {bar}new 0 -> OK
	a SELECT 3 -> OK
	a DEL bar -> :1
	a CLUSTER SETSLOT 5061 MIGRATING $b -> OK
	a GET bar -> $null
	a SET bar 3 -> -TRYAGAIN The slot is being migrated key by key and accepts no new keys outside database 0
	a SELECT 0 -> OK
	a MOVE {bar}zero 3 -> -TRYAGAIN The slot is being migrated key by key and accepts no new keys outside database 0
	a MULTI -> OK
	a SELECT 3 -> QUEUED
	a SET {bar}zero 3 -> -TRYAGAIN The slot is being migrated key by key and accepts no new keys outside database 0
	a DISCARD -> OK
	a EVAL "redis.call('SELECT',3)return redis.call('SET',KEYS[1],3)" 1 {bar}zero -> -ERR Script attempted to access a non local key in a cluster node*
	a MIGRATE 127.0.0.1 $bport {bar}zero 3 5000 -> -ERR Target instance replied with error: TRYAGAIN The slot is being migrated key by key and accepts no new keys outside database 0
	a MIGRATE 127.0.0.1 $bport "" 0 5000 KEYS {bar}zero {bar}new -> OK
	b CLUSTER SETSLOT 5061 NODE $b -> OK
	a CLUSTER SETSLOT 5061 NODE $b -> OK
	b MGET {bar}zero {bar}new -> *[$"0" $"0"]

	a WATCH {b}absent -> OK
	b CLUSTER SETSLOT 3300 IMPORTING $a -> OK
	a CLUSTER SETSLOT 3300 MIGRATING $b -> OK
	b CLUSTER SETSLOT 3300 NODE $b -> OK
	a CLUSTER SETSLOT 3300 NODE $b -> OK
	b SET {b}absent "made there" -> OK
	a MULTI -> OK
	a INCR hello -> QUEUED
	a EXEC -> *null
`

// TestSeveralSlots checks cross-slot requests (cluster-allow-cross-slot) and numbered databases
// (cluster-databases).
func TestSeveralSlots(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--cluster-allow-cross-slot", "yes", "--cluster-databases", "4")
	runScript(t, nodes, crossSlots)
	for _, n := range nodes {
		mustDo(t, n, "FLUSHALL")
	}
	runScript(t, nodes, numbered)
}

// runScript sends each line's command to the node that it names, a or b, and checks the reply. An
// expected reply that ends in a star is matched as a prefix.
func runScript(t *testing.T, nodes []*testnode.Node, script string) {
	conns := make(map[string]*wire.Conn)
	var words []string
	for i, n := range nodes {
		c, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		name := string(rune('a' + i))
		conns[name] = c
		words = append(words, "$"+name+"port", strconv.Itoa(n.Port), "$"+name, mustDo(t, n, "CLUSTER", "MYID"))
	}
	for line := range strings.Lines(strings.NewReplacer(words...).Replace(script)) {
		line = strings.TrimSpace(line)
		command, want, found := strings.Cut(line, " -> ")
		if !found {
			continue
		}
		args := quotedFields(command)
		v, err := conns[args[0]].Do(args[1:]...)
		if err != nil {
			t.Fatal(err)
		}
		got := strings.TrimPrefix(v.String(), "+")
		start, open := strings.CutSuffix(want, "*")
		if got != want && !(open && strings.HasPrefix(got, start)) {
			t.Errorf("%s\n got %s\nwant %s", command, got, want)
		}
	}
}

// quotedFields splits a line into words. Words in double quotes may contain spaces.
func quotedFields(line string) (fields []string) {
	for i, part := range strings.Split(line, `"`) {
		if i%2 == 1 {
			fields = append(fields, part)
		} else {
			fields = append(fields, strings.Fields(part)...)
		}
	}
	return fields
}
