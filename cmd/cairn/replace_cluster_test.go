package main

import (
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/demo"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/faultproxy"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// clusterKey identifies a key of a clusterFixture.
type clusterKey struct {
	db   int
	name string
}

// clusterState holds the digest and the expiry of each key.
type clusterState map[clusterKey]string

// clusterFixture is a cluster of three primaries with two databases, behind a proxy.
type clusterFixture struct {
	nodes []*testnode.Node
	conns [2][]*wire.Conn // by database and node
	proxy *faultproxy.Proxy
	url   string // of its backups
}

func newClusterFixture(t *testing.T) *clusterFixture {
	f := &clusterFixture{url: "file://" + t.TempDir()}
	f.nodes = testnode.StartCluster(t, 3, "--cluster-databases", "2", "--enable-debug-command", "yes",
		"--backup-url", f.url, "--backup-recipients", "none")
	for db := range f.conns {
		for _, n := range f.nodes {
			conn := dial(t, n)
			mustReply(t, conn, "SELECT", strconv.Itoa(db))
			f.conns[db] = append(f.conns[db], conn)
		}
	}
	f.proxy = faultproxy.Start(t, f.nodes[0].Addr(), f.nodes[1].Addr(), f.nodes[2].Addr())
	return f
}

// owner relies on the even division of the slots by testnode.FormCluster.
func (f *clusterFixture) owner(db int, key string) *wire.Conn {
	return f.conns[db][((int(keys.Slot([]byte(key)))+1)*len(f.nodes)-1)/keys.Slots]
}

// run sends commands, whose first argument is a key, to the owners of the keys.
func (f *clusterFixture) run(t *testing.T, db int, lines ...string) {
	t.Helper()
	for _, line := range lines {
		args := strings.Fields(line)
		mustReply(t, f.owner(db, args[1]), args...)
	}
}

func (f *clusterFixture) eachKey(t *testing.T, fn func(*wire.Conn, clusterKey)) {
	for db, conns := range f.conns {
		for _, conn := range conns {
			for _, name := range mustReply(t, conn, "KEYS", "*").Strings() {
				fn(conn, clusterKey{db, name})
			}
		}
	}
}

func (f *clusterFixture) state(t *testing.T) clusterState {
	all := clusterState{}
	f.eachKey(t, func(conn *wire.Conn, k clusterKey) {
		all[k] = mustReply(t, conn, "DEBUG", "DIGEST-VALUE", k.name).String() + mustDo(t, conn, "PEXPIRETIME", k.name)
	})
	return all
}

// reset leaves only the named keys, in both databases, so that a write to the wrong one shows.
func (f *clusterFixture) reset(t *testing.T, names []string) clusterState {
	f.eachKey(t, func(conn *wire.Conn, k clusterKey) { mustReply(t, conn, "DEL", k.name) })
	for db := range f.conns {
		for _, name := range names {
			f.run(t, db, fmt.Sprintf("SADD %s old %s%d", name, name, db), "PEXPIREAT "+name+" 8888888888888")
		}
	}
	return f.state(t)
}

// failEachCommand makes each command of a tool fail in turn. The tool starts on the named keys,
// and change must make the changes that are expected of it. Except in a soak run, only one command
// in step fails.
func (f *clusterFixture) failEachCommand(t *testing.T, step int, names []string, change func(), hide func([]string) bool, args ...string) {
	step = soak.Size(step, 1)
	old := f.reset(t, names)
	change()
	want := f.state(t)
	for _, fault := range soak.Size([]faultproxy.Fault{faultproxy.Reject}, []faultproxy.Fault{faultproxy.Reject, faultproxy.LoseReply}) {
		for n, failed := 1+int(seeds.Next(t)%uint64(step)), []string{}; failed != nil; n += step {
			f.reset(t, names)
			code, out := 0, ""
			failed = f.proxy.FailNth(n, fault, hide, func() { code, out = runTool(t, args) })
			got := f.state(t)
			problem := wrongKey(got, old, want, out)
			switch {
			case problem != "":
			case code == exitOK && !maps.Equal(got, want), code != exitOK && (code != exitFailure || failed == nil):
				problem = fmt.Sprint("wrong exit code ", code)
			case code != exitOK && fault == faultproxy.Reject && !strings.Contains(out, faultproxy.Rejection):
				problem = "wrong message, which lacks the cause"
			case strings.Contains(out, "nothing was changed") && !maps.Equal(got, old):
				problem = "wrong message, because keys have changed"
			}
			if problem != "" {
				t.Errorf("command %d, %.30q, failed: %s\n%s", n, failed[:min(len(failed), 4)], problem, out)
			}
		}
	}
}

// wrongKey describes a key that has neither its old nor its new value. A new key is accepted if the
// output names it as the place of a value that could not be stored.
func wrongKey(got, old, want clusterState, out string) string {
	all := maps.Clone(got)
	maps.Copy(all, old)
	for k := range all {
		if got[k] != old[k] && got[k] != want[k] && !strings.Contains(out, "remains in "+strconv.Quote(k.name)) {
			return fmt.Sprintf("%v: got %q, want %q or %q", k, got[k], old[k], want[k])
		}
	}
	return ""
}

// TestClusterKeysAreReplacedWhole is TestKeysAreReplacedWhole for a cluster with two databases.
func TestClusterKeysAreReplacedWhole(t *testing.T) {
	testnode.Parallel(t)
	f := newClusterFixture(t)
	names := []string{"a", "b", "c", "d"} // on all three nodes
	check := func(name string, step int, change func(), hide func([]string) bool, args ...string) {
		t.Run(name, func(t *testing.T) { f.failEachCommand(t, step, names, change, hide, args...) })
	}
	newValues := func() {
		f.run(t, 0, "SET a text", "DEL b", "RPUSH b"+strings.Repeat(" e", 9000), "DEL c", "HSET c f 1", "PEXPIREAT c 9999999999999")
		f.run(t, 1, "SET a other", "DEL b", "ZADD b 1 m")
	}
	f.reset(t, nil)
	newValues()
	export, snapshot := filepath.Join(t.TempDir(), "all.jsonl"), filepath.Join(t.TempDir(), "dump.rdb")
	cairn(t, exitOK, "export", f.nodes[0].Addr(), "-o", export)
	cairn(t, exitOK, "backup", f.nodes[0].Addr(), "--name", "b")
	cairn(t, exitOK, "restore", f.url, "--at", "b", "--rdb", snapshot)

	check("jsonl", 2, newValues, nil, "load", f.proxy.Addr, export)
	if soak.Enabled {
		check("rename", 1, newValues, probesReplace, "load", f.proxy.Addr, export)
		check("rdb", 1, newValues, nil, "load", f.proxy.Addr, snapshot)
	}
	check("cross-slot", 5, func() {
		f.run(t, 1, "DEL a", "DEL b", "SADD b old a1", "PEXPIREAT b 8888888888888")
		f.run(t, 0, "DEL c", "SADD c old a0 b0")
	}, nil, "load", f.proxy.Addr, writeInput(t, "commands", "SUNIONSTORE c a b\nSELECT 1\nRENAME a b\n"))
	check("restore", 11, func() {
		newValues()
		f.run(t, 0, "DEL d")
		f.run(t, 1, "DEL c", "DEL d")
	}, nil, "restore", f.url, "--at", "b", "--into", f.proxy.Addr, "--replace", "--exact", "--yes")

	const records = 4
	set, err := demo.Open(t.Context(), "gosource")
	if err != nil {
		t.Fatal(err)
	}
	var sets [][]string
	names = nil
	if err := set.Records(records)(func(args []string) error {
		sets, names = append(sets, args), append(names, args[1])
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	check("demo", 2, func() {
		for _, args := range sets {
			mustReply(t, f.owner(0, args[1]), args...)
		}
	}, nil, "load", f.proxy.Addr, "--demo", "gosource", "--limit", strconv.Itoa(records))
}
