package proxy

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/tools/testnode"
)

func (f fixture) startNamespaces(t *testing.T) *testProxy {
	t.Helper()
	f.onNodes(t, `ACL SETUSER jobs on nopass ~{q}* &* +@all => OK; ACL SETUSER wide on nopass ~{q}* ~other* +@all => OK
		ACL SETUSER narrow on nopass ~{q}* +scan +unlink => OK`)
	return startProxy(t, f.nodes[0].Addr(), func(o *Options) {
		o.Namespaces = map[string]remote.Namespace{"jobs": "{q}", "wide": "{q}", "narrow": "{q}"}
	})
}

func testNamespace(t *testing.T, f fixture) {
	p, outside := f.startNamespaces(t), connect(t, f.addr)
	outside.play("MSET a outside q outside x{q} outside => OK")
	connect(t, p.addr).play("AUTH wide x => -NOPERM ...~{q}*...; GET a => " + closed)
	for _, protocol := range []string{"2", "3"} {
		c := connect(t, p.addr)
		c.play(`HELLO ` + protocol + ` AUTH jobs x => ...; GET a => nil; MSETNX a 1 {x}b 2 => 1; RENAME {x}b b => OK
			WATCH a b => OK; MULTI => OK; RPUSH l a b {q}v => QUEUED; BRPOP none l 0 => QUEUED; INCR a => QUEUED; EXEC => [3 [l {q}v] 2]
			SORT l BY nosort GET # GET * => [a 2 b 2]; BLPOP none l 0 => [l a]; LMPOP 2 none l LEFT => [l [b]]; LMPOP 1 l LEFT => nil
			ZADD z 1 m => 1; BZPOPMIN z 0 => [z m 1]; XADD s 1-1 f v => 1-1; XREAD STREAMS none s 0 0 => ...[s [[1-1 [f v]]]]...
			ZUNIONSTORE z many a => -ERR value is not...; XPENDING s g => -NOGROUP No such key 's' ...
			TS.CREATE t => OK; TS.CREATE u => OK; TS.CREATERULE t u AGGREGATION sum 5 => OK
			TS.INFO t => ...sourceKey nil rules ...[u ...; TS.INFO u DEBUG => ...sourceKey t ...keySelfName u ...
			EVAL return~~redis.call('get',KEYS[1]) 1 a => 2; EVAL return~~redis.call('del','q') 0 => -...
			KEYS a* => [a]; DBSIZE => 5; RANDOMKEY => -ERR ...in a namespace...; FT._LIST => -ERR ...in a namespace...
			MULTI => OK; FLUSHDB => -ERR ...; DISCARD => OK; FLUSHDB x => -ERR syntax error`)
		narrow := connect(t, p.addr)
		narrow.play("AUTH narrow x => OK; FLUSHDB => -NOPERM ...; KEYS * => -NOPERM ...; DBSIZE => -NOPERM ...")
		if t.Failed() {
			return
		}
		for _, c := range []testClient{c, narrow} {
			if got := strings.Join(c.scanAll("COUNT", "2"), " "); got != "a b s t u" {
				t.Errorf("SCAN found %s", got)
			}
		}
		outside.play("MGET {q}a {q}b => [2 2]")
		c.play("SELECT 1 => OK")
		fill(c, "k", 2*pageKeys)
		c.play(`DBSIZE => 2000; FLUSHDB => OK; DBSIZE => 0; SET a 1 => OK; FLUSHALL => OK; GET a => nil
			CLIENT INFO => ...db=1 ...; RESET => RESET; GET a => outside; DBSIZE => 3`)
	}
}

func testForeignFlush(t *testing.T, f fixture) {
	p := f.startNamespaces(t)
	jobs, cache := connect(t, p.addr), connect(t, p.addr)
	jobs.play("AUTH jobs x => OK; SELECT 1 => OK; RPUSH pending job => 1")
	cache.play(`MSET a 1 x{q} 1 => OK; FLUSHALL => -NOPERM ...{q}...; DBSIZE => 2; FLUSHDB => OK; DBSIZE => 0
		SELECT 1 => OK; MSET a 1 b 1 c 1 => OK; FLUSHDB => -NOPERM ...{q}...; DBSIZE => 4`)
	jobs.play("LLEN pending => 1; FLUSHDB => OK")
	cache.play("DBSIZE => 3; FLUSHALL => OK; DBSIZE => 0")
}

// With one shard, scripts and transactions can flush too.
func TestForeignFlushOnOneShard(t *testing.T) {
	testnode.Parallel(t)
	p := fixture{nodes: []*testnode.Node{testnode.StartCairn(t)}}.startNamespaces(t)
	jobs := connect(t, p.addr)
	jobs.play("AUTH jobs x => OK; RPUSH pending job => 1")
	connect(t, p.addr).play(`FLUSHDB => -NOPERM ...; SWAPDB 1 0 => -NOPERM ...; SWAPDB 1 2 => OK
		MULTI => OK; FLUSHALL => QUEUED; EXEC => [-NOPERM ...]; EVAL return~~redis.call('FLUSHDB') 0 => -NOPERM ...`)
	jobs.play("LLEN pending => 1")
}

