package inmemory

import (
	"context"
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// collectionTest is a redis-benchmark command line for a collection command, a write with a TTL, or
// a script. The argument "value" is replaced by a value of the requested size. rate and pipelined
// are the minimum throughput ratios to Redis at pipeline depths 1 and 16; 0 means no threshold.
// Each group runs on its own servers, so that its data does not use memory during other groups.
type collectionTest struct {
	group     string
	name      string
	args      []string
	rate      float64
	pipelined float64
}

// limiter is a typical rate limiter script that counts calls per minute.
const limiter = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 60) end return n"

// parity is the threshold for the most common collection commands: Redis's throughput, with only
// slightly more CPU time and p99 latency.
const parity = 1

// collectionTests is ordered so that each round removes as many elements as it has added.
var collectionTests = []collectionTest{
	{"list", "lpush", []string{"LPUSH", "list", "value"}, parity, parity},
	{"list", "rpush", []string{"RPUSH", "list", "value"}, 0.75, 0.6},
	{"list", "lrange_100", []string{"LRANGE", "list", "0", "99"}, parity, parity},
	{"list", "lpop", []string{"LPOP", "list"}, 0.75, 0.6},
	{"list", "rpop", []string{"RPOP", "list"}, 0.75, 0.6},
	{"set", "sadd", []string{"SADD", "set", "member:__rand_int__"}, parity, parity},
	{"hash", "hset", []string{"HSET", "hash", "field:__rand_int__", "value"}, parity, parity},
	{"zset", "zadd", []string{"ZADD", "zset", "__rand_int__", "member:__rand_int__"}, parity, parity},
	{"set", "spop", []string{"SPOP", "set"}, 0.7, 0.4},
	{"zset", "zpopmin", []string{"ZPOPMIN", "zset"}, parity, parity},
	{"small hashes", "hset_small", []string{"HSET", "h:__rand_int__", "field", "value"}, 0.75, 0.6},
	{"small hashes", "hget_small", []string{"HGET", "h:__rand_int__", "field"}, 0.75, 0.6},
	{"small zsets", "zadd_small", []string{"ZADD", "z:__rand_int__", "1", "member:__rand_int__"}, 0.75, 0.6},
	{"small sets", "sadd_small", []string{"SADD", "s:__rand_int__", "member:__rand_int__"}, 0.75, 0.6},
	{"stream", "xadd", []string{"XADD", "stream", "*", "field", "value"}, 0.7, 0.5},
	{"stream", "xreadgroup", []string{"XREADGROUP", "GROUP", "group", "consumer", "COUNT", "1", "NOACK", "STREAMS", "stream", ">"}, 0, 0},
	{"stream", acknowledgeTest, nil, 0.7, 0.5},
	{"sessions", "set_ex", []string{"SET", "session:__rand_int__", "value", "EX", "3600"}, 0.75, 0.6},
	{"sessions", "set_ex_short", []string{"SET", "short:__rand_int__", "value", "EX", "2"}, 0, 0},
	{"scripts", "eval", []string{"EVAL", "return 1", "0"}, 1, 1},
	{"scripts", "eval_get", []string{"EVAL", "return redis.call('GET', KEYS[1])", "1", "key:__rand_int__"}, 1, 1},
	{"scripts", "eval_limiter", []string{"EVAL", limiter, "1", "calls:__rand_int__"}, 1, 1},
	{"scripts", "evalsha_limiter", []string{"EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(limiter))), "1", "calls:__rand_int__"}, 1, 1},
}

func collectionTestOf(name string) *collectionTest {
	i := slices.IndexFunc(collectionTests, func(t collectionTest) bool { return t.name == name })
	if i < 0 {
		return nil
	}
	return &collectionTests[i]
}

// testArguments returns the redis-benchmark arguments that select the test.
func testArguments(w harness.Workload, valueSize int) []string {
	t := collectionTestOf(w.Test)
	if t == nil {
		return []string{"-t", w.Test}
	}
	args := slices.Clone(t.args)
	for i, a := range args {
		if a == "value" {
			args[i] = strings.Repeat("x", valueSize)
		}
	}
	return args
}

// Collections compares the commands on lists, sets, hashes, sorted sets and streams, and scripts.
func Collections(ctx context.Context, o harness.Options, binary string) error {
	wanted, err := harness.Choose(o.Tests, harness.NamesOf(collectionTests, func(t collectionTest) string { return t.name }))
	if err != nil {
		return err
	}
	var groups, tests []string
	for _, t := range collectionTests {
		if !wanted[t.name] {
			continue
		}
		if i := slices.Index(groups, t.group); i >= 0 {
			tests[i] += "," + t.name
		} else {
			groups, tests = append(groups, t.group), append(tests, t.name)
		}
	}
	return sideBySide(ctx, o, binary, tests, preloadCollections)
}

// preloadCollections fills the list so that no pop finds it empty, creates the stream's consumer
// groups, and loads the script for EVALSHA.
func preloadCollections(ctx context.Context, n *testnode.Node, o harness.Options) error {
	c, err := n.Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	value := strings.Repeat("x", o.ValueSize)
	for range 10 {
		args := []string{"RPUSH", "list"}
		for range 100 {
			args = append(args, value)
		}
		if _, err := c.Must(args...); err != nil {
			return fmt.Errorf("RPUSH: %w", err)
		}
	}
	for _, group := range []string{"group", "acknowledged"} {
		if _, err := c.Must("XGROUP", "CREATE", "stream", group, "$", "MKSTREAM"); err != nil {
			return err
		}
	}
	if _, err := c.Must("SCRIPT", "LOAD", limiter); err != nil {
		return err
	}
	return preloadEntries(ctx, n, o)
}
