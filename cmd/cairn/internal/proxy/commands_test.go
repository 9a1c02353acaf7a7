package proxy

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// fixture is a cluster of three shards, which own the keys b, c and a, in that order.
type fixture struct {
	nodes []*testnode.Node
	*testProxy
}

func (f fixture) onNodes(t *testing.T, script string) {
	t.Helper()
	for _, n := range f.nodes {
		connect(t, n.Addr()).play(script)
	}
}

func (f fixture) awaitBlocked(t *testing.T, n int) {
	t.Helper()
	c := connect(t, f.addr)
	poll.Until(t, fmt.Sprint(n, " clients are blocked"), func() bool {
		return strings.Contains(c.do("INFO clients"), fmt.Sprintf("\nblocked_clients:%d\r", n))
	})
}

// TestCluster runs the tests that can share a cluster.
func TestCluster(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3, "--cluster-databases", "4", "--login-max-wait", "0")
	for name, test := range map[string]func(*testing.T, fixture){
		"commands": testCommands, "transactions": testTransactions, "scan": testScan, "pubsub": testPubSub,
		"blocking": testBlocking, "search": testSearch, "malformed": testMalformed, "users": testUsers,
		"batches": testBatches, "memory": testMemory, "long pipeline": testLongPipeline, "shutdown": testShutdown,
		"max clients": testMaxClients, "stalls": testStalls, "concurrent requests": testConcurrentRequests,
		"mixed batches": testMixedBatches, "departures": testDepartures, "half-close": testHalfClose, "reuse": testReuse,
		"failed select": testFailedSelect, "client list": testClientList, "whole keyspace": testWholeKeyspace,
		"namespace": testNamespace, "namespace events": testNamespaceEvents, "split transactions": testSplitTransactions,
		"concurrent logins": testConcurrentLogins, "unconfirmed subscriptions": testUnconfirmedSubscriptions,
		"unread subscriptions": testUnreadSubscriptions, "denied writes": testDeniedWrites, "foreign flush": testForeignFlush,
		"recalled batch": testRecalledBatch, "several proxies": testSeveralProxies, "random key": testRandomKey,
	} {
		t.Run(name, func(t *testing.T) {
			f := fixture{nodes, startProxy(t, nodes[0].Addr(), smallMemory)}
			connect(t, f.addr).play("FLUSHALL => OK")
			test(t, f)
		})
	}
}

// One shard has a single key, and another has 49. In 500 draws, that key is due 10 times.
func testRandomKey(t *testing.T, f fixture) {
	c := connect(t, f.addr)
	c.play("SET a v => OK")
	for i := range 49 {
		c.play(fmt.Sprintf("SET {b}%d v => OK", i))
	}
	counts := map[string]int{}
	for range 500 {
		counts[c.do("RANDOMKEY")]++
	}
	if counts["a"] > 40 || len(counts) < 45 {
		t.Errorf("got %v, want all keys about equally often", counts)
	}
}

