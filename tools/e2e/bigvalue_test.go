package e2e

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// bigMegabytes returns the size of the value or collection. The environment variable overrides the
// default, up to limit.
func bigMegabytes(t *testing.T, variable string, usual, limit int) int {
	env := os.Getenv(variable)
	if env == "" {
		return usual
	}
	n, err := strconv.Atoi(env)
	if err != nil || n < 2 || n > limit {
		t.Fatalf("%s=%q", variable, env)
	}
	return n
}

// bigValue is a value written by one client, and its expected contents.
type bigValue struct {
	t       *testing.T
	db      *redis.ClusterClient
	rng     *rand.Rand
	key     string
	want    []byte
	maxSize int
	slowest time.Duration
	writes  int
}

// newBigValue returns an empty value in slot 7.
func newBigValue(t *testing.T, n *testnode.Node) *bigValue {
	db := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{n.Addr()}, ReadTimeout: time.Minute})
	t.Cleanup(func() { _ = db.Close() })
	return &bigValue{t: t, db: db, rng: rand.New(rand.NewPCG(seeds.Next(t), 0)), key: tagIn(7), maxSize: 512 << 20}
}

// grow extends the value to n bytes.
func (v *bigValue) grow(n int) {
	v.t.Helper()
	piece := make([]byte, 1<<20)
	for len(v.want) < n {
		for i := range piece {
			piece[i] = byte(v.rng.Uint32())
		}
		v.do(func(ctx context.Context) error { return v.db.Append(ctx, v.key, string(piece)).Err() })
		v.want = append(v.want, piece...)
	}
}

// change overwrites part of the value or appends to it.
func (v *bigValue) change() {
	piece := bytes.Repeat([]byte{byte(v.rng.Uint32())}, 1+v.rng.IntN(100_000))
	if len(v.want)+len(piece) < v.maxSize && v.rng.IntN(4) == 0 {
		v.do(func(ctx context.Context) error { return v.db.Append(ctx, v.key, string(piece)).Err() })
		v.want = append(v.want, piece...)
		return
	}
	at := v.rng.IntN(len(v.want) - len(piece))
	v.do(func(ctx context.Context) error { return v.db.SetRange(ctx, v.key, int64(at), string(piece)).Err() })
	copy(v.want[at:], piece)
}

// replace overwrites the value with a single SET.
func (v *bigValue) replace(n int) {
	piece := bytes.Repeat([]byte{byte(v.rng.Uint32())}, n)
	v.do(func(ctx context.Context) error { return v.db.Set(ctx, v.key, string(piece), 0).Err() })
	v.want = piece
}

// during calls write repeatedly while fn runs.
func (v *bigValue) during(pause time.Duration, write func(), fn func()) {
	v.t.Helper()
	stop, end := context.WithCancel(v.t.Context())
	var done sync.WaitGroup
	defer done.Wait()
	defer end()
	v.slowest, v.writes = 0, 0
	done.Go(func() {
		ticker := time.NewTicker(pause)
		defer ticker.Stop()
		for ; stop.Err() == nil && !v.t.Failed(); <-ticker.C {
			write()
		}
	})
	fn()
}

func (v *bigValue) do(write func(context.Context) error) {
	v.t.Helper()
	began := time.Now()
	if err := write(context.Background()); err != nil {
		v.t.Error(err)
	}
	v.slowest = max(v.slowest, time.Since(began))
	v.writes++
}

// check verifies the value on one node, without following redirects.
func (v *bigValue) check(n *testnode.Node, from ...string) {
	v.t.Helper()
	conn, err := n.Dial()
	if err != nil {
		v.t.Fatal(err)
	}
	defer conn.Close()
	if len(from) > 0 {
		if _, err := conn.Must(from...); err != nil {
			v.t.Fatal(err)
		}
	}
	if got, err := conn.Must("STRLEN", v.key); err != nil || got.Int() != int64(len(v.want)) {
		v.t.Fatalf("port %d: the value has %d bytes, error %v; want %d", n.Port, got.Int(), err, len(v.want))
	}
	const step = 4 << 20
	for at := 0; at < len(v.want); at += step {
		end := min(at+step, len(v.want))
		got, err := conn.Must("GETRANGE", v.key, strconv.Itoa(at), strconv.Itoa(end-1))
		if err != nil || got.Text != string(v.want[at:end]) {
			v.t.Fatalf("port %d: bytes %d to %d are wrong, %v", n.Port, at, end, err)
		}
	}
}

