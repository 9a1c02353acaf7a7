package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/bench/internal/applications"
)

// A server is identified by the first word of its name, in lower case.
const (
	cairn     = "cairn"
	kvrocks   = "kvrocks"
	redis     = "redis"
	valkey    = "valkey"
	twemproxy = "twemproxy"
)

// section is one table of the report, with the benchmark that measures it.
type section struct {
	name string
	// flags are those of bench/compare. $KVROCKS, $REDIS8 and $VALKEY stand for the programs.
	flags string
	// smoke overrides the flags that determine the size of a run.
	smoke  string
	rounds int
	// repeated is set if the mode measures only once, and so must run again for each round.
	repeated bool
	// tests divides a long section into parts. Each part passes its rows' keys to -tests.
	tests [][]string

	// rates compares Cairn's throughput with that of the peers.
	rates []row
	peers []string
	unit  string // of the rates
	// figures are results without a ratio.
	figures []figure
}

// row is a workload that runs on Cairn and on all peers of its section.
type row struct {
	key   string // as passed to harness.Options.Record
	label string // Markdown
	// outlier excludes the row from ranges and means.
	outlier bool
}

// figure is a result of a single server.
type figure struct {
	key, server, label, unit string
	once                     bool // measured before the rounds
}

var sections = []*section{&cold, &apps, &unpipelined, &pipelined, &collections, &proxy, &failover, &migration, &fullSync, &backup}

const (
	coldMillions  = 10
	coldMemoryMiB = 512
	coldGet       = "`GET`, uniform, 50 clients"
	coldFiles     = "files"
)

var cold = section{
	name: "cold", rounds: 3, peers: []string{kvrocks}, unit: "keys/s",
	flags: fmt.Sprintf("-mode cold -against $KVROCKS -tests strings,writes -rows client|same|^.SCAN -records %d -memory-limit %d -row-time 4s",
		coldMillions*1_000_000, coldMemoryMiB<<20),
	smoke: "-records 20000 -row-time 100ms",
	rates: []row{
		{key: coldGet, label: "`GET`, uniform"},
		{key: "`GET`, Zipfian 0.99, 50 clients", label: "`GET`, Zipfian"},
		{key: "`GET`, one client", label: "`GET`, one client"},
		{key: "`GET`, one client, pipelines of 100", label: "`GET`, pipelined"},
		{key: "`GET` of absent keys, 50 clients", label: "`GET`, absent keys"},
		{key: "`MGET` of 100, 4 clients", label: "`MGET` of 100"},
		{key: "`SCAN`", label: "`SCAN`"},
		{key: "half `GET`, half `SET`, 50 clients", label: "`GET` and `SET`"},
		{key: "overwrite cold keys, 50 clients", label: "`SET`"},
		{key: "the same, pipelines of 16", label: "`SET`, pipelined"},
	},
	figures: []figure{
		{key: coldFiles, server: cairn, label: "Size of Cairn's files after the load", unit: "MiB", once: true},
		{key: coldFiles, server: kvrocks, label: "Size of Kvrocks's files after the load", unit: "MiB", once: true},
	},
}

var apps = section{
	name: "applications", rounds: 3, peers: []string{kvrocks}, unit: "operations/s",
	flags: "-mode applications -against $KVROCKS -row-time 5s",
	smoke: "-scale 0.002 -row-time 100ms",
	tests: applications.TestsByData(),
	rates: applicationRows(),
}

func applicationRows() []row {
	var rows, outliers []row
	for _, name := range applications.TestNames() {
		if r := (row{key: name, label: "`" + name + "`", outlier: !applications.InMean(name)}); r.outlier {
			outliers = append(outliers, r)
		} else {
			rows = append(rows, r)
		}
	}
	return append(rows, outliers...)
}

const smokeRequests = "-keys 2000 -requests 2000"

var (
	unpipelined = commands("strings", "-requests 80000", 1, "set,get,incr,mset")
	pipelined   = commands("pipelined", "-requests 100000", 16, "set,get,incr,mset")
	collections = commands("collections", "-mode collections -requests 40000", 16,
		"lpush,rpop,lrange_100,sadd,spop,hset,hget_small,hset_small,zadd,zpopmin,xadd,xreadgroup,set_ex,eval_limiter")
)

