package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	// pauseThreshold is the maximum latency for a client of the primary during a full sync.
	pauseThreshold = 50 * time.Millisecond
	// compared is the number of records compared between the nodes after a full sync.
	compared = 1000
)

// fullSyncResult holds the measurements of a full sync.
type fullSyncResult struct {
	took          time.Duration
	quiet, during []time.Duration // sorted client latencies on the primary
	// Resource usage of the primary before and after the sync, and of the replica after it.
	loaded, after, copied testnode.Usage
	stored                int64      // bytes in the replica's data directory
	disk                  [2]float64 // disk write rate in bytes/s, before and after
}

// FullSync attaches an empty replica to a primary with a large data set. It prints the sync rate,
// the disk's write rate, and the latency of the primary's clients during the sync.
func FullSync(ctx context.Context, o harness.Options, binary string) error {
	o.Records = cmp.Or(o.Records, 5_000_000)
	size := int64(o.Records) * int64(o.RecordSize)
	// Space is needed for both stores, the logs, and compaction output until its inputs are
	// deleted.
	if err := harness.CheckFreeSpace(o.Dir, 5*size/2); err != nil {
		return err
	}
	var c fullSyncResult
	var err error
	if c.disk[0], err = writeSpeed(ctx, o.Dir, size); err != nil {
		return err
	}
	if err := c.run(ctx, o, binary); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(o.Dir, "replica")); err != nil {
		return err
	}
	if c.disk[1], err = writeSpeed(ctx, o.Dir, size); err != nil {
		return err
	}
	o.RecordValue("sync", rate(size, c.took))
	o.RecordValue("p99", harness.Percentile(c.during, 99).Seconds()*1000)
	o.RecordValue("disk", (c.disk[0]+c.disk[1])/2/1e6)
	c.print(o, float64(size))
	return nil
}

// run loads the primary and attaches the replica.
func (c *fullSyncResult) run(ctx context.Context, o harness.Options, binary string) error {
	nodes, err := startTwo(o, binary)
	defer harness.Kill(nodes)
	if err != nil {
		return err
	}
	primary, replica := nodes[0], nodes[1]
	harness.Progress("loading %d records of %d random bytes", o.Records, o.RecordSize)
	if _, err := harness.RecordLoader(primary, o.Records, o.RecordSize).Run(ctx); err != nil {
		return err
	}
	// Until the store has been flushed, the primary would send its log instead of its files.
	if v, err := primary.Do("SAVE"); err != nil || v.IsError() {
		return errors.Join(err, v.Err())
	}
	if c.loaded, err = primary.Usage(); err != nil {
		return err
	}
	if c.quiet, err = harness.WithProbe(ctx, primary, o, func() error { return wake.Sleep(ctx, controlTime) }); err != nil {
		return err
	}
	harness.Progress("attaching a replica")
	began := time.Now()
	c.during, err = harness.WithProbe(ctx, primary, o, func() error {
		if err := harness.Follow(primary, replica); err != nil {
			return err
		}
		defer func() { c.took = time.Since(began) }()
		return harness.AwaitFullSync(ctx, primary, replica)
	})
	if err != nil {
		return err
	}
	if err := sameRecords(ctx, primary, replica, o); err != nil {
		return err
	}
	c.stored = harness.DiskUsage(replica.Dir)
	if c.after, err = primary.Usage(); err != nil {
		return err
	}
	c.copied, err = replica.Usage()
	return err
}

