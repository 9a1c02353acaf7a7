// Command torture injects faults into a cluster of cairn processes and checks its guarantees.
// Workers use every data type, write unique values, increment, append and run transactions.
// Meanwhile package durability kills, pauses, partitions and restarts nodes, triggers failovers,
// migrates slots and fills disks.
//
// If replicas acknowledge writes (-acks 1), the history of each key must be linearizable, as
// checked by porcupine. Otherwise it must be linearizable between any two failovers. Backups run
// throughout, and a restore at the end must contain all data.
//
//	go run ./tools/torture -duration 1h
//	go run ./tools/torture -duration 1h -cold    most reads go to table files; see package coldreads
//	go run ./tools/torture -duration 1h -proxy
//	go run ./tools/torture -mode durability -duration 30m
//	go run ./tools/torture -mode failover -trials 20
//	go run ./tools/torture -mode crowd -shards 50 -duration 5m
//
// Nodes run at their maxdisk and evict a stream of keys with TTLs, but must keep all other keys.
// In every round, "cairn keys delete" must remove exactly the keys that match its pattern.
// Random search indexes must agree with their keys after every round and in the restored backup.
// During faults, a query on documents that never change may fail, but must not be wrong.
//
// Scrubs run throughout, and must report no difference between a primary and its replicas, except
// for those that are planted between rounds. A node with a flipped bit must repair itself.
//
// With -proxy, the workers know only the address of a "cairn proxy", and must never receive MOVED
// or ASK. Additional clients pipeline appends, which must run in order and at most once. Others
// time out and reconnect; their abandoned writes must not run unless the proxy had already sent
// them. The checks of eviction, search, deletes by pattern and cold reads still connect to the
// nodes.
//
// In durability mode, nodes have default settings, and package durability checks the four promises.
// It then also destroys disks, and adds and removes nodes.
//
// When run as root on Linux, each node gets a network namespace, so that any link can be cut in
// either direction, and some nodes get a small file system. Otherwise the command reports that it
// skips partitions and full disks. Arguments after "--" are directives for all nodes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/testnode"
)

func main() {
	mode := flag.String("mode", "torture", "torture (inject faults and check histories), durability (check the four promises with default settings), failover (measure slot downtime) or crowd (measure the cost of many idle nodes)")
	duration := flag.Duration("duration", 10*time.Minute, "how long to inject faults")
	seed := flag.Uint64("seed", rand.Uint64N(1e9), "random seed for operations, faults and timing")
	shards := flag.Int("shards", 3, "number of shards")
	replicas := flag.Int("replicas", 1, "replicas per shard")
	acks := flag.Int("acks", -1, "value of replication-acks; -1 selects 1, or 0 in failover mode, where a shard's last node must serve alone")
	workers := flag.Int("workers", 12, "number of clients that read and write")
	pace := flag.Duration("pace", 20*time.Millisecond, "mean pause between a worker's operations")
	faults := flag.String("faults", "", "comma-separated faults or classes of faults (default: "+defaultFaults+", or all in durability mode): "+strings.Join(durability.FaultNames(), ","))
	trials := flag.Int("trials", 20, "trials per scenario in failover mode")
	dir := flag.String("dir", "", "empty directory for data and logs (default: a temporary directory)")
	cold := flag.Bool("cold", false, "in torture mode, use tiny caches and add a checked workload that exceeds them")
	proxy := flag.Bool("proxy", false, "in torture mode, send the workload through \"cairn proxy\" and add pipelined appends and clients that time out")
	maxDisk := flag.Int("maxdisk", -1, fmt.Sprintf("in torture mode, each node's maxdisk in MiB; 0 disables eviction, and -1 selects %d, or %d with -cold", defaultMaxDisk, coldMaxDisk))
	flag.Parse()
	switch {
	case *mode != "torture":
		*maxDisk = 0
	case *maxDisk < 0 && *cold:
		*maxDisk = coldMaxDisk
	case *maxDisk < 0:
		*maxDisk = defaultMaxDisk
	}
	if *acks < 0 {
		*acks = 1
		if *mode == "failover" {
			*acks = 0
		}
	}
	if err := start(*mode, *dir, *trials, &campaign{
		seed: *seed, duration: *duration, workers: *workers, interval: *pace, faultNames: *faults, useProxy: *proxy, out: os.Stdout,
		fleet: fleetOptions{shards: *shards, replicas: *replicas, acks: *acks, timeout: time.Second, networked: true, limits: true, cold: *cold, maxDisk: *maxDisk, seed: *seed, args: flag.Args()},
	}); err != nil {
		fmt.Fprintln(os.Stderr, "torture:", err)
		os.Exit(1)
	}
}

func start(mode, dir string, trials int, c *campaign) (err error) {
	if (c.fleet.cold || c.useProxy) && (mode != "torture" || c.fleet.acks == 0) {
		return errors.New("-cold and -proxy require torture mode and -acks of at least 1")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if c.fleet.binary, err = testnode.Build(); err != nil {
		return err
	}
	if dir == "" {
		if dir, err = os.MkdirTemp("", "cairn-torture"); err != nil {
			return err
		}
	}
	c.fleet.dir = dir
	switch mode {
	case "torture":
		err = c.run(ctx)
	case "durability":
		err = c.checkDurability(ctx)
	case "failover":
		err = c.failovers(ctx, trials)
	case "crowd":
		err = c.crowd(ctx)
	default:
		return fmt.Errorf("-mode %s: must be torture, durability, failover or crowd", mode)
	}
	if err == nil {
		_ = os.RemoveAll(dir)
	}
	return err
}