func testCommands(t *testing.T, f fixture) {
	const sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" // of "return 1"
	for _, protocol := range []string{"2", "3"} {
		connect(t, f.addr).play(`HELLO ` + protocol + ` SETNAME me => ...mode standalone role master...
			MSET a 0 b 2 c 3 {a}2 4 a 1 => OK; MGET c {a}2 x b a c => [3 4 nil 2 1 3]
			MSET a 1 b => -ERR wrong number of arguments for 'mset' command
			EXISTS a a b x => 3; TOUCH a b => 2; DBSIZE => 4; KEYS ? => [b c a]
			INFO => ...redis_mode:standalone...role:master...cluster_enabled:0...db0:keys=4,...
			RENAME a b => -CROSSSLOT ...; MSETNX a 1 x 2 => -CROSSSLOT ...
			SELECT 1 => OK; MGET a b c => [nil nil nil]; RANDOMKEY => nil; SET c 5 => OK; RANDOMKEY => c
			SELECT 9 => -ERR DB index...; CLIENT INFO => ...laddr=` + f.addr + `...name=me...db=1...
			SELECT 1 => OK; WAIT 0 0 => 0; WAITAOF 1 0 0 => [1 0]; WAIT x 0 => -ERR value...
			FLUSHDB => OK; RESET => RESET; CLIENT GETNAME => nil; DEL a b b x => 2; UNLINK c {a}2 => 2
			JSON.SET a $ 1 => OK; JSON.SET b $ 2 => OK; JSON.MGET a c b . => [1 nil 2]; DEL a b => 2
			EVAL return~~1 1 a => 1; EVALSHA ` + sha + ` 1 b => 1; MULTI => OK; EVALSHA ` + sha + ` 1 c => QUEUED; EXEC => [1]
			SCRIPT FLUSH => OK; EVALSHA ` + sha + ` 1 b => -NOSCRIPT ...
			EVALSHA ` + sha + ` 1 b => -NOSCRIPT ...; EVAL return~~1 1 a => 1; EVALSHA ` + sha + ` 1 b => 1
			SCRIPT FLUSH => OK; SCRIPT LOAD return~~1 => ` + sha + `
			SCRIPT EXISTS ` + sha + ` x => [1 0]; SCRIPT KILL => -NOTBUSY ...
			EVAL redis.call('incr','a')return{err=ARGV[1]} 1 a CLUSTERDOWN~~The~~cluster~~is~~down => -CLUSTERDOWN ...
			EVAL redis.call('incr','a')return{err=ARGV[1]} 1 a MOVED~~15495~~` + f.nodes[0].Addr() + ` => -ERR MOVED...
			GETDEL a => 2
			ROLE => [master 0 []]; CONFIG GET cluster-enabled => [cluster-enabled no]; CLIENT CAPA redirect => OK
			CLUSTER SLOTS => -ERR This instance has cluster support disabled
			SHUTDOWN => -ERR 'shutdown' is not available...; NOPE => -ERR unknown command...
			QUIT => OK; PING => ` + closed)
	}
	c := connect(t, f.addr)
	_, err := c.Must("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function(k) return k[1] end)")
	check(t, err)
	c.play("FCALL f 1 a => a; FCALL f 1 b => b; FUNCTION DELETE l => OK; FCALL f 1 c => -ERR Function not found")
}

func testTransactions(t *testing.T, f fixture) {
	c, other := connect(t, f.addr), connect(t, f.addr)
	c.play(`MULTI => OK; EXEC => []; EXEC => -ERR EXEC without MULTI
		MULTI => OK; PING => QUEUED; INCR a => QUEUED; LPOP a => QUEUED; EXEC => [PONG 1 -WRONGTYPE ...]
		MULTI => OK; INCR a => QUEUED; INCR b => -CROSSSLOT ...; EXEC => -EXECABORT ...
		MULTI => OK; INCR a => QUEUED; FLUSHALL => -ERR 'flushall' is not available in...; EXEC => -EXECABORT ...
		MULTI => OK; INCR a => QUEUED; DISCARD => OK; SET b 1 => OK; MGET a b => [1 1]
		MULTI => OK; SELECT 1 => QUEUED; GET a => QUEUED; EXEC => [OK nil]; GET b => nil; SELECT 0 => OK
		WATCH a => OK; WATCH b => -CROSSSLOT ...`)
	other.play("INCR a => 2")
	c.play("MULTI => OK; INCR a => QUEUED; EXEC => nil; WATCH a => OK; UNWATCH => OK")
	other.play("INCR a => 3")
	c.play("WATCH {a}2 => OK; MULTI => OK; INCR a => QUEUED; EXEC => [4]")
}