func (c *fullSyncResult) print(o harness.Options, size float64) {
	rate := size / c.took.Seconds()
	verdict := "ok"
	if c.during[len(c.during)-1] > pauseThreshold {
		verdict = "above"
	}
	fmt.Printf("\nFull sync of %d records of %d random bytes (%.2f GB, %.2f GB on the replica's disk), %s\n\n| | |\n|---|---|\n",
		o.Records, o.RecordSize, size/1e9, float64(c.stored)/1e9, time.Now().Format("2006-01-02"))
	fmt.Printf("| from `REPLICAOF` until the link is up and `DBSIZE` equal | %.1f s, %.0f MB/s |\n", c.took.Seconds(), rate/1e6)
	fmt.Printf("| disk write rate before / after (file of the same size, buffered writes and fsync) | %.0f / %.0f MB/s |\n", c.disk[0]/1e6, c.disk[1]/1e6)
	fmt.Printf("| ratio of the sync rate to the mean disk rate | %.2f |\n", rate/((c.disk[0]+c.disk[1])/2))
	fmt.Printf("| client latency on the primary during the sync (%d requests) | p50 %v, p99 %v, max %v (≤ %v): %s |\n",
		len(c.during), harness.Percentile(c.during, 50), harness.Percentile(c.during, 99), harness.Percentile(c.during, 100), pauseThreshold, verdict)
	fmt.Printf("| client latency over %v without a sync | p50 %v, p99 %v, max %v |\n", controlTime, harness.Percentile(c.quiet, 50), harness.Percentile(c.quiet, 99), harness.Percentile(c.quiet, 100))
	fmt.Printf("| CPU time of the primary / replica | %.1f / %.1f s |\n", (c.after.CPU() - c.loaded.CPU()).Seconds(), c.copied.CPU().Seconds())
	fmt.Printf("| peak RSS of the primary before / after, of the replica | %d / %d, %d MiB |\n", c.loaded.PeakRSS>>20, c.after.PeakRSS>>20, c.copied.PeakRSS>>20)
}

// sameRecords compares a sample of records and checks that exactly one full sync occurred.
func sameRecords(ctx context.Context, primary, replica *testnode.Node, o harness.Options) error {
	if err := harness.AwaitReplica(ctx, primary, replica); err != nil {
		return err
	}
	full, _, err := harness.SyncCounts(primary)
	if err != nil || full != 1 {
		return fmt.Errorf("%d full syncs (%v)", full, err)
	}
	for range compared {
		key := fmt.Sprintf("key:%012d", rand.IntN(o.Records))
		a, err1 := primary.Do("GET", key)
		b, err2 := replica.Do("GET", key)
		if err := errors.Join(err1, err2, a.Err(), b.Err()); err != nil {
			return err
		}
		if a.Null || a.Text != b.Text {
			return fmt.Errorf("%s differs on the replica", key)
		}
	}
	return nil
}

// writeSpeed returns the disk's write rate in bytes/s. It writes a file of size random bytes
// through the page cache, syncs it and removes it.
func writeSpeed(ctx context.Context, dir string, size int64) (rate float64, err error) {
	harness.Progress("writing a file of %d MiB", size>>20)
	block := make([]byte, 16<<20)
	// ChaCha8.Read never fails.
	_, _ = rand.NewChaCha8([32]byte{byte(size)}).Read(block)
	f, err := os.Create(filepath.Join(dir, "sequential"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	began := time.Now()
	for left := size; left > 0 && ctx.Err() == nil; {
		n, err := f.Write(block[:min(left, int64(len(block)))])
		if err != nil {
			return 0, err
		}
		left -= int64(n)
	}
	if err := errors.Join(ctx.Err(), f.Sync()); err != nil {
		return 0, err
	}
	return float64(size) / time.Since(began).Seconds(), nil
}

// startTwo starts two cairn nodes for use as a primary and its replica.
func startTwo(o harness.Options, binary string, args ...string) (nodes []*testnode.Node, err error) {
	args = append([]string{"--block-cache-size", o.BlockCache}, args...)
	for _, name := range []string{"primary", "replica"} {
		n, err := o.NewCairn(binary, name, args...)
		if err != nil {
			return nodes, err
		}
		nodes = append(nodes, n)
		if err := n.Start(); err != nil {
			return nodes, err
		}
	}
	return nodes, nil
}