func testNamespaceEvents(t *testing.T, f fixture) {
	p := f.startNamespaces(t)
	f.onNodes(t, "CONFIG SET notify-keyspace-events KEhSTIV => OK")
	defer f.onNodes(t, "CONFIG SET notify-keyspace-events h => OK")
	want := map[testClient]string{}
	for request, message := range map[string]string{
		"SUBSCRIBE __keyspace@0__:h":                "__keyspace@0__:h hset",
		"SUBSCRIBE __keyevent@0__:hset":             "__keyevent@0__:hset h",
		"SUBSCRIBE __subkeyevent@0__:hset":          "__subkeyevent@0__:hset 1:h|1:f",
		"SUBSCRIBE __subkeyspaceevent@0__:hset|h":   "__subkeyspaceevent@0__:hset|h 1:f",
		"PSUBSCRIBE __key*__:h":                     "__key*__:h __keyspace@0__:h hset",
		"PSUBSCRIBE __subkeyspaceevent@0__:hset|h*": "__subkeyspaceevent@0__:hset|h* __subkeyspaceevent@0__:hset|h 1:f",
		"PSUBSCRIBE *_keyevent*":                    "*_keyevent* __keyevent@0__:hset h",
		"SUBSCRIBE plain":                           "plain {q}m",
	} {
		c := connect(t, p.addr)
		c.play("AUTH jobs x => OK; " + request + " => [" + strings.ToLower(request) + " 1]")
		want[c] = "[...message " + message + "]"
	}
	connect(t, p.addr).play("HSET x{q}h g v => 1; AUTH jobs x => OK; HSET h f v => 1; PUBLISH plain {q}m => 1")
	for c, message := range want {
		if !c.expect(message) {
			break
		}
	}
}

func TestNamespaceHidesOtherKeyNames(t *testing.T) {
	testnode.Parallel(t)
	p := fixture{nodes: []*testnode.Node{testnode.StartCairn(t)}}.startNamespaces(t)
	for channel := range strings.FieldsSeq(`__keyspace@0__:{r}secret __keyspace@0__:secret __subkeyspace@0__:secret
		__subkeyspaceitem@0__:secret __subkeyspaceevent@0__:hset|secret plain`) {
		connect(t, p.addr).play("SUBSCRIBE " + channel + " => [subscribe ...]")
	}
	connect(t, p.addr).play("AUTH jobs x => OK; SUBSCRIBE __keyspace@0__:own => [subscribe ...]")
	connect(t, p.addr).play(`AUTH jobs x => OK; PUBSUB CHANNELS => [__keyspace@0__:own plain]
		PUBSUB CHANNELS *secret => []; PUBSUB CHANNELS *:own => [__keyspace@0__:own]; PUBSUB CHANNELS p* => [plain]
		MULTI => OK; PUBSUB CHANNELS => QUEUED; EXEC => [[__keyspace@0__:own plain]]
		EVAL return~~redis.call('pubsub','channels') 0 => [__keyspace@0__:own plain]
		PUBSUB NUMSUB __keyspace@0__:{r}secret __keyspace@0__:own plain => [__keyspace@0__:{r}secret 0 __keyspace@0__:own 1 plain 1]
		PUBLISH __keyspace@0__:{r}secret del => -NOPERM ...; PUBLISH __keyevent@0__:expired {r}secret => -NOPERM ...
		EVAL return~~redis.pcall('publish','__keyevent@0__:del','secret') 0 => -NOPERM ...; PUBLISH plain m => 1
		EVAL return~~redis.pcall('slowlog','get') 0 => -NOPERM ...
		EVAL return~~redis.pcall('commandlog','get','1','slow') 0 => -NOPERM ...
		RESET => RESET; PUBSUB CHANNELS *{r}* => [__keyspace@0__:{r}secret]; PUBLISH __keyspace@0__:secret del => 1`)
}

func TestNamespaceOnlyAddsFunctions(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	p := fixture{nodes: []*testnode.Node{node}}.startNamespaces(t)
	library := func(name, result string) string {
		return "#!lua name=" + name + "\nredis.register_function('" + name + "', function() return " + result + " end)"
	}
	do := func(args ...string) string {
		t.Helper()
		v, err := node.Do(args...)
		if err != nil || v.Err() != nil {
			t.Fatal(v, err)
		}
		return v.Text
	}
	do("FUNCTION", "LOAD", library("other", "2"))
	changed := do("FUNCTION", "DUMP")
	do("FUNCTION", "LOAD", "REPLACE", library("other", "1"))

	c := connect(t, p.addr)
	c.play("AUTH jobs x => OK; FUNCTION DELETE other => -NOPERM ...; FUNCTION FLUSH => -NOPERM ...")
	for _, step := range []struct {
		args []string
		want string
	}{
		{[]string{"LOAD", "REPLACE", library("other", "2")}, "-NOPERM ..."},
		{[]string{"RESTORE", changed, "REPLACE"}, "-NOPERM ..."},
		{[]string{"RESTORE", changed, "FLUSH"}, "-NOPERM ..."},
		{[]string{"LOAD", library("own", "3")}, "own"},
		{[]string{"LOAD", "REPLACE", library("own", "3")}, "own"},
	} {
		c.Send(append([]string{"FUNCTION"}, step.args...)...)
		c.Flush()
		c.expect(step.want)
	}
	c.play("MULTI => OK; FUNCTION FLUSH => QUEUED; EXEC => [-NOPERM ...]; FCALL other 0 => 1; FCALL own 0 => 3")
	connect(t, p.addr).play("FUNCTION DELETE own => OK")
}
