package main

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// forEachOracle runs a parallel subtest with the program of each oracle.
func forEachOracle(t *testing.T, test func(t *testing.T, o oracle.Oracle, program string)) {
	programs := map[oracle.Oracle]func(testing.TB) string{
		oracle.Redis7: func(t testing.TB) string { return testnode.Peer(t, "redis-server") },
		oracle.Redis8: testnode.Redis8,
		oracle.Valkey: testnode.Valkey,
	}
	for _, o := range oracle.All {
		t.Run(o.String(), func(t *testing.T) {
			testnode.Parallel(t)
			test(t, o, programs[o](t))
		})
	}
}

func startOracle(t *testing.T, program string, args ...string) *testnode.Node {
	return testnode.Start(t, testnode.RedisOptions(program, t.TempDir(), args...))
}

// campaignOptions returns the options for a test with the given number of commands, which is four
// times as large in a soak run. CAIRN_DIFF_COMMANDS overrides the number, and CAIRN_DIFF_SEED the
// seed of the first case.
func campaignOptions(t *testing.T, commands uint64, perCase int) options {
	return options{
		seed:     number("CAIRN_DIFF_SEED", seeds.Next(t)%1e9),
		commands: int(number("CAIRN_DIFF_COMMANDS", commands*soak.Size[uint64](1, 4))),
		perCase:  perCase, maxDiffs: 10, shrinkFor: 5 * time.Second,
	}
}

// campaignArgs returns the arguments for a server in a campaign. PFSELFTEST takes longer than a
// thousand other commands, so it is disabled except in a soak run. TestPFSelfTest compares it once.
func campaignArgs(args ...string) []string {
	return slices.Concat(args, soak.Size([]string{"--rename-command", "PFSELFTEST", ""}, nil))
}

