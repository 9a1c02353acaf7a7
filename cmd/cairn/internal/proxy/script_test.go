package proxy

import (
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestScriptsOnShards(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3)
	f := fixture{nodes, startProxy(t, nodes[0].Addr())}
	t.Run("order of messages", func(t *testing.T) { testFunctionMessages(t, f) })
	t.Run("rejected EVAL", func(t *testing.T) { testRejectedEval(t, f) })
}

func testRejectedEval(t *testing.T, f fixture) {
	const exists = "SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db => " // of "return 1"
	f.onNodes(t, "ACL SETUSER onlyb on nopass ~b +@all => OK")
	c := connect(t, f.addr)
	c.play("EVAL return~~1 2 a b => -CROSSSLOT ...;" + exists + "[0]")
	c.play("AUTH onlyb x => OK; EVAL return~~1 1 a => -NOPERM ...;" + exists + "[0]")
	c.play("EVAL return~~1 1 b => 1; EVAL return~~1 1 a => -NOPERM ...;" + exists + "[1]")
}

func testFunctionMessages(t *testing.T, f fixture) {
	c, subscriber := connect(t, f.addr), connect(t, f.addr)
	_, err := c.Must("FUNCTION", "LOAD", `#!lua name=messages
		redis.register_function('send', function(keys, args) for i = 1, args[1] do end redis.call('PUBLISH', 'x', keys[1]) end)`)
	check(t, err)
	subscriber.play("SUBSCRIBE x => [subscribe x 1]")
	c.play("FCALL send 1 a 20000000 => nil; FCALL send 1 b 0 => nil; FCALL send 1 c 0 => nil; FUNCTION FLUSH => OK")
	subscriber.expect("[message x a]", "[message x b]", "[message x c]")
}

func TestMayPublish(t *testing.T) {
	for body, want := range map[string]bool{
		`return redis.call('GET', KEYS[1]) or redis.pcall("JSON.GET", KEYS[2])`: false,
		`redis.call('Publish', 'x', 'm')`:                                       true,
		`redis.call(ARGV[1], 'x', 'm')`:                                         true,
		`redis.call('PUB' .. 'LISH', 'x', 1)`:                                   true,
		`local run = redis.call run(ARGV[1])`:                                   true,
	} {
		if got := mayPublish([]byte(body)); got != want {
			t.Errorf("%s: got %t", body, got)
		}
	}
}

func TestQueuedScriptExists(t *testing.T) {
	t.Parallel()
	const sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" // of "return 1"
	n := startFakeNode(t, ":1", "+"+sha, "+OK", "+QUEUED", "*1\r\n*1\r\n:1")
	connect(t, startProxy(t, n.addr).addr).play("EVAL return~~1 0 => 1; MULTI => OK; SCRIPT EXISTS " + sha + " => QUEUED; EXEC => [[1]]")
	if got := n.received(); !matches(got, "EVAL...; SCRIPT LOAD return 1; MULTI...") {
		t.Errorf("the node received %q", got)
	}
}
