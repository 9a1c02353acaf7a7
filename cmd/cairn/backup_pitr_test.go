package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

var moments = flag.Int("moments", 3, "number of random points in time that TestPointInTimeRecovery restores; above 3, they differ on each run")

// writeRecord is a value written to a key, with the earliest and latest time at which it took
// effect.
type writeRecord struct {
	number      int
	sent, acked time.Time
}

// historyWriter writes ascending numbers to its own keys, and records the times.
type historyWriter struct {
	keys    []string
	history [][]writeRecord // by key
	writes  atomic.Int64
}

func (s *historyWriter) run(nodes []*testnode.Node, rng *rand.Rand, ended *atomic.Bool) {
	c := shardClient{conns: make(map[string]*wire.Conn)}
	defer c.close()
	s.history = make([][]writeRecord, len(s.keys))
	ticker := time.NewTicker(2 * writeInterval)
	defer ticker.Stop()
	for number := 1; !ended.Load(); number++ {
		<-ticker.C
		i := rng.IntN(len(s.keys))
		w := writeRecord{number: number, sent: time.Now()}
		for at := number; !c.set(nodes[at%len(nodes)].Addr(), s.keys[i], strconv.Itoa(number)); at++ { // retry until acknowledged
			<-ticker.C
		}
		w.acked = time.Now()
		s.history[i] = append(s.history[i], w)
		s.writes.Add(1)
	}
}

// clockTolerance is the timing tolerance: records have millisecond timestamps, and sending, logging
// and acknowledging a write take time.
const clockTolerance = 2 * time.Millisecond

// checkValueAt explains why got is not a valid value for a key at the given time, or returns "".
func checkValueAt(history []writeRecord, got string, at time.Time) string {
	lowest, highest := 0, 0
	for _, w := range history {
		if w.acked.Before(at.Add(-clockTolerance)) {
			lowest = w.number
		}
		if w.sent.Before(at.Add(clockTolerance)) {
			highest = w.number
		}
	}
	number, _ := strconv.Atoi(got)
	if number < lowest || number > highest {
		return fmt.Sprintf("%q, want %d to %d", got, lowest, highest)
	}
	return ""
}

// TestPointInTimeRecovery restores random points in time onto different numbers of nodes, and
// compares each key with its write history. The history includes slot migrations and failovers.
func TestPointInTimeRecovery(t *testing.T) {
	testnode.Parallel(t)
	seed := seeds.Next(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	url := "file://" + t.TempDir()
	nodes := createCluster(t, 3, 1, "--replication-acks", "1", "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1")
	cairn(t, 0, "backup", nodes[0].Addr(), "--name", "begin")
	var ended atomic.Bool
	var wg sync.WaitGroup
	writers := make([]historyWriter, soak.Size(3, 6))
	for i := range writers {
		for k := range soak.Size(10, 50) {
			writers[i].keys = append(writers[i].keys, fmt.Sprintf("key%d-%d", i, k))
		}
		writerRNG := rand.New(rand.NewPCG(seed, uint64(i+1)))
		wg.Go(func() { writers[i].run(nodes, writerRNG, &ended) })
	}
	begun := time.Now()
	from, to := owner(t, nodes, "still0"), owner(t, nodes, keyOnOtherNode(nodes, "still0"))
	third := thirdShard(t, nodes, from, to)
	moved := startMigrations(t, from, to)
	for changes := 0; changes < 2+*moments/10; { // in shards without migrations, which redis-cli abandons on failover
		then := writers[0].writes.Load() + soak.Size[int64](10, 50) + rng.Int64N(soak.Size[int64](20, 200))
		poll.Within(t, "further writes", time.Minute, func() bool { return writers[0].writes.Load() >= then })
		if v, err := third[rng.IntN(len(third))].Do("CLUSTER", "FAILOVER"); err == nil && v.Text == "OK" {
			changes++
		}
	}
	t.Logf("completed %d slot migrations", moved())
	last := time.Now()
	ended.Store(true)
	wg.Wait()
	cairn(t, 0, "backup", nodes[0].Addr(), "--name", "end")
	skipped := 0
	for i := 0; i < *moments; i++ {
		at := begun.Add(time.Duration(rng.Int64N(int64(last.Sub(begun))))).Truncate(time.Millisecond)
		count := []int{2, 1, 3, 5}[i%4]
		got, ok := restorePointInTime(t, url, at, count)
		if !ok {
			if skipped++; skipped > soak.Size(30, 1)+*moments/5 { // load lengthens the migrations
				t.Fatal("too many points in time cannot be restored")
			}
			i--
			continue
		}
		for j := range writers {
			for k, key := range writers[j].keys {
				if text := checkValueAt(writers[j].history[k], got[key], at); text != "" {
					t.Errorf("%v on %d nodes: %s is %s", at, count, key, text)
				}
			}
		}
		if i%10 == 9 {
			t.Logf("compared %d points in time", i+1)
		}
	}
	t.Logf("restored %d points in time; skipped %d that fell within a slot migration", *moments, skipped)
}

// thirdShard returns the nodes that are in neither a's nor b's shard.
func thirdShard(t *testing.T, nodes []*testnode.Node, a, b *testnode.Node) (rest []*testnode.Node) {
	t.Helper()
	for _, n := range nodes {
		info, err := n.Info("replication")
		if err != nil {
			t.Fatal(err)
		}
		if primary := info["master_port"]; n != a && n != b && primary != strconv.Itoa(a.Port) && primary != strconv.Itoa(b.Port) {
			rest = append(rest, n)
		}
	}
	return rest
}

// restorePointInTime restores a point in time onto the given number of nodes. ok is false if the
// restore is rejected because slots were migrating at that time.
func restorePointInTime(t *testing.T, url string, at time.Time, nodes int) (all map[string]string, ok bool) {
	t.Helper()
	all = make(map[string]string)
	for i := range nodes {
		dir := filepath.Join(t.TempDir(), "node")
		code, _, stderr := runCommand("restore", url, dir, "--at", at.Format(time.RFC3339Nano), "--node", fmt.Sprintf("%d/%d", i+1, nodes))
		if code != exitOK && strings.Contains(stderr, "choose a time a few seconds earlier or later") {
			return nil, false
		}
		if code != exitOK {
			t.Fatalf("%v: %d\n%s", at, code, stderr)
		}
		for key, value := range dirKeys(t, dir) {
			if _, twice := all[key]; twice {
				t.Errorf("%v on %d nodes: duplicate key %s", at, nodes, key)
			}
			all[key] = value
		}
		if err := os.RemoveAll(dir); err != nil { // many restores would fill the disk
			t.Fatal(err)
		}
	}
	return all, true
}