func TestPFSelfTest(t *testing.T) {
	testnode.Parallel(t)
	args := []string{"PFSELFTEST"}
	if want, got := ask(t, testnode.StartRedis(t), args), ask(t, testnode.StartCairn(t), args); !got.Equal(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestCairnAgainstOracles(t *testing.T) {
	testnode.Parallel(t)
	forEachOracle(t, func(t *testing.T, _ oracle.Oracle, program string) {
		o := campaignOptions(t, 3000, 500)
		o.events = true
		cairn := testnode.StartCairn(t, campaignArgs("--enable-debug-command", "yes")...)
		if found, out := compareNodes(t, startOracle(t, program, campaignArgs()...), cairn, o); found > 0 {
			t.Error(out)
		}
	})
}

// TestEventsOfPastExpiries compares the notifications of writes whose key is never stored.
func TestEventsOfPastExpiries(t *testing.T) {
	testnode.Parallel(t)
	cairn := testnode.StartCairn(t)
	check := func(o oracle.Oracle, redis *testnode.Node, lines ...string) {
		c := &comparison{redis: &server{node: redis}, cairn: &server{node: cairn}, oracle: o, subscribers: &subscribers{}}
		for _, line := range lines {
			if d, err := c.runCase([]step{command(strings.Fields(line)...), command("EXISTS", "k")}); err != nil || d != nil {
				t.Errorf("%s: got the difference %+v (%v), want none", line, d, err)
			}
		}
	}
	check(oracle.Redis7, testnode.StartRedis(t), "SET k v PXAT 1") // Redis 8.8 publishes nothing
	check(oracle.Redis8, startOracle(t, testnode.Redis8(t)), "MSETEX 1 k v PXAT 1", "INCREX k PXAT 1",
		"HSETEX k EX 0 FIELDS 1 f v", "HSETEX k FNX PXAT 1 FIELDS 2 f v g v", "HSETEX k FXX EX 0 FIELDS 1 f v")
}

// TestIntendedAbortIsNotReported uses a SETBIT that changes no bit, which aborts a watching
// transaction only in Cairn. Neither the abort nor the write that only Redis executed may be
// reported.
func TestIntendedAbortIsNotReported(t *testing.T) {
	testnode.Parallel(t)
	c := &comparison{redis: &server{node: testnode.StartRedis(t)}, cairn: &server{node: testnode.StartCairn(t)}, oracle: oracle.Redis7}
	d, err := c.runCase([]step{
		command("SET", "k", "a"), command("WATCH", "k"), {Conn: 1, Args: []string{"SETBIT", "k", "0", "0"}},
		command("MULTI"), command("SET", "other", "v"), command("EXEC"), command("GET", "other"),
	})
	if d != nil || err != nil || c.resets != 1 && c.skipped == 0 {
		t.Errorf("difference %v, error %v, %d resets; want one reset", d, err, c.resets)
	}
}

// TestResetEndsStateCheck uses an intended difference that only the final comparison of all keys
// reveals. The reset that follows deletes the keys that RANDOMKEY was expected to return.
func TestResetEndsStateCheck(t *testing.T) {
	testnode.Parallel(t)
	c := &comparison{
		redis: &server{node: startOracle(t, testnode.Valkey(t))}, cairn: &server{node: testnode.StartCairn(t)},
		oracle: oracle.Valkey,
	}
	d, err := c.runCase([]step{command("ZADD", "z", "-0", "a", "1", strings.Repeat("b", 65))})
	if d != nil || err != nil || c.resets != 1 && c.skipped == 0 {
		t.Errorf("difference %v, error %v, %d resets; want one reset", d, err, c.resets)
	}
}

// TestResetRestoresStreamNodeSize changes the size on one server, as a transaction does that only
// Cairn aborts.
func TestResetRestoresStreamNodeSize(t *testing.T) {
	testnode.Parallel(t)
	c := &comparison{
		redis: &server{node: testnode.StartRedis(t, "--stream-node-max-entries", "1")}, cairn: &server{node: testnode.StartCairn(t)},
		oracle: oracle.Redis7,
	}
	d, err := c.runCase([]step{
		command("XADD", "x", "1", "f", "v"), command("XADD", "x", "2", "f", "v"), command("XTRIM", "x", "MAXLEN", "~", "1"),
	})
	if d != nil || err != nil {
		t.Errorf("difference %v, error %v", d, err)
	}
}

// TestEncodingAfterSort creates a sorted set under the name of a list or a set.
func TestEncodingAfterSort(t *testing.T) {
	testnode.Parallel(t)
	c := &comparison{
		redis: &server{node: testnode.StartRedis(t)}, cairn: &server{node: testnode.StartCairn(t)},
		oracle: oracle.Redis7,
	}
	for _, k := range []string{"l0", "l1", "l2", "l3", "{t}l", "ll", "s:0", "s:1"} {
		d, err := c.runCase([]step{command("ZADD", k, "1", "a"), command("SORT", k, "ALPHA")})
		if d != nil || err != nil {
			t.Errorf("%s: difference %v, error %v", k, d, err)
		}
	}
}

// TestEncodingOfStoredUnion repeats a case whose result in Redis depends on the random order of a
// hash table.
func TestEncodingOfStoredUnion(t *testing.T) {
	testnode.Parallel(t)
	c := &comparison{
		redis: &server{node: startOracle(t, testnode.Redis8(t))}, cairn: &server{node: testnode.StartCairn(t)},
		oracle: oracle.Redis8,
	}
	for i := range 30 {
		add := []string{"SADD", "s:0", "m" + strconv.Itoa(i)}
		for j := range 7 {
			add = append(add, strconv.Itoa(100*i+j))
		}
		if d, err := c.runCase([]step{
			command("CONFIG", "SET", "set-max-intset-entries", "3"), command("SADD", "s:0", "1"),
			command(add...), command("SUNIONSTORE", "s:1", "s:0"),
		}); d != nil || err != nil {
			t.Fatalf("difference %v, error %v", d, err)
		}
	}
}

// TestErrorsForLongArguments checks that errors count bytes, and that database numbers have 32 bits.
func TestErrorsForLongArguments(t *testing.T) {
	testnode.Parallel(t)
	valkey, cairn := startOracle(t, testnode.Valkey(t)), testnode.StartCairn(t)
	for _, args := range [][]string{
		{"COMMAND", strings.Repeat("é", 100)},
		{"CLIENT", "LIST", "DB", "2147483648"},
		{"CLIENT", "LIST", "DB", "-2147483649"},
		{"CLIENT", "KILL", "NOT-DB", "2147483648"},
	} {
		if want, got := ask(t, valkey, args), ask(t, cairn, args); !got.Equal(want) {
			t.Errorf("%q: got %v, want %v", args, got, want)
		}
	}
}

// TestThrottledLoginIsCompared checks that the tester waits for the reply to a delayed login.
func TestThrottledLoginIsCompared(t *testing.T) {
	testnode.Parallel(t)
	c := &comparison{redis: &server{node: testnode.StartRedis(t)}, cairn: &server{node: testnode.StartCairn(t)}, oracle: oracle.Redis7}
	login := step{Kind: workload.Raw, Args: []string{"AUTH a b\r\nQUIT\r\n"}}
	// The last delay is 256 ms.
	if d, err := c.runCase(slices.Repeat([]step{login}, 14)); d != nil || err != nil {
		t.Errorf("difference %v, error %v", d, err)
	}
}

// TestOneShardAgainstRedis checks that a single-shard cluster with cross-slot requests and numbered
// databases behaves like standalone Redis for clients that are not cluster-aware. SWAPDB, which a
// cluster rejects, is disabled on both.
func TestOneShardAgainstRedis(t *testing.T) {
	testnode.Parallel(t)
	o := campaignOptions(t, 2000, 1000)
	both := campaignArgs("--rename-command", "SWAPDB", "", "--enable-debug-command", "yes")
	redis := testnode.StartRedis(t, both...)
	cairn := testnode.StartCluster(t, 1, append(both, "--cluster-allow-cross-slot", "yes", "--cluster-databases", "16")...)[0]
	if found, out := compareNodes(t, redis, cairn, o); found > 0 {
		t.Error(out)
	}
}

// TestClusterAgainstOracles compares a Cairn cluster with an oracle that runs as a single-node
// cluster. During the test, the slots of all keys migrate between Cairn's nodes.
func TestClusterAgainstOracles(t *testing.T) {
	testnode.Parallel(t)
	forEachOracle(t, compareCluster)
}

func compareCluster(t *testing.T, _ oracle.Oracle, program string) {
	o := campaignOptions(t, 600, soak.Size(300, 600))
	o.small, o.families, o.shrinkFor, o.out = true, workload.DataFamilies(), 0, new(bytes.Buffer)
	c := &comparison{redis: &server{node: startOracle(t, program, campaignArgs(clusterArgs...)...)}}
	nodes := testnode.StartClusterNodes(t, 3, append(campaignArgs(clusterArgs...), "--enable-debug-command", "yes")...)
	c.cairn = &server{node: nodes[0]}
	if err := c.formClusters(nodes, o.seed); err != nil {
		t.Fatal(err)
	}
	m := c.cairn.cluster.mover
	m.start()
	t.Cleanup(m.close)
	if found, err := c.campaign(o); err != nil || found > 0 {
		t.Errorf("%v\n%s", err, o.out)
	}
	if m.moves.Load() == 0 {
		t.Error("no slot has moved")
	}
}

func number(variable string, otherwise uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(variable), 10, 64); err == nil {
		return n
	}
	return otherwise
}

// TestCommandTable compares COMMAND INFO and COMMAND DOCS for each command that Cairn lists.
func TestCommandTable(t *testing.T) {
	testnode.Parallel(t)
	forEachOracle(t, compareCommandTables)
}

func compareCommandTables(t *testing.T, o oracle.Oracle, program string) {
	redis, cairn := startOracle(t, program), testnode.StartCairn(t)
	names, err := cairn.Do("COMMAND", "LIST")
	if err != nil || len(names.Elems) < 50 {
		t.Fatalf("COMMAND LIST: %v %v", names, err)
	}
	commands := slices.DeleteFunc(names.Strings(), func(name string) bool { return strings.Contains(name, "|") })
	if count, err := cairn.Do("COMMAND", "COUNT"); err != nil || count.Int() != int64(len(commands)) {
		t.Errorf("COMMAND COUNT: %v %v; COMMAND LIST has %d without subcommands", count, err, len(commands))
	}
	sides := [2]*server{{node: redis}, {node: cairn}}
	for _, side := range sides {
		if err := side.dial(0); err != nil {
			t.Fatal(err)
		}
		defer side.conns[0].Close()
	}
	c := &comparison{oracle: o}
	for _, name := range names.Strings() {
		steps := []step{command("COMMAND", "INFO", name), command("COMMAND", "DOCS", name)}
		want, err1 := sides[0].exchange(0, steps)
		got, err2 := sides[1].exchange(0, steps)
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		for i, s := range steps {
			if !unknown(want[i]) && !c.agree(s.Args, want[i], got[i]) {
				t.Errorf("%v:\n  oracle: %s\n  cairn: %s", s.Args, want[i], got[i])
			}
		}
	}
}

// unknown reports whether the oracle has no entry for a command. That is the case for commands that
// are specific to Cairn, Valkey or later releases.
func unknown(reply wire.Value) bool {
	return len(reply.Elems) == 0 || len(reply.Elems) == 1 && reply.Elems[0].Null
}

func ask(t *testing.T, n *testnode.Node, args []string) wire.Value {
	t.Helper()
	v, err := n.Do(args...)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// TestInfoFields checks that Cairn has every Redis field in the applicable INFO sections, because
// monitoring tools read the fields by name.
func TestInfoFields(t *testing.T) {
	testnode.Parallel(t)
	redis, cairn := testnode.StartRedis(t), testnode.StartCairn(t)
	for _, section := range []string{"server", "clients", "stats", "replication", "cpu", "keyspace", "cluster"} {
		want, err := redis.Info(section)
		if err != nil {
			t.Fatal(err)
		}
		got, err := cairn.Info(section)
		if err != nil {
			t.Fatal(err)
		}
		for field := range want {
			if _, ok := got[field]; !ok {
				t.Errorf("INFO %s has no %s", section, field)
			}
		}
	}
}

// TestRestoreOverArray checks the notifications for a value that RESTORE stores by deleting the old
// key first.
func TestRestoreOverArray(t *testing.T) {
	testnode.Parallel(t)
	c := &comparison{
		redis: &server{node: startOracle(t, testnode.Redis8(t))}, cairn: &server{node: testnode.StartCairn(t)},
		oracle: oracle.Redis8, subscribers: &subscribers{},
	}
	if d, err := c.runCase([]step{command("ARSET", "k", "0", "v"), {Kind: workload.Cross, Args: []string{"k", "k"}}}); d != nil || err != nil {
		t.Errorf("difference %v, error %v", d, err)
	}
}

// TestRestartKeepsConsumerState uses changes that the oracles do not write to their AOF: a consumer
// that XCLAIM creates, and the delivery count that a history read increments.
func TestRestartKeepsConsumerState(t *testing.T) {
	testnode.Parallel(t)
	forEachOracle(t, func(t *testing.T, o oracle.Oracle, program string) {
		c := &comparison{
			redis: &server{node: startOracle(t, program)}, cairn: &server{node: testnode.StartCairn(t)},
			oracle: o, subscribers: &subscribers{},
		}
		if d, err := c.runCase([]step{
			command("XADD", "x", "1-1", "f", "v"), command("XGROUP", "CREATE", "x", "g", "0"),
			command("XREADGROUP", "GROUP", "g", "a", "STREAMS", "x", ">"), command("XREADGROUP", "GROUP", "g", "a", "STREAMS", "x", "0"),
			command("XCLAIM", "x", "g", "b", "0", "2-2"), {Kind: workload.Restart, Args: []string{"KILL"}},
			command("XREADGROUP", "GROUP", "g", "b", "STREAMS", "x", "0"), command("XPENDING", "x", "g", "-", "+", "9"),
		}); d != nil || err != nil {
			t.Errorf("difference %v, error %v", d, err)
		}
	})
}

func TestSkippedCommandsFailTheRun(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		skipped, executed int
		fails             bool
	}{{maxBurst, 100, false}, {maxBurst + 1, 100, true}, {200, 10_000, false}, {201, 10_000, true}} {
		if err := checkSkipped(c.skipped, c.executed); (err != nil) != c.fails {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
