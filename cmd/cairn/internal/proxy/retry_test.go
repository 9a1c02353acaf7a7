package proxy

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestRetries checks exactly which requests reach a node after each kind of failure.
func TestRetries(t *testing.T) {
	t.Parallel()
	const moved, ask, down = "-MOVED 15495 SELF", "-ASK 15495 SELF", "-CLUSTERDOWN The cluster is down"
	for name, test := range map[string]struct{ client, replies, node string }{
		"rejected writes keep their order": {
			"INCR a => 1; EXPIRE a 5 => 1", moved + ";" + moved + ";" + down + ";:1;:1",
			"INCR a; EXPIRE a 5; INCR a; INCR a; EXPIRE a 5"},
		"a write has overtaken": {
			"INCR a => -TRYAGAIN ...overtaken it; EXPIRE a 5 => 0", down + ";:0", "INCR a; EXPIRE a 5"},
		"a read has overtaken": {
			"INCR a => 1; GET a => 1", down + ";$-1;:1;+1", "INCR a; GET a; INCR a; GET a"},
		"another slot has overtaken": {
			"INCR a => 1; INCR b => 2", down + ";:2;:1", "INCR a; INCR b; INCR a"},
		"ASK": {"GET a => v", ask + ";" + ask + ";+OK;+v", "GET a; GET a; ASKING; GET a"},
		"a reshard reaches the next slot": {
			"GET a => v; PING => PONG; INCR b => 1; INCR {b}2 => 2", ask + ";" + ask + ";+OK;+v;+PONG;" + ask + ";:1;:2",
			"GET a; GET a; ASKING; GET a; PING; INCR b; INCR b; INCR {b}2"},
		"a lost read":  {"GET a => v", disconnect + ";+v", "GET a; GET a"},
		"a lost write": {"GET b => v; INCR a => " + closed, "+v;" + disconnect, "GET b; INCR a"},
		"a write lost in a retry": {
			"INCR a => " + closed, moved + ";" + disconnect, "INCR a; INCR a"},
		"a lost script":      {"EVAL s 1 a => " + closed, disconnect, "EVAL s 1 a"},
		"a lost message":     {"PUBLISH c m => " + closed, disconnect, "PUBLISH c m"},
		"a lost pop":         {"BLPOP a 0 => " + closed, disconnect, "BLPOP a 0"},
		"a malformed reply":  {"GET a => " + closed, "?x", "GET a"},
		"an uncertain write": {"INCR a => -NOREPLICAS x", "-NOREPLICAS x", "INCR a"},
		"a partly created index": {
			"FT.CREATE i SCHEMA f TAG => -TRYAGAIN x", "-TRYAGAIN x", "FT.CREATE i SCHEMA f TAG"},
		"a script's own error": {"EVAL s 1 a => " + down, "-SCRIPTERROR " + down[1:], "EVAL s 1 a"},
		"a rejected transaction": {
			"MULTI => OK; INCR a => QUEUED; EXEC => [1]",
			"+OK;" + moved + ";-EXECABORT x;+OK;+QUEUED;" + moved + ";+OK;+QUEUED;*1\r\n:1",
			"MULTI; INCR a; EXEC; MULTI; INCR a; EXEC; MULTI; INCR a; EXEC"},
		"a lost transaction": {
			"MULTI => OK; INCR a => QUEUED; EXEC => " + closed, "+OK;+QUEUED;" + disconnect, "MULTI; INCR a; EXEC"},
		"a moved watch": {
			"WATCH a => OK; MULTI => OK; INCR a => QUEUED; EXEC => nil", "+OK;+OK;+QUEUED;" + moved,
			"WATCH a; MULTI; INCR a; EXEC"},
		"a lost watch": {
			"WATCH a => OK; GET a => v; MULTI => OK; INCR a => QUEUED; EXEC => nil", "+OK;" + disconnect + ";+v",
			"WATCH a; GET a; GET a"},
		"WAIT after a lost connection": {
			"INCR a => 1; GET a => 1; WAIT 1 0 => -ERR a primary...", ":1;" + disconnect + ";+1", "INCR a; GET a; GET a"},
		"WAIT fails until the next write": {
			"INCR a => 1; WAIT 1 0 => -ERR a primary...; WAIT 1 0 => -ERR a primary...; INCR a => 2; WAIT 1 0 => 1",
			":1;" + disconnect + ";:2;:1", "INCR a; WAIT 1 0; INCR a; WAIT 1 0"},
		"WAIT confirms no more than it has seen": {
			"INCR a => 1; WAIT 1 0 => 1; WAITAOF 1 1 0 => -ERR a primary...; WAIT 1 0 => 1",
			":1;:1;" + disconnect + ";:1", "INCR a; WAIT 1 0; WAITAOF 1 1 0; WAIT 1 0"},
		"an uncertain SELECT": {
			"MULTI => OK; SELECT 1 => QUEUED; EXEC => -NOREPLICAS x; DEL a => " + closed, "+OK;+OK;+OK;+QUEUED;-NOREPLICAS x",
			"SELECT 1; SELECT 0; MULTI; SELECT 1; EXEC"},
		"the remaining timeout": {
			"BLPOP a 1000 => nil", down + ";*-1", "BLPOP a 1000; BLPOP a 9..."},
		"XREAD resumes after the same entry": {
			"XREAD BLOCK 0 STREAMS a $ => nil", "*1\r\n*2\r\n+a\r\n*1\r\n*2\r\n+5-1\r\n*0;" + moved + ";*-1",
			"XREAD STREAMS a +; XREAD BLOCK 0 STREAMS a 5-1; XREAD BLOCK 0 STREAMS a 5-1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startFakeNode(t, strings.Split(test.replies, ";")...)
			c := connect(t, startProxy(t, n.addr).addr)
			defer c.Close()
			if c.play(test.client); !matches(n.received(), test.node) {
				t.Errorf("the node received %q, want %q", n.received(), test.node)
			}
		})
	}
}

