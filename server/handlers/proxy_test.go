package handlers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func attach(t *testing.T, c *wire.Conn) *wire.Conn {
	t.Helper()
	must(t, c, "CAIRN.PROXY", "ATTACH", "", "")
	return c
}

func expectPart(t *testing.T, c *wire.Conn, part string, args ...string) {
	t.Helper()
	if v, err := c.Do(args...); err != nil || !strings.Contains(v.String(), part) {
		t.Errorf("%q: got %v, %v; want %q", args, v, err, part)
	}
}

func TestAttachRemovesPreviousClient(t *testing.T) {
	t.Parallel()
	l := startLive(t, "--requirepass", "secret")
	c := attach(t, l.dial())
	expectPart(t, c, "NOAUTH", "CAIRN.PROXY", "CONFINE", "")
	for _, line := range []string{"AUTH secret", "SELECT 1", "CLIENT SETNAME previous", "CLIENT SETINFO LIB-NAME previous",
		"CLIENT SETINFO LIB-VER previous", "SUBSCRIBE news"} {
		must(t, c, strings.Fields(line)...)
	}
	locked := "+LOCKED " + strings.Repeat("b", 40)
	expect(t, c, locked, "CAIRN.PROXY", "ATTACH", "", "")
	expectPart(t, c, "NOAUTH", "GET", "k")
	must(t, c, "AUTH", "secret")
	if info := must(t, c, "CLIENT", "INFO").Text; strings.Contains(info, "previous") || !strings.Contains(info, " db=0 ") {
		t.Error(info)
	}
	must(t, c, "CLIENT", "PAUSE", "1000000", "ALL")
	expect(t, c, locked, "CAIRN.PROXY", "ATTACH", "", "")
}

func TestTicketSeparatesLoginThrottling(t *testing.T) {
	t.Parallel()
	l := startLive(t, "--login-max-wait", "1", "--slowlog-log-slower-than", "0")
	admin, c := l.dial(), l.dial()
	ticket := must(t, admin, "CAIRN.PROXY", "TICKET").Text
	for slowed, offered := range []string{ticket, "forged"} {
		for i := range 6 {
			must(t, c, "CAIRN.PROXY", "ATTACH", fmt.Sprint("127.0.1.", i), offered)
			expectPart(t, c, "WRONGPASS", "AUTH", "u", fmt.Sprint(slowed, i))
		}
		expectPart(t, admin, fmt.Sprint("slowed_logins:", slowed), "INFO", "stats")
	}
	if log := must(t, admin, "SLOWLOG", "GET", "-1").String(); strings.Contains(log, ticket) {
		t.Errorf("the slow log has the ticket: %s", log)
	}
	must(t, admin, "ACL", "SETUSER", "default", "-@admin", "+@connection", "+@fast")
	if v := must(t, c, "CAIRN.PROXY", "TICKET"); v.Text != "" {
		t.Errorf("a user without permission got %v", v)
	}
	expectPart(t, admin, "acl_access_denied_cmd:0", "INFO", "stats")
}

func TestConfine(t *testing.T) {
	t.Parallel()
	l := startLive(t)
	admin, c := l.dial(), attach(t, l.dial())
	login := func(rules string) {
		must(t, admin, strings.Fields("ACL SETUSER u reset on nopass "+rules)...)
		must(t, c, "AUTH", "u", "any")
	}
	for _, rules := range []string{"~*", "~{a}* %R~b", "~{a}* (~b* +get)", "~{a*", "~{?}*", "~{[ab]}*"} {
		login(rules)
		expectPart(t, c, "-NOPERM User u can access", "CAIRN.PROXY", "CONFINE", "{a}")
	}
	for _, rules := range []string{"", `~\{a}x (~{a}y*)`, "~{a}* +@all"} {
		login(rules)
		expect(t, c, "+OK", "CAIRN.PROXY", "CONFINE", "{a}")
	}
	for _, call := range []string{"'KEYS','*'", "'RANDOMKEY'", "'FT._LIST'", "'TS.QUERYINDEX','a=b'"} {
		expectPart(t, c, "outside the user's namespace", "EVAL", "redis.pcall("+call+")", "0")
	}
	expectPart(t, c, "no permissions to write all keys", "EVAL", "return redis.pcall('FLUSHALL')", "0")
	must(t, c, "RPUSH", "{a}list", "1")
	must(t, c, "SET", "{a}1", "2")
	expect(t, c, `*[$"1" $"2"]`, "SORT", "{a}list", "BY", "{a}*", "GET", "#", "GET", "{a}*")
	expectPart(t, c, "denied", "SORT", "{a}list", "GET", "*")
	expectPart(t, c, "denied", "SORT", "{a}list", "BY", "{b}*")
	login("~{a}* +@all -get")
	expectPart(t, c, "denied", "SORT", "{a}list", "GET", "{a}*")

	count := []string{"EVAL", "return redis.call('DBSIZE')", "0"}
	expectPart(t, c, "namespace", count...)
	must(t, c, "AUTH", "default", "any")
	expect(t, c, ":2", count...)
	must(t, c, "CAIRN.PROXY", "CONFINE", "")
	expect(t, attach(t, c), ":2", count...)
}