func testSplitTransactions(t *testing.T, f fixture) {
	f.onNodes(t, "ACL SETUSER cache on nopass ~a ~b ~c ~{a}* &* +@all => OK; ACL SETUSER single on nopass ~* +@all -multi => OK")
	p := startProxy(t, f.nodes[0].Addr(), func(o *Options) { o.SplitTransactions = []string{"cache", "single"} })
	const spanning = "MULTI => OK; INCR a => QUEUED; INCR b => QUEUED; "
	connect(t, p.addr).play(`MULTI => OK; INCR a => QUEUED; INCR b => -CROSSSLOT ...--namespace...--split-transactions...
		DISCARD => OK; AUTH cache x => OK
		MULTI => OK; MSET a 1 b 2 {a}2 3 => QUEUED; INCR b => QUEUED; LPOP a => QUEUED; MGET b c a => QUEUED
		DEL {a}2 c => QUEUED; MSET a 9 b => QUEUED; EXEC => [OK 3 -WRONGTYPE ... [3 nil 1] 1 -ERR wrong number...]
		` + spanning + `EXEC => [2 4]
		` + spanning + `INCR x => QUEUED; EXEC => -EXECABORT ...NOPERM...
		` + spanning + `RENAME a b => -CROSSSLOT ...; EXEC => -EXECABORT ...
		` + spanning + `PUBLISH c m => -CROSSSLOT ...; EXEC => -EXECABORT ...
		WATCH a => OK; MULTI => OK; INCR b => -CROSSSLOT ...; EXEC => -EXECABORT ...
		AUTH single x => OK; ` + spanning + `EXEC => -EXECABORT ...'multi'...; MGET a b => [2 4]`)

	const sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" // of "return 1"
	for _, eval := range []string{"EVAL", "EVAL_RO"} {
		connect(t, p.addr).play(`AUTH cache x => OK; SCRIPT FLUSH => OK
			MULTI => OK; GET c => QUEUED; ` + eval + ` return~~1 1 a => QUEUED
			EVALSHA ` + sha + ` 1 b => QUEUED; EVALSHA_RO ` + sha + ` 1 c => QUEUED; EXEC => [nil 1 1 1]`)
	}
}

func testFailedSelect(t *testing.T, f fixture) {
	c := connect(t, f.addr)
	c.play("SET a 1 => OK; CONFIG GET databases => [databases 4]; SELECT 4 => -ERR DB index...; PING => PONG")
	for _, request := range []string{"FLUSHDB", "GET a", "DEL a b", "SCAN 0", "EVAL return 0", "WATCH a", "FT._LIST"} {
		c.play(request + " => -ERR no database is selected...cluster-databases...")
	}
	c.play(`SELECT 0 => OK; MULTI => OK; SELECT 4 => -ERR DB index...; DEL a => ...; EXEC => -EXECABORT ...
		DEL a => -ERR no database...; RESET => RESET; GET a => 1; SELECT cache => -ERR ...; GET a => -ERR no database...`)
}

func testWholeKeyspace(t *testing.T, f fixture) {
	c := connect(t, f.addr)
	c.play("MSET a 1 b 2 c 3 => OK")
	for _, call := range []string{"KEYS *", "SCAN 0", "DBSIZE", "FLUSHDB"} {
		c.play("EVAL return~~redis.call(unpack(ARGV)) 0 " + call + " => -ERR ...")
	}
	c.play("INFO keyspace => ...keys=3,...; LASTSAVE => ...; FUNCTION STATS => [running_script nil ...")
}