// TestRetriesWithProxyProtocol covers the replies that a node sends only to a proxy.
func TestRetriesWithProxyProtocol(t *testing.T) {
	t.Parallel()
	const farewell, down = "-CLOSING x", "-CLUSTERDOWN x"
	const split = "MULTI => OK; INCR a => QUEUED; INCR b => QUEUED; EXEC => "
	const both, first = "MULTI; INCR a; EXEC; MULTI; INCR b; EXEC", "+OK;+QUEUED;*1\r\n:1;"
	for name, test := range map[string]struct{ client, replies, node string }{
		"a write":           {"INCR a => 1; INCR b => 2", ":1;" + farewell + ";" + farewell + ";:2", "INCR a; INCR b; INCR b; INCR b"},
		"a subscription":    {"SUBSCRIBE x => [subscribe x 1]", farewell + ";*3\r\n$9\r\nsubscribe\r\n+x\r\n:1", "SUBSCRIBE x; SUBSCRIBE x"},
		"a blocking pop":    {"BLPOP a 0 => nil", farewell + ";*-1", "BLPOP a 0; BLPOP a 0"},
		"a lost write":      {"INCR a => " + closed, disconnect, "INCR a"},
		"a rejected script": {"EVAL s 1 a => 1", down + ";" + down + ";:1", "EVAL s 1 a; EVAL s 1 a; EVAL s 1 a"},
		"a script's error":  {"EVAL s 1 a => " + farewell, "-SCRIPTERROR CLOSING x", "EVAL s 1 a"},
		"a transaction": {
			"MULTI => OK; INCR a => QUEUED; EXEC => [1]", "+OK;+QUEUED;" + farewell + ";" + first, "MULTI; INCR a; EXEC; MULTI; INCR a; EXEC"},
		"an error in a transaction": {
			"MULTI => OK; INCR a => QUEUED; EXEC => [" + farewell + "]", "+OK;+QUEUED;*1\r\n" + farewell, "MULTI; INCR a; EXEC"},
		"a rejected part": {split + "[1 2]", first + "+OK;+QUEUED;" + down + ";+OK;+QUEUED;*1\r\n:2", both + "; MULTI; INCR b; EXEC"},
		"a failed part":   {split + "[1 -OOM x]", first + "+OK;-OOM x;-EXECABORT y", both},
		"a lost part":     {split + closed, first + "+OK;+QUEUED;" + disconnect, both},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startFakeNode(t, strings.Split(test.replies, ";")...)
			p := startProxy(t, n.addr, func(o *Options) { o.SplitTransactions = []string{"default"} })
			p.cluster.splitUntil.Store(math.MaxInt64)
			if connect(t, p.addr).play(test.client); n.received() != test.node {
				t.Errorf("the node received %q, want %q", n.received(), test.node)
			}
		})
	}
}

