package transfer

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	movedSlots = 100
	// reshardDivisor reduces the number of keys that redis-cli migrates. It is much slower, and its
	// rate does not depend on the number of keys.
	reshardDivisor = 10
)

// Migrate migrates slots 0 to 99 between two primaries, first without load and then back under
// load. It also migrates them with redis-cli, between nodes of Cairn and of its rival.
func Migrate(ctx context.Context, o harness.Options, binary string) error {
	nodes, err := harness.StartPair(o, func(dir string) testnode.Options {
		return o.CairnOptions(binary, dir, "--cluster-enabled", "yes")
	}, "cairn")
	defer harness.Kill(nodes)
	if err != nil {
		return err
	}
	if err := harness.AwaitRaftGroup(ctx, nodes[0]); err != nil {
		return err
	}
	tags := slotTags(movedSlots)
	if err := loadSlots(ctx, nodes[0], o, tags, o.Keys); err != nil {
		return err
	}
	harness.Progress("moving %d slots with %d keys", movedSlots, o.Keys)
	withoutClients, err := harness.MigrateSlots(ctx, nodes[0], nodes[1], movedSlots)
	if err != nil {
		return err
	}
	quiet, err := controlTraffic(ctx, nodes, tags, o)
	if err != nil {
		return err
	}
	traffic := startTraffic(ctx, nodes, tags, o)
	harness.Progress("moving them back under %d clients", o.Clients)
	busy, err := harness.MigrateSlots(ctx, nodes[1], nodes[0], movedSlots)
	pauses, ops, failed := traffic.end()
	if err != nil {
		return err
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d requests failed during the migration", failed, ops)
	}
	pause, err := harness.InfoNumber(nodes[1], "cluster", "cluster_slot_migration_max_pause_usec")
	if err != nil {
		return err
	}
	harness.Kill(nodes) // their compactions would slow the next measurements
	rate := func(n int, d time.Duration) float64 { return float64(n) / d.Seconds() }
	o.RecordValue("idle", rate(o.Keys, withoutClients))
	o.RecordValue("busy", rate(o.Keys, busy))
	o.RecordValue("latency", harness.Percentile(pauses, 100).Seconds()*1000)
	fmt.Printf("| %d slots, %d keys of %d bytes | keys/s |\n|---|---|\n", movedSlots, o.Keys, o.ValueSize)
	fmt.Printf("| CLUSTER MIGRATESLOTS | %.0f |\n", rate(o.Keys, withoutClients))
	fmt.Printf("| with %d clients (%.0f operations/s) | %.0f |\n", o.Clients, rate(ops, busy), rate(o.Keys, busy))
	for i, server := range []harness.Rival{{Name: "Cairn", Program: binary, IsCairn: true}, o.Rivals[0]} {
		moved, err := reshard(ctx, o, server, fmt.Sprintf("reshard%d-", i), tags)
		if err != nil {
			return fmt.Errorf("%s: %w", server.Name, err)
		}
		o.Record("reshard", server.Name, harness.Sample{Value: moved})
		fmt.Printf("| redis-cli --cluster reshard on %s, %d keys | %.0f |\n", server.Name, o.Keys/reshardDivisor, moved)
	}
	fmt.Printf("\nMaximum client latency per slot: median %v, p99 %v, max %v; over %v without a migration: median %v, p99 %v. Commands were paused for %d µs.\n",
		harness.Percentile(pauses, 50), harness.Percentile(pauses, 99), harness.Percentile(pauses, 100), controlTime, harness.Percentile(quiet, 50), harness.Percentile(quiet, 99), pause)
	return nil
}

// slotTags finds a hash tag for each of the first n slots.
func slotTags(n int) []string {
	tags := make([]string, n)
	for found, i := 0, 0; found < n; i++ {
		tag := strconv.Itoa(i)
		if s := int(keys.Slot([]byte(tag))); s < n && tags[s] == "" {
			tags[s] = tag
			found++
		}
	}
	return tags
}

func slotKey(tags []string, i int) string {
	return "{" + tags[i%len(tags)] + "}:" + strconv.Itoa(i/len(tags))
}

func loadSlots(ctx context.Context, n *testnode.Node, o harness.Options, tags []string, total int) error {
	_, err := harness.Loader{Node: n, Clients: 4, Window: 200, Total: total, Random: o.ValueSize, Command: func(i int, scratch []byte) []string {
		return []string{"SET", slotKey(tags, i), string(scratch)}
	}}.Run(ctx)
	return err
}