func TestProxyAllowed(t *testing.T) {
	t.Parallel()
	c := startLive(t).dial()
	must(t, c, "SET", "k", "v")
	must(t, c, "ACL", "SETUSER", "default", "-flushall", "-cairn.proxy")
	for name, want := range map[string]string{"KEYS": "+OK", "flushdb": "+OK", "flushall": "-NOPERM", "get": "-ERR", "swapdb": "+OK", "none": "-ERR"} {
		expectPart(t, c, want, "CAIRN.PROXY", "ALLOWED", name)
	}
	expectPart(t, c, "flushall", "ACL", "LOG")
	expect(t, c, ":1", "DBSIZE")
}

func TestFlushNeedsAllKeys(t *testing.T) {
	t.Parallel()
	c := startLive(t).dial()
	must(t, c, "SET", "k", "v")
	for _, rules := range []string{"~a*", "~a* %R~*", "~a* (~* +get)"} {
		must(t, c, append([]string{"ACL", "SETUSER", "default", "resetkeys", "clearselectors"}, strings.SplitN(rules, " ", 2)...)...)
		for _, request := range []string{"FLUSHDB", "FLUSHALL", "SWAPDB 0 1"} {
			args := strings.Fields(request)
			expectPart(t, c, "-NOPERM User default has no permissions to write all keys", args...)
			expectPart(t, c, "ACL failure", append([]string{"EVAL", "return redis.call(unpack(ARGV))", "0"}, args...)...)
			must(t, c, "MULTI")
			expectPart(t, c, "-NOPERM", args...)
			expectPart(t, c, "-EXECABORT", "EXEC")
			expect(t, c, "+OK", "CAIRN.PROXY", "ALLOWED", args[0])
		}
		expect(t, c, ":1", "DBSIZE")
	}
	must(t, c, "ACL", "SETUSER", "default", "%W~*")
	must(t, c, "FLUSHDB")
}

// independentOfKeyspace lists the keyless commands that a script may call through a proxy. A
// container stands for its other subcommands.
var independentOfKeyspace = strings.Fields(`asking readonly readwrite select himport ping echo time lolwut lastsave pfselftest
	wait waitaof command commandlog slowlog sentinel memory|doctor memory|malloc-stats memory|purge
	publish pubsub|channels pubsub|numpat pubsub|numsub
	cluster|info cluster|keyslot cluster|links cluster|myid cluster|myshardid cluster|nodes cluster|shards cluster|slots`)

func TestKeylessScriptCommandsAreClassified(t *testing.T) {
	t.Parallel()
	handlers.NewTable().EachRow(func(c *command.Command) {
		container, sub, _ := strings.Cut(c.Name, "|")
		switch {
		case c.Run == nil || sub == "help" || c.Flags&command.NoScript != 0:
		case (len(c.Keys) > 0 || c.GetKeys != nil) && c.Flags&command.RouteByFirstArg == 0:
		case container == "cluster" && c.Flags&(command.Admin|command.Write) == command.Admin:
		case c.SpansKeyspace([][]byte{nil}) == (slices.Contains(independentOfKeyspace, c.Name) || slices.Contains(independentOfKeyspace, container)):
			t.Errorf("%s must be in either Command.SpansKeyspace or independentOfKeyspace", c.Name)
		}
	})
}