func TestNodeWithoutProxyProtocolIsNamed(t *testing.T) {
	t.Parallel()
	n := startFakeNode(t, "+v")
	n.tooOld.Store(true)
	connect(t, startProxy(t, n.addr).addr).play("GET a => -ERR node " + n.addr + " rejects CAIRN.PROXY...")
	if got := n.received(); got != "" {
		t.Errorf("the node received %q", got)
	}
}

func TestRetriesEnd(t *testing.T) {
	t.Parallel()
	for reply, want := range map[string]string{
		"-MOVED 15495 SELF":   "-CLUSTERDOWN ...keep redirecting it",
		"-CLUSTERDOWN reason": "-CLUSTERDOWN reason",
		disconnect:            "-CLUSTERDOWN ...",
		hang:                  "-CLUSTERDOWN ...",
	} {
		t.Run(reply, func(t *testing.T) {
			t.Parallel()
			p := startProxy(t, startFakeNode(t, reply).addr, func(o *Options) { o.RetryFor = 50 * time.Millisecond })
			connect(t, p.addr).play("GET a => " + want + "; GET b => " + want)
			if reply != hang {
				connect(t, p.addr).play("SELECT 1 => " + want + "; FLUSHDB => " + closed)
			}
		})
	}
}

func TestNoRetryForDepartedClient(t *testing.T) {
	t.Parallel()
	p := startProxy(t, startFakeNode(t, "-CLUSTERDOWN x").addr, func(o *Options) { o.RetryFor = time.Hour })
	c := connect(t, p.addr)
	c.send("SET a 1")
	poll.Until(t, "the write is retried", func() bool { return p.stats.retries.Load() > 0 })
	c.Close()
	p.awaitSessions(t, 0)
}

func TestNoWaitAfterLongOutage(t *testing.T) {
	testnode.Parallel(t)
	dead := testnode.StartCairn(t)
	short := func(o *Options) { o.RetryFor = 200 * time.Millisecond }
	proxies := []*testProxy{startProxy(t, dead.Addr(), short), startProxy(t, startFakeNode(t, "-CLUSTERDOWN x").addr, short)}
	dead.Kill()
	for _, p := range proxies {
		c := connect(t, p.addr)
		poll.Until(t, "a request fails without a pause", func() bool {
			before := p.stats.retries.Load()
			return !c.play("SET a 1 => -CLUSTERDOWN ...") || p.stats.retries.Load() == before
		})
	}
	check(t, dead.Start())
	c := connect(t, proxies[0].addr)
	poll.Until(t, "the node is used again", func() bool { return c.do("SET a 1") == "OK" })
}

// Together, the failovers last longer than RetryFor.
func TestBlockedThroughFrequentFailovers(t *testing.T) {
	t.Parallel()
	const failovers = 3 * (maxHops + 1)
	n := startFakeNode(t, append(slices.Repeat([]string{"-MOVED 15495 SELF" + held}, failovers), "*-1")...)
	defer close(n.release)
	c := connect(t, startProxy(t, n.addr, func(o *Options) { o.RetryFor = 6 * maxBackoff }).addr)
	c.send("BLPOP a 0")
	for i := range failovers {
		poll.Until(t, "the pop is sent again", func() bool { return strings.Count(n.received(), "BLPOP") > i })
		time.Sleep(2 * maxBackoff)
		n.release <- struct{}{}
	}
	c.expect("nil")
}
