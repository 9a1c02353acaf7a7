package main

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) { testnode.Main(m) }

// compareNodes runs a campaign on two servers and returns the number of differences and the output.
func compareNodes(t *testing.T, a, b *testnode.Node, o options) (found int, printed string) {
	t.Helper()
	var out bytes.Buffer
	o.out = &out
	if o.families == nil {
		o.families = workload.Families()
	}
	c := &comparison{redis: &server{node: a}, cairn: &server{node: b}}
	found, err := c.campaign(o)
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	return found, out.String()
}

// TestRedisAgainstItself checks the tester. Any difference reported here is a bug in the tester.
func TestRedisAgainstItself(t *testing.T) {
	testnode.Parallel(t)
	o := campaignOptions(t, 1000, 1000)
	// Without background syncs, Redis loses nothing when it is killed.
	a, b := testnode.StartRedis(t, campaignArgs()...), testnode.StartRedis(t, campaignArgs("--appendfsync", "no")...)
	if found, out := compareNodes(t, a, b, o); found > 0 {
		t.Error(out)
	}
}

// TestFindsDifferences checks that the tester finds a real difference and shrinks it to a single
// command.
func TestFindsDifferences(t *testing.T) {
	testnode.Parallel(t)
	a, b := testnode.StartRedis(t), testnode.StartRedis(t, "--proto-max-bulk-len", "1mb")
	c := &comparison{redis: &server{node: a}, cairn: &server{node: b}, oracle: oracle.Redis7}
	steps := workload.New(workload.Options{Seed: 1, Oracle: oracle.Redis7, Families: []string{"strings"}}).Steps(200, "")
	steps = append(steps, command("SETRANGE", "k0", "2000000", "x"), command("GET", "k0"))
	d, err := c.runCase(steps)
	if err != nil || d == nil {
		t.Fatalf("found %v, %v", d, err)
	}
	short, d := c.shrink(steps, d, 20*time.Second)
	if len(short) != 1 || short[0].Args[0] != "SETRANGE" || !strings.Contains(d.String(), "exceeds maximum") {
		t.Errorf("shrunk to %d steps ending with %v", len(short), d)
	}
}

func TestExpiredIdempotentIDs(t *testing.T) {
	t.Parallel()
	info := func(first, tracked string) wire.Value {
		return wire.Value{Kind: '*', Elems: []wire.Value{
			{Kind: '$', Text: "recorded-first-entry-id"}, {Kind: '$', Text: first},
			{Kind: '$', Text: "pids-tracked"}, {Kind: ':', Text: tracked},
			{Kind: '$', Text: "iids-tracked"}, {Kind: ':', Text: tracked},
		}}
	}
	for _, c := range []struct {
		first, redis, cairn string
		want                bool
	}{{"9-0", "0", "1", true}, {"9-0", "1", "0", false}, {"99999999999999-0", "0", "1", false}} {
		args := []string{"XINFO", "STREAM", "x"}
		if got := same(oracle.Redis8, args, info(c.first, c.redis), info(c.first, c.cairn)); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestSame(t *testing.T) {
	testnode.Parallel(t)
	num := func(s string) wire.Value { return wire.Value{Kind: ':', Text: s} }
	list := func(s ...string) wire.Value {
		v := wire.Value{Kind: '*'}
		for _, e := range s {
			v.Elems = append(v.Elems, wire.Value{Kind: '$', Text: e})
		}
		return v
	}
	for _, c := range []struct {
		args string
		a, b wire.Value
		want bool
	}{
		{"GET k", num("1"), num("1"), true},
		{"GET k", num("1"), num("2"), false},
		{"GET k", num("1"), wire.Value{Kind: '$', Text: "1"}, false},
		{"PTTL k", num("100000"), num("99000"), true},
		{"PTTL k", num("100000"), num("90000"), false},
		{"TTL k", num("-1"), num("-2"), false},
		{"TTL k", num("1"), num("-1"), false},
		{"keys *", list("a", "b"), list("b", "a"), true},
		{"keys *", list("a", "b"), list("b", "b"), false},
		{"MGET a b", list("a", "b"), list("b", "a"), false},
		{"TIME", list("1", "2"), list("3", "4"), true},
		{"TIME", list("1", "2"), wire.Value{Kind: '*', Null: true}, false},
		{"TIME", wire.Value{Kind: '-', Text: "ERR a"}, wire.Value{Kind: '-', Text: "ERR b"}, false},
		{"CONFIG GET a b", list("a", "1", "b", "2"), list("b", "2", "a", "1"), true},
		{"CONFIG GET a b", list("a", "1", "b", "2"), list("a", "1"), false},
		{"ZRANGE g0 0 -1 WITHSCORES", list("p0", "1937.6386408404858"), list("p0", "1937.6386408404856"), true},
		{"ZRANGE {t1}{t}g 0 -1 WITHSCORES", list("p0", "1937.6386408404858"), list("p0", "1937.6386408404856"), true},
		{"ZRANGE z0 0 -1 WITHSCORES", list("m0", "1937.6386408404858"), list("m0", "1937.6386408404856"), false},
	} {
		if got := same(oracle.Redis7, strings.Fields(c.args), c.a, c.b); got != c.want {
			t.Errorf("%s: %s and %s: same is %v", c.args, c.a, c.b, got)
		}
	}
}
