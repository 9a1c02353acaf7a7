package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// differs lists the intentional differences from Redis 7.0, and those between Redis 7.0 and 7.2.
var differs = map[string]string{
	"appendonly":                "the log is always enabled, and the default reflects that",
	"appendfsync":               "an acknowledged write is on disk by default",
	"save":                      "the test's redis-server is started without snapshots",
	"enable-debug-command":      "the test's redis-server is started with it enabled",
	"io-threads":                "the default grows with the number of cores",
	"dir":                       "differs per server",
	"port":                      "differs per server; Redis can change it at run time",
	"bind":                      "same reason as port",
	"tls-port":                  "same reason as port",
	"tls-cluster":               "same reason as port",
	"activedefrag":              "rejected by a Redis built without jemalloc",
	"repl-diskless-load":        "Redis rejects it while loading",
	"maxclients":                "Redis is bounded by the process's file limit",
	"cluster-announce-hostname": "Redis sets it in cluster mode only",
	"cluster-announce-ip":       "Redis 7.0 accepts spaces, which break CLUSTER NODES",
	"loglevel":                  "Redis 7.2 has an additional level",
	"pidfile":                   "Redis writes one",
	"jemalloc-bg-thread":        "same reason as activedefrag",
	"databases":                 "the engine's limit is 128",
	"oom-score-adj-values":      "Redis applies it to the process",
	"oom-score-adj":             "Redis applies it to the process",
	"replica-read-only":         "replicas never accept client writes",
	"repl-backlog-size":         "Redis rounds it up to what it allocates",
	"tls-replication":           "replication is not encrypted",
	"proc-title-template":       "has no effect in Cairn",
	"logfile":                   "differs per server",
}

// later lists the directives that Redis 7.0 does not know, because later releases or Valkey added
// them.
var later = []string{"stream-idmp-duration", "stream-idmp-maxsize", "set-max-listpack-entries", "set-max-listpack-value", "cluster-announce-human-nodename", "locale-collate",
	"commandlog-execution-slower-than", "commandlog-slow-execution-max-len", "commandlog-request-larger-than", "commandlog-large-request-max-len",
	"commandlog-reply-larger-than", "commandlog-large-reply-max-len", "unixsocketgroup", "availability-zone", "import-mode",
	"slowlog-entry-max-argc", "slowlog-entry-max-string-len"}

func isLater(name string) bool {
	return slices.Contains(later, name) || byName[name].Topic == topicTypes || byName[name].Topic == topicSearch
}

// startRedis starts Redis with the one default that Cairn has changed.
func startRedis(t *testing.T) *testnode.Node {
	t.Helper()
	return testnode.StartRedis(t, "--appendfsync", "always")
}

func TestNamesAndDefaultsMatchRedis(t *testing.T) {
	testnode.Parallel(t)
	theirs := configOf(t, startRedis(t))
	c := Default()
	ours := map[string]string{}
	for _, p := range c.Get([]string{"*"}) {
		ours[p[0]] = p[1]
	}
	for name, want := range theirs {
		if got, ok := ours[name]; !ok {
			t.Errorf("%s is missing", name)
		} else if got != want && differs[name] == "" {
			t.Errorf("%s is %q, Redis has %q", name, got, want)
		}
	}
	for name := range ours {
		if _, ok := theirs[name]; !ok && byName[name].Flags&CairnOnly == 0 && !isLater(name) {
			t.Errorf("%s is unknown to Redis", name)
		}
	}
}

// TestSetMatchesRedis sends the same CONFIG SETs to Cairn and Redis, and compares the errors and
// the resulting values.
func TestSetMatchesRedis(t *testing.T) {
	testnode.Parallel(t)
	conn, err := startRedis(t).Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := Default()
	inputs := []string{"", "0", "1", "-1", "-2", "5", "99", "100", "1000", "65536", "2147483648", "9223372036854775807", " 5", "+5", "05", "5 ", "5.5", "0x10",
		"yes", "NO", "maybe", "1k", "1KB", "3mb", "2G", "1b", "kb", "5%", "-5%", "101%", "1kbx", "1 2 3", "900 1 300 10", "normal 1 2 3", "pubsub 1mb 2mb -1",
		"KEA", "xyz", "a b", "everysec", "noeviction", "99.9", "nosave force", "Default", "1 2 3 4", "normal 1 2 3 replica 4 5 6", "50 101"}
	for _, d := range all {
		for _, name := range []string{d.Name, d.Alias} {
			if name == "" || differs[d.Name] != "" || d.Flags&(CairnOnly|Hidden) != 0 || isLater(name) {
				continue
			}
			for _, in := range inputs {
				if in == "0x10" && d.Kind == List {
					continue // a percentile in hexadecimal
				}
				compareSet(t, c, conn, [2]string{name, in})
			}
			compareSet(t, c, conn, [2]string{name, d.Default})
		}
	}
	for _, pairs := range [][][2]string{
		{{"nosuch", "1"}}, {{"hz", "20"}, {"maxmemory", "abc"}}, {{"hz", "10"}, {"HZ", "11"}}, {{"nosuch", "1"}, {"hz", "33"}},
		{{"hz", "33"}, {"nosuch", "1"}}, {{"hz", "x"}, {"daemonize", "yes"}}, {{"daemonize", "yes"}, {"hz", "x"}},
		{{"daemonize", "yes"}, {"nosuch", "x"}}, {{"slave-lazy-flush", "yes"}, {"replica-lazy-flush", "no"}}, {{"timeout", "3"}, {"tcp-keepalive", "4"}},
	} {
		compareSet(t, c, conn, pairs...)
	}
}

func compareSet(t *testing.T, c *Config, conn *wire.Conn, pairs ...[2]string) {
	t.Helper()
	args := []string{"CONFIG", "SET"}
	get := []string{"CONFIG", "GET"}
	var names []string
	for _, p := range pairs {
		args = append(args, p[0], p[1])
		get = append(get, p[0])
		names = append(names, p[0])
	}
	theirs, err := conn.Do(args...)
	if err != nil {
		t.Fatal(err)
	}
	want := "OK"
	if theirs.IsError() {
		want = strings.TrimPrefix(theirs.Err().Error(), "ERR ")
		want = strings.Replace(want, "KEtmdn'", "KEtmdnocaSTIV'", 1) // the event classes of Redis 8.8
	}
	got := "OK"
	if err := c.Set(pairs); err != nil {
		got = err.Error()
	}
	if got != want {
		t.Errorf("CONFIG SET %q\n got %s\nwant %s", pairs, got, want)
		return
	}
	reported, err := conn.Must(get...)
	if err != nil {
		t.Fatal(err)
	}
	if a, b := fmt.Sprint(c.Get(names)), fmt.Sprint(sortedPairs(reported)); a != b {
		t.Errorf("after CONFIG SET %q: %s, Redis has %s", pairs, a, b)
	}
}

func configOf(t *testing.T, n *testnode.Node) map[string]string {
	t.Helper()
	v, err := n.Do("CONFIG", "GET", "*")
	if err != nil {
		t.Fatal(err)
	}
	m := map[string]string{}
	for _, p := range sortedPairs(v) {
		m[p[0]] = p[1]
	}
	return m
}

func sortedPairs(v wire.Value) [][2]string {
	var out [][2]string
	s := v.Strings()
	for i := 0; i+1 < len(s); i += 2 {
		out = append(out, [2]string{s[i], s[i+1]})
	}
	slices.SortFunc(out, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	return out
}
