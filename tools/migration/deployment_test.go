package migration

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// timeout bounds every wait. It is generous because many scenarios run in parallel.
const timeout = 2 * time.Minute

type product struct {
	name   string
	oracle oracle.Oracle
	binary func(testing.TB) string
}

var products = []product{
	{"redis7", oracle.Redis7, func(t testing.TB) string { return testnode.Peer(t, "redis-server") }},
	{"redis8", oracle.Redis8, testnode.Redis8},
	{"valkey", oracle.Valkey, testnode.Valkey},
}

type shape string

const (
	standalone shape = "standalone"
	replica    shape = "replica"
	cluster    shape = "cluster"
)

// deployment is a source or a target. The test reaches its nodes directly, and "cairn load"
// through proxies.
type deployment struct {
	shape     shape
	primaries []*testnode.Node // receive the writes
	nodes     []*testnode.Node // the nodes to migrate: the primaries, or the replica
	network   *network
	addr      string // of the first node's proxy
}

// start starts the nodes to migrate from. Cluster nodes announce their proxy's port.
func (d *deployment) start(t *testing.T, clusterSize int, options func(dir string, args ...string) testnode.Options) {
	d.network = newNetwork(t)
	size := 1
	if d.shape == cluster {
		size = clusterSize
	}
	for i := range size {
		p := d.network.listen(t)
		var args []string
		if d.shape == cluster {
			args = []string{"--cluster-enabled", "yes", "--cluster-announce-port", strconv.Itoa(p.port()), "--cluster-node-timeout", "60000"}
		}
		n := testnode.Start(t, options(filepath.Join(t.TempDir(), "node"), args...))
		d.network.serve(p, n.Addr())
		if d.nodes = append(d.nodes, n); i == 0 {
			d.addr = p.Addr().String()
		}
	}
	d.primaries = d.nodes
}

func startSource(t *testing.T, p product, s shape, rng *rand.Rand) *deployment {
	binary := p.binary(t)
	yesOrNo := func() string { return []string{"yes", "no"}[rng.IntN(2)] }
	common := []string{
		"--appendfsync", "no", "--repl-diskless-sync-delay", "0", "--repl-backlog-size", "16mb",
		"--repl-diskless-sync", yesOrNo(), "--aof-use-rdb-preamble", yesOrNo(),
	}
	options := func(dir string, args ...string) testnode.Options {
		return testnode.RedisOptions(binary, dir, append(args, common...)...)
	}
	d := &deployment{shape: s}
	d.start(t, 3, options)
	if s == replica {
		primary := testnode.Start(t, options(filepath.Join(t.TempDir(), "primary")))
		do(t, d.nodes[0], "REPLICAOF", primary.Host(), strconv.Itoa(primary.Port))
		d.primaries = []*testnode.Node{primary}
	}
	return d
}

// startTarget gives a cluster fewer nodes than the source's, so that their slots do not align.
func startTarget(t *testing.T, s shape) *deployment {
	d := &deployment{shape: s}
	d.start(t, 2, func(dir string, args ...string) testnode.Options {
		return testnode.CairnOptions(testnode.Binary(t), dir, append(args, "--cluster-databases", "16")...)
	})
	return d
}

// await waits until the deployment serves requests.
func (d *deployment) await(t *testing.T) {
	switch d.shape {
	case cluster:
		if err := testnode.FormCluster(d.nodes, timeout); err != nil {
			t.Fatal(err)
		}
	case replica:
		awaitInfo(t, d.nodes[0], "replication", "master_link_status", "up")
	}
}

// rewriteAOF makes the current data the base of the append-only file.
func (d *deployment) rewriteAOF(t *testing.T) {
	nodes := d.nodes
	if d.shape == replica {
		nodes = slices.Concat(d.primaries, d.nodes)
	}
	for _, n := range nodes {
		// A new replica may already be rewriting its append-only file.
		awaitRewrite(t, n)
		do(t, n, "BGREWRITEAOF")
		// A base file of commands cannot represent pending entries that were deleted from their
		// stream. Reloading the file keeps the source equal to its own file.
		if do(t, n, "CONFIG", "GET", "aof-use-rdb-preamble").Elems[1].Text == "no" {
			awaitRewrite(t, n)
			do(t, n, "DEBUG", "LOADAOF")
		}
	}
}

func awaitRewrite(t *testing.T, n *testnode.Node) {
	awaitInfo(t, n, "persistence", "aof_rewrite_scheduled", "0")
	awaitInfo(t, n, "persistence", "aof_rewrite_in_progress", "0")
}

// clear deletes everything, once the connections of the previous migration have closed.
func (d *deployment) clear(t *testing.T) {
	for _, n := range d.nodes {
		awaitInfo(t, n, "clients", "connected_clients", "1")
		do(t, n, "FLUSHALL")
		do(t, n, "FUNCTION", "FLUSH")
	}
}

// owner returns the index of the primary that has a slot, as testnode.FormCluster assigns them.
func (d *deployment) owner(slot int) int {
	i := 0
	for slot >= (i+1)*testnode.Slots/len(d.primaries) {
		i++
	}
	return i
}

func awaitInfo(t *testing.T, n *testnode.Node, section, field, want string) {
	t.Helper()
	poll.Within(t, field+":"+want, timeout, func() bool {
		info, err := n.Info(section)
		return err == nil && info[field] == want
	})
}

func do(t *testing.T, n *testnode.Node, args ...string) wire.Value {
	t.Helper()
	v, err := n.Do(args...)
	if err = errors.Join(err, v.Err()); err != nil {
		t.Fatalf("%q on port %d: %v", args, n.Port, err)
	}
	return v
}

func dial(t *testing.T, n *testnode.Node) *wire.Conn {
	t.Helper()
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	c.Timeout = timeout
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// pipeline sends commands and returns their replies, including error replies.
func pipeline(t *testing.T, c *wire.Conn, commands ...[]string) []wire.Value {
	t.Helper()
	sent := make(chan error, 1)
	go func() {
		for _, args := range commands {
			_ = c.Send(args...) // Flush returns the error
		}
		sent <- c.Flush()
	}()
	replies := make([]wire.Value, len(commands))
	for i := range replies {
		var err error
		if replies[i], err = c.Receive(); err != nil {
			t.Fatalf("%.200q: %v", commands[i], err)
		}
	}
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	return replies
}