// traffic reads and writes keys of all slots.
type traffic struct {
	stop    context.CancelFunc
	wg      sync.WaitGroup
	ops     atomic.Int64
	failed  atomic.Int64
	mu      sync.Mutex
	longest []time.Duration // by slot
}

func startTraffic(ctx context.Context, nodes []*testnode.Node, tags []string, o harness.Options) *traffic {
	t := &traffic{longest: make([]time.Duration, len(tags))}
	ctx, t.stop = context.WithCancel(ctx)
	for range o.Clients {
		t.wg.Go(func() { t.client(ctx, nodes, tags, o) })
	}
	return t
}

// controlTime is the duration of the baseline run without a migration. It also gives the source
// time to delete the migrated data.
const controlTime = 5 * time.Second

func controlTraffic(ctx context.Context, nodes []*testnode.Node, tags []string, o harness.Options) ([]time.Duration, error) {
	harness.Progress("%d clients without a migration", o.Clients)
	t := startTraffic(ctx, nodes, tags, o)
	err := wake.Sleep(ctx, controlTime)
	waits, _, _ := t.end()
	return waits, err
}

func (t *traffic) client(ctx context.Context, nodes []*testnode.Node, tags []string, o harness.Options) {
	conns := make([]*wire.Conn, len(nodes))
	for i, n := range nodes {
		var err error
		if conns[i], err = n.Dial(); err != nil {
			t.failed.Add(1)
			return
		}
		defer conns[i].Close()
	}
	longest := make([]time.Duration, len(tags))
	value := strings.Repeat("x", o.ValueSize)
	at := 1 // the node that owns the slots initially
	for ctx.Err() == nil {
		i := rand.IntN(o.Keys)
		command := []string{"GET", slotKey(tags, i)}
		if rand.IntN(2) == 0 {
			command = []string{"SET", slotKey(tags, i), value}
		}
		began := time.Now()
		v, err := conns[at].Do(command...)
		for try := 0; err == nil && strings.HasPrefix(v.Text, "MOVED ") && v.IsError() && try < 10; try++ {
			at = 1 - at
			v, err = conns[at].Do(command...)
		}
		if err != nil || v.IsError() || v.Text == "" {
			t.failed.Add(1)
		}
		if err != nil {
			return
		}
		t.ops.Add(1)
		slot := i % len(tags)
		longest[slot] = max(longest[slot], time.Since(began))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, d := range longest {
		t.longest[i] = max(t.longest[i], d)
	}
}

func (t *traffic) end() (pauses []time.Duration, ops int, failed int64) {
	t.stop()
	t.wg.Wait()
	slices.Sort(t.longest)
	return t.longest, int(t.ops.Load()), t.failed.Load()
}

// reshard migrates the same slots with redis-cli and fewer keys, and returns the rate in keys/s.
func reshard(ctx context.Context, o harness.Options, server harness.Rival, dirPrefix string, tags []string) (float64, error) {
	nodes, err := harness.StartPair(o, func(dir string) testnode.Options {
		options := server.Options(dir, o.Fsync(), o.Args)
		options.Args = append(options.Args, "--cluster-enabled", "yes")
		return options
	}, dirPrefix)
	defer harness.Kill(nodes)
	if err == nil && server.IsCairn {
		err = harness.AwaitRaftGroup(ctx, nodes[0])
	}
	if err != nil {
		return 0, err
	}
	total := o.Keys / reshardDivisor
	if err := loadSlots(ctx, nodes[0], o, tags, total); err != nil {
		return 0, err
	}
	var ids []string
	for _, n := range nodes {
		v, err := n.Do("CLUSTER", "MYID")
		if err != nil {
			return 0, err
		}
		ids = append(ids, v.Text)
	}
	harness.Progress("redis-cli --cluster reshard of %d keys", total)
	began := time.Now()
	cmd := exec.CommandContext(ctx, "redis-cli", "--cluster", "reshard", nodes[0].Addr(), "--cluster-from", ids[0], "--cluster-to", ids[1],
		"--cluster-slots", strconv.Itoa(movedSlots), "--cluster-yes")
	cmd.Stderr = os.Stderr
	if out, err := cmd.Output(); err != nil {
		return 0, fmt.Errorf("%w\n%s", err, out[max(0, len(out)-2000):])
	}
	took := time.Since(began)
	moved, err := nodes[1].Do("DBSIZE")
	if err == nil && moved.Int() != int64(total) {
		err = fmt.Errorf("the target has %s of %d keys", moved.Text, total)
	}
	return float64(total) / took.Seconds(), err
}