// startBigMove starts two primaries, the second one with a replica, with small caches.
func startBigMove(t *testing.T) (nodes []*testnode.Node, replica *testnode.Node) {
	t.Helper()
	args := []string{"--block-cache-size", "8mb", "--record-cache-size", "8mb", "--memtable-size", "4mb", "--memtable-count", "4", "--loglevel", "verbose"}
	nodes = testnode.StartCluster(t, 2, args...)
	replica = testnode.StartClusterNodes(t, 1, args...)[0]
	do(t, replica, "CLUSTER", "MEET", nodes[1].Host(), strconv.Itoa(nodes[1].Port))
	poll.Succeeds(t, time.Minute, func() error {
		v, err := replica.Do("CLUSTER", "REPLICATE", idOf(t, nodes[1]))
		if err != nil {
			return err
		}
		return v.Err()
	})
	poll.Within(t, "the replica is up", time.Minute, func() bool {
		f, err := replica.Info("replication")
		return err == nil && f["master_link_status"] == "up"
	})
	return nodes, replica
}

// wantBounded logs the memory of the source, target and replica, and fails if any has grown too
// much. The values exceed that bound only in a soak run.
func wantBounded(t *testing.T, before, after []testnode.Usage) {
	t.Helper()
	for i, name := range []string{"source", "target", "replica"} {
		t.Logf("%s: %d MiB of memory before, at most %d MiB since", name, before[i].RSS>>20, after[i].PeakRSS>>20)
		if grown := after[i].PeakRSS - before[i].RSS; grown > 256<<20 {
			t.Errorf("the %s has grown by %d MiB", name, grown>>20)
		}
	}
}

func awaitReplicaOf(t *testing.T, primary, replica *testnode.Node) {
	t.Helper()
	poll.Within(t, "the replica has caught up", time.Minute, func() bool {
		a, err1 := primary.Info("replication")
		b, err2 := replica.Info("replication")
		return err1 == nil && err2 == nil && a["master_repl_offset"] == b["slave_repl_offset"]
	})
}

// TestSlotOfABigValueMoves migrates the slot of a large, growing value to a shard with a replica.
// Writes must continue, and no process may hold the entire value in memory.
func TestSlotOfABigValueMoves(t *testing.T) {
	testnode.Parallel(t)
	nodes, replica := startBigMove(t)
	size := bigMegabytes(t, "CAIRN_BIG_VALUE_MB", soak.Size(16, 448), 512) << 20
	v := newBigValue(t, nodes[0])
	v.grow(size * 3 / 4)

	before := usages(t, nodes[0], nodes[1], replica)
	v.during(2*writePause, v.change, func() { moveSlots(t, nodes[0], nodes[1], 7, 7) })
	after := usages(t, nodes[0], nodes[1], replica)
	v.report(nodes[0], len(v.want))
	wantBounded(t, before, after)
	v.check(nodes[1])
	awaitReplicaOf(t, nodes[1], replica)
	v.check(replica, "READONLY")
	poll.Within(t, "the source drops it", time.Minute, func() bool { return keysOf(t, nodes[0]) == 0 })

	// Migrate back while the value is repeatedly replaced. Each replacement is one log record.
	v.during(soak.Size(400*time.Millisecond, 200*time.Millisecond), func() { v.replace(4 << 20) }, func() { moveSlots(t, nodes[1], nodes[0], 7, 7) })
	v.report(nodes[1], len(v.want))
	v.check(nodes[0])
}

// report logs the source's pauses. Their length depends on the machine's load, so only a soak run
// checks that commands were not blocked until the source's timeout.
func (v *bigValue) report(source *testnode.Node, size int) {
	v.t.Helper()
	pause, _ := strconv.Atoi(infoField(v.t, source, "cluster_slot_migration_max_pause_usec"))
	v.t.Logf("%d MiB, longest pause %d µs, %d writes meanwhile, the slowest %v", size>>20, pause, v.writes, v.slowest.Round(time.Millisecond))
	for line := range strings.Lines(source.Log()) {
		if strings.Contains(line, "slot migration: ") {
			v.t.Log(strings.TrimSpace(line))
		}
	}
	if soak.Enabled && pause > 3_000_000 {
		v.t.Errorf("the source paused commands for %d µs", pause)
	}
}

// usages returns the nodes' resource usage and resets their peak RSS.
func usages(t *testing.T, nodes ...*testnode.Node) (all []testnode.Usage) {
	t.Helper()
	testnode.NeedUsage(t)
	for _, n := range nodes {
		u, err := n.Usage()
		if err != nil {
			t.Fatal(err)
		}
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.PID()), []byte("5"), 0)
		all = append(all, u)
	}
	return all
}