func TestProxiedScriptsNeverCoverOneShard(t *testing.T) {
	t.Parallel()
	const key = "b" // on the first node
	n := testnode.StartCluster(t, 2)[0]
	dial := func() *wire.Conn {
		c, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	c, direct := attach(t, dial()), dial()
	poll.Succeeds(t, time.Minute, func() error {
		_, err := c.Must("CAIRN.CUT", "BEGIN", "1") // rejected until the Raft group has formed
		return err
	})
	eval := func(line string) []string {
		return append([]string{"EVAL", "redis.call('SET', KEYS[1], 1) return redis.pcall(unpack(ARGV))", "1", key}, strings.Fields(line)...)
	}
	for _, line := range []string{"KEYS *", "SCAN 0", "DBSIZE", "RANDOMKEY", "FLUSHDB", "FLUSHALL", "SWAPDB 0 0", "INFO", "INFO cpu KEYSPACE"} {
		expectPart(t, c, "only one of several shards", eval(line)...)
		must(t, c, "MULTI")
		must(t, c, eval(line)...)
		expectPart(t, c, "only one of several shards", "EXEC")
	}
	must(t, c, "FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() pcall(redis.call, 'DBSIZE') end)")
	expectPart(t, c, "only one of several shards", "FCALL", "f", "0")
	expect(t, c, ":0", "EXISTS", key)
	expectPart(t, c, "redis_version", eval("INFO server")...)
	expect(t, direct, ":1", eval("DBSIZE")...)

	must(t, c, "FT.CREATE", "i", "SCHEMA", "t", "TEXT", "g", "TAG")
	for _, line := range []string{"FT.SEARCH i *", "FT.AGGREGATE i *", "FT.PROFILE i SEARCH QUERY *", "FT.INFO i", "FT.TAGVALS i g",
		"FT.SPELLCHECK i word", "FT.DROPINDEX i DD", "TS.QUERYINDEX a=b", "TS.MGET FILTER a=b", "TS.MRANGE - + FILTER a=b"} {
		expectPart(t, c, "serves all slots", eval(line)...)
		must(t, c, "MULTI")
		must(t, c, strings.Fields(line)...)
		expectPart(t, c, "serves all slots", "EXEC")
	}
	expectPart(t, c, "denied in Cluster mode", eval("SORT "+key+" BY w*")...)
	expectPart(t, c, "denied in Cluster mode", eval("SORT "+key+" GET w*")...)
}

func TestProxiedScriptErrors(t *testing.T) {
	t.Parallel()
	l := startLive(t)
	c, direct := attach(t, l.dial()), l.dial()
	must(t, c, "SET", "k", "v")
	flush := []string{"EVAL", "pcall(redis.pcall, 'SELECT', 999) return redis.call('FLUSHDB')", "0"}
	expect(t, c, "-ERR DB index is out of range", flush...)
	expect(t, c, ":1", "DBSIZE")
	expect(t, direct, "+OK", flush...)

	for _, script := range []string{"return {err=ARGV[1]}", "error({err=ARGV[1]})"} {
		for _, text := range []string{"CLOSING x", "MOVED 1 x", "TRYAGAIN x", "SCRIPTERROR x"} {
			expectPart(t, c, "-SCRIPTERROR "+text, "EVAL", script, "0", text)
		}
		for _, text := range []string{"MOVED 1 x", "ASK 1 x", "TRYAGAIN x", "CLUSTERDOWN x", "LOADING x"} {
			expectPart(t, direct, "-SCRIPTERROR "+text, "EVAL", script, "0", text)
		}
		for _, text := range []string{"CLOSING x", "SCRIPTERROR x", "ASKED twice"} {
			expectPart(t, direct, "-"+text, "EVAL", script, "0", text)
		}
		expectPart(t, c, "-OTHER x", "EVAL", script, "0", "OTHER x")
	}
	if v, err := c.Do("FT.SEARCH", "CLOSING x", "*"); err != nil || strings.HasPrefix(v.Text, "CLOSING") {
		t.Errorf("got %v, %v", v, err)
	}
}