func testClientList(t *testing.T, f fixture) {
	f.onNodes(t, "ACL SETUSER lister on nopass +client|list => OK; ACL SETUSER nolist on nopass => OK")
	worker, subscriber, c := connect(t, f.addr), connect(t, f.addr), connect(t, f.addr)
	id := worker.do("CLIENT ID")
	worker.play("CLIENT SETNAME w => OK; CLIENT SETINFO LIB-NAME l => OK; SELECT 2 => OK")
	worker.send("BLPOP a 0")
	f.awaitBlocked(t, 1)
	subscriber.play("SUBSCRIBE x => ...")
	c.play("AUTH nolist x => OK; CLIENT LIST => -NOPERM ...; AUTH lister x => OK; CLIENT LIST TYPE x => -ERR Unknown client type...")
	line := "id=" + id + " addr=" + worker.LocalAddr().String() + " ... name=w ... flags=b db=2 ... cmd=blpop user=default ... lib-name=l ..."
	poll.Until(t, "the worker is listed", func() bool { return matches(c.do("CLIENT LIST"), "..."+line) })
	for filter, want := range map[string]string{
		"ID 99999 " + id: line, "NAME w": line, "FLAGS b NOT-DB 0": line, "TYPE PUBSUB": "... sub=1 ...",
		"USER lister": "... cmd=client|list ...", "USER lister SKIPME yes": "", "MAXAGE 9999": "", "TYPE replica": "",
	} {
		if got := c.do("CLIENT LIST " + filter); !matches(got, want) || strings.Count(got, "\n") > 1 {
			t.Errorf("%s: got %q, want %q", filter, got, want)
		}
	}
}

func testSeveralProxies(t *testing.T, f fixture) {
	other := startProxy(t, f.nodes[0].Addr())
	other.cluster.leaveHub(f.cluster.hub.Load().addr)
	subscribers := []testClient{connect(t, f.addr), connect(t, other.addr)}
	for _, c := range subscribers {
		c.play("SUBSCRIBE changes => ...")
	}
	script := "PUBSUB NUMSUB changes => [changes 2]"
	var want []string
	for i := range 120 {
		script += fmt.Sprintf([]string{
			";PUBLISH changes %d => 2", ";MULTI => OK; DEL a => QUEUED; PUBLISH changes %d => QUEUED; EXEC => [0 2]",
			";EVAL return~~redis.call('publish','changes',ARGV[1]) 1 a %d => 2",
			";EVAL return~~redis.call('publish','changes',ARGV[1]) 1 b %d => 2",
		}[i%4], i)
		want = append(want, fmt.Sprintf("[message changes %d]", i))
	}
	connect(t, f.addr).play(script)
	for _, c := range subscribers {
		c.expect(want...)
	}
}

func fill(c testClient, prefix string, n int) {
	c.t.Helper()
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, " %s%d %[2]d", prefix, i)
	}
	c.play("MSET" + b.String() + " => OK")
}

func testScan(t *testing.T, f fixture) {
	f.onNodes(t, "ACL SETUSER scanner on nopass ~k1* +scan => OK")
	c := connect(t, f.addr)
	c.play("RPUSH list x => 1; SCAN 0 => [0 [list]]; SCAN x => -ERR invalid cursor; SCAN 0 COUNT 0 => -ERR syntax error")
	c.play("SCAN \x00 => [0 [list]]; SCAN 0\x00x => [0 [list]]; SCAN -+0 => -ERR invalid cursor")
	for _, foreign := range []string{"2147483648", "4294967296", "18446744073709551615", "-2147483648"} {
		c.play("SCAN " + foreign + " => -ERR invalid cursor")
	}
	fill(c, "k", 500)
	for _, user := range []string{"default", "scanner"} {
		c.play("AUTH " + user + " x => OK")
		for options, want := range map[string]int{"": 501, "COUNT 99999": 501, "MATCH k4? COUNT 70": 10, "TYPE LIST COUNT 70": 1} {
			if got := len(c.scanAll(strings.Fields(options)...)); got != want {
				t.Errorf("SCAN %s as %s found %d keys, want %d", options, user, got, want)
			}
		}
		if got := len(c.scanAll("COUNT", "99999", "TYPE", "")); got != 0 {
			t.Errorf("SCAN with an empty type as %s found %d keys", user, got)
		}
	}
}