// commands returns a section that compares tests of redis-benchmark with Redis and Valkey.
func commands(name, flags string, depth int, tests string) section {
	labels := map[string]string{
		"mset": "`MSET` of 10", "lrange_100": "`LRANGE` of 100", "set_ex": "`SET` with a TTL",
		"hget_small": "`HGET`, small", "hset_small": "`HSET`, small", "eval_limiter": "`EVAL`",
	}
	s := section{
		name: name, rounds: 5, peers: []string{redis, valkey}, unit: "requests/s", smoke: smokeRequests,
		flags: fmt.Sprintf("%s -against $REDIS8,$VALKEY -pipelines %d -tests %s", flags, depth, tests),
	}
	for test := range strings.SplitSeq(tests, ",") {
		label, ok := labels[test]
		if !ok {
			label = "`" + strings.ToUpper(test) + "`"
		}
		s.rates = append(s.rates, row{key: fmt.Sprintf("%s/%d", test, depth), label: label})
	}
	return s
}

var proxy = section{
	name: "proxy", rounds: 3, peers: []string{twemproxy}, unit: "requests/s",
	flags: "-mode proxy -tests set,get -keys 100000 -requests 100000", smoke: smokeRequests,
	rates: []row{
		{key: "set/1", label: "`SET`"},
		{key: "get/1", label: "`GET`"},
		{key: "set/16", label: "`SET`, pipelined"},
		{key: "get/16", label: "`GET`, pipelined"},
	},
}

var failover = section{
	name: "failover", rounds: 3, flags: "-mode failover",
	figures: []figure{
		{key: "CLUSTER FAILOVER", server: cairn, label: "Planned failover (`CLUSTER FAILOVER`)", unit: "ms"},
		{key: "primary killed", server: cairn, label: "Primary killed", unit: "ms"},
		{key: "primary paused", server: cairn, label: "Primary paused (`SIGSTOP`)", unit: "ms"},
		{key: "two primaries killed, including the leader", server: cairn, label: "Two primaries killed, including the Raft leader", unit: "ms"},
	},
}

var migration = section{
	name: "migration", rounds: 3, repeated: true,
	flags: "-mode migrate -against $REDIS8 -keys 500000", smoke: "-keys 5000",
	figures: []figure{
		{key: "idle", server: cairn, label: "`CLUSTER MIGRATESLOTS`", unit: "keys/s"},
		{key: "busy", server: cairn, label: "`CLUSTER MIGRATESLOTS` while 50 clients use the slots", unit: "keys/s"},
		{key: "latency", server: cairn, label: "Slowest request of those clients", unit: "ms"},
		{key: "reshard", server: cairn, label: "`redis-cli --cluster reshard` on Cairn", unit: "keys/s"},
		{key: "reshard", server: redis, label: "`redis-cli --cluster reshard` on Redis", unit: "keys/s"},
	},
}

var fullSync = section{
	name: "fullsync", rounds: 3, repeated: true,
	flags: "-mode fullsync -records 500000", smoke: "-records 80000",
	figures: []figure{
		{key: "sync", server: cairn, label: "Full sync", unit: "MB/s"},
		{key: "p99", server: cairn, label: "p99 latency on the primary during the sync", unit: "ms"},
		{key: "disk", server: cairn, label: "Writing a plain file of the same size to this disk", unit: "MB/s"},
	},
}

var backup = section{
	name: "backup", rounds: 3, repeated: true,
	flags: "-mode backup -tests dir -records 500000", smoke: "-records 5000",
	figures: []figure{
		{key: "backup", server: cairn, label: "First backup", unit: "MB/s"},
		{key: "restore", server: cairn, label: "Restore of the snapshot", unit: "MB/s"},
		{key: "recovery", server: cairn, label: "Point-in-time recovery from the snapshot and as much log", unit: "MB/s"},
		{key: "key", server: cairn, label: "Restore of one key", unit: "s"},
	},
}

// servers returns Cairn, followed by the peers.
func (s *section) servers() []string { return append([]string{cairn}, s.peers...) }

// command returns the flags of one run.
func (s *section) command() string {
	if s.repeated {
		return s.flags
	}
	return fmt.Sprint(s.flags, " -rounds ", s.rounds)
}

// parts returns the pieces of the section that are measured and saved separately.
func (s *section) parts(smoke bool) (parts []section) {
	whole := *s
	if smoke {
		whole.flags, whole.rounds = s.flags+" "+s.smoke, 1
	}
	if s.tests == nil {
		return []section{whole}
	}
	for _, tests := range s.tests {
		part, list := whole, strings.Join(tests, ",")
		part.name += "/" + list
		part.flags += " -tests " + list
		part.rates = slices.DeleteFunc(slices.Clone(s.rates), func(r row) bool { return !slices.Contains(tests, r.key) })
		parts = append(parts, part)
	}
	return parts
}