func testPubSub(t *testing.T, f fixture) {
	two, three, publisher := connect(t, f.addr), connect(t, f.addr), connect(t, f.addr)
	two.send("SUBSCRIBE x y")
	two.expect("[subscribe x 1]", "[subscribe y 2]")
	two.play("PSUBSCRIBE z* => [psubscribe z* 3]; PING => [pong ]; GET a => -ERR Can't execute 'get'...")
	three.play("HELLO 3 => ...; SUBSCRIBE x => [subscribe x 1]; SELECT 0 => OK; MGET a b => [nil nil]")
	three.send("BLPOP a 0")
	f.awaitBlocked(t, 1)
	large := strings.Repeat("m", 100_000)
	publisher.play("PUBLISH x 1 => 2; PUBLISH zz " + large + " => 1; PUBSUB NUMSUB x => [x 2]")
	two.expect("[message x 1]", "[pmessage z* zz "+large+"]")
	three.expect("[message x 1]")
	publisher.play("RPUSH a e => 1")
	three.expect("[a e]")
	two.send("UNSUBSCRIBE")
	two.expect("[unsubscribe ... 2]", "[unsubscribe ... 1]")
	two.play(`UNSUBSCRIBE => [unsubscribe nil 1]; PUNSUBSCRIBE => [punsubscribe z* 0]; GET a => nil
		SUBSCRIBE x => [subscribe x 1]; RESET => RESET; PING => PONG`)
	f.onNodes(t, "CLIENT KILL TYPE pubsub => ...")
	three.expect(closed)
}

func testUnconfirmedSubscriptions(t *testing.T, f fixture) {
	c := connect(t, f.addr)
	c.play(`SUBSCRIBE x => [subscribe x 1]; UNSUBSCRIBE => [unsubscribe x 0]; SUBSCRIBE y => [subscribe y 1]; NOPE => -ERR unknown...
		UNSUBSCRIBE y => [unsubscribe y 0]; GET a => nil; SUBSCRIBE z => [subscribe z 1]`)
	hub := f.cluster.hub.Load().addr
	f.cluster.leaveHub(hub)
	node := connect(t, hub)
	poll.Until(t, "the subscription has moved", func() bool { return node.do("PUBSUB NUMSUB z") == "[z 0]" })
	node.play("PUBLISH z m => 0")
	c.expect("[message z m]")
}

func testUnreadSubscriptions(t *testing.T, f fixture) {
	if runtime.GOOS != "linux" {
		t.Skip("needs epoll")
	}
	subscriber, publisher := connect(t, f.addr), connect(t, f.addr)
	subscriber.play("SUBSCRIBE c => [subscribe c 1]")
	for i := range 100 {
		subscriber.play("UNSUBSCRIBE => [unsubscribe c 0]")
		publisher.play("PUBLISH c early => 0") // returns once the subscriber is idle
		began := time.Now()
		subscriber.send("SUBSCRIBE c")
		if got := publisher.do("PUBLISH c m"); got != "1" {
			if time.Since(began) < fenceTimeout {
				t.Errorf("round %d: PUBLISH has overtaken SUBSCRIBE, and returned %s", i, got)
			}
			return
		}
		subscriber.expect("[subscribe c 1]", "[message c m]")
	}
}

func TestReadWaitsForEarlierSubscription(t *testing.T) {
	t.Parallel()
	n := startFakeNode(t, "+OK"+held, "+v")
	p := startProxy(t, n.addr)
	reader, began := connect(t, p.addr), time.Now()
	connect(t, p.addr).send("SUBSCRIBE result")
	poll.Until(t, "the node has the subscription", func() bool { return n.received() != "" })
	if reader.play("GET result => v"); time.Since(began) < fenceTimeout {
		t.Error("the read has overtaken the subscription")
	}
	close(n.release)
}

func testBlocking(t *testing.T, f fixture) {
	c, other := connect(t, f.addr), connect(t, f.addr)
	c.play("BLPOP a 0.01 => nil; BLPOP a b 0 => -CROSSSLOT ...; XADD s 1-1 f v => 1-1")
	for _, n := range []string{"2", "3"} {
		c.send("HELLO "+n, "XREAD BLOCK 0 STREAMS s $")
		c.expect("...")
		f.awaitBlocked(t, 1)
		other.play("XADD s 1-" + n + " f v => ...")
		c.expect("...[s [[1-" + n + " [f v]]]]...")
	}
	c.send("BLPOP a 0")
	f.awaitBlocked(t, 1)
	c.send("ECHO " + strings.Repeat("x", 50_000))
	c.Close()
	f.awaitBlocked(t, 0)
	other.play("RPUSH a e => 1; LLEN a => 1")
}

func testSearch(t *testing.T, f fixture) {
	c := connect(t, f.addr)
	c.play("FT.CREATE i SCHEMA n NUMERIC => OK; HSET a n 1 => 1; HSET b n 2 => 1; HSET c n 3 => 1")
	poll.Until(t, "the index is built", func() bool { return c.do("FT.SEARCH i * NOCONTENT SORTBY n") == "[3 a b c]" })
	v, err := c.Must(strings.Fields("FT.AGGREGATE i * SORTBY 1 @n WITHCURSOR COUNT 1")...)
	check(t, err)
	for _, n := range []string{"2", "3"} {
		connect(t, f.addr).play("FT.CURSOR READ i " + v.Elems[1].Text + " => ...[n " + n + "]...")
	}
	c.play("FT.CURSOR READ i 12345 => -...Cursor not found...; FT.DROPINDEX i => OK")
}

func testMalformed(t *testing.T, f fixture) {
	for input, want := range map[string]string{
		"SET a \"x y\"\r\nSET b z\r\nMGET a b\r\n": "+OK\r\n+OK\r\n*2\r\n$3\r\nx y\r\n$1\r\nz\r\n",
		"PING\r\n*1\r\n:1\r\nPING\r\n":             "+PONG\r\n-ERR Protocol error: expected '$', got ':'\r\n",
		"*1\r\n$99999999999\r\n":                   "-ERR Protocol error: invalid bulk length\r\n",
		"*2000000000\r\n$3\r\nGET":                 "",
		"*1\r\n$4\r\na\r\nb\r\n":                   "-ERR unknown command 'a  b', with args beginning with: \r\n",
		"POST / HTTP/1.1\r\n\r\nPING\r\n":          "",
	} {
		c := connect(t, f.addr)
		_, err := c.Write([]byte(input))
		check(t, err)
		closeWrite(c.Conn.Conn)
		if got, _ := io.ReadAll(c); string(got) != want {
			t.Errorf("%q: got %q, want %q", input, got, want)
		}
	}
}

func testShutdown(t *testing.T, f fixture) {
	idle, blocked, running := connect(t, f.addr), connect(t, f.addr), connect(t, f.addr)
	idle.play("SUBSCRIBE x => ...")
	blocked.send("BLPOP a 0")
	f.awaitBlocked(t, 1)
	node := connect(t, f.nodes[0].Addr())
	node.play("CLIENT PAUSE 60000 WRITE => OK")
	running.send("INCRBY b 7")
	poll.Until(t, "the write has reached its node", func() bool { return strings.Contains(node.do("CLIENT LIST"), "cmd=incrby") })
	f.stop()
	idle.expect(closed)
	blocked.expect(closed)
	node.play("CLIENT UNPAUSE => OK")
	running.expect("7", closed)
}

func TestOneShard(t *testing.T) {
	testnode.Parallel(t)
	const spanning = `MSET a 1 b 2 => OK; RENAME a c => OK; WATCH a b => OK
		MULTI => OK; INCR b => QUEUED; INCR c => QUEUED; DBSIZE => QUEUED; EXEC => [3 2 2]; SCAN 0 => [0 [b c]]`
	for node, script := range map[*testnode.Node]string{
		testnode.StartCairn(t): spanning,
		testnode.StartCluster(t, 1, "--cluster-allow-cross-slot", "yes")[0]: spanning,
		testnode.StartCluster(t, 1)[0]:                                      "RENAME a b => -CROSSSLOT ...; MSET a 1 b 2 => OK; MGET a b => [1 2]",
	} {
		connect(t, startProxy(t, node.Addr()).addr).play(script)
	}
}
